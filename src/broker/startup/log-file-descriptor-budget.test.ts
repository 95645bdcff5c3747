import { expect, it } from 'vitest'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { createLogFileSlots } from './log-file-descriptor-budget.ts'

it('caches fewer open log files as connections use up file descriptors', () => {
  const descriptors = new DescriptorBudget(80, { log: 20, connection: 20, other: 0 })
  const slots = createLogFileSlots(descriptors)
  expect(slots.cachedFilesMax).toBe(50)
  for (let count = 0; count < 45; count++) descriptors.tryAcquire('connection')
  expect(slots.cachedFilesMax).toBe(25)
  while (descriptors.tryAcquire('connection'));
  expect(slots.cachedFilesMax).toBe(20)
})

it('does not limit open log files if file descriptors are unlimited', () => {
  expect(
    createLogFileSlots(DescriptorBudget.withDefaultShares(Number.POSITIVE_INFINITY)).cachedFilesMax,
  ).toBe(Number.POSITIVE_INFINITY)
})
