/** The value of an authorized-operations bit field if the client did not request that field (C5). */
export const AUTHORIZED_OPERATIONS_OMITTED = -2147483648

/** Kafka's ACL operation codes, which are the bit positions in an authorized-operations field. */
const OPERATION = {
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
} as const

function operationBits(...operations: readonly (keyof typeof OPERATION)[]): number {
  return operations.reduce((sum, operation) => sum | (1 << OPERATION[operation]), 0)
}

/** The authorized-operations bit field with every ACL operation that applies to a topic. */
export const TOPIC_OPERATIONS = operationBits(
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'describeConfigs',
  'alterConfigs',
)

/** The authorized-operations bit field with every ACL operation that applies to the cluster. */
export const CLUSTER_OPERATIONS = operationBits(
  'create',
  'alter',
  'describe',
  'clusterAction',
  'describeConfigs',
  'alterConfigs',
  'idempotentWrite',
)
