import { textBytes } from '../../../base/byte-account.ts'
import type { PageRequest } from '../../../base/page-collector.ts'
import type { LockTokenRange } from '../../../model/broker/fencing-token.ts'

/** A request to acquire a distributed lock. */
export interface AcquireRequest {
  readonly name: string
  /** The unique ID of the lock request. A retry with the same ID keeps its position in the wait queue. */
  readonly id: string
  /** The client's `request_id`. Requests that share it have one position in the queue, and one grant. */
  readonly clientRequestId?: string
  /** The number of times that the broker has resubmitted this lock request. Default: 0. */
  readonly attempt?: number
  /** The user that is charged for the memory of the grant or waiter. Set by the state machine. */
  readonly user?: string
  readonly owner: string
  /** Free-form text from the lock holder, visible to other clients. */
  readonly data: string
  /** The maximum number of concurrent lock holders, including this requester. */
  readonly limit: number
  /** The lease duration: how long the lock is held without a renewal. */
  readonly ttlMs: number
  /** How long the lock stays unavailable to other clients after the lease expires. */
  readonly delayMs: number
}

/** A granted lock request, with its fencing token. */
export interface LockGrant extends AcquireRequest {
  /** The fencing token, which is larger than every token previously issued for this lock. */
  readonly token: number
}

/** A granted lock, with the time left until its lease expires. */
export interface ActiveGrant extends LockGrant {
  readonly expiresInMs: number
}

/** The current holders of a lock and the number of waiting requests. */
export interface LockState {
  readonly name: string
  /** The lock's holders, sorted by fencing token. Empty if the lock is free. */
  readonly holders: readonly ActiveGrant[]
  /** The number of requests waiting for the lock. */
  readonly waiting: number
  /** The first waiting requests, in queue order. Set only by a `get` query, if there are any. */
  readonly waiters?: readonly Pick<AcquireRequest, 'owner' | 'data'>[]
}

/** A command for the state machine that owns a lock. */
export type LockCommand =
  | { readonly kind: 'acquire'; readonly request: AcquireRequest; readonly waitMs: number }
  | { readonly kind: 'renew' | 'release'; readonly name: string; readonly token: number }
  /**
   * Cancels an acquire request, and releases the lock if it was already granted. Ignored if an attempt later
   * than `attempt` has arrived, because the client may have received that attempt's grant.
   */
  | { readonly kind: 'withdraw'; readonly name: string; readonly id: string; readonly attempt?: number }
  /**
   * Long poll: replies when the lock's holders differ from `lastHoldersKey` (see `holdersKey`), or after a
   * timeout of several seconds.
   */
  | { readonly kind: 'watch'; readonly name: string; readonly lastHoldersKey: string }
  /** Sent by a timer when a lock lease was not renewed in time. */
  | { readonly kind: 'expire'; readonly name: string; readonly token: number }
  /** Sent by a timer when a waiting request must be resubmitted or removed from the queue. */
  | { readonly kind: 'wait-timeout'; readonly name: string; readonly id: string }
  | { readonly kind: 'watch-timeout'; readonly name: string; readonly replyTo: number }

export type LockQuery =
  | { readonly kind: 'get'; readonly name: string }
  | { readonly kind: 'list'; readonly page: PageRequest }
  /** Requests the range of the lock's valid fencing tokens. */
  | { readonly kind: 'tokens'; readonly name: string }

export type LockReply =
  /** Reply to `acquire` and `renew`: the client holds the lock. */
  | { readonly kind: 'held'; readonly grant: ActiveGrant }
  /** Reply to `acquire`: the request is still queued, and must be resubmitted soon to keep its position. */
  | { readonly kind: 'waiting' }
  /** Reply to `acquire`: other clients hold the lock. */
  | { readonly kind: 'busy'; readonly lock: LockState }
  /** Reply to `acquire`: the waiter or memory limit described in `detail` was reached. */
  | { readonly kind: 'too-many'; readonly detail: string }
  /** Reply to `release`, to `withdraw`, and to the withdrawn request. */
  | { readonly kind: 'released' }
  /** Reply to `renew` and `release`: the fencing token does not hold the lock. */
  | { readonly kind: 'lost' }
  /** Reply to `watch` and `get`: the lock's current state. */
  | { readonly kind: 'lock'; readonly lock: LockState }
  /** Reply to `tokens`: the range of valid fencing tokens. */
  | { readonly kind: 'tokens'; readonly tokens: LockTokenRange }
  /** Reply to `list`: a page of the locks that have holders. */
  | { readonly kind: 'locks'; readonly locks: readonly LockState[] }

/** Returns the estimated memory in bytes of a granted or waiting lock request, including its timer. */
export function lockRequestBytes({ name, owner, data, clientRequestId = '' }: AcquireRequest): number {
  return 1_000 + name.length + clientRequestId.length + textBytes(owner) + textBytes(data)
}

/** Returns whether one lock request repeats the other, because a broker or the client sent it again. */
export function isSameAcquisition(a: AcquireRequest, b: AcquireRequest): boolean {
  if (a.clientRequestId === undefined) return a.id === b.id
  return a.clientRequestId === b.clientRequestId && a.user === b.user
}

/** Returns a string that identifies a lock's set of holders, so that watchers can detect changes. */
export function holdersKey(holders: readonly LockGrant[]): string {
  return holders.map(({ token }) => token).join(' ')
}
