import type { Environment } from '../../../base/environment.ts'
import { withTimeout } from '../../../base/timing.ts'
import { type ApiError, ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { Rejection } from '../../../state-machine/state-machine.ts'
import type { ItemOutcome } from '../../metadata/metadata-command.ts'

/**
 * The Kafka error code for each reason why a metadata command can be rejected. NOT_CONTROLLER causes the
 * client to retry on another broker. REQUEST_TIMED_OUT means that the outcome is unknown. Both are retriable.
 */
const ERROR_CODE_BY_REJECTION: { readonly [Reason in Rejection]: number } = {
  loading: ERROR_CODES.NOT_CONTROLLER,
  'not-leader': ERROR_CODES.NOT_CONTROLLER,
  unavailable: ERROR_CODES.REQUEST_TIMED_OUT,
  overloaded: ERROR_CODES.REQUEST_TIMED_OUT,
  truncated: ERROR_CODES.REQUEST_TIMED_OUT,
  'write-fenced': ERROR_CODES.POLICY_VIOLATION,
}

/** The outcome of a metadata command that is still in progress when the client's timeout expires. */
export const TIMED_OUT = { rejected: 'unavailable' } as const

/** Resolves to the outcome of a metadata command, or to `TIMED_OUT` at the monotonic time `deadlineMs`. */
export function outcomeBy<Outcome>(environment: Environment, deadlineMs: number, outcome: Promise<Outcome>) {
  return withTimeout(environment, Math.max(1, deadlineMs - environment.monotonicMs()), outcome, TIMED_OUT)
}

/** Converts the outcome of a metadata command, or of one item in it, to the error fields of a response. */
export function controllerResult(outcome: ItemOutcome | Rejected): ApiError {
  if ('rejected' in outcome)
    return { errorCode: ERROR_CODE_BY_REJECTION[outcome.rejected], errorMessage: null }
  return { errorCode: outcome.errorCode, errorMessage: outcome.message }
}
