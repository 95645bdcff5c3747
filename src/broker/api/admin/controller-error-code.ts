import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Rejection } from '../../../state-machine/state-machine.ts'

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
}

/** The outcome of a metadata command that is still in progress when the client's timeout expires. */
export const TIMED_OUT = { rejected: 'unavailable' } as const

/** Returns the retriable Kafka error code for a rejected metadata command. */
export function controllerErrorCode(rejection: Rejection): number {
  return ERROR_CODE_BY_REJECTION[rejection]
}
