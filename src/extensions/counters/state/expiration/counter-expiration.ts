/**
 * A counter's name and its expiration time in Unix milliseconds. Infinity means that the counter never
 * expires.
 */
export type ExpirationEntry = readonly [name: string, expiresAtMs: number]

/**
 * The timer that checks whether a counter has expired. It fires early if the expiration was extended after
 * the timer was set.
 */
export interface ExpirationTimer {
  readonly id: number
  readonly namespace: string
  readonly name: string
  dueMs: number
}

/** A counter's expiration time and the timer that enforces it. */
export interface CounterExpiration {
  /** The expiration time in Unix milliseconds. */
  readonly expiresAtMs: number
  readonly timer: ExpirationTimer
}

/** The estimated memory of a counter's expiration time and its timer. */
export const EXPIRATION_BYTES = 320
