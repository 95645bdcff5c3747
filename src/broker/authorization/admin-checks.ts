import { CLUSTER_NAME } from '../../base/access.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  defaultAddRaftVoterResponse,
  defaultAlterClientQuotasResponse,
  defaultAlterConfigsResponse,
  defaultAlterPartitionReassignmentsResponse,
  defaultAlterReplicaLogDirsResponse,
  defaultDescribeClientQuotasResponse,
  defaultDescribeConfigsResponse,
  defaultDescribeLogDirsResponse,
  defaultDescribeQuorumResponse,
  defaultElectLeadersResponse,
  defaultIncrementalAlterConfigsResponse,
  defaultListConfigResourcesResponse,
  defaultListPartitionReassignmentsResponse,
  defaultRemoveRaftVoterResponse,
  defaultUnregisterBrokerResponse,
  defaultUpdateFeaturesResponse,
} from '../../protocol/generated/index.ts'
import { isProtectedTopic } from '../../protocol/protected-topics.ts'
import { THROTTLE_CONFIG_NAMES } from '../options/topic-config.ts'
import { alteredTargets } from './config-targets.ts'
import { type Checks, each, failed, inOrder, needsCluster, open, type Right } from './guards.ts'
import { told } from './security-checks.ts'

const TOPIC = 2
const BROKER = 4
const GROUP = 32

/** From this version on there is a place for an error of all elections. */
const ELECTION_ERROR_SINCE = 1

/** A resource that has configurations. */
interface Configured {
  readonly resourceType: number
  readonly resourceName: string
}

/** The right to configurations: those of topics and groups are theirs, all others are the cluster's. */
function configRight(operation: 'describe-configs' | 'alter-configs') {
  const ofTopic: Right = { operation, type: 'topic' }
  const ofGroup: Right = { operation, type: 'group' }
  const ofCluster: Right = { operation, type: 'cluster' }
  return ({ resourceType }: Configured): Right =>
    resourceType === TOPIC ? ofTopic : resourceType === GROUP ? ofGroup : ofCluster
}

function resourceOf({ resourceType, resourceName }: Configured): string {
  return resourceType === TOPIC || resourceType === GROUP ? resourceName : CLUSTER_NAME
}

/**
 * Reassignment tools throttle every topic that they move, and a wildcard ACL does not cover protected topics. Their
 * throttles are therefore authorized like the throttle rates, as configs of the cluster.
 */
function authorizedAs(
  resource: Configured & { readonly configs: readonly { readonly name: string }[] },
): Configured {
  const { resourceType, resourceName, configs } = resource
  const isThrottle =
    resourceType === TOPIC &&
    isProtectedTopic(resourceName) &&
    configs.every(({ name }) => THROTTLE_CONFIG_NAMES.includes(name))
  return isThrottle ? { resourceType: BROKER, resourceName } : resource
}

const alterRight = configRight('alter-configs')

function refusedResource({ resourceType, resourceName }: Configured, errorCode: number) {
  return { ...told(errorCode), resourceType, resourceName }
}

/** The checks of APIs for those who look after a cluster. */
export const ADMIN_CHECKS = {
  ApiVersions: open(),
  DescribeConfigs: each(
    ['resources', 'results'],
    configRight('describe-configs'),
    resourceOf,
    (resource, errorCode) => ({ ...refusedResource(resource, errorCode), configs: [] }),
    defaultDescribeConfigsResponse,
  ),
  AlterConfigs: inOrder(
    each(['resources', 'responses'], alterRight, resourceOf, refusedResource, defaultAlterConfigsResponse),
    alteredTargets<'AlterConfigs'>(),
  ),
  IncrementalAlterConfigs: inOrder(
    each(
      ['resources', 'responses'],
      (resource) => alterRight(authorizedAs(resource)),
      (resource) => resourceOf(authorizedAs(resource)),
      refusedResource,
      defaultIncrementalAlterConfigsResponse,
    ),
    alteredTargets<'IncrementalAlterConfigs'>(),
  ),
  ListConfigResources: needsCluster('describe-configs', failed(defaultListConfigResourcesResponse)),
  DescribeLogDirs: needsCluster('describe', failed(defaultDescribeLogDirsResponse)),
  AlterReplicaLogDirs: needsCluster('alter', (errorCode, { dirs }) => ({
    ...defaultAlterReplicaLogDirsResponse(),
    results: dirs.flatMap(({ topics }) =>
      topics.map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
    ),
  })),
  ElectLeaders: needsCluster('alter', (errorCode, { topicPartitions }, apiVersion) => ({
    ...defaultElectLeadersResponse(),
    errorCode: apiVersion >= ELECTION_ERROR_SINCE ? errorCode : ERROR_CODES.NONE,
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({ ...told(errorCode), partitionId })),
    })),
  })),
  AlterPartitionReassignments: needsCluster('alter', (errorCode, { topics }) => ({
    ...defaultAlterPartitionReassignmentsResponse(),
    ...told(errorCode),
    responses: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ ...told(errorCode), partitionIndex })),
    })),
  })),
  ListPartitionReassignments: needsCluster('describe', failed(defaultListPartitionReassignmentsResponse)),
  DescribeQuorum: needsCluster('describe', failed(defaultDescribeQuorumResponse)),
  UpdateFeatures: needsCluster('alter', failed(defaultUpdateFeaturesResponse)),
  UnregisterBroker: needsCluster('alter', failed(defaultUnregisterBrokerResponse)),
  AddRaftVoter: needsCluster('alter', failed(defaultAddRaftVoterResponse)),
  RemoveRaftVoter: needsCluster('alter', failed(defaultRemoveRaftVoterResponse)),
  DescribeClientQuotas: needsCluster('describe-configs', (errorCode) => ({
    ...defaultDescribeClientQuotasResponse(),
    ...told(errorCode),
    entries: null,
  })),
  AlterClientQuotas: needsCluster('alter-configs', (errorCode, { entries }) => ({
    ...defaultAlterClientQuotasResponse(),
    entries: entries.map(({ entity }) => ({ ...told(errorCode), entity })),
  })),
} satisfies Checks
