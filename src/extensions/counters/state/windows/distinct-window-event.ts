/**
 * A log event that updates a counter's sliding-window distinct count. `nowS` is the event's creation time in
 * Unix seconds.
 */
export type DistinctWindowEvent = { readonly name: string } & (
  | /** Replaces the counter's entire sliding-window sketch. */ {
      readonly kind: 'distinct-window'
      readonly encoded: Buffer
    }
  /** Adds elements, given as a flat list of (element hash, seconds before `nowS`) pairs. */
  | { readonly kind: 'seen'; readonly nowS: number; readonly seen: readonly number[] }
  /** Adds all elements of a serialized HyperLogLog sketch, with the time `nowS`. */
  | { readonly kind: 'elements-merged'; readonly nowS: number; readonly encoded: Buffer }
)
