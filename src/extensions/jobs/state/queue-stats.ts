import { Histogram } from '../../../base/histogram.ts'
import { DURATION_BOUNDS_SECONDS, JOB_COUNTERS } from '../metrics.ts'
import { QueueHistory } from './queue-history.ts'

type Counts = Record<(typeof JOB_COUNTERS)[number]['field'], number>

/** The measurements of one queue since this broker became its leader. */
export class QueueStats {
  readonly counts = Object.fromEntries(JOB_COUNTERS.map(({ field }) => [field, 0])) as Counts
  /** From when a job became available until its attempt started, in seconds. */
  readonly waitTime = new Histogram(DURATION_BOUNDS_SECONDS)
  /** From the start of an attempt until its end, in seconds. */
  readonly runTime = new Histogram(DURATION_BOUNDS_SECONDS)
  readonly history = new QueueHistory()
  /** The monotonic time at which this leader first saw the queue. */
  firstSeenMs: number | null = null
  /** The monotonic time at which an attempt last started. */
  lastStartMs: number | null = null
  /** When an operator last retried a job, in Unix milliseconds. */
  lastRetryMs = 0
}
