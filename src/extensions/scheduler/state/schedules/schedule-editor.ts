import { isSameJson } from '../../../../base/collections.ts'
import { validateVersionCondition } from '../../../../endpoint/version-condition.ts'
import { isSameOwner } from '../../../../model/security/owner.ts'
import { replyWith, type ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import { calendarMsOf } from '../../../../state-machine/state-machine.ts'
import { priorityError } from '../../../jobs/queue-settings.ts'
import { isSameTiming, type NamedSchedule } from '../../definition.ts'
import { blockingDependent } from '../../permissions.ts'
import {
  type ScheduleCommand,
  type SchedulerDecision,
  type SchedulerReply,
  scheduleNotFound,
} from '../commands.ts'
import { validateDependencyGraph } from '../dag/dependencies.ts'
import { terminateJobs } from '../runs/run-dispatcher.ts'
import { checkTargetTopic, describeSchedule, scheduleDenialReason } from '../runs/run-output.ts'
import { formatRunTime, runIdOf } from '../runs/run-record.ts'
import type { RunStarter } from '../runs/run-starter.ts'
import { blockedReasonOf } from '../runs/run-store.ts'
import type { SchedulerStores } from '../scheduler-stores.ts'
import { CLOCK_CHECK_TIMER } from './clock-recovery.ts'
import { resolvePastRun } from './misfire-resolver.ts'
import {
  INITIAL_PROGRESS,
  progressEvent,
  restartProgress,
  type ScheduleProgress,
  type StoredSchedule,
} from './schedule-store.ts'

/** Handles the commands with which clients save, delete, pause, trigger and backfill schedules. */
export class ScheduleEditor {
  readonly #stores: SchedulerStores
  readonly #starter: RunStarter

  constructor(stores: SchedulerStores, starter: RunStarter) {
    this.#stores = stores
    this.#starter = starter
  }

  decide(command: ScheduleCommand, requestId: number, context: ServiceContext): SchedulerDecision {
    if (command.kind === 'put') return this.#put(command, requestId, context)
    const existing = this.#stores.schedules.get(command.id)
    if (command.kind === 'delete' && command.condition !== undefined) {
      const error = validateVersionCondition(command.condition, existing?.version ?? null)
      if (error !== null) return replyWith(requestId, { kind: 'version-conflict', error })
    }
    if (existing === undefined) return replyWith(requestId, scheduleNotFound(command.id))
    const startsRuns = command.kind === 'trigger' || command.kind === 'backfill'
    const denial = startsRuns ? scheduleDenialReason(existing, context.denialOf) : null
    if (denial !== null) return reject(requestId, 'owner-denied', denial)
    const blocked = startsRuns && this.#blockageOf(existing, context)
    if (blocked)
      return reject(requestId, blocked.reason, `schedule ${existing.id} is blocked: ${blocked.cause}`)
    if (startsRuns) this.#stores.targets.confirm(existing.definition.target)
    switch (command.kind) {
      case 'delete': {
        const { dependents } = this.#stores.schedules
        const dependent = blockingDependent(existing.id, dependents, command.client, context.denialOf)
        if (dependent !== undefined) {
          const detail = `cannot delete schedule ${existing.id} because ${dependent} depends on it: delete or change ${dependent} first`
          return replyWith(requestId, { kind: 'rejected', reason: 'dependency-conflict', detail, dependent })
        }
        const reply = { kind: 'schedule', state: describeSchedule(existing, context) } as const
        return {
          ...replyWith(requestId, reply, [{ kind: 'schedule-deleted', id: existing.id }]),
          effects: terminateJobs(existing, this.#stores.runs.runsOf(existing.id), context),
        }
      }
      case 'trigger':
        return this.#trigger(existing, requestId, context)
      case 'pause':
      case 'resume':
        return this.#setPaused(existing, command.kind === 'pause', requestId, context)
      case 'backfill':
        return startBackfill(existing, command, requestId, context)
    }
  }

  /** Returns why a further run could not start, if the target topic is unusable or an earlier run is blocked. */
  #blockageOf(
    stored: StoredSchedule,
    context: ServiceContext,
  ): { reason: RejectionReason; cause: string } | null {
    const { queue } = stored.definition.target
    const runs = this.#stores.runs.runsOf(stored.id).filter(({ work }) => work?.queue === queue)
    const run = runs.find(blockedReasonOf)
    const cause = checkTargetTopic(stored, context) ?? blockedReasonOf(run ?? null)
    // A run that is not in the state `blocked` has a job, which no worker can run.
    return cause
      ? { reason: run && run.state !== 'blocked' ? 'already-running' : 'invalid-target', cause }
      : null
  }

  #put(
    { schedules, pausedIds = [], condition }: Extract<ScheduleCommand, { kind: 'put' }>,
    requestId: number,
    context: ServiceContext,
  ): SchedulerDecision {
    const changed: StoredSchedule[] = []
    const saved: StoredSchedule[] = []
    let newCount = 0
    let targetDetail: string | undefined
    for (const named of schedules) {
      const existing = this.#stores.schedules.get(named.id)
      const error =
        condition === undefined ? null : validateVersionCondition(condition, existing?.version ?? null)
      if (error !== null) return replyWith(requestId, { kind: 'version-conflict', error })
      const tooWide = priorityError(named.definition.target, context.featureLevel)
      if (tooWide !== null) return reject(requestId, 'bad-request', `schedule ${named.id}: ${tooWide}`)
      // The route has authorized the owner. If this broker's ACLs lag behind, the schedule starts paused.
      const targetError =
        scheduleDenialReason(named, context.denialOf) === null ? checkTargetTopic(named, context) : null
      if (targetError !== null) targetDetail ??= `schedule ${named.id}: ${targetError}`
      const stored = this.#toStoredSchedule(named, existing, pausedIds.includes(named.id), context)
      const schedule = resolvePastRun(stored, existing, this.#stores.parsedSchedules, calendarMsOf(context))
      if (typeof schedule === 'string') return reject(requestId, 'bad-request', schedule)
      if (targetError === null) this.#stores.targets.confirm(named.definition.target)
      saved.push(schedule)
      if (schedule !== existing) changed.push(schedule)
      if (existing === undefined) newCount++
    }
    const error = validateDependencyGraph(schedules, (id) => this.#stores.schedules.get(id))
    if (error !== null) return reject(requestId, 'dependency-conflict', error)
    const detail = this.#stores.schedules.capacityError(schedules, (bytes) =>
      this.#stores.makeRoom(schedules[0]!, bytes),
    )
    if (detail !== null) return reject(requestId, 'too-many-schedules', detail)
    // This is reported last, so that a client creates a missing topic only for a valid schedule.
    if (targetDetail !== undefined) return reject(requestId, 'invalid-target', targetDetail)
    // The dependencies of a schedule in a batch may not be stored yet.
    const states = saved.map((schedule) =>
      describeSchedule(schedule, context, saved.length === 1 ? this.#stores.dependencyChecker : undefined),
    )
    return {
      events: changed.map((schedule) => ({ kind: 'schedule-saved', schedule })),
      replies: [{ requestId, reply: { kind: 'put', newCount, states } }],
      timers: this.#stores.schedules.count === 0 ? [CLOCK_CHECK_TIMER] : [],
    }
  }

  /** Builds the stored form of a schedule definition. Returns `existing` if nothing has changed. */
  #toStoredSchedule(
    named: NamedSchedule,
    existing: StoredSchedule | undefined,
    startsPaused: boolean,
    context: ServiceContext,
  ): StoredSchedule {
    const nowMs = calendarMsOf(context)
    const advance = (from: ScheduleProgress) =>
      restartProgress(this.#stores.parsedSchedules.get(named), from, context)
    if (existing === undefined) {
      const started = advance(INITIAL_PROGRESS)
      const progress = startsPaused ? pausedProgress(started, context) : started
      return { ...named, version: context.uniqueId(), progress }
    }
    if (isSameJson(existing.definition, named.definition))
      return isSameOwner(existing.owner, named.owner) ? existing : { ...existing, owner: named.owner }
    const [before, after] = [existing, named].map((item) => JSON.stringify(item.definition.depends_on))
    const kept = before === after ? existing.progress : { ...existing.progress, joins: [] }
    const changed = { ...named, version: context.uniqueId(), progress: kept }
    if (isSameTiming(existing, named)) return changed
    // Another zone must not look like a change of the time zone data.
    const { anchor: _, ...progress } = kept
    if (progress.isPaused) return { ...changed, progress }
    const { nextMs } = progress
    // Keep the next run. Its scheduled time has passed, and only jitter or broker downtime has delayed it.
    if (nextMs !== null && nextMs <= nowMs)
      return { ...changed, progress: { ...progress, sinceMs: nowMs, catchUpUntilMs: nextMs } }
    return { ...changed, progress: advance(progress) }
  }

  #trigger(stored: StoredSchedule, requestId: number, context: ServiceContext): SchedulerDecision {
    const nowMs = calendarMsOf(context)
    const run = { id: `${runIdOf(stored.id, nowMs)}-${context.uniqueId()}`, scheduledMs: nowMs }
    const started = this.#starter.startExtraRun(stored, run, context)
    if (typeof started === 'string') return reject(requestId, 'invalid-target', started)
    if (started === null) {
      const detail = `cannot trigger schedule ${stored.id}: an earlier run is unfinished and no more runs can be queued; wait, or change the overlap policy`
      return reject(requestId, 'already-running', detail)
    }
    return { ...started, replies: [{ requestId, reply: { kind: 'triggered', runId: run.id } }] }
  }

  /** Pauses or resumes a schedule. Runs skipped during a pause do not count as missed. */
  #setPaused(
    stored: StoredSchedule,
    isPaused: boolean,
    requestId: number,
    context: ServiceContext,
  ): SchedulerDecision {
    let { progress } = stored
    if (isPaused !== progress.isPaused) {
      const parsed = this.#stores.parsedSchedules.get(stored)
      progress = isPaused ? pausedProgress(progress, context) : restartProgress(parsed, progress, context)
    }
    const reply = { kind: 'schedule', state: describeSchedule({ ...stored, progress }, context) } as const
    const events = progress === stored.progress ? [] : [progressEvent(stored, progress)]
    return { events, replies: [{ requestId, reply }] }
  }
}

function pausedProgress(progress: ScheduleProgress, context: ServiceContext): ScheduleProgress {
  const sinceMs = calendarMsOf(context)
  return { ...progress, isPaused: true, sinceMs, nextMs: null, dueMs: null, pendingRuns: [] }
}

/** Starts running a schedule for a range of past times. A schedule has at most one backfill in progress. */
function startBackfill(
  stored: StoredSchedule,
  { firstMs, endMs }: Extract<ScheduleCommand, { kind: 'backfill' }>,
  requestId: number,
  context: ServiceContext,
): SchedulerDecision {
  const { progress } = stored
  if (progress.backfill !== null) {
    const detail = `a backfill up to ${formatRunTime(progress.backfill.endMs)} is already in progress for this schedule: wait for it to finish`
    return reject(requestId, 'already-running', detail)
  }
  const updated = { ...progress, backfill: { nextMs: firstMs, endMs, name: context.uniqueId() } }
  const state = describeSchedule({ ...stored, progress: updated }, context)
  return replyWith(requestId, { kind: 'schedule', state }, [progressEvent(stored, updated)])
}

type RejectionReason = Extract<SchedulerReply, { kind: 'rejected' }>['reason']

function reject(requestId: number, reason: RejectionReason, detail: string): SchedulerDecision {
  return replyWith(requestId, { kind: 'rejected', reason, detail })
}
