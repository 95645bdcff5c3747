import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { promised } from '../target.ts'
import { ALLOW, CLUSTER, LITERAL, MAY, PREFIXED, type Rights, TYPE } from './rights.ts'
import { SUPER_USER, type World } from './world.ts'

const USER = 'mirror'
const HOST = '127.0.0.1'
const AUDIT = '__audit'
const FETCH_BY_NAME = 12

/**
 * Ends a life with a user who may do everything to all topics by wildcard and prefix, on top of the life's random rules.
 * That user must not reach the audit log, and not even the super user can change a fixed config of an internal topic.
 */
export async function attackInternalTopics(world: World, rights: Rights): Promise<void> {
  const rule = {
    resourceType: TYPE.topic,
    principal: `User:${USER}`,
    host: '*',
    operation: MAY.all,
    permissionType: ALLOW,
  }
  await world.call('CreateAcls', {
    creations: [
      { ...rule, resourceName: '*', resourcePatternType: LITERAL },
      { ...rule, resourceName: '__', resourcePatternType: PREFIXED },
    ],
  })
  const mayRead = rights.allows(USER, HOST, MAY.clusterAction, TYPE.cluster, CLUSTER)
  promised(mayRead || !(await readsAudit(world)), 'a wildcard rule does not allow reading the audit log')
  promised(
    !(await sets(world, USER, AUDIT, 'retention.ms', '1')),
    'a wildcard rule does not shorten the audit log',
  )
  for (const [topic, name, value] of [
    [AUDIT, 'cleanup.policy', 'compact'],
    [AUDIT, 'delayed.target', 'leak'],
    ['__consumer_offsets', 'cleanup.policy', 'delete'],
  ] as const)
    promised(!(await sets(world, SUPER_USER, topic, name, value)), `no client can set ${name} on ${topic}`)
}

async function readsAudit(world: World): Promise<boolean> {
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
  const { responses } = await world.callAs(USER, 'Fetch', request, FETCH_BY_NAME)
  return responses[0]!.partitions[0]!.errorCode !== ERROR_CODES.TOPIC_AUTHORIZATION_FAILED
}

async function sets(
  world: World,
  user: string,
  topic: string,
  name: string,
  value: string,
): Promise<boolean> {
  const resources = [
    { resourceType: TYPE.topic, resourceName: topic, configs: [{ name, value, configOperation: 0 }] },
  ]
  const { responses } = await world.callAs(user, 'IncrementalAlterConfigs', { resources }, 1)
  return responses[0]!.errorCode === ERROR_CODES.NONE
}
