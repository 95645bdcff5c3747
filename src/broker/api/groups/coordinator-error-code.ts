import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Rejection } from '../../../state-machine/state-machine.ts'

/**
 * The Kafka error code for each reason why a coordinator did not process a command, or its reply was lost.
 * All are retriable.
 */
const ERROR_CODE_BY_REJECTION: { readonly [Reason in Rejection]: number } = {
  loading: ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS,
  'not-leader': ERROR_CODES.NOT_COORDINATOR,
  unavailable: ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  overloaded: ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  truncated: ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
}

/**
 * Returns the retriable Kafka error code for a command that the group or transaction coordinator rejected.
 */
export function coordinatorErrorCode(rejection: Rejection): number {
  return ERROR_CODE_BY_REJECTION[rejection]
}
