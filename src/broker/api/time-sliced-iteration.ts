import { getOrCreate } from '../../base/collections.ts'
import type { TimeSlice } from '../../base/time-slice.ts'

/**
 * A response is encoded synchronously, so one with at least this many results gets its own event loop
 * iteration.
 */
const LARGE_RESULTS_MIN = 5000

/** Maps `items` in order, and yields to the event loop whenever the time slice expires. */
export async function mapTimeSliced<Item, Result>(
  timeSlice: TimeSlice,
  items: Iterable<Item>,
  map: (item: Item) => Result,
): Promise<Result[]> {
  const results: Result[] = []
  for (const item of items) {
    results.push(map(item))
    if (timeSlice.isExpired) await timeSlice.next()
  }
  if (results.length >= LARGE_RESULTS_MIN) await timeSlice.next()
  return results
}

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
    for (const index of partitionIndexes) indexes.add(index)
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return indexesByTopic
}

/** The number of names that the merge sort in `sortedNamesFrom` sorts in one synchronous step. */
const NAMES_PER_RUN = 2048

/**
 * Yields the names that are greater than or equal to `from`, in ascending order. Sorts short runs and merges
 * them lazily, so that a long list does not block the event loop.
 */
export async function* sortedNamesFrom(
  timeSlice: TimeSlice,
  names: Iterable<string>,
  from: string,
): AsyncGenerator<string> {
  const runs: string[][] = []
  let run: string[] = []
  const endRun = (): void => {
    // Runs are stored in descending order, so that `pop` returns the smallest name.
    if (run.length > 0) runs.push(run.sort().reverse())
    run = []
  }
  for (const name of names) {
    if (name < from) continue
    if (run.push(name) === NAMES_PER_RUN) endRun()
    if (timeSlice.isExpired) await timeSlice.next()
  }
  endRun()
  for (;;) {
    let smallestRun: string[] | undefined
    for (const candidate of runs)
      if (candidate.length > 0 && (smallestRun === undefined || candidate.at(-1)! < smallestRun.at(-1)!))
        smallestRun = candidate
    if (smallestRun === undefined) return
    yield smallestRun.pop()!
    if (timeSlice.isExpired) await timeSlice.next()
  }
}
