/** A counter, and the time at which it ends, ms since 1970; infinity: it does not. */
export type CounterEnd = readonly [name: string, endMs: number]

/** The moment at which it is looked whether a counter is over: the time at which it ends, or was to end before that was put off. */
export interface Moment {
  readonly id: number
  readonly namespace: string
  readonly name: string
  dueMs: number
}

/** The life of a counter that ends. */
export interface Lifetime {
  /** ms since 1970. */
  readonly endMs: number
  readonly moment: Moment
}

/** Memory of a lifetime and its moment, about. */
export const LIFETIME_BYTES = 320
