import { expect, it } from 'vitest'
import { decodeAssignment, encodeAssignment, groupBudget } from './consumer-protocol.ts'

const assignmentOf = (topic: string, length: number): Buffer =>
  encodeAssignment(Array.from({ length }, (_, partition) => ({ topic, partition })))

it('limits the partitions of all members of a group together', () => {
  const bytes = assignmentOf('orders', 60_000)
  const budget = groupBudget()
  expect(decodeAssignment(bytes, budget).length).toBe(60_000)
  expect(() => decodeAssignment(bytes, budget)).toThrow('would exceed the limit')
})

it('omits a name that is too long for a topic', () => {
  expect(decodeAssignment(assignmentOf('a'.repeat(249), 1))).toHaveLength(1)
  expect(decodeAssignment(assignmentOf('a'.repeat(250), 1))).toEqual([])
})
