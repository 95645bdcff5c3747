import { sumBy } from '../../../base/collections.ts'
import {
  CAPACITY_WARNING_USAGE,
  type ResourceCondition,
  type ResourceWarning,
} from '../../../model/broker/health-report.ts'
import type { ScrapeTime, ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { JOB_COUNTERS, JOB_HISTOGRAMS, JOBS_BY_NAME_METRIC, NAME_COUNTERS, QUEUE_GAUGES } from '../metrics.ts'
import { RUNNING_JOBS_MAX } from '../queue-settings.ts'
import type { JobStatus } from '../run-messages.ts'
import { JOB_STATES, type QueueActivity, type QueueStatus } from './job-commands.ts'
import { type Job, jobIdOf, nameIdOfLane } from './job-row.ts'
import { JobTable } from './job-table.ts'
import { type Handlers, haveMismatch } from './leases/handler-lists.ts'
import type { WaitingWorkers } from './leases/waiting-workers.ts'
import { GROUPS_MAX } from './limits/job-groups.ts'
import { describeActivity } from './queue-activity.ts'
import type { Queue, QueueStore } from './queue-store.ts'
import { TEXTS_MAX } from './text-table.ts'

/**
 * Further queues share the series `__other`, which bounds the time and size of a scrape. The partitions divide these
 * numbers, but each gets at least a tenth.
 */
const METRIC_QUEUES_MAX = 500
const HISTOGRAM_QUEUES_MAX = 100
/** The number of job names with their own series: in all queues, divided in the same way, and in one queue. */
const METRIC_NAMES_MAX = 1_000
const METRIC_NAMES_PER_QUEUE_MAX = 200
/** How long a failed job marks its queue as failing. */
const FAILING_MS = 3_600_000
/** How long jobs must wait without any start until a queue is stalled, if it has no workers or only busy ones. */
const STALL_WITHOUT_WORKERS_MS = 60_000
const STALL_WITH_WORKERS_MS = 900_000
/** How long a schedule's job must wait until the absence of a worker for it is more than a restart. */
const OBSTACLE_MS = 30_000

const ALMOST_FULL: ResourceCondition = {
  kind: 'queue-almost-full',
  type: 'queue',
  label: 'job queues that are full or almost full',
  nextStep:
    'A full queue rejects new jobs. Run `millrace job errors QUEUE`, and retry or delete the failed jobs. Otherwise add workers, shorten the retention, or raise service.memory.bytes or service.storage.bytes.',
}

const NEAR_COUNT_LIMIT: ResourceCondition = {
  kind: 'queue-near-count-limit',
  type: 'queue',
  label: 'job queues that have almost as many job names, groups or running jobs as a queue can have',
  nextStep: 'Spread the jobs over more queues, and keep IDs out of job names.',
}

/** Computes the health and the metrics of job queues. */
export class QueueMonitor {
  readonly #queues: QueueStore
  readonly #waiting: WaitingWorkers
  readonly #seriesDivisor: number

  constructor(queues: QueueStore, waiting: WaitingWorkers, partitionCount: number) {
    this.#seriesDivisor = Math.min(partitionCount, 10)
    this.#queues = queues
    this.#waiting = waiting
  }

  /** Returns the different handler lists of a queue's workers. */
  #handlersOf({ stored, workers }: Queue): Set<Handlers> {
    const lists = new Set<Handlers>()
    for (const { handlers } of this.#waiting.of(stored.name)) lists.add(handlers)
    for (const { handlers } of workers.all()) lists.add(handlers)
    return lists
  }

  /** Returns the names of the waiting jobs for which none of a queue's workers has a handler. Empty without workers. */
  unhandledNames(queue: Queue): ReadonlySet<number> {
    const { lanes, names } = queue.jobs
    const lists = lanes.size === 0 ? [] : [...this.#handlersOf(queue)]
    const left = new Set(lists.length === 0 ? [] : Array.from(lanes.keys(), nameIdOfLane))
    for (const list of lists) {
      if (!list || left.size === 0) return new Set()
      for (const name of list.names) left.delete(names.idOf(name) ?? -1)
    }
    return left
  }

  /** Returns why no worker can run a job, if no job with its name has started for some time. */
  obstacleOf(queue: Queue, job: Job, { wallMs, monotonicMs }: ScrapeTime): JobStatus['obstacle'] {
    const { stored, jobs, stats } = queue
    const { text, lastStartMs } = jobs.names.get(job.nameId)
    const idleMs = Math.min(
      wallMs - job.atMs,
      monotonicMs - (lastStartMs ?? stats.firstSeenMs ?? monotonicMs),
    )
    if (job.stage !== 'waiting' || stored.isPaused || idleMs < OBSTACLE_MS) return undefined
    const name = text ?? ''
    const lists = [...this.#handlersOf(queue)]
    if (lists.some((list) => !list || list.names.has(name))) return undefined
    const cause = lists.length === 0 ? 'has no free workers' : `has no worker with a handler for "${name}"`
    return { name, reason: `job ${jobIdOf(job)} cannot start, because queue ${stored.name} ${cause}` }
  }

  /** Counts the jobs without a handler, and returns the longest time for which one of their names has had no start. */
  #unhandledJobs(queue: Queue, { wallMs, monotonicMs }: ScrapeTime) {
    const names = this.unhandledNames(queue)
    let count = 0
    let idleMs = 0
    for (const [id, lane] of queue.jobs.lanes) {
      if (!names.has(nameIdOfLane(id))) continue
      const startMs =
        queue.jobs.names.get(nameIdOfLane(id)).lastStartMs ?? queue.stats.firstSeenMs ?? monotonicMs
      count += lane.count
      idleMs = Math.max(idleMs, Math.min(wallMs - lane.sinceMs, monotonicMs - startMs))
    }
    return { count, idleMs }
  }

  statusOf(queue: Queue, time: ScrapeTime): QueueStatus {
    const { stored, jobs, stats } = queue
    const { wallMs, monotonicMs } = time
    const { name, isPaused = false } = stored
    const workers = new Set<string>()
    for (const { owner } of queue.workers.all()) workers.add(owner)
    const isBusy = workers.size > 0
    for (const { take } of this.#waiting.of(name)) workers.add(take.owner)
    const oldestWaitingMs =
      jobs.count('waiting') === 0 ? null : Math.max(0, Math.round(wallMs - jobs.waitingSinceMs()))
    const idleMs = Math.min(
      oldestWaitingMs ?? 0,
      monotonicMs - (stats.lastStartMs ?? stats.firstSeenMs ?? monotonicMs),
    )
    // If all workers are idle, the jobs wait for a rate limit.
    const isStalled =
      workers.size === 0 ? idleMs > STALL_WITHOUT_WORKERS_MS : isBusy && idleMs > STALL_WITH_WORKERS_MS
    const unhandled = this.#unhandledJobs(queue, time)
    return {
      isPaused,
      workerCount: workers.size,
      oldestWaitingMs,
      unhandledCount: unhandled.count,
      isStalled: (isStalled || unhandled.idleMs > STALL_WITHOUT_WORKERS_MS) && !isPaused,
      recentlyFailedCount: countRecentlyFailed(queue, wallMs),
    }
  }

  *healthWarnings(): Generator<ResourceWarning | null, void, undefined> {
    for (const queue of [...this.#queues.from()]) {
      const { stored, jobs } = queue
      yield this.#isAlmostFull(queue) ? { condition: ALMOST_FULL, name: stored.name } : null
      const usage = Math.max(
        jobs.names.size / TEXTS_MAX,
        jobs.groups.size / GROUPS_MAX,
        jobs.count('running') / RUNNING_JOBS_MAX,
      )
      if (usage >= CAPACITY_WARNING_USAGE) yield { condition: NEAR_COUNT_LIMIT, name: stored.name }
    }
  }

  #isAlmostFull(queue: Queue): boolean {
    return this.#queues.usageOf(queue) >= CAPACITY_WARNING_USAGE
  }

  isFailing(queue: Queue, time: ScrapeTime): boolean {
    if (countRecentlyFailed(queue, time.wallMs) > 0) return true
    return queue.jobs.count('waiting') > 0 && this.statusOf(queue, time).isStalled
  }

  activityOf(queue: Queue, time: ScrapeTime): QueueActivity {
    return describeActivity(queue, [...this.#waiting.of(queue.stored.name)], this.#handlersOf(queue), time)
  }

  /** Yields the samples of a metric by job name, for the queues that use names. */
  *#samplesByName(metric: string): Generator<ServiceSample, void, undefined> {
    const counter = NAME_COUNTERS.find(({ name }) => name === metric)?.field
    let freeQueueCount = Math.floor(METRIC_QUEUES_MAX / this.#seriesDivisor)
    let freeNameCount = Math.floor(METRIC_NAMES_MAX / this.#seriesDivisor)
    for (const { stored, jobs, stats } of this.#queues.from()) {
      if (freeQueueCount-- === 0) return
      if (jobs.names.size === 1) continue
      const samplesOf = (name: string, values: readonly number[]) =>
        values.map((value, index) => ({
          labels: { queue: stored.name, name, ...(!counter && { state: JOB_STATES[index]! }) },
          value,
        }))
      // Subtracting from the queue's totals avoids a visit to each name without a series.
      let rest = counter
        ? [counter === 'runSeconds' ? stats.runTime.sum : stats.counts[counter]]
        : Object.values(jobs.countsByState())
      let leftCount = Math.min(freeNameCount, METRIC_NAMES_PER_QUEUE_MAX)
      for (const [id, { text, totals }] of jobs.names.entries()) {
        if (leftCount-- === 0) break
        freeNameCount--
        const values = counter ? [totals[counter]] : Object.values(jobs.countsByState(id))
        rest = rest.map((value, index) => value - values[index]!)
        yield* samplesOf(text ?? '', values)
      }
      // Prometheus would take a rounding error that lowers a counter for a reset.
      if (leftCount < 0)
        yield* samplesOf(
          '__other',
          rest.map((value) => Math.round(value * 1_000) / 1_000),
        )
    }
  }

  /** Yields a counter, or the jobs by state. The console polls these, so `__other` is added up without samples. */
  *#countSamples(
    seriesMax: number,
    counter?: keyof Queue['stats']['counts'],
  ): Generator<ServiceSample, void, undefined> {
    const all = [...this.#queues.from()]
    const series = all.slice(0, seriesMax).map((queue): [string, Queue[]] => [queue.stored.name, [queue]])
    if (all.length > seriesMax) series.push(['__other', all.slice(seriesMax)])
    for (const [queue, members] of series)
      if (counter) yield { labels: { queue }, value: sumBy(members, ({ stats }) => stats.counts[counter]) }
      else
        for (const [state, value] of Object.entries(JobTable.totalsByState(members.map(({ jobs }) => jobs))))
          yield { labels: { queue, state }, value }
  }

  #gaugeOf(queue: Queue, gauge: (typeof QUEUE_GAUGES)[number]['field'], time: ScrapeTime) {
    if (gauge === 'hasHandlerMismatch') return haveMismatch(this.#handlersOf(queue))
    if (gauge === 'isAlmostFull') return this.#isAlmostFull(queue)
    if (gauge === 'prefetchedCount')
      return [...queue.leases.values()].filter((each) => each.isPrefetched).length
    return this.statusOf(queue, time)[gauge]
  }

  /** Yields the samples of one of `JOB_METRICS`. The broker adds up samples that have the same labels. */
  *samples(metric: string, time: ScrapeTime): Generator<ServiceSample, void, undefined> {
    if (metric.startsWith(JOBS_BY_NAME_METRIC.name)) return yield* this.#samplesByName(metric)
    const counter = JOB_COUNTERS.find(({ name }) => name === metric)?.field
    const gauge = QUEUE_GAUGES.find(({ name }) => name === metric)?.field
    const histogram = JOB_HISTOGRAMS.find(({ name }) => name === metric)?.field
    let freeCount = Math.floor((histogram ? HISTOGRAM_QUEUES_MAX : METRIC_QUEUES_MAX) / this.#seriesDivisor)
    if (!gauge && !histogram) return yield* this.#countSamples(freeCount, counter)
    let oldestOtherMs = 0
    for (const queue of this.#queues.from()) {
      const labels = { queue: freeCount-- > 0 ? queue.stored.name : '__other' }
      if (histogram) yield { labels, value: queue.stats[histogram].sum, histogram: queue.stats[histogram] }
      else if (gauge) {
        const value = Number(this.#gaugeOf(queue, gauge, time))
        if (gauge !== 'oldestWaitingMs') yield { labels, value }
        else if (freeCount >= 0) yield { labels, value: value / 1_000 }
        else oldestOtherMs = Math.max(oldestOtherMs, value)
      }
    }
    if (gauge === 'oldestWaitingMs' && freeCount < 0)
      yield { labels: { queue: '__other' }, value: oldestOtherMs / 1_000 }
  }
}

/** Ignores end times far in the future, which a wrong clock has left. */
function countRecentlyFailed({ jobs }: Queue, wallMs: number): number {
  return sumBy(['failed', 'handled', 'dead-lettering', 'pinned-failed'] as const, (stage) =>
    jobs.count(stage) === 0
      ? 0
      : jobs.countEndedAfter(stage, Math.max(0, wallMs - FAILING_MS)) -
        jobs.countEndedAfter(stage, wallMs + FAILING_MS),
  )
}
