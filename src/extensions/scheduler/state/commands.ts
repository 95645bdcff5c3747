import type { PageRequest } from '../../../base/page-collector.ts'
import type { VersionCondition } from '../../../endpoint/version-condition.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { ServiceDecision } from '../../../state-machine/service/service-machine.ts'
import type { NamedSchedule } from '../definition.ts'
import type { Run, RunEvent, RunState } from './runs/run-store.ts'
import type { ScheduleEvent, StoredSchedule } from './schedules/schedule-store.ts'

/** An event in the log of the scheduler's state machine. */
export type SchedulerEvent =
  | ScheduleEvent
  | RunEvent
  /** Makes the jobs of runs due for a check. */
  | { readonly kind: 'checks-due'; readonly runIds: readonly string[] }

/** A command to the scheduler's state machine, from a client or a timer. */
export type SchedulerCommand =
  | ScheduleCommand
  | ClockCommand
  /** Continues to check the runs of a deleted queue, from the schedule `first` on. */
  | { readonly kind: 'check-jobs'; readonly deletedQueue: string; readonly first: string }

/** A command from a timer of `ClockRecovery`. */
export type ClockCommand =
  /** Checks whether the wall clock was set back. */
  | { readonly kind: 'check-clock' }
  /**
   * Recomputes the next run of the schedules whose names sort after `after`, starting from `fromMs`, or from
   * now if that is null.
   */
  | { readonly kind: 'recompute-times'; readonly after: string; readonly fromMs: number | null }

/** A client's command for schedules. */
export type ScheduleCommand =
  /** Creates or replaces schedules atomically. If one is rejected, none is saved. */
  | {
      readonly kind: 'put'
      readonly schedules: readonly NamedSchedule[]
      /** The schedules that start paused, if they are new. A leader of release 0.1.0 ignores it. */
      readonly pausedIds?: readonly string[]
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

export type ScheduleQuery =
  | { readonly kind: 'show'; readonly id: string }
  /** With `failing`, the reply also has the schedules that would be failing if their queue or webhook were missing. */
  | {
      readonly kind: 'list'
      readonly page: PageRequest
      readonly only?: 'failing' | 'linked'
      readonly targetQueue?: string | undefined
      /** The `targetLabel` of queues and webhooks that the sender has found. */
      readonly foundTargets?: readonly string[]
    }
  /** Returns those of these topics that do not exist. Only the leader itself sends it. */
  | { readonly kind: 'missing-topics'; readonly names: readonly string[] }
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
  /** The reply to `put`: how many schedules were created, and the state of every schedule in the command. */
  | { readonly kind: 'put'; readonly newCount: number; readonly states: readonly ScheduleState[] }
  /** A command or query was rejected. Each `reason` is also an HTTP problem type. */
  | {
      readonly kind: 'rejected'
      readonly reason:
        | 'invalid-target'
        | 'bad-request'
        | 'not-found'
        | 'owner-denied'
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
  /**
   * The reply to `show`, `pause`, `resume` and `backfill`. For `delete`, it has the state before the
   * deletion.
   */
  | { readonly kind: 'schedule'; readonly state: ScheduleState }
  | { readonly kind: 'triggered'; readonly runId: string }
  | { readonly kind: 'topics'; readonly names: readonly string[] }
  /** The reply to `list`, sorted by schedule name. `scannedTo` is the name at which a filtered scan has paused. */
  | {
      readonly kind: 'schedules'
      readonly states: readonly ScheduleState[]
      readonly hasMore: boolean
      readonly scannedTo?: string
    }
  /**
   * The reply to `runs`, grouped by schedule and newest first. `next` is the schedule name to continue after,
   * or null on the last page. `trimmed` has the page's schedules that had more runs than the scheduler keeps.
   */
  | {
      readonly kind: 'runs'
      readonly runs: readonly ScheduledRun[]
      readonly next: string | null
      readonly trimmed?: readonly string[]
    }

/**
 * The output of one step of the scheduler's state machine: events to log, replies, timer changes and records
 * to write.
 */
export type SchedulerDecision = ServiceDecision<SchedulerCommand, SchedulerEvent, SchedulerReply>

export function scheduleNotFound(id: string): SchedulerReply {
  return { kind: 'rejected', reason: 'not-found', detail: `schedule ${id} does not exist` }
}

/** Returns whether a schedule that no user has paused is blocked, or its latest attempt failed. */
export function isFailing({ schedule, blockedReason, lastRun }: ScheduleState): boolean {
  const hasFailed = lastRun !== undefined && lastRun.state !== 'completed' && lastRun.state !== 'cancelled'
  return !schedule.progress.isPaused && (blockedReason !== null || hasFailed)
}
