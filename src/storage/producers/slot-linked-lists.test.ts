import { expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { SlotLinkedLists } from './slot-linked-lists.ts'

it('SlotLinkedLists agrees with an array model', () => {
  const step = fc.record({ slot: fc.nat(9), list: fc.nat(1) })
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
      const lists = new SlotLinkedLists(2)
      const model: number[][] = [[], []]
      for (const { slot, list } of steps) {
        const from = model.findIndex((slots) => slots.includes(slot))
        if (from >= 0) {
          lists.remove(from, slot)
          model[from] = model[from]!.filter((other) => other !== slot)
        }
        lists.append(list, slot)
        model[list]!.push(slot)
        for (const listIndex of [0, 1])
          expect([lists.first(listIndex), lists.last(listIndex)]).toEqual([
            model[listIndex]![0] ?? -1,
            model[listIndex]!.at(-1) ?? -1,
          ])
      }
      for (const listIndex of [0, 1])
        for (const slot of model[listIndex]!) {
          expect(lists.first(listIndex)).toBe(slot)
          lists.remove(listIndex, slot)
        }
    }),
  )
})
