import type { PageRequest } from '../../../base/page-collector.ts'
import type { VersionCondition } from '../../../endpoint/version-condition.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { StoredValue, ValueText } from '../../../state-machine/service/service-machine.ts'
import type { TimerChange } from '../../../state-machine/state-machine.ts'
import type { QueueSettings } from '../queue-settings.ts'
import type { AttemptError, AttemptProgress, JobHeader, JobValue } from './job-values.ts'
import type { QueueMinute } from './queue-history.ts'

/**
 * The states of a job. A job that waits for a retry is `delayed`, and one that waits for its dependencies is
 * `blocked`. The last three are finished.
 */
export const JOB_STATES = [
  'waiting',
  'delayed',
  'blocked',
  'running',
  'completed',
  'failed',
  'cancelled',
] as const
export type JobState = (typeof JOB_STATES)[number]

/** The reasons for which a job does not start that its state does not show. */
export const WAITING_REASONS = ['no-handler', 'isolated', 'debounced'] as const

/** The actions that an operator can apply to a job. `promote` ends its delay. */
export const JOB_ACTIONS = ['retry', 'cancel', 'promote', 'delete'] as const
export type JobAction = (typeof JOB_ACTIONS)[number]

/** A job to enqueue. In `dependsOn`, `#N` refers to the earlier job with index N in the same command. */
export interface NewJob extends JobHeader {
  /** JSON text. */
  readonly payload: ValueText
  readonly delayMs?: number | undefined
  /** When the job is due, in epoch ms. It replaces `delayMs`. */
  readonly runAtMs?: number | undefined
  /** From -255 to 255. Workers receive higher priorities first. Default: 0. */
  readonly priority?: number | undefined
  /** Set by the scheduler. See `newRunKey`. */
  readonly runKey?: string
  /** Selects the handler. */
  readonly name?: string | undefined
  /** Replaces fields of the queue's retry policy. */
  readonly retry?: QueueSettings['retry']
  /** Whether the job replaces an unstarted job with its deduplication ID, or follows a running one. */
  readonly debounces?: boolean | undefined
  readonly timeoutMs?: number | undefined
}

/** A worker's request to lease jobs. */
export interface TakeRequest {
  /** A unique ID of this attempt at the request, by which a `withdraw` command cancels it. */
  readonly id: string
  /** An ID that the client repeats in its retries, which then return the same leases. */
  readonly retryId?: string | undefined
  readonly owner: string
  /** The job names that the worker has handlers for. The empty name selects jobs without one. Default: all. */
  readonly names?: readonly string[] | undefined
  readonly leaseMs: number
  /** If 0, the worker only watches: it waits until it could take a job. */
  readonly countMax: number
  /** With 0, the route has reserved memory for a reply of `TAKE_BYTES_MAX`. Otherwise see `LONG_POLL_BYTES_MAX`. */
  readonly waitMs: number
  /** Whether the jobs wait in the worker until it reports their start. */
  readonly isPrefetch?: boolean | undefined
}

/** A worker's report on a job that it has leased. */
export interface JobReport extends AttemptError, AttemptProgress {
  readonly id: string
  readonly token: number
  /** `abandon` means that the worker has stopped, because it could not renew the lease in time. */
  readonly action: 'renew' | 'complete' | 'fail' | 'release' | 'abandon'
  /** JSON text. */
  readonly result?: ValueText | undefined
  /** If false, `fail` is permanent even if attempts remain. */
  readonly isRetryable?: boolean | undefined
  /** For `fail`: the job ends as cancelled. With `isRetryable`, another job retries its work. */
  readonly isCancelled?: boolean | undefined
  /** How long a job stays delayed after `release`. Default: 0. */
  readonly delayMs?: number | undefined
  /**
   * For `release`: the handler has not started, or has snoozed and set `delayMs`. Even an at-most-once job may then
   * start again.
   */
  readonly isSafeToRepeat?: boolean | undefined
  /** For `renew`: makes the job at-most-once from now on. */
  readonly isAtMostOnce?: boolean | undefined
  /** For `renew`: a prefetched job starts, and so does its timeout. */
  readonly isStart?: boolean | undefined
}

/**
 * The outcome of a worker's report. `stopping` is a renewal of work that is being cancelled. `result-dropped`
 * means that the job is completed, but its result was not stored.
 */
export type ReportStatus = 'ok' | 'stopping' | 'lease-lost' | 'result-dropped'

/** A client's command for one job queue. */
export type JobCommand = { readonly queue: string } & (
  | {
      readonly kind: 'put-queue'
      readonly settings: QueueSettings
      readonly owner?: Owner | undefined
      readonly condition?: VersionCondition | undefined
    }
  | { readonly kind: 'delete-queue'; readonly condition?: VersionCondition | undefined }
  | { readonly kind: 'pause-queue'; readonly isPaused: boolean }
  /** Adds all of the jobs or none. */
  | { readonly kind: 'enqueue'; readonly jobs: readonly NewJob[] }
  | { readonly kind: 'change-job'; readonly action: JobAction; readonly id: string }
  /** Applies an action to the jobs of a scan's page that are still in `state`. The scan continues from `next` to `end`. */
  | {
      readonly kind: 'change-jobs'
      readonly action: JobAction
      readonly ids: readonly string[]
      /** The scanned revision of each of `ids`. A job that was replaced since is skipped. */
      readonly revisions?: readonly JobRevision[]
      /** Selects the jobs instead of `ids`, atomically with the action. */
      readonly lookup?: { deduplicationId: string; name?: string | undefined; before: number } | undefined
      readonly state: JobState | undefined
      readonly next: number | null
      readonly end: number
    }
  /** Applies a worker's reports in order, and then leases more work to it. */
  | { readonly kind: 'poll'; readonly reports: readonly JobReport[]; readonly take?: TakeRequest | undefined }
  /** Withdraws the `take` of a `poll`. If it was already granted, its work becomes available again. */
  | { readonly kind: 'withdraw'; readonly takeId: string }
)

/** A command from one of the timers of a queue. */
export type DispatchCommand =
  /** Ends the wait of a worker's `take`. */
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

export type JobTimer = TimerChange<DispatchCommand>

/** A client's request that changes no job or queue. */
export type JobQuery =
  | { readonly kind: 'show-queue'; readonly queue: string }
  | { readonly kind: 'show-activity'; readonly queue: string }
  | { readonly kind: 'list-queues'; readonly page: PageRequest; readonly only?: 'failing' | undefined }
  | {
      readonly kind: 'show-job'
      readonly queue: string
      readonly id: string
      readonly includesExpired?: boolean
    }
  /** Reads a `JobValue` that a reply has left out. */
  | { readonly kind: 'read-value'; readonly queue: string; readonly key: number }
  | { readonly kind: 'list-errors'; readonly queue: string; readonly name?: string | undefined }
  | JobScan

/** The scheduler's query for those of these queues that exist. */
export interface QueueLookup {
  readonly kind: 'find-queues'
  readonly names: readonly string[]
}

/** One bounded step of a scan over the jobs with a number from `after` to `before`, both exclusive. */
export interface JobScan {
  readonly kind: 'list-jobs'
  readonly queue: string
  readonly after: number
  readonly before: number
  /** Default: the newest job comes first. */
  readonly isOldestFirst?: boolean
  readonly limit: number
  /** The stored values to return: payloads and last errors, or also results. Default: none. */
  readonly values?: 'errors' | 'results'
  readonly state?: JobState | undefined
  readonly errorType?: string | undefined
  readonly messageHash?: number | undefined
  /** Bounds the enqueue time. `untilMs` is exclusive. */
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
  /** Excludes the jobs that may have started to match after this time. See `mayMatchSince`. */
  readonly asOfMs?: number | undefined
  /** Whether the caller filters by something else that an attempt can change, such as the text of an error. */
  readonly dependsOnAttempts?: boolean | undefined
  readonly id?: string | undefined
  readonly name?: string | undefined
  readonly deduplicationId?: string | undefined
}

/** The health of a job queue, as its leader sees it. */
export interface QueueStatus {
  readonly isPaused: boolean
  /** The number of different workers that wait for a job or hold a lease. */
  readonly workerCount: number
  /** How long the oldest waiting job has been available. Null if no job waits. */
  readonly oldestWaitingMs: number | null
  /** The number of waiting jobs for which none of the workers has a handler. 0 without workers. */
  readonly unhandledCount: number
  /** Whether jobs wait, but none has started for a long time, or some have long had no handler. */
  readonly isStalled: boolean
  /** The number of failed jobs that ended in the last hour. */
  readonly recentlyFailedCount: number
}

/** A worker that waits for a job or holds a lease. */
export interface WorkerActivity {
  readonly owner: string
  readonly runningCount: number
  readonly longestRunningMs: number | null
  readonly isPolling: boolean
  /** The first job names for which the worker is known to have no handler. */
  readonly missingHandlers: readonly string[]
}

/** The jobs of a queue that have one name, and whether any worker has a handler for them. */
export interface NameActivity {
  readonly name: string
  readonly counts: Readonly<Record<JobState, number>>
  readonly handler: 'present' | 'missing' | 'unknown'
}

export interface QueueActivity {
  readonly workers: readonly WorkerActivity[]
  readonly names: readonly NameActivity[]
  readonly minutes: readonly QueueMinute[]
}

/** A job queue's settings and the number of its jobs in each state. */
export interface QueueState {
  readonly name: string
  readonly settings: QueueSettings
  readonly owner?: Owner | undefined
  /** A unique ID that changes whenever the settings change. */
  readonly version: string
  readonly counts: Readonly<Record<JobState, number>>
  readonly status: QueueStatus
  /** Why the owner may not write the queue's dead letters, which then wait. Null if nothing is denied. */
  readonly denial: string | null
}

/** A job without its payload, result and error. Times are Unix milliseconds. */
export interface JobSummary {
  readonly id: string
  readonly name: string | null
  readonly state: JobState
  readonly waitingReason: (typeof WAITING_REASONS)[number] | null
  /** The job's own retry policy, as JSON. */
  readonly retry: string | null
  readonly priority: number
  /** The number of attempts started so far. */
  readonly attempt: number
  readonly enqueuedMs: number
  /** Null unless the job is delayed. */
  readonly dueMs: number | null
  readonly endedMs: number | null
  /** The worker that holds the lease. Null unless the job is running. */
  readonly owner: string | null
  readonly isStopping: boolean
  readonly isPrefetched?: boolean | undefined
  /** The job's own timeout per attempt. */
  readonly timeoutMs: number | null
  readonly isResultDropped: boolean
}

/** Identifies one payload of a job, because a debounced job replaces the payload but keeps the ID. */
export type JobRevision = readonly [field: 'enqueuedMs' | 'payloadOffset', value: number]

/** A job with the stored values that were requested. See `job-values.ts` for their form. */
export interface StoredJob {
  readonly job: JobSummary
  /** Set by a scan. */
  readonly revision?: JobRevision
  readonly payload?: JobValue | undefined
  /** The record of the last attempt that has ended. */
  readonly last?: JobValue | undefined
}

/** One attempt in a job's history. A running attempt has a lease instead of a record. */
export interface StoredAttempt {
  readonly record: JobValue | { readonly owner: string; readonly startedMs: number }
  readonly progress: StoredValue
}

/** A job as its worker receives it. */
export interface LeasedJob {
  readonly id: string
  readonly name?: string | undefined
  readonly token: number
  readonly attempt: number
  /** The number of the job's last attempt. */
  readonly attemptsMax: number
  readonly enqueuedMs: number
  readonly isAtMostOnce: boolean
  /** Whether the job was leased before, even if that used no attempt. */
  readonly isRedelivered: boolean
  /** See `encodeValue`. The header is a `JobHeader`. */
  readonly payload: JobValue
  readonly timeoutMs?: number | undefined
}

/** Why a command or query for a job queue was rejected. Each value is also an HTTP problem type. */
export type JobRejection =
  | 'queue-not-found'
  | 'job-not-found'
  | 'job-state-conflict'
  | 'invalid-target'
  | 'invalid-dependency'
  | 'bad-request'
  | 'too-many-queues'
  | 'too-many-jobs'
  | 'too-many-groups'
  | 'too-many-names'
  | 'too-many-workers'

export type JobReply =
  /** The version precondition of a command failed. */
  | { readonly kind: 'version-conflict'; readonly error: string }
  | { readonly kind: 'job-rejected'; readonly reason: JobRejection; readonly detail: string }
  /** The reply to a command or query for a queue. For `delete-queue`, it has the state before the deletion. */
  | { readonly kind: 'queue'; readonly state: QueueState; readonly isNew: boolean }
  | { readonly kind: 'queues'; readonly states: readonly QueueState[]; readonly hasMore: boolean }
  | { readonly kind: 'queues-found'; readonly names: readonly string[] }
  /** One ID for each job of an `enqueue`. `duplicates` has the indexes of the jobs that already existed, or were replaced. */
  | { readonly kind: 'enqueued'; readonly ids: readonly string[]; readonly duplicates: readonly number[] }
  | { readonly kind: 'value'; readonly value: StoredValue }
  | { readonly kind: 'activity'; readonly activity: QueueActivity }
  /** The reply to `change-job`. For `delete`, it has the state before the deletion. */
  | { readonly kind: 'job-changed'; readonly job: JobSummary }
  /** The reply to `change-jobs`. The scan continues between the job numbers `next` and `end`. */
  | {
      readonly kind: 'jobs-changed'
      readonly changedCount: number
      readonly skippedCount: number
      readonly next: number | null
      readonly end: number
      readonly unscannedCount: number
    }
  /** The reply to `show-job`, with the oldest attempt first. */
  | ({ readonly kind: 'job'; readonly attempts: readonly StoredAttempt[] } & StoredJob)
  /**
   * The reply to `list-jobs`. `next` is the number of the last scanned job, or null if the scan is complete.
   * `newest` is the highest job number in the queue, and `wallMs` the time of the scan.
   */
  | {
      readonly kind: 'jobs'
      readonly jobs: readonly StoredJob[]
      readonly next: number | null
      readonly newest: number
      /** A leader of release 0.1.0 omits it. */
      readonly wallMs?: number
    }
  /** The reply to `list-errors`: the failed jobs by error type. A message has the job that failed last with it. */
  | {
      readonly kind: 'errors'
      readonly errors: readonly {
        readonly count: number
        readonly endedMs: number
        readonly messages: readonly {
          readonly id: string
          readonly last: StoredValue
          readonly count: number
          readonly hash: number
        }[]
      }[]
      readonly failedCount: number
    }
  /** The reply to `poll`, with one status for each report. */
  | {
      readonly kind: 'polled'
      readonly statuses: readonly ReportStatus[]
      readonly jobs: readonly LeasedJob[]
      /** For a take of 0 jobs: whether a take of more would have leased one. */
      readonly isAvailable?: boolean
      /** Set if the take has leased jobs that exceed `LONG_POLL_BYTES_MAX`. Repeat it without a wait to get them. */
      readonly isWithheld?: boolean
    }
