import { expect, it } from 'vitest'
import fc from '../../test/support/data/seeded-fast-check.ts'
import { DescriptorBudget, type DescriptorKind } from './descriptor-budget.ts'

const SHARES = { log: 4, connection: 2, other: 1 }

function takeAll(budget: DescriptorBudget, kind: DescriptorKind): number {
  let count = 0
  while (budget.tryAcquire(kind)) count++
  return count
}

it("never grants one kind of descriptor from another kind's reserved share", () => {
  const budget = new DescriptorBudget(10, SHARES)
  expect(takeAll(budget, 'connection')).toBe(5)
  expect(takeAll(budget, 'log')).toBe(4)
  expect(takeAll(budget, 'other')).toBe(1)
})

it('grants unreserved descriptors first come, first served', () => {
  const budget = new DescriptorBudget(10, SHARES)
  expect([budget.available('log'), budget.limit('connection')]).toEqual([7, 5])
  expect(takeAll(budget, 'log')).toBe(7)
  expect(takeAll(budget, 'connection')).toBe(2)
  budget.release('log')
  expect(budget.tryAcquire('connection')).toBe(true)
  expect(budget.tryAcquire('log')).toBe(false)
})

it('is unlimited if the process has no descriptor limit', () => {
  const budget = DescriptorBudget.withDefaultShares(Number.POSITIVE_INFINITY)
  expect(budget.limit('connection')).toBe(Number.POSITIVE_INFINITY)
  expect(budget.tryAcquire('log')).toBe(true)
})

it('keeps every share available and never exceeds its capacity, for any sequence of operations', () => {
  const kind = fc.constantFrom<DescriptorKind>('log', 'connection', 'other')
  const step = fc.record({ kind, isTake: fc.boolean() })
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), fc.integer({ min: 8, max: 40 }), (steps, capacity) => {
      const budget = DescriptorBudget.withDefaultShares(capacity)
      for (const { kind, isTake } of steps) {
        if (isTake) budget.tryAcquire(kind)
        else if (budget.used(kind) > 0) budget.release(kind)
      }
      for (const each of ['log', 'connection', 'other'] as const)
        while (budget.used(each) < budget.shares[each]) expect(budget.tryAcquire(each)).toBe(true)
      const used = budget.used('log') + budget.used('connection') + budget.used('other')
      expect(used).toBeLessThanOrEqual(capacity)
    }),
  )
})
