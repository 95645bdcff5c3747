import { afterEach, expect, it } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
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
