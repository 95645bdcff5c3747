import { ZERO_UUID } from '../../../../src/base/uuid.ts'
import { errorName } from '../../../../src/protocol/error-codes.ts'
import { defaultInitProducerIdRequest } from '../../../../src/protocol/generated/index.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../../support/clients/wire-client.ts'
import { connectAs } from '../connect-as.ts'
import type { EndpointFixture } from './endpoint-fixture.ts'

const TOPIC = 2
const GROUP = 3
const LITERAL = 3
const READ = 3
const ALLOW = 3
const timeoutMs = 1_000

/** Sends a request for the resources of `name`. Resolves to the response, or to its error code. */
type Send = (client: WireClient, name: string, prefix: string) => Promise<unknown>

const CALLS = {
  produce: (client, name) => produce(client, `${name}.out`, batchOf(['x'])),
  fetch: (client, name) => fetchOne(client, `${name}.out`, { fetchOffset: 0 }),
  'create topic': (client, name) => createTopics(client, [`${name}.kafka`]),
  "create Celery's topic": (client, _name, prefix) => createTopics(client, [`${prefix}celery.control`]),
  'create the topic of webhook events': (client, _name, prefix) =>
    createTopics(client, [`${prefix}webhook-events`]),
  'create its dead-letter topic': (client, _name, prefix) =>
    createTopics(client, [`${prefix}webhook-events.dlq`]),
  'commit offsets': (client, name) => {
    const partitions = [
      { partitionIndex: 0, committedOffset: 0, committedLeaderEpoch: -1, committedMetadata: '' },
    ]
    return client.call('OffsetCommit', 7, {
      groupId: `${name}.kafka`,
      generationIdOrMemberEpoch: -1,
      memberId: '',
      groupInstanceId: null,
      retentionTimeMs: -1,
      topics: [{ name: `${name}.out`, topicId: ZERO_UUID, partitions }],
    })
  },
  'begin transaction': (client, name) =>
    client.call('InitProducerId', 2, {
      ...defaultInitProducerIdRequest(),
      transactionalId: `${name}.kafka`,
      transactionTimeoutMs: timeoutMs,
    }),
  'describe configs': (client, name) =>
    client.call('DescribeConfigs', 2, {
      resources: [{ resourceType: TOPIC, resourceName: `${name}.out`, configurationKeys: [] }],
      includeSynonyms: false,
      includeDocumentation: false,
    }),
  'write transaction marker': (client, name) => {
    const topics = [{ name: `${name}.absent`, partitionIndexes: [0] }]
    const marker = { producerId: 1, producerEpoch: 0, transactionResult: false, coordinatorEpoch: 0 }
    return client.call('WriteTxnMarkers', 1, { markers: [{ ...marker, topics, transactionVersion: 0 }] })
  },
  'alter configs': (client, name) =>
    client.call('IncrementalAlterConfigs', 1, {
      resources: [{ resourceType: TOPIC, resourceName: `${name}.out`, configs: [] }],
      validateOnly: true,
    }),
  'add partitions': (client, name) =>
    client.call('CreatePartitions', 2, {
      topics: [{ name: `${name}.out`, count: 2, assignments: null }],
      timeoutMs,
      validateOnly: true,
    }),
  'delete records': (client, name) =>
    client.call('DeleteRecords', 1, {
      topics: [{ name: `${name}.out`, partitions: [{ partitionIndex: 0, offset: 0 }] }],
      timeoutMs,
    }),
  'delete topic': (client, name) =>
    client.call('DeleteTopics', 5, { topicNames: [`${name}.in`], topics: [], timeoutMs }),
  'delete group': (client, name) => client.call('DeleteGroups', 1, { groupsNames: [name] }),
  'create ACL': (client, name) => {
    const resource = { resourceType: GROUP, resourceName: name, resourcePatternType: LITERAL }
    const creation = { ...resource, principal: 'User:x', host: '*', operation: READ, permissionType: ALLOW }
    return client.call('CreateAcls', 2, { creations: [creation] })
  },
  'delete password': (client) =>
    client.call('AlterUserScramCredentials', 0, { deletions: [{ name: 'x', mechanism: 1 }], upsertions: [] }),
} satisfies Record<string, Send>

export type KafkaCall = keyof typeof CALLS
export const KAFKA_CALLS = Object.keys(CALLS) as readonly KafkaCall[]

/** Sends the main Kafka requests as a user, and returns those that no ACL denied. */
export async function sendKafkaCalls(
  fixture: EndpointFixture,
  user: string,
  name: string,
  prefix: string,
): Promise<KafkaCall[]> {
  const client = await fixture.done(connectAs(fixture.broker.port, user))
  const allowed: KafkaCall[] = []
  for (const call of KAFKA_CALLS) {
    const send: Send = CALLS[call]
    if (!isDenial(await fixture.done(send(client, name, prefix)))) allowed.push(call)
  }
  client.close()
  return allowed
}

function isDenial(response: unknown): boolean {
  if (typeof response === 'number') return errorName(response).endsWith('AUTHORIZATION_FAILED')
  return Object.entries(response ?? {}).some(
    ([field, value]) => (field === 'errorCode' || typeof value === 'object') && isDenial(value),
  )
}
