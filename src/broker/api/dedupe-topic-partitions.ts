import { getOrCreate } from '../../base/collections.ts'
import type { TimeSlice } from '../../base/time-slice.ts'

/**
 * Resolves to the distinct partition indexes of each topic in a request, in order of first appearance. Yields
 * to the event loop whenever the time slice expires.
 */
export async function dedupeTopicPartitions(
  timeSlice: TimeSlice,
  topics: readonly { readonly name: string; readonly partitionIndexes: readonly number[] }[],
): Promise<Map<string, Set<number>>> {
  const indexesByTopic = new Map<string, Set<number>>()
  for (const { name, partitionIndexes } of topics) {
    const indexes = getOrCreate(indexesByTopic, name, () => new Set())
    for (const index of partitionIndexes) {
      indexes.add(index)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return indexesByTopic
}
