import { expect, it } from 'vitest'
import { seededRandom } from '../../test/support/data/seeded-random.ts'
import { SortedStringSet } from './sorted-string-set.ts'

it('keeps names sorted under random insertions and deletions', () => {
  const random = seededRandom(3)
  const names = new SortedStringSet()
  const model = new Set<string>()
  expect([...names.from('')]).toEqual([])
  for (let step = 0; step < 12_000; step++) {
    const name = `n${Math.floor(random() * 5_000)}`
    // The set grows at first, and only shrinks after step 9,000.
    if (model.delete(name)) names.delete(name)
    else if (step < 9_000) {
      model.add(name)
      names.add(name)
    }
    if (step % 1_000 !== 0) continue
    const first = `n${Math.floor(random() * 5_000)}`
    expect([...names.from(first)]).toEqual([...model].filter((one) => one >= first).sort())
  }
})
