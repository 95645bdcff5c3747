import type { TimeSlice } from '../../base/time-slice.ts'

/** How many logs are opened, closed or checkpointed at once. Matches the size of the I/O thread pool. */
const CONCURRENCY_MAX = 16

/**
 * Calls `work` for each item with bounded concurrency, and yields to the event loop when the time slice
 * expires. `work` may return null to skip an item without allocating a promise. Rejects on the first error,
 * while other calls may still be running.
 */
export async function forEachConcurrently<T>(
  items: readonly T[],
  timeSlice: TimeSlice,
  work: (item: T) => Promise<unknown> | null,
): Promise<void> {
  let next = 0
  const workers = Array.from({ length: Math.min(CONCURRENCY_MAX, items.length) }, async () => {
    while (next < items.length) {
      const pending = work(items[next++]!)
      if (pending !== null) await pending
      if (timeSlice.isExpired) await timeSlice.next()
    }
  })
  await Promise.all(workers)
}
