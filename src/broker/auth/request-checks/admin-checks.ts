import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import { ERROR_CODES, standardError } from '../../../protocol/error-codes.ts'
import { isProtectedTopic } from '../../../security/protected-topics.ts'
import { CONFIG_RESOURCE } from '../../api/admin/describe-configs.ts'
import { THROTTLE_CONFIG_NAMES } from '../../options/topic-config.ts'
import {
  CLUSTER,
  chainChecks,
  GROUP,
  passThrough,
  type RequestChecks,
  type RequiredPermission,
  requireClusterPermission,
  requireForEach,
  TOPIC,
} from './request-check.ts'
import { checkServiceConfigsOnAlter } from './service-config-checks.ts'

/** The first ElectLeaders version whose response has a top-level error code. */
const ELECTION_ERROR_SINCE = 1

/** A resource named in a request that describes or alters configs. */
interface ConfigResource {
  readonly resourceType: number
  readonly resourceName: string
}

/**
 * Returns a function that maps a config resource to the permission it requires. Topic and group configs are
 * authorized on the topic or group, and all others on the cluster.
 */
function configPermission(operation: 'describe-configs' | 'alter-configs') {
  return ({ resourceType }: ConfigResource): RequiredPermission => {
    if (resourceType === CONFIG_RESOURCE.topic) return TOPIC[operation]
    return resourceType === CONFIG_RESOURCE.group ? GROUP[operation] : CLUSTER[operation]
  }
}

function aclResourceName({ resourceType, resourceName }: ConfigResource): string {
  return resourceType === CONFIG_RESOURCE.topic || resourceType === CONFIG_RESOURCE.group
    ? resourceName
    : CLUSTER_RESOURCE_NAME
}

/**
 * Returns the resource against which a config change is authorized. Replication throttles of protected
 * internal topics count as cluster configs, like the throttle rates: reassignment tools throttle every topic
 * that they move, and wildcard ACLs do not cover protected topics.
 */
function resourceToAuthorize(
  resource: ConfigResource & { readonly configs: readonly { readonly name: string }[] },
): ConfigResource {
  const { resourceType, resourceName, configs } = resource
  const isThrottle =
    resourceType === CONFIG_RESOURCE.topic &&
    isProtectedTopic(resourceName) &&
    configs.every(({ name }) => THROTTLE_CONFIG_NAMES.includes(name))
  return isThrottle ? { resourceType: CONFIG_RESOURCE.broker, resourceName } : resource
}

const alterPermission = configPermission('alter-configs')

function deniedResource({ resourceType, resourceName }: ConfigResource, errorCode: number) {
  return { ...standardError(errorCode), resourceType, resourceName }
}

function deniedConfigs(resource: ConfigResource, errorCode: number) {
  return { ...deniedResource(resource, errorCode), configs: [] }
}

/** The authorization checks for the cluster administration APIs. */
export const ADMIN_CHECKS = {
  ApiVersions: passThrough(),
  DescribeConfigs: requireForEach(
    ['resources', 'results'],
    configPermission('describe-configs'),
    aclResourceName,
    deniedConfigs,
  ),
  AlterConfigs: chainChecks(
    requireForEach(['resources', 'responses'], alterPermission, aclResourceName, deniedResource),
    checkServiceConfigsOnAlter<'AlterConfigs'>(),
  ),
  IncrementalAlterConfigs: chainChecks(
    requireForEach(
      ['resources', 'responses'],
      (resource) => alterPermission(resourceToAuthorize(resource)),
      (resource) => aclResourceName(resourceToAuthorize(resource)),
      deniedResource,
    ),
    checkServiceConfigsOnAlter<'IncrementalAlterConfigs'>(),
  ),
  ListConfigResources: requireClusterPermission('describe-configs'),
  DescribeLogDirs: requireClusterPermission('describe'),
  AlterReplicaLogDirs: requireClusterPermission('alter', (errorCode, { dirs }) => ({
    results: dirs.flatMap(({ topics }) =>
      topics.map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
    ),
  })),
  ElectLeaders: requireClusterPermission('alter', (errorCode, { topicPartitions }, apiVersion) => ({
    errorCode: apiVersion >= ELECTION_ERROR_SINCE ? errorCode : ERROR_CODES.NONE,
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({ ...standardError(errorCode), partitionId })),
    })),
  })),
  AlterPartitionReassignments: requireClusterPermission('alter', (errorCode, { topics }) => ({
    ...standardError(errorCode),
    responses: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ ...standardError(errorCode), partitionIndex })),
    })),
  })),
  ListPartitionReassignments: requireClusterPermission('describe'),
  DescribeQuorum: requireClusterPermission('describe'),
  UpdateFeatures: requireClusterPermission('alter'),
  UnregisterBroker: requireClusterPermission('alter'),
  AddRaftVoter: requireClusterPermission('alter'),
  RemoveRaftVoter: requireClusterPermission('alter'),
  DescribeClientQuotas: requireClusterPermission('describe-configs', (errorCode) => ({
    ...standardError(errorCode),
    entries: null,
  })),
  AlterClientQuotas: requireClusterPermission('alter-configs', (errorCode, { entries }) => ({
    entries: entries.map(({ entity }) => ({ ...standardError(errorCode), entity })),
  })),
} satisfies RequestChecks
