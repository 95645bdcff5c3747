import type { Uuid } from '../../../base/uuid.ts'
import { validateVersionCondition } from '../../../endpoint/version-condition.ts'
import { isSameOwner } from '../../../model/security/owner.ts'
import { unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import type { DefinitionStatus, DenialChecks } from '../../../state-machine/service/service-access.ts'
import {
  type Effect,
  NO_CHANGE,
  type OutboxCapability,
  replyWith,
  type ServiceContext,
  type ServiceMachine,
  type StatusCapability,
  type TimerCapability,
  type TopicCapability,
  type ValueCapability,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { ClockJumpDetector } from '../../../state-machine/timers/clock-jump-detector.ts'
import { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import type { TimerQueue } from '../../../state-machine/timers/timer-queue.ts'
import { queueDenialReason } from '../../jobs/state/job-dead-letters.ts'
import { JobLeases } from '../../jobs/state/job-leases.ts'
import { JobQueues } from '../../jobs/state/job-queues.ts'
import { BLOCKED_RETRY_MS } from '../../jobs/state/leases/attempts.ts'
import { LeaseIndex } from '../../jobs/state/leases/lease-index.ts'
import { WaitingWorkers } from '../../jobs/state/leases/waiting-workers.ts'
import { WorkDispatcher } from '../../jobs/state/leases/work-dispatcher.ts'
import { DEAD_LETTER_TIMER_PREFIX, QueueMaintenance } from '../../jobs/state/queue-maintenance.ts'
import { QueueStore } from '../../jobs/state/queue-store.ts'
import { dueTime, nextRun } from '../cron/next-run.ts'
import { isSameTiming, type NamedSchedule, type OverlapPolicy } from '../definition.ts'
import { JOBS_METRIC, SCHEDULER_METRICS } from '../metrics.ts'
import { blockingDependent } from '../permissions.ts'
import type {
  ScheduleCommand,
  ScheduledRun,
  SchedulerCommand,
  SchedulerEvent,
  SchedulerQuery,
  SchedulerReply,
  ScheduleState,
} from './commands.ts'
import { applyUpstreamRun, validateDependencyGraph } from './dag/dependencies.ts'
import { DependencyChecker } from './dag/dependency-checker.ts'
import { RunHistory } from './runs/run-history.ts'
import { RunLeases } from './runs/run-leases.ts'
import {
  checkTargetTopics,
  describeSchedule,
  isDeadLetterOutboxFull,
  OUTBOX_FULL_REASON,
  runEffect,
  scheduleDenialReason,
} from './runs/run-output.ts'
import { createCachedTimeFormatter, formatRunTime, runIdOf, runRecord } from './runs/run-record.ts'
import { isActiveRun, type Run, RunStore, scheduleIdOfRun } from './runs/run-store.ts'
import { handleUndeliverableRecord } from './runs/undeliverable-records.ts'
import { nextUnfiredRun, withFiredTime } from './schedules/fired-ranges.ts'
import {
  MISFIRE_THRESHOLD_MS,
  type MisfireResolution,
  MisfireResolver,
  resolvePastRun,
} from './schedules/misfire-resolver.ts'
import { ParsedScheduleCache } from './schedules/parsed-schedule-cache.ts'
import {
  INITIAL_PROGRESS,
  type PendingRun,
  rewindProgress,
  type ScheduleProgress,
  ScheduleStore,
  type StoredSchedule,
  withPendingRun,
} from './schedules/schedule-store.ts'
import {
  CLOCK_CHECK_TIMER,
  progressEvent,
  recomputeTimesTimer,
  type SchedulerDecision,
  type Steps,
  withProgress,
} from './state-transition-result.ts'

/**
 * The number of schedules whose next run times are recomputed in one step, which takes a few milliseconds.
 */
const RECOMPUTE_BATCH_SIZE = 50

/**
 * The state machine that stores a cluster's schedules and fires their runs. A run and the schedule's next run
 * time are logged atomically, so each scheduled time produces only one run, even across crashes and
 * failovers. It also holds the job queues, whose workers receive jobs and runs alike.
 */
export class SchedulerMachine
  implements ServiceMachine<SchedulerCommand, SchedulerEvent, SchedulerReply, SchedulerQuery>
{
  readonly timers: TimerCapability<SchedulerCommand, SchedulerEvent, SchedulerReply> = this
  readonly values: ValueCapability = this
  readonly outbox: OutboxCapability<SchedulerCommand, SchedulerEvent, SchedulerReply> = this
  readonly topics: TopicCapability<SchedulerEvent> = this
  readonly status: StatusCapability = this
  readonly #timers: NamedTimers
  readonly #schedules: ScheduleStore
  readonly #runs: RunStore
  readonly #leases: RunLeases
  readonly #queues: QueueStore
  readonly #jobs: JobQueues
  readonly #jobLeases: JobLeases
  readonly #maintenance: QueueMaintenance
  readonly #dispatcher: WorkDispatcher
  readonly #history: RunHistory
  readonly #dependencyChecker: DependencyChecker
  readonly #parsedSchedules = new ParsedScheduleCache()
  readonly #formatTime = createCachedTimeFormatter()
  readonly #misfires = new MisfireResolver()
  readonly #counts = { runs: 0, missed: 0, latenessMs: 0, setBack: 0 }
  readonly #clock = new ClockJumpDetector()
  /**
   * The time from which schedules continue after the clock was set back, or null if no such jump is waiting
   * to be handled.
   */
  #rewindToMs: number | null = null

  constructor(timerQueue: TimerQueue, tokenFloor = 0, memory = unlimitedMemory()) {
    const [index, waiting] = [new LeaseIndex(tokenFloor), new WaitingWorkers()]
    this.#timers = new NamedTimers(timerQueue)
    this.#schedules = new ScheduleStore(this.#timers, memory.state)
    this.#runs = new RunStore(this.#timers, index)
    this.#leases = new RunLeases(this.#schedules, this.#runs, this.#timers, index, waiting)
    this.#queues = new QueueStore(memory, index)
    this.#maintenance = new QueueMaintenance(this.#queues, this.#timers)
    this.#jobs = new JobQueues(this.#queues, this.#maintenance)
    this.#jobLeases = new JobLeases(this.#queues, index)
    this.#dispatcher = new WorkDispatcher({
      runs: this.#leases,
      jobs: this.#jobLeases,
      maintenance: this.#maintenance,
      waiting,
      index,
    })
    this.#dependencyChecker = new DependencyChecker(this.#schedules, this.#parsedSchedules)
    this.#history = new RunHistory(this.#runs, this.#formatTime)
  }

  decide(command: SchedulerCommand, requestId: number, context: ServiceContext): SchedulerDecision {
    this.#observeClock(context)
    switch (command.kind) {
      case 'withdraw':
      case 'poll':
      case 'continue-poll':
      case 'wait-timeout':
      case 'expire':
      case 'offer':
      case 'sweep':
      case 'recover':
        return this.#inSteps(this.#dispatcher.decide(command, requestId, context), context)
    }
    if (!('queue' in command))
      return this.#history.recordTransitions(this.#decide(command, requestId, context), context)
    // An idle worker's lease is committed together with the new job.
    const next = () => this.#inSteps(this.#dispatcher.offer(command.queue, context), context)
    return { ...this.#jobs.decide(command, requestId, context), next }
  }

  #inSteps(steps: Steps, context: ServiceContext): SchedulerDecision {
    const step = steps.next()
    if (step.done === true) return NO_CHANGE
    const decision = this.#history.recordTransitions(this.#withNotifications(step.value), context)
    return { ...decision, next: () => this.#inSteps(steps, context) }
  }

  #decide(command: ScheduleCommand, requestId: number, context: ServiceContext): SchedulerDecision {
    if (command.kind === 'put') return this.#put(command, requestId, context)
    if (command.kind === 'check-clock') return this.#checkClock()
    if (command.kind === 'recompute-times')
      return this.#recomputeTimes(command.after, command.fromMs, context)
    const existing = this.#schedules.get(command.id)
    if (command.kind === 'delete' && command.condition !== undefined) {
      const error = validateVersionCondition(command.condition, existing?.version ?? null)
      if (error !== null) return replyWith(requestId, { kind: 'version-conflict', error })
    }
    if (existing === undefined) return replyWith(requestId, { kind: 'unknown' })
    const startsRuns = command.kind === 'trigger' || command.kind === 'backfill'
    const denial = startsRuns ? scheduleDenialReason(existing, context.denialOf) : null
    if (denial !== null) return reject(requestId, 'denied', denial)
    switch (command.kind) {
      case 'delete': {
        const { dependents } = this.#schedules
        const dependent = blockingDependent(existing.id, dependents, command.client, context.denialOf)
        if (dependent !== undefined) {
          const detail = `cannot delete schedule ${existing.id} because ${dependent} depends on it: delete or change ${dependent} first`
          return replyWith(requestId, { kind: 'rejected', reason: 'dependency-conflict', detail, dependent })
        }
        const reply = { kind: 'schedule', state: describeSchedule(existing, context) } as const
        return { events: [{ kind: 'schedule-deleted', id: existing.id }], replies: [{ requestId, reply }] }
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

  query(query: SchedulerQuery, context: ServiceContext): SchedulerReply {
    if ('queue' in query || query.kind === 'list-queues') return this.#jobs.query(query, context)
    if (query.kind === 'show') {
      const schedule = this.#schedules.get(query.id)
      return schedule === undefined
        ? { kind: 'unknown' }
        : { kind: 'schedule', state: this.#describe(schedule, context) }
    }
    if (query.kind === 'runs') return listRuns(query, this.#schedules, this.#runs)
    const { found, ...position } = this.#schedules.page(query.page, (item) => {
      if (query.only === 'linked')
        return item.definition.depends_on !== undefined || this.#schedules.dependents.has(item.id)
      return query.only === undefined || isFailing(this.#describe(item, context))
    })
    return { kind: 'schedules', states: found.map((item) => this.#describe(item, context)), ...position }
  }

  #describe(schedule: StoredSchedule, context: ServiceContext): ScheduleState {
    const state = describeSchedule(schedule, context, this.#dependencyChecker)
    const lastRun = this.#runs
      .runsOf(schedule.id)
      .findLast((run) => !isActiveRun(run) || run.work?.error != null)
    return lastRun === undefined ? state : { ...state, lastRun }
  }

  /**
   * Restarts lease timers and recomputes next run times on a new leader, whose time zone rules may differ
   * from the previous leader's.
   */
  resume(context: ServiceContext): SchedulerDecision {
    const timers = [...this.#leases.resume(), ...this.#maintenance.resume()]
    this.#observeClock(context)
    if (this.#schedules.count > 0) timers.push(recomputeTimesTimer('', null), CLOCK_CHECK_TIMER)
    return { events: [], timers }
  }

  #observeClock(context: ServiceContext): void {
    this.#rewindToMs = this.#clock.check(context)?.sinceMs ?? this.#rewindToMs
  }

  /**
   * Starts recomputing next run times if the clock was set back, because the stored times are then too far in
   * the future.
   */
  #checkClock(): SchedulerDecision {
    if (this.#schedules.count === 0) return NO_CHANGE
    const fromMs = this.#rewindToMs
    if (fromMs === null) return { events: [], timers: [CLOCK_CHECK_TIMER] }
    this.#rewindToMs = null
    this.#counts.setBack++
    return { events: [], timers: [recomputeTimesTimer('', fromMs), CLOCK_CHECK_TIMER] }
  }

  #recomputeTimes(after: string, sinceMs: number | null, context: ServiceContext): SchedulerDecision {
    const fromMs = sinceMs ?? context.wallMs
    const events: SchedulerEvent[] = []
    let count = 0
    for (const id of this.#schedules.namesFrom(after)) {
      if (id === after) continue
      const stored = this.#schedules.get(id)!
      events.push(...this.#leases.clampWaitTimes(stored, context))
      const { nextMs, isPaused } = stored.progress
      if (!isPaused && (nextMs === null || nextMs > context.wallMs)) {
        const rewound = rewindProgress(stored.progress, fromMs, context.wallMs)
        const progress = this.#advanceAfter(stored, rewound, fromMs)
        if (progress.nextMs !== nextMs) events.push(progressEvent(stored, progress))
      }
      if (++count === RECOMPUTE_BATCH_SIZE) return { events, timers: [recomputeTimesTimer(id, sinceMs)] }
    }
    return { events }
  }

  apply(event: SchedulerEvent): void {
    if (event.kind === 'run-updated' || event.kind === 'runs' || event.kind === 'token')
      this.#runs.apply(event)
    else if (event.kind === 'history') this.#history.apply(event)
    else if ('queue' in event || event.kind === 'job-range') this.#queues.apply(event)
    else this.#schedules.apply(event)
    if (event.kind === 'schedule-deleted') this.#runs.deleteRunsOf(event.id)
    if (event.kind === 'schedule-saved')
      this.#runs.retarget(event.schedule.id, event.schedule.definition.target.worker)
    if (event.kind === 'run-updated' && event.run.state === 'available') {
      // A worker can give a run back after the target has changed.
      const target = this.#schedules.get(event.schedule)?.definition.target
      if (target !== undefined) this.#runs.retarget(event.schedule, target.worker)
    }
    if (event.kind === 'run-updated' || event.kind === 'runs')
      this.#schedules.chargeRuns(event.schedule, this.#runs.bytesOf(event.schedule))
  }

  *checkpoint(): Generator<SchedulerEvent, void, undefined> {
    yield* this.#schedules.checkpoint()
    yield* this.#runs.checkpoint()
    yield this.#history.checkpoint()
    yield* this.#queues.checkpoint()
  }

  valueOffset(key: number): number | undefined {
    return this.#queues.tableOfValue(key)?.valueOffset(key)
  }

  setValueOffset(key: number, offset: number): void {
    this.#queues.tableOfValue(key)?.setValueOffset(key, offset)
  }

  /**
   * Returns a stable name for a timer, used to recognize a timer whose handler has thrown. The name includes
   * the state of the schedule or run, which may have changed since the exception.
   */
  timerName(timerId: number): string | undefined {
    const name = this.#timers.nameOf(timerId)
    if (name === undefined || name.startsWith(DEAD_LETTER_TIMER_PREFIX)) return name
    const stored = this.#schedules.get(name)
    if (stored !== undefined) {
      const { backfill, pendingRuns } = stored.progress
      const { nextMs } = backfill ?? stored.progress
      return `${name} ${stored.version} ${nextMs} ${pendingRuns?.[0]?.id}`
    }
    const { state, work, lastNotified } = this.#runs.get(name)!
    return `${name} ${state} ${work?.attempt} ${lastNotified}`
  }

  due(timerId: number, context: ServiceContext): SchedulerDecision {
    this.#observeClock(context)
    return this.#history.recordTransitions(this.#handleTimer(timerId, context), context)
  }

  #handleTimer(timerId: number, context: ServiceContext): SchedulerDecision {
    const name = this.#timers.nameOf(timerId)
    if (name === undefined) return NO_CHANGE
    if (name.startsWith(DEAD_LETTER_TIMER_PREFIX))
      return this.#maintenance.handleTimer(name, timerId, context)
    const stored = this.#schedules.get(name)
    if (stored === undefined) {
      const run = this.#runs.get(name)!
      return run.lastNotified === undefined
        ? this.#withNotifications(this.#leases.handleTimer(name, timerId, context))
        : this.#notifyNextDependent(run, timerId, context)
    }
    const { progress } = stored
    const isDue = progress.dueMs !== null && progress.dueMs <= context.wallMs
    if (!isDue && progress.pendingRuns?.length) return this.#startPendingRun(stored, timerId, context)
    if (!isDue && progress.backfill !== null) return this.#startNextBackfillRun(stored, timerId, context)
    const [nextMs, dueMs] = [progress.nextMs!, progress.dueMs!]
    // A timer fires early if the clock has stepped back.
    if (!isDue) return this.#postpone(timerId, dueMs)
    const id = runIdOf(stored.id, nextMs, this.#formatTime)
    const started = this.#startRun(stored, { id, scheduledMs: nextMs }, context)
    if (typeof started === 'string') return this.#postpone(timerId, context.wallMs + BLOCKED_RETRY_MS)
    if (nextMs > progress.catchUpUntilMs && context.wallMs - dueMs > MISFIRE_THRESHOLD_MS) {
      const resolution = this.#misfires.resolve(stored, this.#parsedSchedules.get(stored), context)
      if (resolution !== null) return { events: [this.#applyMisfireResolution(stored, resolution)] }
      return this.#postpone(timerId, context.wallMs)
    }
    if (started !== null && nextMs > progress.catchUpUntilMs)
      this.#counts.latenessMs += context.wallMs - dueMs
    const firedRanges = withFiredTime(this.#parsedSchedules.get(stored), progress.firedRanges ?? [], nextMs)
    const updated = { ...this.#countRun(progress, started), lastMs: nextMs, firedRanges }
    return withProgress(started, stored, this.#advanceAfter(stored, updated, nextMs))
  }

  #postpone(timerId: number, untilMs: number): SchedulerDecision {
    this.#timers.reschedule(untilMs, timerId)
    return NO_CHANGE
  }

  /** Starts the oldest run that was waiting for the schedule's target to become writable. */
  #startPendingRun(
    stored: StoredSchedule,

    timerId: number,
    context: ServiceContext,
  ): SchedulerDecision {
    const [run, ...pendingRuns] = stored.progress.pendingRuns!
    const started = this.#startRun(stored, run!, context)
    if (typeof started === 'string') return this.#postpone(timerId, context.wallMs + BLOCKED_RETRY_MS)
    const progress = this.#countRun(stored.progress, started)
    return withProgress(started, stored, { ...progress, lastMs: run!.scheduledMs, pendingRuns })
  }

  #startNextBackfillRun(
    stored: StoredSchedule,

    timerId: number,
    context: ServiceContext,
  ): SchedulerDecision {
    const backfill = stored.progress.backfill!
    const { nextMs, endMs, name } = backfill
    const run = { id: `${runIdOf(stored.id, nextMs)}-${name}`, scheduledMs: nextMs }
    const started = this.#startRun(stored, run, context, 'buffer_all')
    // The run may fit in the queue once earlier runs have finished.
    if (typeof started === 'string' || started === null)
      return this.#postpone(timerId, context.wallMs + BLOCKED_RETRY_MS)
    const followingMs = nextRun(this.#parsedSchedules.get(stored), nextMs)
    const isFinished = followingMs === null || followingMs >= endMs
    const remaining = isFinished ? null : { ...backfill, nextMs: followingMs }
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
    const run = { id, scheduledMs, firedMs: context.wallMs }
    const denial = scheduleDenialReason(stored, context.denialOf)
    if (denial !== null) return denial
    const { target } = stored.definition
    if (target.worker !== undefined) {
      if (isDeadLetterOutboxFull(stored, context)) return OUTBOX_FULL_REASON
      const decision = this.#leases.startRun(stored, run, context, overlap)
      return decision === null ? null : this.#withNotifications(decision)
    }
    const effect = runEffect(stored, runRecord(target, stored.id, run, {}, this.#formatTime), context)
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
    const child = this.#schedules.dependents.next(schedule, lastNotified)
    if (child === undefined) return { events: [{ kind: 'run-updated', schedule, run: notifiedRun }] }
    this.#timers.reschedule(context.wallMs, timerId)
    const event = { kind: 'run-updated', schedule, run: { ...run, lastNotified: child } } as const
    const stored = this.#schedules.get(child)!
    const dependencies = stored.definition.depends_on!
    const { joins, shouldRun } = applyUpstreamRun(dependencies, stored.progress.joins, schedule, run)
    const progress = { ...stored.progress, joins }
    if (!shouldRun || progress.isPaused) {
      const isMissed = !progress.isPaused && this.#dependencyChecker.blockedReason(stored, context) !== null
      return { events: [event, progressEvent(stored, isMissed ? this.#countRun(progress, null) : progress)] }
    }
    // A triggered or backfilled run has a unique ID suffix, which its downstream runs inherit.
    const childRun = { id: `${child}${run.id.slice(schedule.length)}`, scheduledMs: run.scheduledMs }
    const started = progress.pendingRuns?.length ? '' : this.#startRun(stored, childRun, context)
    if (typeof started === 'string') {
      const queued = withPendingRun(progress, childRun)
      this.#counts.missed += queued.missed - progress.missed
      return { events: [event, progressEvent(stored, queued)] }
    }
    const updated = { ...this.#countRun(progress, started), lastMs: run.scheduledMs }
    const { events, ...rest } = withProgress(started, stored, updated)
    return { ...rest, events: [event, ...events] }
  }

  /** If the event finishes a run, marks the run so that dependent schedules are notified. */
  #markForNotification(event: SchedulerEvent): SchedulerEvent {
    if (event.kind !== 'run-updated' || isActiveRun(event.run)) return event
    if (!this.#schedules.dependents.has(event.schedule)) return event
    return { ...event, run: { ...event.run, lastNotified: '' } }
  }

  #withNotifications(decision: SchedulerDecision): SchedulerDecision {
    return { ...decision, events: decision.events.map((event) => this.#markForNotification(event)) }
  }

  #countRun(progress: ScheduleProgress, started: SchedulerDecision | null): ScheduleProgress {
    if (started === null) {
      this.#counts.missed++
      return { ...progress, missed: progress.missed + 1 }
    }
    this.#counts.runs++
    return { ...progress, runs: progress.runs + 1 }
  }

  undeliverable(effect: Effect, context: ServiceContext): SchedulerDecision {
    const stores = {
      schedules: this.#schedules,
      runs: this.#runs,
      history: this.#history,
      queues: this.#queues,
    }
    return handleUndeliverableRecord(effect, stores, context)
  }

  topicDeleted(topicId: Uuid): readonly SchedulerEvent[] {
    return this.#history.onTopicDeleted(topicId)
  }

  *statuses({ denialOf }: DenialChecks): Iterable<DefinitionStatus> {
    for (const stored of this.#schedules.all()) yield [stored.id, scheduleDenialReason(stored, denialOf)]
    for (const { stored } of [...this.#queues.from()])
      yield [`queue ${stored.name}`, queueDenialReason(stored, denialOf)]
  }

  *samples(metric: string): Generator<ServiceSample, void, undefined> {
    if (metric === JOBS_METRIC.name) return yield* this.#jobs.samples()
    const { latenessMs, ...counters } = {
      ...this.#counts,
      ...this.#jobLeases.counts,
      enqueuedJobs: this.#jobs.enqueuedCount,
    }
    const failed = this.#history.failedCount
    const counts = { ...counters, failed, schedules: this.#schedules.count, lateness: latenessMs / 1_000 }
    yield { labels: {}, value: counts[SCHEDULER_METRICS.find(({ name }) => name === metric)!.field] }
  }

  #put(
    { schedules, condition }: Extract<SchedulerCommand, { kind: 'put' }>,
    requestId: number,
    context: ServiceContext,
  ): SchedulerDecision {
    const changed: StoredSchedule[] = []
    const saved: StoredSchedule[] = []
    let newCount = 0
    for (const named of schedules) {
      const existing = this.#schedules.get(named.id)
      const error =
        condition === undefined ? null : validateVersionCondition(condition, existing?.version ?? null)
      if (error !== null) return replyWith(requestId, { kind: 'version-conflict', error })
      // The route has authorized the owner. If this broker's ACLs lag behind, the schedule starts paused.
      const targetError =
        scheduleDenialReason(named, context.denialOf) === null ? checkTargetTopics(named, context) : null
      if (targetError !== null)
        return reject(requestId, 'invalid-target', `schedule ${named.id}: ${targetError}`)
      const stored = this.#toStoredSchedule(named, existing, context)
      const schedule = resolvePastRun(stored, existing, this.#parsedSchedules, context.wallMs)
      if (typeof schedule === 'string') return reject(requestId, 'past', schedule)
      saved.push(schedule)
      if (schedule !== existing) changed.push(schedule)
      if (existing === undefined) newCount++
    }
    const error = validateDependencyGraph(schedules, (id) => this.#schedules.get(id))
    if (error !== null) return reject(requestId, 'dependency-conflict', error)
    const detail = this.#schedules.capacityError(schedules)
    if (detail !== null) return reject(requestId, 'too-many-schedules', detail)
    // The dependencies of a schedule in a batch may not be stored yet.
    const states = saved.map((schedule) =>
      describeSchedule(schedule, context, saved.length === 1 ? this.#dependencyChecker : undefined),
    )
    return {
      events: changed.map((schedule) => ({ kind: 'schedule-saved', schedule })),
      replies: [{ requestId, reply: { kind: 'put', newCount, states } }],
      timers: this.#schedules.count === 0 ? [CLOCK_CHECK_TIMER] : [],
    }
  }

  /** Builds the stored form of a schedule definition. Returns `existing` if nothing has changed. */
  #toStoredSchedule(
    named: NamedSchedule,
    existing: StoredSchedule | undefined,
    context: ServiceContext,
  ): StoredSchedule {
    const { wallMs } = context
    if (existing === undefined) {
      const initial = { ...INITIAL_PROGRESS, sinceMs: wallMs }
      return { ...named, version: context.uniqueId(), progress: this.#advanceAfter(named, initial, wallMs) }
    }
    if (JSON.stringify(existing.definition) === JSON.stringify(named.definition))
      return isSameOwner(existing.owner, named.owner) ? existing : { ...existing, owner: named.owner }
    const [before, after] = [existing, named].map((item) => JSON.stringify(item.definition.depends_on))
    const progress = before === after ? existing.progress : { ...existing.progress, joins: [] }
    const changed = { ...named, version: context.uniqueId(), progress }
    if (isSameTiming(existing, named) || progress.isPaused) return changed
    const { nextMs } = progress
    // Keep the next run. Its scheduled time has passed, and only jitter or broker downtime has delayed it.
    if (nextMs !== null && nextMs <= wallMs)
      return { ...changed, progress: { ...progress, sinceMs: wallMs, catchUpUntilMs: nextMs } }
    const restarted = { ...progress, sinceMs: wallMs }
    return { ...changed, progress: this.#advanceAfter(named, restarted, wallMs) }
  }

  #trigger(stored: StoredSchedule, requestId: number, context: ServiceContext): SchedulerDecision {
    const { wallMs } = context
    const run = { id: `${runIdOf(stored.id, wallMs)}-${context.uniqueId()}`, scheduledMs: wallMs }
    const started = this.#startRun(stored, run, context)
    if (typeof started === 'string') return reject(requestId, 'invalid-target', started)
    if (started === null) {
      const detail = `cannot trigger schedule ${stored.id}: an earlier run is unfinished and no more runs can be queued; wait, or change the overlap policy`
      return reject(requestId, 'already-running', detail)
    }
    const decision = withProgress(started, stored, this.#countRun(stored.progress, started))
    return { ...decision, replies: [{ requestId, reply: { kind: 'triggered', runId: run.id } }] }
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
      const restarted = { ...progress, isPaused, sinceMs: context.wallMs }
      // Resuming clears the fired ranges, so the schedule also runs for times that fired early because a
      // clock was ahead.
      progress = isPaused
        ? { ...restarted, nextMs: null, dueMs: null, pendingRuns: [] }
        : this.#advanceAfter(stored, { ...restarted, firedRanges: [] }, context.wallMs)
    }
    const reply = { kind: 'schedule', state: describeSchedule({ ...stored, progress }, context) } as const
    const events = progress === stored.progress ? [] : [progressEvent(stored, progress)]
    return { events, replies: [{ requestId, reply }] }
  }

  /**
   * Returns `progress` with the next run set to the first scheduled time after `atMs` that has not fired yet.
   */
  #advanceAfter(named: NamedSchedule, progress: ScheduleProgress, atMs: number): ScheduleProgress {
    const schedule = this.#parsedSchedules.get(named)
    const nextMs = nextUnfiredRun(schedule, progress.firedRanges ?? [], Math.max(atMs, progress.sinceMs))
    return { ...progress, nextMs, dueMs: nextMs === null ? null : dueTime(schedule, nextMs) }
  }

  #applyMisfireResolution(
    stored: StoredSchedule,
    { missed, catchUpRange, lastMs }: MisfireResolution,
  ): SchedulerEvent {
    this.#counts.missed += missed
    const progress = { ...stored.progress, missed: stored.progress.missed + missed }
    if (catchUpRange === null) return progressEvent(stored, this.#advanceAfter(stored, progress, lastMs))
    const [nextMs, catchUpUntilMs] = catchUpRange
    const dueMs = dueTime(this.#parsedSchedules.get(stored), nextMs)
    return progressEvent(stored, { ...progress, nextMs, dueMs, catchUpUntilMs })
  }
}

function isFailing({ schedule, blockedReason, lastRun }: ScheduleState): boolean {
  const hasFailed = lastRun !== undefined && lastRun.state !== 'completed' && lastRun.state !== 'cancelled'
  return !schedule.progress.isPaused && (blockedReason !== null || hasFailed)
}

/** Starts running a schedule for a range of past times. A schedule has at most one backfill in progress. */
function startBackfill(
  stored: StoredSchedule,
  { firstMs, endMs }: Extract<SchedulerCommand, { kind: 'backfill' }>,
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

/** The maximum number of schedules scanned for one page of runs. */
const SCHEDULES_SCANNED_MAX = 5_000

/** Returns one page of the runs that match a query. The runs of one schedule are never split across pages. */
function listRuns(
  { schedule, state, after, limit }: Extract<SchedulerQuery, { kind: 'runs' }>,
  scheduleStore: ScheduleStore,
  runStore: RunStore,
): SchedulerReply {
  if (schedule !== null && scheduleStore.get(schedule) === undefined) return { kind: 'unknown' }
  const runs: ScheduledRun[] = []
  let scannedCount = 0
  for (const name of schedule === null ? scheduleStore.namesFrom(after) : [schedule]) {
    if (schedule === null && name === after) continue
    for (const run of runStore.runsOf(name).toReversed())
      if (state === null || run.state === state) runs.push({ schedule: name, run })
    scannedCount++
    if (schedule === null && (runs.length >= limit || scannedCount === SCHEDULES_SCANNED_MAX))
      return { kind: 'runs', runs, next: name }
  }
  return { kind: 'runs', runs, next: null }
}

type RejectionReason = Extract<SchedulerReply, { kind: 'rejected' }>['reason']

function reject(requestId: number, reason: RejectionReason, detail: string): SchedulerDecision {
  return replyWith(requestId, { kind: 'rejected', reason, detail })
}
