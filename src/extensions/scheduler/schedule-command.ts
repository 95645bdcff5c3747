import type { Owner } from '../../base/owner.ts'
import type { VersionCondition } from '../../base/version-condition.ts'
import type { NamedDefinition } from './definition.ts'
import type { HeldSchedule, ScheduleEvent, SchedulePage } from './held-schedules.ts'
import type { Run, RunEvent, RunState } from './run-book.ts'
import type { WorkCommand, WorkReply } from './work/work-command.ts'

/** The event of whether records of the history wait for their topic. */
export interface HistoryEvent {
  readonly kind: 'history'
  readonly isWaiting: boolean
}

/** The events of the machine of schedules. */
export type SchedulerEvent = ScheduleEvent | RunEvent | HistoryEvent

/** A command to the machine of schedules. */
export type SchedulerCommand =
  | { readonly kind: 'work'; readonly work: WorkCommand }
  /** Looks whether the clock was set back. */
  | { readonly kind: 'clock' }
  /** Looks again at the times of those behind `after`. They go on from `fromMs`; null: from now. */
  | { readonly kind: 'clocks'; readonly after: string; readonly fromMs: number | null }
  /** Makes or changes schedules: all of them, or none where one can't be. */
  | {
      readonly kind: 'put'
      readonly schedules: readonly NamedDefinition[]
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
  /** Has past times run, from the first one to before `endMs`. */
  | { readonly kind: 'backfill'; readonly id: string; readonly firstMs: number; readonly endMs: number }

export type SchedulerQuery =
  | { readonly kind: 'show'; readonly id: string }
  | { readonly kind: 'list'; readonly page: SchedulePage }
  /** The runs of one schedule, or of those behind `after`, of about `limit`. */
  | {
      readonly kind: 'runs'
      readonly schedule: string | null
      /** null: of any. */
      readonly state: RunState | null
      readonly after: string
      readonly limit: number
    }

/** A schedule as it is now. */
export interface ScheduleState {
  readonly schedule: HeldSchedule
  /** The reason why a run that is due waits; null: none does. */
  readonly waitsFor: string | null
  /** Set if the schedule is paused because its owner lacks a permission. */
  readonly isDenied?: true
}

/** A run, and the schedule that it is one of. */
export interface ScheduledRun {
  readonly schedule: string
  readonly run: Run
}

export type SchedulerReply =
  | WorkReply
  /** To `put`: the number of those that are new, and all as they are now. */
  | { readonly kind: 'put'; readonly newCount: number; readonly states: readonly ScheduleState[] }
  /** To `put`, `trigger` and `backfill`: a run could write nothing. To `put`: there is no room. To `backfill`: there is one already. To `put` and `delete`: others depend on it. */
  | {
      readonly kind: 'refused'
      readonly problem:
        | 'no-target'
        | 'past'
        | 'denied'
        | 'too-many-schedules'
        | 'under-way'
        | 'wrong-dependencies'
      readonly detail: string
      /** To `delete`: the dependent schedule that `detail` names. The client may not be allowed to describe it. */
      readonly dependent?: string
    }
  /** To `put` and `delete`: their condition does not hold. */
  | { readonly kind: 'changed'; readonly fault: string }
  /** There is no such schedule. */
  | { readonly kind: 'unknown' }
  /** To `show`, `pause`, `resume` and `backfill`; to `delete`: as it was. */
  | { readonly kind: 'schedule'; readonly state: ScheduleState }
  | { readonly kind: 'triggered'; readonly runId: string }
  /** To `list`: in the order of their names. */
  | { readonly kind: 'schedules'; readonly states: readonly ScheduleState[]; readonly hasMore: boolean }
  /** To `runs`: those of a schedule together, the last one first. `next`: the schedule behind which there may be more; null: there are none. */
  | { readonly kind: 'runs'; readonly runs: readonly ScheduledRun[]; readonly next: string | null }
