/**
 * A counter's name and its expiration time in Unix milliseconds. Infinity means that the counter never
 * expires.
 */
export type ExpirationEntry = readonly [name: string, expiresAtMs: number]

/** A counter's expiration time and the timer that enforces it. */
export interface CounterExpiration {
  readonly timerId: number
  readonly namespace: string
  readonly name: string
  /** The expiration time in Unix milliseconds. */
  expiresAtMs: number
  /** When the timer fires. This is before `expiresAtMs` if the expiration was extended after the timer was set. */
  dueMs: number
}

/** The estimated memory of a counter's expiration time and its timer. */
export const EXPIRATION_BYTES = 320
