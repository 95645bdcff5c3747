import { expect, it } from 'vitest'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { ChangeFeed } from './change-feed.ts'

it('continues after any cursor, also if its counter has changed again or was deleted', () => {
  const random = seededRandom(1)
  const feed = new ChangeFeed('f', new Map().entries())
  const sequences = new Map<string, number>()
  for (let sequence = 0; sequence < 20_000; ) {
    const name = `c${Math.floor(random() ** 4 * 3_000)}`
    sequences.delete(name)
    if (random() < 0.1) feed.remove(name)
    else {
      feed.touch(name)
      sequences.set(name, ++sequence)
    }
    if (random() > 0.01) continue
    const after = Math.floor(random() * sequence)
    const [first] = feed.after(`f ${after} gone`)
    expect(first?.[0]).toBe([...sequences].find(([, at]) => at > after)?.[0])
  }
})

it('does not walk over all counters in one read, although all have changed since the feed started', () => {
  const names = Array.from({ length: 30_000 }, (_, index) => `c${index}`)
  let visitCount = 0
  function* existing() {
    for (const name of [...names, 'unchanged']) yield [name, visitCount++] as const
  }
  const feed = new ChangeFeed('f', existing())
  for (const name of names) feed.touch(name)
  const reader = feed.after(`f ${names.length} ${names.at(-1)}`)
  reader.next()
  expect(visitCount).toBeLessThan(11_000)
  expect([...reader].at(-1)![0]).toBe('unchanged')
})
