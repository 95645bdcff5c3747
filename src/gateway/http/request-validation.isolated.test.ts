import { expect, it } from 'vitest'
import { liveBytes } from '../../../test/support/runtime/live-bytes.ts'
import { coerceParameters } from './request-validation.ts'

it('returns parameters that do not retain their URL, because services store them', () => {
  const before = liveBytes()
  const stored = Array.from({ length: 1_000 }, (_, index) =>
    coerceParameters({ name: `/a-long-lock-name-${index}?${'&'.repeat(15_000)}`.slice(1, 17) }),
  )
  expect(liveBytes() - before).toBeLessThan(3_000_000)
  expect(stored[0]).toEqual({ name: 'a-long-lock-name' })
})
