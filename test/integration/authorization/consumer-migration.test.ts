import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import type { RequestOf } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultConsumerGroupHeartbeatRequest,
  defaultJoinGroupRequest,
} from '../../../src/protocol/generated/index.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { subscription } from '../../support/fixtures/group-machine-fixture.ts'
import { startAclBroker } from './acl-broker.ts'
import { connectAs } from './connect-as.ts'

const WAIT = { timeout: 20_000 }
const ALLOW_READ = {
  principal: 'User:bob',
  host: '*',
  operation: 3,
  permissionType: 3,
  resourcePatternType: 3,
}

it('migrates a kafkajs group in both directions, and assigns no hidden topic to either kind of member', async () => {
  const broker = await startAclBroker()
  onTestFinished(() => broker.stop())
  const admin = await connectAs(broker.port, 'admin')
  const bob = await connectAs(broker.port, 'bob')
  const topics = ['open', 'secret']
  await createTopics(admin, [...topics, 'unread'])
  await admin.call('CreateAcls', 3, {
    creations: [
      { ...ALLOW_READ, resourceType: 2, resourceName: 'open' },
      { ...ALLOW_READ, resourceType: 3, resourceName: 'g' },
    ],
  })
  const sasl = { mechanism: 'plain', username: 'admin', password: 'admin-secret' } as const
  const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.port}`], sasl, logLevel: logLevel.NOTHING })
  const classic = kafka.consumer({ groupId: 'g', heartbeatInterval: 50, maxWaitTimeInMs: 50 })
  onTestFinished(() => classic.disconnect())
  let joined = {}
  classic.on(classic.events.GROUP_JOIN, ({ payload }) => {
    joined = { isLeader: Boolean(payload.isLeader), topics: Object.keys(payload.memberAssignment).sort() }
  })
  await classic.subscribe({ topics })
  await classic.run({ eachMessage: async () => {} })
  await expect.poll(() => joined, WAIT).toEqual({ isLeader: true, topics })

  const heartbeat = (fields: Partial<RequestOf<'ConsumerGroupHeartbeat'>> = {}) =>
    bob.call('ConsumerGroupHeartbeat', 1, {
      ...defaultConsumerGroupHeartbeatRequest(),
      groupId: 'g',
      memberId: 'new',
      rebalanceTimeoutMs: 60_000,
      subscribedTopicRegex: '.*',
      topicPartitions: [],
      ...fields,
    })
  expect((await heartbeat({ subscribedTopicRegex: '(?=a)' })).errorCode).toBe(
    ERROR_CODES.INVALID_REGULAR_EXPRESSION,
  )
  await expect.poll(async () => (await heartbeat()).assignment?.topicPartitions, WAIT).toHaveLength(1)
  await expect.poll(() => joined, WAIT).toEqual({ isLeader: false, topics: ['secret'] })

  const protocols = [{ name: 'RoundRobinAssigner', metadata: subscription('unread') }]
  const { memberId } = await bob.call('JoinGroup', 0, {
    ...defaultJoinGroupRequest(),
    groupId: 'g',
    sessionTimeoutMs: 60_000,
    protocolType: 'consumer',
    protocols,
  })
  const { groups } = await admin.call('ConsumerGroupDescribe', 1, {
    groupIds: ['g'],
    includeAuthorizedOperations: false,
  })
  expect(groups[0]!.members).toMatchObject([
    { memberType: 0 },
    { memberType: 1, targetAssignment: { topicPartitions: [{ topicName: 'open' }] } },
    { memberId, subscribedTopicNames: [] },
  ])

  for (const leaving of [memberId, 'new']) await heartbeat({ memberId: leaving, memberEpoch: -1 })
  await expect.poll(() => joined, WAIT).toEqual({ isLeader: true, topics })
})
