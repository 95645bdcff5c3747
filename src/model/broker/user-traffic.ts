import type { ByteAccount } from '../../base/byte-account.ts'

/** The direction of record data, which selects `producer_byte_rate` or `consumer_byte_rate`. */
export type TrafficDirection = 'produce' | 'consume'

/** The client quotas of one user on one listener. The buckets are shared with that user's Kafka clients. */
export interface UserQuotas {
  /** Charges event loop time to `request_percentage`. Returns how long the user must now wait, in ms. */
  chargeTime(ms: number): number
  chargeBytes(direction: TrafficDirection, bytes: number): void
  /**
   * Returns how long the user must wait before transferring more records, and the exceeded quota. Returns
   * null if the user is not throttled.
   */
  throttle(direction: TrafficDirection): { readonly quota: string; readonly delayMs: number } | null
}

/**
 * A user's quotas and fair share of broker resources, for an HTTP route that produces or consumes records.
 */
export interface UserTraffic extends Omit<UserQuotas, 'chargeTime'> {
  /** Resolves in the user's next time slice. Await it before CPU work on `bytes` of data that follows I/O. */
  nextSlice(bytes: number): Promise<void>
  /**
   * Counts the user's waiting requests of one kind on this listener: Redis commands, or the long polls and streams
   * of one resource type. Each kind has its own slots, so that idle workers cannot keep a client from a lock.
   */
  waiting(kind: string): ByteAccount
  /** The user's request memory on this listener. */
  readonly memory: ByteAccount
}

/**
 * The client ID with which the HTTP listener produces and consumes for its users. It is exempt from quotas,
 * because the users have already been charged.
 */
export const GATEWAY_CLIENT_ID = '__http-gateway'
