import { MemoryPool } from '../../src/machine/system/memory-account.ts'
import { MemoryBudget, type PartitionMemory } from '../../src/machine/system/memory-budget.ts'

/** Returns a partition's memory in which every pool has `bytes`, and no reserve. */
export function limitedMemory(bytes: number, userPercent = 100, resourcePercent = 100): PartitionMemory {
  const config = {
    totalBytes: () => bytes,
    fraction: () => 1,
    userPercent: () => userPercent,
    resourcePercent: () => resourcePercent,
  }
  const { limits } = new MemoryBudget('test', 1, config).open().state
  const pool = () => new MemoryPool({ ...limits, capacityBytes: () => bytes })
  return { state: pool(), responses: pool(), fences: pool(), outbox: pool(), cache: pool() }
}
