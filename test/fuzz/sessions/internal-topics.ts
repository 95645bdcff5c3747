import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { invariant } from '../target.ts'
import { type AclModel, ALLOW, CLUSTER, LITERAL, OPERATION, PREFIXED, RESOURCE_TYPE } from './acl-model.ts'
import { type BrokerSimulation, SUPER_USER } from './broker-simulation.ts'

const USER = 'mirror'
const HOST = '127.0.0.1'
const AUDIT = '__audit'
const FETCH_BY_NAME = 12

/**
 * Grants a user all topic operations by wildcard and prefix, on top of the run's random ACLs. That user must
 * not reach the audit log, and not even the super user may change a fixed config of an internal topic.
 */
export async function attackInternalTopics(
  simulation: BrokerSimulation,
  permissions: AclModel,
): Promise<void> {
  const acl = {
    resourceType: RESOURCE_TYPE.topic,
    principal: `User:${USER}`,
    host: '*',
    operation: OPERATION.all,
    permissionType: ALLOW,
  }
  await simulation.call('CreateAcls', {
    creations: [
      { ...acl, resourceName: '*', resourcePatternType: LITERAL },
      { ...acl, resourceName: '__', resourcePatternType: PREFIXED },
    ],
  })
  const mayRead = permissions.allows(USER, HOST, OPERATION.clusterAction, RESOURCE_TYPE.cluster, CLUSTER)
  invariant(mayRead || !(await canReadAudit(simulation)), 'a wildcard ACL allowed reading the audit log')
  invariant(
    !(await canSetConfig(simulation, USER, AUDIT, 'retention.ms', '1')),
    'a wildcard ACL allowed changing the retention of the audit log',
  )
  for (const [topic, name, value] of [
    [AUDIT, 'cleanup.policy', 'compact'],
    [AUDIT, 'delayed.target', 'leak'],
    ['__consumer_offsets', 'cleanup.policy', 'delete'],
  ] as const)
    invariant(
      !(await canSetConfig(simulation, SUPER_USER, topic, name, value)),
      `a client was able to set ${name} on ${topic}`,
    )
}

async function canReadAudit(simulation: BrokerSimulation): Promise<boolean> {
  const partition = {
    partition: 0,
    partitionMaxBytes: 1_000,
    currentLeaderEpoch: -1,
    fetchOffset: 0,
    lastFetchedEpoch: -1,
    logStartOffset: -1,
    replicaDirectoryId: ZERO_UUID,
    highWatermark: 0,
  }
  const request = { maxBytes: 1_000, topics: [{ topic: AUDIT, topicId: ZERO_UUID, partitions: [partition] }] }
  const { responses } = await simulation.callAs(USER, 'Fetch', request, FETCH_BY_NAME)
  return responses[0]!.partitions[0]!.errorCode !== ERROR_CODES.TOPIC_AUTHORIZATION_FAILED
}

async function canSetConfig(
  simulation: BrokerSimulation,
  user: string,
  topic: string,
  name: string,
  value: string,
): Promise<boolean> {
  const resources = [
    {
      resourceType: RESOURCE_TYPE.topic,
      resourceName: topic,
      configs: [{ name, value, configOperation: 0 }],
    },
  ]
  const { responses } = await simulation.callAs(user, 'IncrementalAlterConfigs', { resources }, 1)
  return responses[0]!.errorCode === ERROR_CODES.NONE
}
