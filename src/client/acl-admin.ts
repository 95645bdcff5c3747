import { throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'

/** The number that stands for any type, pattern, operation or permission in a filter. */
const ANY = 1

/**
 * Whether there are rules (ACLs) for a principal such as `User:alice`, for the resources that Kafka knows. Throws KafkaError, SECURITY_DISABLED
 * where the brokers go by none.
 */
export async function hasRules(cluster: Cluster, principal: string): Promise<boolean> {
  const filter = {
    resourceTypeFilter: ANY,
    resourceNameFilter: null,
    patternTypeFilter: ANY,
    principalFilter: principal,
    hostFilter: null,
    operation: ANY,
    permissionType: ANY,
  }
  const answer = await cluster.retrying({}, () => cluster.any('DescribeAcls', filter))
  throwOnError(answer.errorCode, 'list ACLs', answer.errorMessage)
  return answer.resources.length > 0
}
