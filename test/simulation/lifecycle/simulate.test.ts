import { expect, it } from 'vitest'
import { harnessTests } from '../../harness/harness-tests.ts'
import { sized } from '../../support/runtime/test-size.ts'
import { OPTIONAL_OPERATIONS, simulate } from './simulate.ts'

it('is deterministic for a given seed', async () => {
  const options = { steps: 40, only: OPTIONAL_OPERATIONS }
  const first = await simulate(3, options)
  expect(await simulate(3, options)).toEqual(first)
  expect(Object.keys(first.counts).length).toBeGreaterThan(10)
})

harnessTests(`lifecycle --runs ${sized(10, 100)}`)
harnessTests(`lifecycle --links --runs ${sized(5, 100)}`)
