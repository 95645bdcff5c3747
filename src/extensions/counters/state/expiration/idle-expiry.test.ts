import { expect, it } from 'vitest'
import { CounterFixture } from '../../../../../test/support/fixtures/counter-fixture.ts'

it('keeps a counter whose only recent change is a sketch update', () => {
  const fixture = new CounterFixture()
  fixture.configure({ ttl: '10s' })
  fixture.change({ kind: 'add', name: 'idle', by: 1 }, { kind: 'add', name: 'busy', by: 1 })
  fixture.nowS += 8
  fixture.change({ kind: 'sketch-update', name: 'busy', sketch: 'uniques', key: 'ann', by: 1 })
  fixture.nowS += 8
  fixture.execute({ kind: 'expire', namespace: 'web' })
  expect(fixture.events.filter(({ kind }) => kind === 'deleted')).toMatchObject([{ name: 'idle' }])
})
