import { NO_CHANGE, type ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import { calendarMsOf } from '../../../../state-machine/state-machine.ts'
import { BLOCKED_RETRY_MS } from '../../../jobs/state/leases/attempts.ts'
import { dueTime, nextRun } from '../../cron/next-run.ts'
import type { OverlapPolicy } from '../../definition.ts'
import type { SchedulerDecision, SchedulerEvent } from '../commands.ts'
import { applyUpstreamRun, type DependencyJoin } from '../dag/dependencies.ts'
import type { SchedulerStores } from '../scheduler-stores.ts'
import { withFiredTime } from '../schedules/fired-ranges.ts'
import {
  MISFIRE_THRESHOLD_MS,
  type MisfireResolution,
  MisfireResolver,
} from '../schedules/misfire-resolver.ts'
import {
  advanceAfter,
  type PendingRun,
  progressEvent,
  type ScheduleProgress,
  type StoredSchedule,
  withPendingRun,
} from '../schedules/schedule-store.ts'
import { offsetAt } from '../schedules/zone-anchor.ts'
import { backfillTime, withCurrentZoneData } from '../schedules/zone-correction.ts'
import type { RunDispatcher } from './run-dispatcher.ts'
import { runEffect, scheduleDenialReason } from './run-output.ts'
import { runIdOf, runRecord } from './run-record.ts'
import { isActiveRun, type Run, scheduleIdOfRun } from './run-store.ts'

/**
 * Starts the runs of schedules: when they are due, for a backfill or trigger, and after their dependencies. A run
 * and the schedule's next run time are logged atomically, so each scheduled time produces only one run, even
 * across crashes and failovers.
 */
export class RunStarter {
  readonly #stores: SchedulerStores
  readonly #dispatcher: RunDispatcher
  readonly #misfires = new MisfireResolver()
  /** The totals since this broker became the leader. */
  readonly counts = { runs: 0, missed: 0, latenessMs: 0 }

  constructor(stores: SchedulerStores, dispatcher: RunDispatcher) {
    this.#stores = stores
    this.#dispatcher = dispatcher
  }

  /**
   * Returns a stable name for a timer, used to recognize a timer whose handler has thrown. The name includes
   * the state of the schedule or run, which may have changed since the exception.
   */
  timerName(name: string): string {
    const stored = this.#stores.schedules.get(name)
    if (stored !== undefined) {
      const { backfill, pendingRuns } = stored.progress
      const { nextMs } = backfill ?? stored.progress
      return `${name} ${stored.version} ${nextMs} ${pendingRuns?.[0]?.id}`
    }
    const { state, work, lastNotified } = this.#stores.runs.get(name)!
    return `${name} ${state} ${work?.attempt} ${lastNotified}`
  }

  /** Handles the timer of the schedule or run that `name` identifies. */
  handleTimer(name: string, timerId: number, context: ServiceContext): SchedulerDecision {
    const stored = this.#stores.schedules.get(name)
    if (stored === undefined) {
      const run = this.#stores.runs.get(name)!
      return run.lastNotified === undefined
        ? this.withNotifications(this.#dispatcher.handleTimer(name, timerId, context))
        : this.#notifyNextDependent(run, timerId, context)
    }
    const { progress } = stored
    const nowMs = calendarMsOf(context)
    const isDue = progress.dueMs !== null && progress.dueMs <= nowMs
    if (!isDue && progress.pendingRuns?.length) return this.#startPendingRun(stored, timerId, context)
    if (!isDue && progress.backfill !== null) return this.#startNextBackfillRun(stored, timerId, context)
    const nextMs = progress.nextMs!
    const dueMs = progress.dueMs!
    // A timer fires early if the clock has stepped back.
    if (!isDue) return this.#postpone(timerId, dueMs)
    const parsed = this.#stores.parsedSchedules.get(stored)
    const corrected = withCurrentZoneData(parsed, progress, nowMs)
    if (corrected !== progress) return withProgress(null, stored, corrected)
    const { setBackFromMs = 0, repeat } = progress
    const isMisfire = nextMs > progress.catchUpUntilMs && nowMs - dueMs > MISFIRE_THRESHOLD_MS
    // The clock was behind and has been corrected. The times that it skipped were not missed.
    if (isMisfire && nextMs <= setBackFromMs && setBackFromMs <= nowMs)
      return withProgress(null, stored, advanceAfter(parsed, progress, setBackFromMs))
    const suffix = repeat !== undefined && nextMs <= repeat.untilMs ? `-${repeat.suffix}` : ''
    const id = runIdOf(stored.id, nextMs, this.#stores.formatTime) + suffix
    const started = this.#startRun(stored, { id, scheduledMs: nextMs }, context)
    if (typeof started === 'string') return this.#postpone(timerId, nowMs + BLOCKED_RETRY_MS)
    if (isMisfire) {
      const resolution = this.#misfires.resolve(stored, parsed, context)
      if (resolution !== null) return { events: [this.#applyMisfireResolution(stored, resolution)] }
      return this.#postpone(timerId, nowMs)
    }
    if (started !== null && nextMs > progress.catchUpUntilMs) this.counts.latenessMs += nowMs - dueMs
    const firedRanges = withFiredTime(parsed, progress.firedRanges ?? [], nextMs)
    const updated = { ...this.#countRun(progress, started), lastMs: nextMs, firedRanges }
    return withProgress(started, stored, advanceAfter(parsed, updated, nextMs))
  }

  /** Starts a run outside the timetable. Returns a reason if the target is blocked, or null if runs overlap. */
  startExtraRun(stored: StoredSchedule, run: PendingRun, context: ServiceContext) {
    const started = this.#startRun(stored, run, context)
    if (typeof started === 'string' || started === null) return started
    return withProgress(started, stored, this.#countRun(stored.progress, started))
  }

  #postpone(timerId: number, untilMs: number): SchedulerDecision {
    this.#stores.timers.reschedule(untilMs, timerId)
    return NO_CHANGE
  }

  /** Starts the oldest run that was waiting for the schedule's target to become writable. */
  #startPendingRun(stored: StoredSchedule, timerId: number, context: ServiceContext): SchedulerDecision {
    const [run, ...pendingRuns] = stored.progress.pendingRuns!
    const started = this.#startRun(stored, run!, context)
    if (typeof started === 'string') return this.#postpone(timerId, calendarMsOf(context) + BLOCKED_RETRY_MS)
    const progress = this.#countRun(stored.progress, started)
    return withProgress(started, stored, { ...progress, lastMs: run!.scheduledMs, pendingRuns })
  }

  #startNextBackfillRun(stored: StoredSchedule, timerId: number, context: ServiceContext): SchedulerDecision {
    const backfill = stored.progress.backfill!
    const parsed = this.#stores.parsedSchedules.get(stored)
    const nextMs = backfillTime(parsed, backfill)
    // Other time zone data can move the run to the time of an earlier one, whose ID it must not get.
    const name = nextMs < backfill.nextMs ? context.uniqueId() : backfill.name
    const run = { id: `${runIdOf(stored.id, nextMs)}-${name}`, scheduledMs: nextMs }
    const started = this.#startRun(stored, run, context, 'buffer_all')
    // The run may fit in the queue once earlier runs have finished.
    if (typeof started === 'string' || started === null)
      return this.#postpone(timerId, calendarMsOf(context) + BLOCKED_RETRY_MS)
    const { endMs } = backfill
    const atMs = nextRun(parsed, nextMs) ?? endMs
    const anchor = [atMs, offsetAt(parsed, atMs), atMs] as const
    const remaining = atMs < endMs ? { nextMs: atMs, endMs, name, anchor } : null
    return withProgress(started, stored, { ...this.#countRun(stored.progress, started), backfill: remaining })
  }

  /**
   * Returns the decision that starts a run, the reason why the run must wait, or null if the run is skipped
   * because of unfinished runs.
   */
  #startRun(
    stored: StoredSchedule,
    { id, scheduledMs }: PendingRun,
    context: ServiceContext,
    overlap?: OverlapPolicy,
  ): SchedulerDecision | string | null {
    const run = { id, scheduledMs, firedMs: calendarMsOf(context) }
    const denial = scheduleDenialReason(stored, context.denialOf)
    if (denial !== null) return denial
    const { target } = stored.definition
    if (target.queue !== undefined) {
      const decision = this.#dispatcher.startRun(stored, run, context, overlap)
      return decision === null ? null : this.withNotifications(decision)
    }
    const effect =
      this.#stores.targets.waitReason(target) ??
      runEffect(stored, runRecord(target, stored.id, run, this.#stores.formatTime), context)
    if (typeof effect === 'string') return effect
    const event = { kind: 'run-updated', schedule: stored.id, run: { ...run, state: 'completed' } } as const
    return { events: [this.#markForNotification(event)], effects: [effect] }
  }

  /**
   * Reports a finished run to the next dependent schedule, and starts that schedule's run if its dependencies
   * are now met.
   */
  #notifyNextDependent(run: Run, timerId: number, context: ServiceContext): SchedulerDecision {
    const { lastNotified = '', ...notifiedRun } = run
    const schedule = scheduleIdOfRun(run.id)
    const child = this.#stores.schedules.dependents.next(schedule, lastNotified)
    if (child === undefined) return { events: [{ kind: 'run-updated', schedule, run: notifiedRun }] }
    this.#stores.timers.reschedule(calendarMsOf(context), timerId)
    const event = { kind: 'run-updated', schedule, run: { ...run, lastNotified: child } } as const
    const stored = this.#stores.schedules.get(child)!
    const dependencies = stored.definition.depends_on!
    const { joins, shouldRun, dropped } = applyUpstreamRun(dependencies, stored.progress.joins, schedule, run)
    const progress = { ...stored.progress, joins }
    if (!shouldRun || progress.isPaused) {
      const isMissed =
        !progress.isPaused &&
        (this.#stores.dependencyChecker.blockedReason(stored, context) !== null ||
          this.#couldHaveRun(stored, dropped))
      return { events: [event, progressEvent(stored, isMissed ? this.#countRun(progress, null) : progress)] }
    }
    // A triggered or backfilled run has a unique ID suffix, which its downstream runs inherit.
    const childRun = { id: `${child}${run.id.slice(schedule.length)}`, scheduledMs: run.scheduledMs }
    const started = progress.pendingRuns?.length ? '' : this.#startRun(stored, childRun, context)
    if (typeof started === 'string') {
      const queued = withPendingRun(progress, childRun)
      this.counts.missed += queued.missed - progress.missed
      return { events: [event, progressEvent(stored, queued)] }
    }
    const updated = { ...this.#countRun(progress, started), lastMs: run.scheduledMs }
    const { events, ...rest } = withProgress(started, stored, updated)
    return { ...rest, events: [event, ...events] }
  }

  /** Returns whether a join has waited only for runs that the patterns of its remaining dependencies include. */
  #couldHaveRun({ definition }: StoredSchedule, join: DependencyJoin | undefined): boolean {
    const { schedules, parsedSchedules } = this.#stores
    const all = definition.depends_on?.all
    if (all === undefined || join === undefined || join.metCount < join.finished.length) return false
    return all.every(({ id }) => {
      if (join.finished.includes(id)) return true
      const upstream = schedules.get(id)
      return (
        upstream !== undefined &&
        nextRun(parsedSchedules.get(upstream), join.scheduledMs - 1) === join.scheduledMs
      )
    })
  }

  /** If the event finishes a run for the first time, marks the run so that dependent schedules are notified. */
  #markForNotification(event: SchedulerEvent): SchedulerEvent {
    if (event.kind !== 'run-updated' || event.run.work?.isReopened || isActiveRun(event.run)) return event
    if (!this.#stores.schedules.dependents.has(event.schedule)) return event
    return { ...event, run: { ...event.run, lastNotified: '' } }
  }

  /** Returns `decision` with the runs that it finishes marked for the notification of dependent schedules. */
  withNotifications(decision: SchedulerDecision): SchedulerDecision {
    if (!decision.events.some(({ kind }) => kind === 'run-updated')) return decision
    return { ...decision, events: decision.events.map((event) => this.#markForNotification(event)) }
  }

  #countRun(progress: ScheduleProgress, started: SchedulerDecision | null): ScheduleProgress {
    if (started === null) {
      this.counts.missed++
      return { ...progress, missed: progress.missed + 1 }
    }
    this.counts.runs++
    return { ...progress, runs: progress.runs + 1 }
  }

  #applyMisfireResolution(
    stored: StoredSchedule,
    { missed, catchUpRange, lastMs }: MisfireResolution,
  ): SchedulerEvent {
    this.counts.missed += missed
    const progress = { ...stored.progress, missed: stored.progress.missed + missed }
    if (catchUpRange === null)
      return progressEvent(stored, advanceAfter(this.#stores.parsedSchedules.get(stored), progress, lastMs))
    const [nextMs, catchUpUntilMs] = catchUpRange
    const dueMs = dueTime(this.#stores.parsedSchedules.get(stored), nextMs)
    return progressEvent(stored, { ...progress, nextMs, dueMs, catchUpUntilMs })
  }
}

/**
 * Adds a schedule's new progress to the decision that starts a run. `started` is null if the run was skipped.
 */
function withProgress(
  started: SchedulerDecision | null,
  stored: StoredSchedule,
  progress: ScheduleProgress,
): SchedulerDecision {
  return { ...started, events: [progressEvent(stored, progress), ...(started?.events ?? [])] }
}
