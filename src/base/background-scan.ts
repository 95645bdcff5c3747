import type { Environment } from './environment.ts'
import { sleep } from './timing.ts'

/** Well below the latency of a produce request. */
const SLICE_MS_MIN = 0.2
const SLICE_MS_MAX = 4
/** Slices grow with the age of a scan, so that it also finishes soon on a busy broker or a huge collection. */
const SLICE_SHARE_OF_AGE = 1 / 200
const ITEMS_PER_CLOCK_CHECK = 16
const SORTED_AT_ONCE_MAX = 1_500

/**
 * Visits each item, in far shorter slices than `TimeSlice`. Use it for work that monitoring repeats, which would
 * otherwise raise the tail latency of clients. Shared state may change between any two items.
 */
export async function scanInBackground<Item>(
  environment: Environment,
  items: Iterable<Item>,
  visit: (item: Item) => void,
): Promise<void> {
  const iterator = items[Symbol.iterator]()
  const startMs = environment.monotonicMs()
  for (;;) {
    const nowMs = environment.monotonicMs()
    const endMs =
      nowMs + Math.min(SLICE_MS_MAX, Math.max(SLICE_MS_MIN, (nowMs - startMs) * SLICE_SHARE_OF_AGE))
    for (let count = 1; count % ITEMS_PER_CLOCK_CHECK !== 0 || environment.monotonicMs() < endMs; count++) {
      const next = iterator.next()
      if (next.done) return
      visit(next.value)
    }
    await sleep(environment, 0)
  }
}

/** Returns the items that `accepts` selects. See `scanInBackground`. */
export async function filterInBackground<Item>(
  environment: Environment,
  items: Iterable<Item>,
  accepts: (item: Item) => boolean,
): Promise<Item[]> {
  const accepted: Item[] = []
  await scanInBackground(environment, items, (item) => {
    if (accepts(item)) accepted.push(item)
  })
  return accepted
}

/** Returns the names in ascending order, using a merge sort. See `scanInBackground`. */
export async function sortInBackground(
  environment: Environment,
  names: readonly string[],
): Promise<string[]> {
  if (names.length <= SORTED_AT_ONCE_MAX) return names.toSorted()
  const middle = names.length >> 1
  const left = await sortInBackground(environment, names.slice(0, middle))
  await sleep(environment, 0)
  const right = await sortInBackground(environment, names.slice(middle))
  const sorted: string[] = []
  let leftCount = 0
  await scanInBackground(environment, names, () => {
    const other = right[sorted.length - leftCount]
    const takesLeft = other === undefined || (leftCount < middle && left[leftCount]! <= other)
    sorted.push(takesLeft ? left[leftCount++]! : other)
  })
  return sorted
}
