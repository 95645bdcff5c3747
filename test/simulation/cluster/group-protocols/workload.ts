import { ERROR_CODES, errorName } from '../../../../src/protocol/error-codes.ts'
import type { ClusterClient } from '../cluster-client.ts'
import { Violation } from '../violation.ts'

export const SESSION_MS = 6_000
export const LOCK_MS = 2_000

/** The broker configs that the group workloads need. Short timeouts let sessions and locks expire in a run. */
export const GROUP_SETTINGS: Readonly<Record<string, string>> = Object.fromEntries([
  ...['consumer', 'share'].flatMap((type) => [
    [`group.${type}.min.session.timeout.ms`, `${SESSION_MS}`],
    [`group.${type}.session.timeout.ms`, `${SESSION_MS}`],
  ]),
  ['group.share.min.record.lock.duration.ms', `${LOCK_MS}`],
  ['group.share.record.lock.duration.ms', `${LOCK_MS}`],
])

/** The simulated or real cluster that a group workload runs on. All clients share one monotonic clock. */
export interface WorkloadContext {
  /** The mean interval between a client's operations. */
  readonly pauseMs: number
  readonly replicas: number
  /** Whether injected disk damage can make a fetched batch fail its checksum. */
  readonly hasDiskDamage: boolean
  newClient(name: string): ClusterClient
  /** Runs a background task. If it throws, the run fails. */
  spawn(work: Promise<void>): void
  countEvent(description: string): void
}

/** The clients of one group and their checker. The clients run from construction until `finish` resolves. */
export interface GroupWorkload {
  /** The number of successful commits or acknowledgements. */
  readonly completed: number
  /** Describes what `finish` is waiting for. */
  readonly status: string
  /** Waits for the group to settle, then runs the final checks. Call it after the faults. @throws Violation */
  finish(): Promise<void>
}

export type ErrorNames = readonly (keyof typeof ERROR_CODES)[]

/** The errors of a group heartbeat that the Java client recovers from. */
export const HEARTBEAT_ERRORS: ErrorNames = [
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
  'NOT_COORDINATOR',
  'UNKNOWN_MEMBER_ID',
  'FENCED_MEMBER_EPOCH',
]

/** @throws Violation if `errorCode` is neither success nor one of `retriable` */
export function checkRetriable(operation: string, errorCode: number, retriable: ErrorNames): void {
  if (errorCode !== 0 && !retriable.some((name) => ERROR_CODES[name] === errorCode))
    throw new Violation(`${operation} failed with ${errorName(errorCode)}, which clients do not retry`)
}
