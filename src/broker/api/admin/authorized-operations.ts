import type { Operation } from '../../../model/security/access-control.ts'
import { ACL_OPERATION_CODES } from '../security/acl-codes.ts'

/** The value of an authorized-operations bit field if the client did not request that field (C5). */
export const AUTHORIZED_OPERATIONS_OMITTED = -2147483648

/** Returns an authorized-operations field, whose bit positions are Kafka's ACL operation codes. */
function operationBits(...operations: readonly Operation[]): number {
  return operations.reduce((sum, operation) => sum | (1 << ACL_OPERATION_CODES.codeOf(operation)), 0)
}

const COMMON_OPERATIONS = operationBits('describe', 'describe-configs', 'alter-configs')

/** The authorized-operations bit field with every ACL operation that applies to a topic. */
export const TOPIC_OPERATIONS =
  COMMON_OPERATIONS | operationBits('read', 'write', 'create', 'delete', 'alter')

/** The authorized-operations bit field with every ACL operation that applies to the cluster. */
export const CLUSTER_OPERATIONS =
  COMMON_OPERATIONS | operationBits('create', 'alter', 'cluster-action', 'idempotent-write')

/** The authorized-operations bit field with every ACL operation that applies to a group. */
export const GROUP_OPERATIONS = COMMON_OPERATIONS | operationBits('read', 'delete')
