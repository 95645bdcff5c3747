import type { ScrapeTime, ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { JOB_COUNTERS, JOB_HISTOGRAMS, QUEUE_GAUGES } from '../metrics.ts'
import type { QueueStatus } from './job-commands.ts'
import type { WaitingWorkers } from './leases/waiting-workers.ts'
import type { WorkSource } from './leases/work-source.ts'
import type { Queue, QueueStore } from './queue-store.ts'

/**
 * Further queues share the series `__other`, which bounds the time and size of a scrape. The partitions divide these
 * numbers, but each gets at least a tenth.
 */
const METRIC_QUEUES_MAX = 500
const HISTOGRAM_QUEUES_MAX = 100
/** How long jobs must wait without any start until a queue is stalled, if it has no workers or only busy ones. */
const STALL_WITHOUT_WORKERS_MS = 60_000
const STALL_WITH_WORKERS_MS = 900_000

/** Computes the health and the metrics of job queues. */
export class QueueMonitor {
  readonly #queues: QueueStore
  readonly #runs: Pick<WorkSource, 'leasesOf'>
  readonly #waiting: WaitingWorkers
  readonly #seriesDivisor: number

  constructor(
    queues: QueueStore,
    runs: Pick<WorkSource, 'leasesOf'>,
    waiting: WaitingWorkers,
    partitionCount: number,
  ) {
    this.#seriesDivisor = Math.min(partitionCount, 10)
    this.#queues = queues
    this.#runs = runs
    this.#waiting = waiting
  }

  statusOf({ stored, jobs, leases, stats }: Queue, { wallMs, monotonicMs }: ScrapeTime): QueueStatus {
    const { name, isPaused = false } = stored
    const workers = new Set<string>()
    for (const { owner } of leases.values()) workers.add(owner)
    for (const { owner } of this.#runs.leasesOf(name).values()) workers.add(owner)
    const isBusy = workers.size > 0
    for (const { take } of this.#waiting.of(name)) workers.add(take.owner)
    const oldestWaitingMs =
      jobs.count('waiting') === 0 ? null : Math.max(0, Math.round(wallMs - jobs.waitingSinceMs()))
    const idleMs = Math.min(oldestWaitingMs ?? 0, monotonicMs - (stats.lastStartMs ?? monotonicMs))
    // If all workers are idle, the jobs wait for a rate limit.
    const isStalled =
      workers.size === 0 ? idleMs > STALL_WITHOUT_WORKERS_MS : isBusy && idleMs > STALL_WITH_WORKERS_MS
    return { isPaused, workerCount: workers.size, oldestWaitingMs, isStalled: isStalled && !isPaused }
  }

  /** Yields the samples of one of `JOB_METRICS`. The broker adds up samples that have the same labels. */
  *samples(metric: string, time: ScrapeTime): Generator<ServiceSample, void, undefined> {
    const [counter, gauge, histogram] = [
      JOB_COUNTERS.find(({ name }) => name === metric)?.field,
      QUEUE_GAUGES.find(({ name }) => name === metric)?.field,
      JOB_HISTOGRAMS.find(({ name }) => name === metric)?.field,
    ]
    let freeCount = Math.floor((histogram ? HISTOGRAM_QUEUES_MAX : METRIC_QUEUES_MAX) / this.#seriesDivisor)
    let oldestOtherMs = 0
    for (const queue of this.#queues.from()) {
      const labels = { queue: freeCount-- > 0 ? queue.stored.name : '__other' }
      if (counter) yield { labels, value: queue.stats.counts[counter] }
      else if (histogram)
        yield { labels, value: queue.stats[histogram].sum, histogram: queue.stats[histogram] }
      else if (gauge) {
        const value = Number(this.statusOf(queue, time)[gauge])
        if (gauge !== 'oldestWaitingMs') yield { labels, value }
        else if (freeCount >= 0) yield { labels, value: value / 1_000 }
        else oldestOtherMs = Math.max(oldestOtherMs, value)
      } else
        for (const [state, value] of Object.entries(queue.jobs.countsByState()))
          yield { labels: { ...labels, state }, value }
    }
    if (gauge === 'oldestWaitingMs' && freeCount < 0)
      yield { labels: { queue: '__other' }, value: oldestOtherMs / 1_000 }
  }
}
