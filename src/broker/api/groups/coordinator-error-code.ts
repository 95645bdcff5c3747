import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Rejection } from '../../../state-machine/state-machine.ts'
import { COORDINATOR_ERRORS } from '../../coordinator/transaction-coordinator.ts'

/**
 * Returns the Kafka error code for a command that the group or transaction coordinator rejected.
 */
export function coordinatorErrorCode(rejection: Rejection): number {
  return ERROR_CODES[COORDINATOR_ERRORS[rejection]]
}
