import type { MemoryAccount } from '../../../base/memory-pool.ts'

/** The part of an owner's memory that optional state leaves free. */
const FREE_SHARE_MIN = 1 / 4

/**
 * Returns whether a webhook or tenant may hold `bytes` of optional state, such as deliveries that could also wait in
 * their topic. Each may take half of the owner's free memory above `FREE_SHARE_MIN`, so that any number of them
 * leave memory for new webhooks.
 */
export function isSpareMemory({ freeBytes, usedBytes }: MemoryAccount, bytes: number): boolean {
  return bytes < freeBytes - (freeBytes + usedBytes) * FREE_SHARE_MIN
}
