import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import type { FileDescriptorSlots } from '../../storage/files/open-file-cache.ts'

/** The fraction of all file descriptors that idle log files must leave free for other uses. */
const HEADROOM_FRACTION = 1 / 8

/**
 * Creates the budget of open log files from the process's file descriptor budget. Logs may exceed their
 * guaranteed share as long as headroom remains, so the limit shrinks as other components use more
 * descriptors.
 */
export function createLogFileSlots(descriptors: DescriptorBudget): FileDescriptorSlots {
  const headroom = Math.floor(Math.min(descriptors.capacity, Number.MAX_SAFE_INTEGER) * HEADROOM_FRACTION)
  return {
    get cachedFilesMax() {
      return Math.max(descriptors.shares.log, descriptors.limit('log') - headroom)
    },
    tryAcquire: () => descriptors.tryAcquire('log'),
    release: () => descriptors.release('log'),
  }
}
