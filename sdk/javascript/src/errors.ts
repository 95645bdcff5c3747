import type { Problem } from './generated/paths.ts'
import { nameError } from './package-copies.ts'

interface MillraceErrorOptions {
  readonly problem?: Partial<Problem> | undefined
  readonly cause?: unknown
}

/** The base class of the errors that a `Millrace` client throws. */
export class MillraceError extends Error {
  static {
    nameError(MillraceError, 'MillraceError')
  }
  /** The HTTP status, if a broker returned the error. */
  readonly status: number | undefined
  /** The problem type, such as `queue-not-found`, if a broker returned the error. */
  readonly type: string | undefined
  /** The broker's explanation, or else the message. */
  readonly detail: string
  /** The broker's RFC 9457 problem details as it sent them, with extra fields such as the `holders` of a lock. */
  readonly problem: Partial<Problem> | undefined

  constructor(message: string, options: MillraceErrorOptions = {}) {
    super(message, options)
    this.problem = options.problem
    this.status = options.problem?.status
    this.type = options.problem && String(options.problem.type).replace('urn:millrace:problem:', '')
    this.detail = options.problem?.detail ?? message
  }
}

/** The credentials are missing, wrong or expired. */
export class AuthenticationError extends MillraceError {
  static {
    nameError(AuthenticationError, 'AuthenticationError')
  }
}

/** The user or API key lacks a permission. */
export class PermissionDeniedError extends MillraceError {
  static {
    nameError(PermissionDeniedError, 'PermissionDeniedError')
  }
}

/** An argument or option is invalid. Repeating the call cannot succeed. */
export class InvalidRequestError extends MillraceError {
  static {
    nameError(InvalidRequestError, 'InvalidRequestError')
  }
}

/** A job's payload exceeds `service.value.bytes.max` (16 MiB by default), or a request is too large. */
export class PayloadTooLargeError extends InvalidRequestError {
  static {
    nameError(PayloadTooLargeError, 'PayloadTooLargeError')
  }
}

/** The limit, counter, job, schedule or webhook does not exist. */
export class NotFoundError extends MillraceError {
  static {
    nameError(NotFoundError, 'NotFoundError')
  }
}

/** The worker queue does not exist. Create it with `queues.set`. */
export class QueueNotFoundError extends NotFoundError {
  static {
    nameError(QueueNotFoundError, 'QueueNotFoundError')
  }
}

/** The current state does not allow the change, such as retrying a completed job. */
export class ConflictError extends MillraceError {
  static {
    nameError(ConflictError, 'ConflictError')
  }
}

/** A cap or the user's share of a memory budget is used up. */
export class QuotaExceededError extends MillraceError {
  static {
    nameError(QuotaExceededError, 'QuotaExceededError')
  }
}

/** No broker completed the request in time. A change may or may not have been applied. */
export class UnavailableError extends MillraceError {
  static {
    nameError(UnavailableError, 'UnavailableError')
  }
}

/** Another client held the lock for the whole wait. */
export class LockTimeoutError extends MillraceError {
  static {
    nameError(LockTimeoutError, 'LockTimeoutError')
  }
}

/** A held lock was lost, so another client may hold it now. */
export class LockLostError extends MillraceError {
  static {
    nameError(LockLostError, 'LockLostError')
  }
}

/** A worker must stop a job: it timed out, it was cancelled, its lease was lost, or the worker is stopping. */
export class LeaseLostError extends MillraceError {
  static {
    nameError(LeaseLostError, 'LeaseLostError')
  }
}

/** A job handler did not end after its signal aborted. A worker passes this error to `onError`. */
export class HungHandlerError extends MillraceError {
  static {
    nameError(HungHandlerError, 'HungHandlerError')
  }
  /** True if hung handlers occupy all slots, so that the process must be restarted. */
  readonly blocksWorker: boolean

  constructor(message: string, blocksWorker: boolean) {
    super(message)
    this.blocksWorker = blocksWorker
  }
}

/** A job did not finish within the timeout of `jobs.waitFor`. The job is not affected. */
export class WaitTimeoutError extends MillraceError {
  static {
    nameError(WaitTimeoutError, 'WaitTimeoutError')
  }
}

/** A job completed, but its result was too large, had no JSON form, or did not fit on the broker's disk. */
export class ResultDroppedError extends MillraceError {
  static {
    nameError(ResultDroppedError, 'ResultDroppedError')
  }
}

/** Throw this from a job handler to fail the job without further attempts. */
export class NonRetryableError extends Error {
  static {
    nameError(NonRetryableError, 'NonRetryableError')
  }
}

const SNOOZE_MS_MAX = 366 * 86_400_000

/** Throw this from a job handler to run the job again after `delayMs`, without using an attempt. */
export class SnoozeError extends Error {
  static {
    nameError(SnoozeError, 'SnoozeError')
  }
  readonly delayMs: number

  /**
   * A negative delay, as for a time that has passed, counts as 0.
   * @throws InvalidRequestError if the delay is not a number, or is longer than 366 days
   */
  constructor(delayMs: number) {
    if (!(typeof delayMs === 'number' && delayMs <= SNOOZE_MS_MAX))
      throw new InvalidRequestError(`a snooze must be at most ${SNOOZE_MS_MAX} ms (366 days); got ${delayMs}`)
    super(`the job is snoozed for ${delayMs} ms`)
    this.delayMs = Math.max(0, Math.ceil(delayMs))
  }
}
