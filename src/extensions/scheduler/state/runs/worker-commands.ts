import type { ScheduleTarget } from '../../definition.ts'
import type { WorkerRun } from './run-store.ts'

/** A worker's request to lease a schedule run. */
export interface RunLeaseRequest {
  /** A unique ID, by which the request can be withdrawn. */
  readonly id: string
  readonly worker: string
  readonly owner: string
  /** How long the lease lasts unless the worker renews it. */
  readonly leaseMs: number
}

/** A scheduler command that acquires, renews or ends a worker's lease on a run. */
export type WorkCommand =
  | { readonly kind: 'take'; readonly request: RunLeaseRequest; readonly waitMs: number }
  /** Withdraws a lease request. If the request was already granted, the run becomes available again. */
  | { readonly kind: 'withdraw'; readonly worker: string; readonly leaseRequestId: string }
  | { readonly kind: 'renew' | 'complete'; readonly runId: string; readonly token: number }
  | { readonly kind: 'fail'; readonly runId: string; readonly token: number; readonly error: string }
  /**
   * Fails an attempt because its lease expired, or because its record could not be written. `error` is set in
   * the second case.
   */
  | { readonly kind: 'expire'; readonly runId: string; readonly token: number; readonly error?: string }
  /** Ends a worker's long poll after its wait time. */
  | { readonly kind: 'wait-timeout'; readonly worker: string; readonly leaseRequestId: string }
  /** Assigns any available runs to the waiting workers of a group. */
  | { readonly kind: 'offer'; readonly worker: string }

export type WorkReply =
  /** The reply to `take` if a run was leased. */
  | { readonly kind: 'leased'; readonly run: WorkerRun; readonly target: ScheduleTarget }
  /** The reply to `take` if no run is available, and to `withdraw`. */
  | { readonly kind: 'no-run' }
  /** The reply to `take` if too many workers are already waiting. */
  | { readonly kind: 'too-many-workers' }
  /** The reply to a successful `renew`, `complete` or `fail`. */
  | { readonly kind: 'run'; readonly run: WorkerRun }
  /** The reply to `renew`, `complete` or `fail` if the worker no longer holds the lease. */
  | { readonly kind: 'lease-lost' }
