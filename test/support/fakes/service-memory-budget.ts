import { MemoryPool } from '../../../src/base/memory-pool.ts'
import { MemoryReservations } from '../../../src/extensions/counters/state/memory-reservations.ts'
import { NamespaceState } from '../../../src/extensions/counters/state/namespace-state.ts'
import {
  MemoryBudget,
  ONE_REPLICA,
  type PartitionMemory,
} from '../../../src/state-machine/service/memory-budget.ts'

/**
 * Returns the memory budget of one partition of a built-in service, in which every pool has a capacity of
 * `bytes` and no reserve.
 */
export function limitedMemory(bytes: number, userPercent = 100, resourcePercent = 100): PartitionMemory {
  const config = {
    totalBytes: () => bytes,
    fraction: () => 1,
    userPercent: () => userPercent,
    resourcePercent: () => resourcePercent,
  }
  const { limits } = new MemoryBudget('test', ONE_REPLICA, config).open().state
  const pool = () => new MemoryPool({ ...limits, capacityBytes: () => bytes })
  return {
    state: pool(),
    responses: pool(),
    fences: pool(),
    output: pool(),
    settings: pool(),
    cache: pool(),
    disk: pool(),
  }
}

/**
 * Returns reservations for a counter namespace that has `freeBytes` left, and `growthBytes` more for existing
 * state.
 */
export function reservationsWith(freeBytes: number, growthBytes = 0): MemoryReservations {
  const capacityBytes = freeBytes + growthBytes
  const reservePercent = growthBytes === 0 ? 0 : (100 * growthBytes) / capacityBytes
  const pool = new MemoryPool(limitedMemory(capacityBytes).state.limits, reservePercent)
  const namespace = new NamespaceState('web', pool.of(null))
  return new MemoryReservations(pool, { get: () => namespace })
}
