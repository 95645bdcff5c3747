import type { TimeSlice } from './time-slice.ts'

const ITEMS_PER_CLOCK_CHECK = 8192

/**
 * Sorts `items` in ascending order of `keys[item]`, yielding to the event loop between time slices. Uses a
 * stable bottom-up merge sort. Resolves to the sorted array, and overwrites the input.
 */
export async function timeSlicedSort(
  items: Uint32Array,
  keys: Float64Array,
  timeSlice: TimeSlice,
): Promise<Uint32Array> {
  let from = items
  let to: Uint32Array = new Uint32Array(items.length)
  for (let width = 1; width < items.length; width *= 2) {
    let left = 0
    let right = 0
    let leftEnd = 0
    let rightEnd = 0
    for (let index = 0; index < items.length; index++) {
      if (index === rightEnd) {
        left = index
        leftEnd = Math.min(items.length, index + width)
        right = leftEnd
        rightEnd = Math.min(items.length, index + 2 * width)
      }
      const takesLeft = left < leftEnd && (right === rightEnd || keys[from[left]!]! <= keys[from[right]!]!)
      to[index] = takesLeft ? from[left++]! : from[right++]!
      if (index % ITEMS_PER_CLOCK_CHECK === ITEMS_PER_CLOCK_CHECK - 1 && timeSlice.isExpired)
        await timeSlice.next()
    }
    const merged = to
    to = from
    from = merged
  }
  return from
}
