import { arrayOf, COUNT_SCHEMA, nonNegativeInteger, string } from '../../../endpoint/json-schemas.ts'
import { CLUSTER_RESOURCE_NAME, type Operation } from '../../../model/security/access-control.ts'

const INT32 = { maximum: 2 ** 31 - 1 } as const

export const PARTITION = {
  topic: string('The topic name.', { minLength: 1, maxLength: 249 }),
  partition: nonNegativeInteger('The partition number.', INT32),
}

/** Returns the fields of a route whose Kafka requests need this permission on the cluster, and audit it. */
export const onCluster = (operation: Operation) =>
  ({ requires: { operation, type: 'cluster' }, isSelfAuditing: true }) as const

/** Returns the `extraPermissions` of a route that needs a second permission on the cluster. */
export const alsoOnCluster = (operation: Operation) => [
  { operation, type: 'cluster', name: CLUSTER_RESOURCE_NAME } as const,
]

export const brokerId = (description: string) => nonNegativeInteger(description, INT32)

export const brokerIds = (description: string) =>
  arrayOf({ ...COUNT_SCHEMA, ...INT32 }, description, { maxItems: 1000 })
