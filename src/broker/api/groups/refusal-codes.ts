import type { Refusal } from '../../../machine/machine.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'

/** The error code of each refusal of a coordinator that did not decide, or whose answer was lost. All are retriable. */
const CODE_OF: { readonly [Reason in Refusal]: number } = {
  loading: ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS,
  'not-leader': ERROR_CODES.NOT_COORDINATOR,
  unavailable: ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  overloaded: ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  truncated: ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
}

export function refusalCode(refusal: Refusal): number {
  return CODE_OF[refusal]
}
