import { isKafkaError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'

/**
 * The wildcard for the resource type, pattern type, operation or permission type in a DescribeAcls filter.
 */
const ANY = 1

/**
 * Returns whether a principal such as `User:alice` has any ACLs on Kafka resource types.
 * @throws KafkaError, with SECURITY_DISABLED if the brokers do not enforce ACLs
 */
export async function hasAcls(cluster: Cluster, principal: string): Promise<boolean> {
  const filter = {
    resourceTypeFilter: ANY,
    resourceNameFilter: null,
    patternTypeFilter: ANY,
    principalFilter: principal,
    hostFilter: null,
    operation: ANY,
    permissionType: ANY,
  }
  const response = await cluster.withRetries({}, () => cluster.sendToAny('DescribeAcls', filter))
  throwOnError(response.errorCode, 'list ACLs', response.errorMessage)
  return response.resources.length > 0
}

/** Returns whether the brokers enforce ACLs. The caller needs no permission. */
export async function hasAuthorizer(cluster: Cluster): Promise<boolean> {
  try {
    await hasAcls(cluster, 'User:ANONYMOUS')
    return true
  } catch (error) {
    if (isKafkaError(error, 'SECURITY_DISABLED')) return false
    if (isKafkaError(error, 'CLUSTER_AUTHORIZATION_FAILED')) return true
    throw error
  }
}
