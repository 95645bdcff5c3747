import { getOrCreate, sumBy } from '../../../base/collections.ts'
import { retentionOf } from '../../../model/broker/queue-retention.ts'
import { NO_CHANGE, type ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { END_OF_ITERATION } from '../../../state-machine/state-machine.ts'
import { ClockJumpDetector } from '../../../state-machine/timers/clock-jump-detector.ts'
import type { NamedTimers } from '../../../state-machine/timers/named-timers.ts'
import { holdsDeduplicationId, windowEndMs } from './deduplication.ts'
import { resolveDependencies } from './dependencies/resolve-dependencies.ts'
import { JobChanges } from './job-changes.ts'
import type { JobTimer } from './job-commands.ts'
import { writeDeadLetters } from './job-dead-letters.ts'
import type { JobDecision, Steps } from './job-decision.ts'
import { interrupt, restartLease } from './job-leases.ts'
import { availableIn, isFinished, isRunning, type Job } from './job-row.ts'
import { BLOCKED_RETRY_MS, type Interruption } from './leases/attempts.ts'
import type { Lease } from './leases/lease-index.ts'
import { jobEvents, type Queue, type QueueStore } from './queue-store.ts'

/** The time between sweeps of a queue that has leases. A sweep that is this much late indicates an outage. */
const LEASE_WATCH_MS = 1_000
/** How long after an outage a worker gets to send the reports that it could not deliver. */
const RECONNECT_MS_MAX = 10_000
/** The maximum number of jobs that one step visits, which takes about a millisecond. */
const STEP_JOBS_MAX = 250
/** The longest time between sweeps of a queue that waits for a time. It limits the effect of a clock step. */
const SWEEP_INTERVAL_MS_MAX = 10_000
/** A stored time that is less far in the future is due to normal clock skew between brokers. */
const CLOCK_SKEW_MS_MAX = 60_000
/** The stages to which retention applies, each with the stages that can follow it. V8 compares literals fastest. */
const RETAINED_STAGES = [
  ['completed', 'expired-completed', 'pinned-completed'],
  ['failed', 'expired-failed', 'pinned-failed'],
  ['handled', 'expired-failed', 'pinned-failed'],
  ['cancelled', 'expired-cancelled', 'pinned-cancelled'],
] as const
const EXPIRED_STAGES = [...new Set(RETAINED_STAGES.map(([, expired]) => expired))]
/** How long after its end an expired job stays readable. Clients that wait for a job poll at least once per second. */
const OUTCOME_GRACE_MS = 10_000
/** The part of a queue's free memory and disk space that its expired jobs may use. */
const EXPIRED_SHARE_MAX = 0.1
/** Expired jobs must leave space for this much of new jobs, which is more than a few requests can add. */
const HEADROOM_BYTES = 4 * 1024 * 1024
/** The default retention gives way at this part of a queue's disk space, which is below the health warning. */
const HISTORY_USAGE_MAX = 0.7
/**
 * After retention has removed jobs, it pauses for this long, or until this share of completed jobs has been added. A busy
 * queue thus removes its jobs in batches, instead of writing one more record for each.
 */
const RETENTION_PAUSE_MS = 100
const RETENTION_PAUSE_SHARE = 1 / 16

/** The leader's timers for one queue. */
interface QueueTimers {
  /** The monotonic time of the next sweep. */
  sweepAtMs: number
  /** The monotonic time, and the number of completed jobs, at which the pause of retention ends. */
  pause: { readonly endMs: number; readonly completedCount: number }
  /** Set while dead letters are being written. */
  deadLetterTimerId: number | null
  readonly clock: ClockJumpDetector
  /** The end of the last failover or pause of this broker, and the highest token at that time. */
  outage: { readonly endMs: number; readonly token: number }
}

/**
 * Does the background work of job queues in bounded steps: delays, leases, dependencies, retention, dead letters, and
 * recovery from a failover or a clock step. Jobs need no timers of their own, because the stages that end at a
 * time are sorted by it. Waiting jobs are not: they are sorted by group, name and priority first.
 */
export class QueueMaintenance {
  readonly #queues: QueueStore
  readonly #wallTimers: NamedTimers
  readonly #timers = new Map<string, QueueTimers>()

  constructor(queues: QueueStore, wallTimers: NamedTimers) {
    this.#queues = queues
    this.#wallTimers = wallTimers
  }

  /** Returns the timers that start the recovery of each queue on a new leader. */
  resume({ monotonicMs }: ServiceContext): JobTimer[] {
    return Array.from(this.#queues.from(), (queue) => {
      this.#timersOf(queue.stored.name).outage = {
        endMs: monotonicMs,
        token: this.#queues.leaseIndex.lastToken,
      }
      return recoveryTimer(queue, 0)
    })
  }

  /** Detects that this broker was frozen or could not write. Call it before each command for a queue. */
  detectOutage(name: string, { monotonicMs }: ServiceContext): void {
    const timers = this.#timers.get(name)
    if (timers !== undefined && monotonicMs > timers.sweepAtMs + LEASE_WATCH_MS)
      timers.outage = { endMs: monotonicMs, token: this.#queues.leaseIndex.lastToken }
  }

  /** Returns why a lease was lost. One that outlives the first after an outage was renewed by a worker that had recovered. */
  lossOf(name: string, lease: Lease, { monotonicMs }: ServiceContext): Interruption {
    return monotonicMs <= this.#reconnectEndMs(name, lease) + lease.leaseMs ? 'outage' : 'stall'
  }

  /** Returns the monotonic time until which a worker may still send what it could not during an outage. */
  #reconnectEndMs(name: string, { token, leaseMs }: Lease): number {
    const { outage } = this.#timersOf(name)
    return token <= outage.token
      ? outage.endMs + Math.min(leaseMs, RECONNECT_MS_MAX)
      : Number.NEGATIVE_INFINITY
  }

  /** Discards the timers of a queue that is being deleted. */
  stop(name: string): JobTimer {
    this.#cancelDeadLetterTimer(this.#timersOf(name))
    this.#timers.delete(name)
    return { key: `sweep ${name}`, delayMs: null }
  }

  /** Handles a queue's sweep timer, which the next sweep sets again. */
  onSweepTimer(name: string, context: ServiceContext): JobDecision {
    const timers = this.#timersOf(name)
    timers.sweepAtMs = Number.POSITIVE_INFINITY
    // Blocked dead letters are tried again. The timer keeps its ID, because a read may be in progress for it.
    if (timers.deadLetterTimerId !== null) this.#wallTimers.reschedule(0, timers.deadLetterTimerId)
    const queue = this.#queues.get(name)
    return queue && queue.nextDeadlineMs <= context.monotonicMs
      ? this.#expireLeases(queue, context)
      : NO_CHANGE
  }

  /**
   * Ends the attempts whose deadline has passed, unless their workers have had no time to report since an outage. Most
   * leases end in time, and `RUNNING_JOBS_MAX` bounds this scan, so it costs less than a timer for each.
   */
  #expireLeases(queue: Queue, context: ServiceContext): JobDecision {
    const { name } = queue.stored
    const changes = new JobChanges(queue, context)
    queue.nextDeadlineMs = Number.POSITIVE_INFINITY
    for (const [number, deadline] of queue.deadlines) {
      if (deadline.atMs <= context.monotonicMs && changes.size < STEP_JOBS_MAX) {
        const lease = queue.leases.get(number)!
        deadline.atMs = this.#reconnectEndMs(name, lease)
        if (deadline.atMs <= context.monotonicMs) {
          const cause = deadline.isTimeout ? 'timeout' : this.lossOf(name, lease, context)
          interrupt(changes, changes.get(number)!, lease, cause, context)
          continue
        }
      }
      queue.nextDeadlineMs = Math.min(queue.nextDeadlineMs, deadline.atMs)
    }
    return changes.toDecision()
  }

  /** Makes due jobs available, applies retention and sets the queue's timers. Call it after every change. */
  *sweep(queue: Queue, context: ServiceContext): Steps {
    const { name } = queue.stored
    const { jobs, rates, stats } = queue
    const timers = this.#timersOf(name)
    stats.firstSeenMs ??= context.monotonicMs
    stats.history.observeClock(context)
    if (timers.clock.check(context) !== null) yield { events: [], timers: [recoveryTimer(queue, 0)] }
    if (jobs.dependencies.hasWork) {
      const changes = new JobChanges(queue, context)
      resolveDependencies(changes)
      yield changes.toDecision()
    }
    const waitMs = yield* this.#advanceJobs(queue, timers, context)
    const expired = rates.group_rate_limit?.expire(context.wallMs)
    if (expired?.change)
      yield { events: [{ kind: 'rate-usage', queue: name, scope: 'group_rate_limit', ...expired.change }] }
    let delayMs = jobs.dependencies.hasWork ? 0 : Math.min(waitMs, expired?.waitMs ?? waitMs)
    if (jobs.count('dead-lettering') > 0) {
      timers.deadLetterTimerId ??= this.#wallTimers.add(0, name)
      delayMs = Math.min(delayMs, BLOCKED_RETRY_MS)
    } else this.#cancelDeadLetterTimer(timers)
    yield* this.sweepWithin(queue, delayMs, context)
  }

  /** Moves the next jobs whose delay or retention has ended, and returns the time until there are more. */
  *#advanceJobs(queue: Queue, timers: QueueTimers, context: ServiceContext): Steps<number> {
    const { jobs } = queue
    const { wallMs, monotonicMs } = context
    const plan: SweepPlan = { changed: [], waitMs: Number.POSITIVE_INFINITY }
    for (const job of overdue(plan, queue, 'delayed', ({ atMs }) => atMs - wallMs))
      plan.changed.push(availableIn(job, 0, wallMs))
    const dueCount = plan.changed.length
    const isPaused =
      monotonicMs < timers.pause.endMs &&
      jobs.count('completed') < timers.pause.completedCount &&
      !isShortOfSpace(this.#queues, queue)
    if (isPaused) plan.waitMs = Math.min(plan.waitMs, timers.pause.endMs - monotonicMs)
    else planRetention(plan, this.#queues, queue, context)
    if (plan.changed.length > 0) yield { events: jobEvents(queue, plan.changed) }
    if (plan.changed.length === STEP_JOBS_MAX || (!isPaused && isShortOfSpace(this.#queues, queue))) return 0
    if (plan.changed.length > dueCount) {
      const completedCount = Math.floor(jobs.count('completed') * (1 + RETENTION_PAUSE_SHARE))
      timers.pause = { endMs: monotonicMs + RETENTION_PAUSE_MS, completedCount }
    }
    return plan.waitMs
  }

  /** Ensures that a queue is swept, and its work offered to workers, after at most `waitMs`, and in time for its leases. */
  *sweepWithin(queue: Queue, waitMs: number, { monotonicMs }: ServiceContext): Steps {
    const timers = this.#timersOf(queue.stored.name)
    const deadlineMs = Math.max(0, Math.ceil(queue.nextDeadlineMs - monotonicMs))
    const neededMs = queue.leases.size > 0 ? Math.min(waitMs, deadlineMs, LEASE_WATCH_MS) : waitMs
    const delayMs = Math.min(neededMs, SWEEP_INTERVAL_MS_MAX)
    if (neededMs === Number.POSITIVE_INFINITY || monotonicMs + delayMs >= timers.sweepAtMs) return
    timers.sweepAtMs = monotonicMs + delayMs
    yield { events: [], timers: [sweepTimer(queue, delayMs)] }
  }

  /** Handles a queue's dead-letter timer. After any progress, a sweep applies retention and continues. */
  handleTimer(name: string, timerId: number, context: ServiceContext): JobDecision {
    const queue = this.#queues.get(name)!
    const decision = writeDeadLetters(queue, timerId, context)
    return decision.events.length === 0 ? decision : { ...decision, timers: [sweepTimer(queue, 0)] }
  }

  /**
   * Visits the next jobs with a number above `after`. Restarts their leases, and corrects times that a clock
   * set while it was ahead.
   */
  recover(name: string, after: number, context: ServiceContext): JobDecision {
    const queue = this.#queues.get(name)
    if (queue === undefined) return NO_CHANGE
    const jobs = queue.jobs.after(after, STEP_JOBS_MAX)
    for (const job of jobs.filter(isRunning)) restartLease(this.#queues, queue, job, context)
    const timers = jobs.length === STEP_JOBS_MAX ? [recoveryTimer(queue, jobs.at(-1)!.number)] : []
    const corrected = jobs.flatMap((job) => clampTimes(job, context.wallMs) ?? [])
    return { events: jobEvents(queue, corrected), timers }
  }

  #timersOf(name: string): QueueTimers {
    return getOrCreate(this.#timers, name, () => ({
      sweepAtMs: Number.POSITIVE_INFINITY,
      pause: { endMs: 0, completedCount: 0 },
      deadLetterTimerId: null,
      clock: new ClockJumpDetector(),
      outage: { endMs: 0, token: -1 },
    }))
  }

  #cancelDeadLetterTimer(timers: QueueTimers): void {
    if (timers.deadLetterTimerId !== null) this.#wallTimers.cancel(timers.deadLetterTimerId)
    timers.deadLetterTimerId = null
  }
}

/** The jobs that a sweep changes, and the time until there are more. */
interface SweepPlan {
  readonly changed: Job[]
  waitMs: number
}

/** Returns the jobs at the front of a stage that have no time left in it, as far as they fit in the plan. */
function overdue(
  plan: SweepPlan,
  { jobs }: Queue,
  stage: Job['stage'],
  leftMsOf: (job: Job) => number,
): Job[] {
  return jobs.first(stage, STEP_JOBS_MAX - plan.changed.length, (job) => {
    const leftMs = leftMsOf(job)
    if (leftMs > 0) plan.waitMs = Math.min(plan.waitMs, leftMs)
    return leftMs <= 0
  })
}

/** Adds the next jobs whose retention has ended to a plan. */
function planRetention(plan: SweepPlan, store: QueueStore, queue: Queue, context: ServiceContext): void {
  const { jobs } = queue
  const { settings } = queue.stored
  const { changed } = plan
  const mustEvict = needsSpace(store, queue)
  const { wallMs } = context
  // Unlike the wall clock, this time does not jump forward if one broker's clock is wrong.
  const expiryMs = context.expiryMs?.() ?? wallMs
  /** Returns for how long a job that is past its retention stays readable. */
  const graceMsOf = ({ atMs }: Job) =>
    atMs > wallMs + CLOCK_SKEW_MS_MAX ? 0 : atMs + OUTCOME_GRACE_MS - wallMs
  /** Returns a job without its stored values. Only a deduplication ID keeps its row. */
  const remove = (job: Job): Job => {
    const holdsId = holdsDeduplicationId(job, settings, wallMs)
    if (holdsId) plan.waitMs = Math.min(plan.waitMs, windowEndMs(job, settings) - wallMs)
    job.stage = holdsId ? 'tombstone' : 'removed'
    job.payloadBytes = 0
    return job
  }
  for (const expired of EXPIRED_STAGES)
    for (const job of overdue(plan, queue, expired, (each) => (mustEvict ? 0 : graceMsOf(each))))
      changed.push(remove(job))
  for (const [stage, expired, pinned] of RETAINED_STAGES) {
    if (jobs.count(stage) === 0) continue
    const { retentionMs, countMax } = retentionOf(settings, stage)
    let surplus = jobs.count(stage) - countMax
    // After the clock has stepped back, older jobs sort last. They must not displace the newest results.
    if (surplus > 0) surplus -= Math.min(countMax, jobs.countEndedAfter(stage, wallMs))
    surplus = Math.max(surplus, earlyExpiryCount(store, queue, stage))
    for (const job of overdue(plan, queue, stage, ({ atMs }) =>
      surplus-- > 0 ? 0 : atMs + retentionMs - expiryMs,
    )) {
      if (jobs.dependencies.hasDependents(job.number)) changed.push({ ...job, stage: pinned })
      else if (graceMsOf(job) <= 0) changed.push(remove(job))
      else {
        if (!job.isScheduled && !holdsDeduplicationId(job, settings, wallMs)) job.hash = null
        job.stage = expired
        changed.push(job)
        plan.waitMs = Math.min(plan.waitMs, graceMsOf(job))
      }
    }
  }
  for (const job of overdue(
    plan,
    queue,
    'tombstone',
    (tombstone) => windowEndMs(tombstone, settings) - wallMs,
  ))
    changed.push({ ...job, stage: 'removed' })
}

function isShortOfSpace(store: QueueStore, queue: Queue): boolean {
  return needsSpace(store, queue) || earlyExpiryCount(store, queue, 'completed') > 0
}

/**
 * Returns how many completed jobs must expire early, because they take most of a queue that would soon reject
 * new jobs. A retention that the user has set always applies. So does the default while the disk has no space at all,
 * because removing jobs would not help.
 */
function earlyExpiryCount(store: QueueStore, { jobs, stored }: Queue, stage: Job['stage']): number {
  const isDefault = (stored.settings.retention_jobs ?? stored.settings.retention_ms) === undefined
  if (stage !== 'completed' || !isDefault || jobs.completedDiskBytes <= jobs.diskBytes / 2) return 0
  const { usedBytes, freeBytes } = store.diskOf(stored)
  const spaceBytes = usedBytes + freeBytes
  return spaceBytes > 0 && usedBytes > spaceBytes * HISTORY_USAGE_MAX ? Math.ceil(jobs.count(stage) / 100) : 0
}

/** Returns whether a queue's oldest expired jobs must make way for new jobs, of this queue or of another. */
function needsSpace(store: QueueStore, { jobs, stored }: Queue): boolean {
  const expiredCount = sumBy(EXPIRED_STAGES, (expired) => jobs.count(expired))
  if (expiredCount === 0) return false
  const factor = expiredCount / jobs.size / EXPIRED_SHARE_MAX
  const neededBytes = (usedBytes: number) => Math.max(usedBytes * factor, Math.min(usedBytes, HEADROOM_BYTES))
  return (
    !store.memoryOf(stored).fits(neededBytes(jobs.memoryBytes)) ||
    !store.diskOf(stored).fits(neededBytes(jobs.diskBytes))
  )
}

/**
 * Returns a job whose wait and deduplication window start now, if they start in the future, or else null. An
 * end time stays: if this clock is the wrong one, retention would remove the job once the clock is corrected. An
 * expired job has nothing left to lose.
 */
function clampTimes(job: Job, wallMs: number): Job | null {
  const { delayMs, enqueuedMs, atMs } = job
  const atMsMax = job.stage.startsWith('expired-') ? wallMs : isFinished(job) ? atMs : wallMs + delayMs
  const aheadMs = Math.max(enqueuedMs - wallMs, atMs - atMsMax)
  if (aheadMs <= CLOCK_SKEW_MS_MAX) return null
  return { ...job, enqueuedMs: Math.min(enqueuedMs, wallMs), atMs: Math.min(atMs, atMsMax) }
}

/** Timers with the same `queue` field share a turn, so a user cannot get more time with more job queues. */
function turnOf({ stored }: Queue): string {
  return `jobs ${stored.owner?.name}`
}

function sweepTimer(queue: Queue, delayMs: number): JobTimer {
  const { name } = queue.stored
  return {
    key: `sweep ${name}`,
    delayMs: delayMs || END_OF_ITERATION,
    queue: turnOf(queue),
    command: { kind: 'sweep', queue: name },
  }
}

function recoveryTimer(queue: Queue, after: number): JobTimer {
  const { name } = queue.stored
  return {
    key: `recover ${name}`,
    delayMs: END_OF_ITERATION,
    queue: turnOf(queue),
    command: { kind: 'recover', queue: name, after },
  }
}
