import { afterEach, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import * as messages from '../../../src/protocol/generated/index.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

const { NONE, TOPIC_AUTHORIZATION_FAILED } = ERROR_CODES

let broker: MemoryBroker | undefined
afterEach(async () => {
  await broker?.stop()
  broker = undefined
})

const ACL = {
  resourceType: 2,
  resourceName: 'secret',
  resourcePatternType: 3,
  principal: 'User:alice',
  host: '*',
  operation: 4,
  permissionType: 3,
}
const FILTER = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
}

async function produceErrorCodes(client: WireClient): Promise<number[]> {
  const codes: number[] = []
  for (const topic of ['secret', 'open']) codes.push((await produce(client, topic, batchOf(['v']))).errorCode)
  return codes
}

it('an ACL applies immediately, survives a restart, and stops applying when deleted', async () => {
  broker = await MemoryBroker.start({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  })
  let client = await broker.connect()
  for (const topic of ['secret', 'open']) await broker.createTopic(client, topic)
  expect(await produceErrorCodes(client)).toEqual([NONE, NONE])
  expect((await client.call('CreateAcls', 3, { creations: [ACL] })).results[0]!.errorCode).toBe(NONE)
  expect(await produceErrorCodes(client)).toEqual([TOPIC_AUTHORIZATION_FAILED, NONE])
  await broker.restart()
  client = await broker.connect()
  expect(await produceErrorCodes(client)).toEqual([TOPIC_AUTHORIZATION_FAILED, NONE])
  expect((await client.call('DescribeAcls', 3, FILTER)).resources).toHaveLength(1)
  const { filterResults } = await client.call('DeleteAcls', 3, { filters: [FILTER, FILTER] })
  const deleted = filterResults.map(({ matchingAcls }) => matchingAcls.map(({ errorCode }) => errorCode))
  expect(deleted).toEqual([[NONE], [NONE]])
  expect(await produceErrorCodes(client)).toEqual([NONE, NONE])
})

it('reports the zero topic ID as unknown, and not as denied', async () => {
  broker = await MemoryBroker.start({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
    'offsets.topic.num.partitions': '1',
  })
  const client = await broker.connect()
  await client.call('CreateAcls', 3, { creations: [{ ...ACL, resourceName: '*' }] })
  await client.call('FindCoordinator', 3, { key: 'g', keyType: 0, coordinatorKeys: [] })
  const topic = { name: '', topic: '', topicId: ZERO_UUID }
  const partitions = [{ errorCode: ERROR_CODES.UNKNOWN_TOPIC_ID }]

  const write = {
    ...messages.defaultProduceRequest(),
    acks: 1,
    topicData: [{ ...topic, partitionData: [{ index: 0, records: batchOf(['v']) }] }],
  }
  expect(await client.call('Produce', 13, write)).toMatchObject({
    responses: [{ partitionResponses: partitions }],
  })
  expect(await client.call('Produce', 12, write)).toMatchObject({
    responses: [{ partitionResponses: [{ errorCode: TOPIC_AUTHORIZATION_FAILED }] }],
  })

  const read = {
    ...messages.defaultFetchRequest(),
    topics: [{ ...topic, partitions: [messages.defaultFetchRequestTopicPartition()] }],
  }
  expect(await client.call('Fetch', 13, read)).toMatchObject({ responses: [{ partitions }] })

  const groups = [
    { groupId: 'g', memberId: null, memberEpoch: -1, topics: [{ ...topic, partitionIndexes: [0] }] },
  ]
  await expect
    .poll(() => client.call('OffsetFetch', 10, { ...messages.defaultOffsetFetchRequest(), groups }))
    .toMatchObject({ groups: [{ topics: [{ partitions }] }] })

  const commit = {
    ...messages.defaultOffsetCommitRequest(),
    groupId: 'g',
    topics: [{ ...topic, partitions: [messages.defaultOffsetCommitRequestTopicPartition()] }],
  }
  expect(await client.call('OffsetCommit', 10, commit)).toMatchObject({ topics: [{ partitions }] })
})
