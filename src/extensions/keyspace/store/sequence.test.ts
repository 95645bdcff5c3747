import { expect, it } from 'vitest'
import { seededRandom } from '../../../../test/support/data/seeded-random.ts'
import { type Sequence, spliceSequence } from './sequence.ts'

it.each([1, 2])('matches an array through small and large edits at any index (seed %i)', (seed) => {
  const random = seededRandom(seed)
  const below = (end: number) => Math.floor(random() * end)
  const someCount = () => below([2, 2, 4, 200, 3_000][below(5)]!)
  const model: number[] = []
  let sequence: Sequence<number> = []
  let next = 0
  for (let step = 0; step < 2_000; step++) {
    const start = [0, model.length, below(model.length), Math.max(0, model.length - someCount())][below(4)]!
    const deleteCount = Math.min(model.length - start, model.length > 6_000 ? 7_000 : someCount())
    const items = Array.from({ length: someCount() }, () => next++)
    expect(sequence.slice(start, start + deleteCount).join()).toBe(
      model.splice(start, deleteCount, ...items).join(),
    )
    sequence = spliceSequence(sequence, start, deleteCount, items)
    const index = below(2 * model.length + 4) - model.length - 2
    expect([sequence.length, sequence.at(index)]).toEqual([model.length, model.at(index)])
  }
  expect([...sequence]).toEqual(model)
})
