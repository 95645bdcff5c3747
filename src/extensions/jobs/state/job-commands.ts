import type { PageRequest } from '../../../base/page-collector.ts'
import type { VersionCondition } from '../../../endpoint/version-condition.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { StoredValue } from '../../../state-machine/service/service-machine.ts'
import type { QueueSettings } from '../queue-settings.ts'

/** The states of a job. A job that waits for a retry is `delayed`. The last three are finished. */
export const JOB_STATES = ['waiting', 'delayed', 'running', 'completed', 'failed', 'cancelled'] as const
export type JobState = (typeof JOB_STATES)[number]

/** A job to enqueue. */
export interface NewJob {
  /** JSON text. */
  readonly payload: string
  readonly delayMs?: number | undefined
  /** From 0 (the default) to 9. Workers receive higher priorities first. */
  readonly priority?: number | undefined
  readonly deduplicationId?: string | undefined
}

/** A worker's request to lease jobs and schedule runs. */
export interface TakeRequest {
  /** A unique ID of this attempt at the request, by which a `withdraw` command cancels it. */
  readonly id: string
  /** An ID that the client repeats in its retries, which then return the same leases. */
  readonly retryId?: string | undefined
  readonly owner: string
  readonly leaseMs: number
  readonly countMax: number
  readonly waitMs: number
}

/** A worker's report on a job or schedule run that it has leased. */
export interface JobReport {
  readonly id: string
  readonly token: number
  readonly action: 'renew' | 'complete' | 'fail' | 'release'
  /** JSON text. */
  readonly result?: string | undefined
  readonly error?: string | undefined
  /** If false, `fail` is permanent even if attempts remain. */
  readonly isRetryable?: boolean | undefined
  /** How long a job stays delayed after `release`. Default: 0. */
  readonly delayMs?: number
}

/**
 * The outcome of a worker's report. `stopping` is a renewal of work that is being cancelled. `result-dropped`
 * means that the job is completed, but its queue had no disk space for the result.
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
  /** Adds all of the jobs or none. */
  | { readonly kind: 'enqueue'; readonly jobs: readonly NewJob[] }
  | { readonly kind: 'cancel-job' | 'retry-job'; readonly id: string }
  /** Applies a worker's reports in order, and then leases more work to it. */
  | { readonly kind: 'poll'; readonly reports: readonly JobReport[]; readonly take?: TakeRequest | undefined }
  /** Withdraws the `take` of a `poll`. If it was already granted, its work becomes available again. */
  | { readonly kind: 'withdraw'; readonly takeId: string }
)

/** A command from one of the timers of a queue. */
export type DispatchCommand =
  /** Fails the attempt at a job or run because its lease expired. */
  | { readonly kind: 'expire'; readonly queue: string; readonly id: string; readonly token: number }
  /** Ends a worker's long poll after its wait time. */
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
  /** See `ReportReceipts`. */
  | { readonly kind: 'expire-receipts'; readonly queue: string; readonly user: string | null }
  /** See `QueueMaintenance`. */
  | { readonly kind: 'sweep'; readonly queue: string }
  | { readonly kind: 'recover'; readonly queue: string; readonly after: number }

export type JobQuery =
  | { readonly kind: 'show-queue'; readonly queue: string }
  | { readonly kind: 'list-queues'; readonly page: PageRequest }
  | { readonly kind: 'show-job'; readonly queue: string; readonly id: string }
  /** `after` is the `next` of the previous page, or empty. A null `state` lists all jobs. */
  | {
      readonly kind: 'list-jobs'
      readonly queue: string
      readonly state: JobState | null
      readonly after: string
      readonly limit: number
    }

/** A job queue's settings and the number of its jobs in each state. */
export interface QueueState {
  readonly name: string
  readonly settings: QueueSettings
  readonly owner?: Owner | undefined
  /** A unique ID that changes whenever the settings change. */
  readonly version: string
  readonly counts: Readonly<Record<JobState, number>>
  /** Why the owner may not write the queue's dead letters, which then wait. Null if nothing is denied. */
  readonly denial: string | null
}

/** A job without its payload, result and error. Times are Unix milliseconds. */
export interface JobSummary {
  readonly id: string
  readonly state: JobState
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
}

/** A job or schedule run as its worker receives it. */
export interface LeasedJob {
  readonly id: string
  readonly token: number
  readonly attempt: number
  /** JSON text. For a schedule run, it encodes the target's `value`. */
  readonly payload: StoredValue
  /** Set for a schedule run. */
  readonly schedule?: {
    readonly id: string
    readonly scheduledMs: number
    readonly headers: Readonly<Record<string, string>>
  }
}

/** Why a command or query for a job queue was rejected. Each value is also an HTTP problem type. */
export type JobRejection =
  | 'queue-not-found'
  | 'job-not-found'
  | 'job-state-conflict'
  | 'invalid-target'
  | 'too-many-queues'
  | 'too-many-jobs'
  | 'too-many-workers'

export type JobReply =
  /** The version precondition of a command failed. */
  | { readonly kind: 'version-conflict'; readonly error: string }
  | { readonly kind: 'job-rejected'; readonly reason: JobRejection; readonly detail: string }
  /** The reply to `put-queue` and `show-queue`. For `delete-queue`, it has the state before the deletion. */
  | { readonly kind: 'queue'; readonly state: QueueState; readonly isNew: boolean }
  | { readonly kind: 'queues'; readonly states: readonly QueueState[]; readonly hasMore: boolean }
  /** One ID for each job of an `enqueue`. `duplicates` has the indexes of the jobs that already existed. */
  | { readonly kind: 'enqueued'; readonly ids: readonly string[]; readonly duplicates: readonly number[] }
  /** The reply to `cancel-job` and `retry-job`. */
  | { readonly kind: 'job-changed'; readonly job: JobSummary }
  /** The reply to `show-job`. `payload` and `result` are JSON text. */
  | {
      readonly kind: 'job'
      readonly job: JobSummary
      readonly payload: StoredValue
      readonly result: StoredValue
      readonly error: StoredValue
    }
  | { readonly kind: 'jobs'; readonly jobs: readonly JobSummary[]; readonly next: string | null }
  /** The reply to `poll`, with one status for each report. */
  | {
      readonly kind: 'polled'
      readonly statuses: readonly ReportStatus[]
      readonly jobs: readonly LeasedJob[]
    }
