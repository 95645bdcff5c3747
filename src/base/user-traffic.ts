import type { ByteAccount } from './byte-account.ts'

/** The direction of record data, which selects `producer_byte_rate` or `consumer_byte_rate`. */
export type Direction = 'produce' | 'consume'

/** The client quotas of one user on one listener. The buckets are shared with that user's Kafka clients. */
export interface UserQuotas {
  /** Charges event loop time to `request_percentage`. Returns how long the user must now wait, in ms. */
  chargeTime(ms: number): number
  chargeBytes(direction: Direction, bytes: number): void
  /** How long the user must wait before it transfers more records, in ms, and the quota that requires it. */
  throttle(direction: Direction): { readonly quota: string; readonly delayMs: number } | null
}

/** The quotas and the fair share of a user, for a route that moves records. */
export interface UserTraffic extends Omit<UserQuotas, 'chargeTime'> {
  /** Resolves in the user's next time slice. Await it before CPU work on `bytes` of data that follows I/O. */
  nextSlice(bytes: number): Promise<void>
  /** The user's long polls and streams on this listener. */
  readonly waitingCount: number
  /** The user's request memory on this listener. */
  readonly memory: ByteAccount
}

/**
 * The client ID with which the HTTP listener produces and consumes for its users. Their quotas are charged before, so
 * this client has none.
 */
export const GATEWAY_CLIENT_ID = '__http-gateway'
