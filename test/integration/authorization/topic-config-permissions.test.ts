import { afterAll, beforeAll, expect, it } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultCreateTopicsRequestTopic } from '../../../src/protocol/generated/index.ts'
import type { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { startAclBroker } from './acl-broker.ts'
import { connectAs } from './connect-as.ts'

const { NONE, INVALID_CONFIG, TOPIC_AUTHORIZATION_FAILED: DENIED } = ERROR_CODES
const TOPIC = 2
const GROUP_ACL = 3
const GROUP_CONFIG = 32
const ALL = 2
const ALLOW = 3
const PREFIXED = 4

let broker: MemoryBroker
let bob: WireClient

beforeAll(async () => {
  broker = await startAclBroker()
  const admin = await connectAs(broker.port, 'admin')
  await createTopics(admin, ['bob', 'theirs'])
  const ofTopics = { resourceType: TOPIC, resourceName: 'bob', resourcePatternType: PREFIXED }
  const rule = { ...ofTopics, principal: 'User:bob', host: '*', operation: ALL, permissionType: ALLOW }
  await admin.call('CreateAcls', 3, { creations: [rule] })
  bob = await connectAs(broker.port, 'bob')
})

afterAll(() => broker.stop())

async function createWithConfig(topic: string, name: string, value: string): Promise<number> {
  const spec = { ...defaultCreateTopicsRequestTopic(), name: topic, numPartitions: 1, replicationFactor: 1 }
  const topics = [{ ...spec, configs: [{ name, value }] }]
  return (await bob.call('CreateTopics', 7, { topics, timeoutMs: 5000, validateOnly: false })).topics[0]!
    .errorCode
}

async function alterConfig(name: string, value: string, resourceType = TOPIC): Promise<readonly number[]> {
  const resource = { resourceType, resourceName: 'bob' }
  const changes = [{ name, value, configOperation: 0 }]
  const incremental = await bob.call('IncrementalAlterConfigs', 1, {
    resources: [{ ...resource, configs: changes }],
    validateOnly: true,
  })
  const legacy = await bob.call('AlterConfigs', 2, {
    resources: [{ ...resource, configs: [{ name, value }] }],
    validateOnly: true,
  })
  return [...incremental.responses, ...legacy.responses].map(({ errorCode }) => errorCode)
}

it('denies a delayed.target that the user may not write to', async () => {
  expect(await createWithConfig('bob-delay', 'delayed.target', ' theirs ')).toBe(DENIED)
  expect(await createWithConfig('bob-delay', 'delayed.target', 'bob')).toBe(NONE)
  expect(await alterConfig('delayed.target', 'theirs')).toEqual([DENIED, DENIED])
  expect(await alterConfig('delayed.target', 'bob-later')).toEqual([NONE, NONE])
})

it('denies counter.enable without write permission on the counters', async () => {
  expect(await createWithConfig('bob-votes', 'counter.enable', 'true')).toBe(DENIED)
  expect(await createWithConfig('bob-votes', 'counter.enable', 'false')).toBe(NONE)
  expect(await alterConfig('counter.enable', 'true')).toEqual([DENIED, DENIED])
})

it("denies a group's dead-letter topic that the user may not write to", async () => {
  const admin = await connectAs(broker.port, 'admin')
  const rule = {
    resourcePatternType: PREFIXED,
    principal: 'User:bob',
    host: '*',
    operation: ALL,
    permissionType: ALLOW,
  }
  const creations = [
    { ...rule, resourceType: GROUP_ACL, resourceName: 'bob' },
    { ...rule, resourceType: TOPIC, resourceName: 'dlq.bob' },
  ]
  await admin.call('CreateAcls', 3, { creations })
  admin.close()
  const alter = (name: string, value: string) =>
    alterConfig(`errors.deadletterqueue.${name}`, value, GROUP_CONFIG)
  expect(await alter('topic.name', ' dlq.theirs ')).toEqual([DENIED, DENIED])
  expect(await alter('topic.name', 'dlq.bob')).toEqual([NONE, NONE])
  expect(await alter('owner', '{"name":"admin"}')).toEqual([INVALID_CONFIG, INVALID_CONFIG])
})
