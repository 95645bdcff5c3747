import type { PageRequest } from '../../../base/page-collector.ts'
import type { VersionCondition } from '../../../endpoint/version-condition.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { JobCommand, JobQuery, JobReply, ReportStatus } from '../../jobs/state/job-commands.ts'
import type { QueueEvent } from '../../jobs/state/queue-store.ts'
import type { NamedSchedule } from '../definition.ts'
import type { Run, RunEvent, RunState } from './runs/run-store.ts'
import type { ScheduleEvent, StoredSchedule } from './schedules/schedule-store.ts'

/**
 * The log event that records whether run history records are waiting for the `__runs` topic to be created.
 */
export interface RunHistoryEvent {
  readonly kind: 'history'
  readonly isWaitingForTopic: boolean
}

/** An event in the log of the scheduler's state machine. */
export type SchedulerEvent = ScheduleEvent | RunEvent | RunHistoryEvent | QueueEvent

/** A command to the scheduler's state machine, from a client or a timer. */
export type SchedulerCommand = ScheduleCommand | JobCommand | DispatchCommand

export type ScheduleCommand =
  /** Checks whether the wall clock was set back. */
  | { readonly kind: 'check-clock' }
  /**
   * Recomputes the next run of the schedules whose names sort after `after`, starting from `fromMs`, or from
   * now if that is null.
   */
  | { readonly kind: 'recompute-times'; readonly after: string; readonly fromMs: number | null }
  /** Creates or replaces schedules atomically. If one is rejected, none is saved. */
  | {
      readonly kind: 'put'
      readonly schedules: readonly NamedSchedule[]
      readonly condition?: VersionCondition
    }
  | {
      readonly kind: 'delete'
      readonly id: string
      readonly condition?: VersionCondition
      /** The user who deletes the schedule. See `blockingDependent`. */
      readonly client?: Owner | undefined
    }
  | { readonly kind: 'pause' | 'resume' | 'trigger'; readonly id: string }
  /** Runs a schedule for its past times from `firstMs` up to but excluding `endMs`. */
  | { readonly kind: 'backfill'; readonly id: string; readonly firstMs: number; readonly endMs: number }

export type SchedulerQuery = ScheduleQuery | JobQuery

export type ScheduleQuery =
  | { readonly kind: 'show'; readonly id: string }
  | { readonly kind: 'list'; readonly page: PageRequest; readonly only?: 'failing' | 'linked' }
  /**
   * Lists the runs of one schedule. If `schedule` is null, lists about `limit` runs of the schedules whose
   * names sort after `after`.
   */
  | {
      readonly kind: 'runs'
      readonly schedule: string | null
      /** The run state to filter by, or null for all states. */
      readonly state: RunState | null
      readonly after: string
      readonly limit: number
    }

/** A stored schedule and whether its runs are currently blocked. */
export interface ScheduleState {
  readonly schedule: StoredSchedule
  /** Why the schedule's runs cannot fire, or null if they are not blocked. */
  readonly blockedReason: string | null
  /** Set if the schedule is paused because its owner lacks a permission. */
  readonly isDenied?: true
  /** The newest run that has finished or has a failed attempt. Only queries set it. */
  readonly lastRun?: Run
}

/** A run and the name of its schedule. */
export interface ScheduledRun {
  readonly schedule: string
  readonly run: Run
}

export type SchedulerReply =
  | JobReply
  /** The reply to `put`: how many schedules were created, and the state of every schedule in the command. */
  | { readonly kind: 'put'; readonly newCount: number; readonly states: readonly ScheduleState[] }
  /**
   * A `put`, `delete`, `trigger` or `backfill` command was rejected. Causes include an unwritable target, a
   * memory limit, a backfill in progress and a dependent schedule.
   */
  | {
      readonly kind: 'rejected'
      readonly reason:
        | 'invalid-target'
        | 'past'
        | 'denied'
        | 'too-many-schedules'
        | 'already-running'
        | 'dependency-conflict'
      readonly detail: string
      /**
       * For a rejected `delete`, the dependent schedule that `detail` names. The client may not be allowed to
       * describe it.
       */
      readonly dependent?: string
    }
  /** The version precondition of a `put` or `delete` failed. */
  | { readonly kind: 'version-conflict'; readonly error: string }
  /** There is no such schedule. */
  | { readonly kind: 'unknown' }
  /**
   * The reply to `show`, `pause`, `resume` and `backfill`. For `delete`, it has the state before the
   * deletion.
   */
  | { readonly kind: 'schedule'; readonly state: ScheduleState }
  | { readonly kind: 'triggered'; readonly runId: string }
  /** The reply to `list`, sorted by schedule name. `scannedTo` is the name at which a filtered scan has paused. */
  | {
      readonly kind: 'schedules'
      readonly states: readonly ScheduleState[]
      readonly hasMore: boolean
      readonly scannedTo?: string
    }
  /**
   * The reply to `runs`, grouped by schedule and newest first. `next` is the schedule name to continue after,
   * or null on the last page.
   */
  | { readonly kind: 'runs'; readonly runs: readonly ScheduledRun[]; readonly next: string | null }

/** A command from one of the timers of a worker queue. */
export type DispatchCommand =
  /** Fails the attempt at a job or run because its lease expired. */
  | { readonly kind: 'expire'; readonly queue: string; readonly id: string; readonly token: number }
  /** Ends a worker's long poll after its wait time. */
  | { readonly kind: 'wait-timeout'; readonly queue: string; readonly request: string }
  /** Leases any available work to the waiting workers. */
  | { readonly kind: 'offer'; readonly queue: string }
  /** Continues a `poll` after the reports that already have `statuses`. */
  | {
      readonly kind: 'continue-poll'
      readonly poll: Extract<JobCommand, { kind: 'poll' }>
      readonly requestId: number
      readonly user: string | null
      readonly statuses: readonly ReportStatus[]
    }
  /** See `QueueMaintenance`. */
  | { readonly kind: 'sweep'; readonly queue: string }
  | { readonly kind: 'recover'; readonly queue: string; readonly after: number }
