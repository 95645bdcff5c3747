import {
  type Authorizer,
  type Caller,
  OPERATIONS,
  type ResourceType,
} from '../../../security/model/access-control.ts'

/** Kafka's sentinel for an authorized-operations field that was not requested or is not available. */
const AUTHORIZED_OPERATIONS_OMITTED = -2147483648
/** Kafka's ACL operation code for the first entry of `OPERATIONS`. The other codes are consecutive. */
const FIRST_OPERATION_CODE = 3

/**
 * Reduces a Kafka authorized-operations bit field to the operations that the caller may perform on the
 * resource. These checks are not audited.
 */
export function filterAuthorizedOperations(
  authorizer: Authorizer,
  caller: Caller,
  type: ResourceType,
  name: string,
  bits: number,
): number {
  if (bits === AUTHORIZED_OPERATIONS_OMITTED) return bits
  const { unaudited = authorizer } = authorizer
  let allowed = 0
  for (let index = 0; index < OPERATIONS.length; index++) {
    const bit = 1 << (FIRST_OPERATION_CODE + index)
    if ((bits & bit) !== 0 && unaudited.allows(caller, OPERATIONS[index]!, type, name)) allowed |= bit
  }
  return allowed
}
