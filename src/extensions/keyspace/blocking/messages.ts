import type { ByteString } from '../../../endpoint/resp-reply.ts'

/** Identifies one call of a blocking command in the cluster. */
export interface WaiterId {
  /** Identifies the process of the client's broker. */
  readonly sender: string
  readonly id: number
}

/** Runs a blocking command. If the waiter exists already, claims its element instead. */
export interface WaitRequest extends WaiterId {
  readonly kind: 'wait'
  readonly args: ByteString[]
  /** False after the timeout. If there is no element, the waiter then ends with a null reply. */
  readonly mayBlock: boolean
}

/** Ends a waiter, and returns its element to its key. */
export interface CancelRequest extends WaiterId {
  readonly kind: 'cancel-wait'
}

/** The reply to a `WaitRequest` whose client must keep waiting. */
export const BLOCKED = { status: 'BLOCKED' } as const

export type LeaseCommand =
  /** Renews a broker's lease. Waits up to `LEASE_POLL_MS` for a reservation, if `leaseId` is current. */
  | { readonly kind: 'lease-poll'; readonly sender: string; readonly leaseId: string }
  /** Ends the wait of a poll. */
  | { readonly kind: 'lease-wake'; readonly sender: string }
  /** Cancels all waiters of a broker. */
  | { readonly kind: 'lease-expire'; readonly sender: string }

/** The reply to a `LeaseCommand`. */
export interface LeaseState {
  readonly kind: 'lease'
  /** Changes whenever the leader may have dropped waiters of the broker. */
  readonly leaseId: string
  /** The broker's waiters that have an element to claim. */
  readonly reservedIds: readonly number[]
}

export const LEASE_POLL_MS = 1_000

export function isLeaseCommand(command: { readonly kind: string }): command is LeaseCommand {
  return command.kind.startsWith('lease-')
}
