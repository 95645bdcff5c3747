import { afterAll, beforeAll, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/index.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { connectAs } from './connect-as.ts'
import { OwnerFixture } from './owner-permissions-fixture.ts'

const TOPIC = 2
const SESSION_MS = 60_000
const DAY_MS = 86_400_000

let fixture: OwnerFixture
beforeAll(async () => {
  fixture = await OwnerFixture.start(1, { 'connections.max.reauth.ms': String(SESSION_MS) })
  await fixture.createTopics('feed', 'quiet', 'eve-out')
  await fixture.addUser('eve', 'all topic eve*', 'all schedule eve*')
})
afterAll(() => fixture.stop())

/** Starts a fetch that waits for a day. `result` resolves to the bytes of records, or to 'closed'. */
async function parkedFetch(user: string, topic: string) {
  await fixture.addUser(user, `read topic ${topic}`)
  const client = await fixture.cluster.done(connectAs(fixture.cluster.members[0]!.broker.port, user))
  const partitions = [{ ...defaultFetchRequestTopicPartition(), fetchOffset: 0, partitionMaxBytes: 1_000 }]
  const topics = [{ topic, topicId: ZERO_UUID, partitions }]
  const result = client
    .call('Fetch', 12, { ...defaultFetchRequest(), maxWaitMs: DAY_MS, minBytes: 1, topics })
    .then(
      ({ responses }) => responses[0]!.partitions[0]!.records?.length ?? 0,
      () => 'closed',
    )
  // A round trip on another connection, after which the broker has read the fetch.
  await fixture.kafka('admin', async () => {})
  return { result: result.finally(() => client.close()) }
}

it('a waiting fetch returns no records after its user was deleted', async () => {
  const { result } = await parkedFetch('gone', 'feed')
  await fixture.deleteUser('gone')
  await fixture.produce('feed', 'private')
  expect(await fixture.cluster.done(result)).toBe('closed')
})

it('a waiting fetch ends when its session expires', async () => {
  const { result } = await parkedFetch('late', 'quiet')
  await fixture.cluster.pass(SESSION_MS + 1_000)
  await fixture.produce('quiet', 'private')
  expect(await fixture.cluster.done(result)).toBe(0)
})

it('a schedule that the client may not delete neither blocks a deletion nor is named in an error', async () => {
  const put = (user: string, id: string, parent?: string) =>
    fixture.http(user, 'PUT', `/v1/schedules/${id}`, {
      pattern: '@manually',
      target: { topic: 'eve-out' },
      ...(parent && { depends_on: { all: [{ id: parent }] } }),
    })
  await put('eve', 'eve-a')
  await put('admin', 'hidden', 'eve-a')
  await put('admin', 'eve-b', 'hidden')
  const { key } = (
    await fixture.http('admin', 'POST', '/v1/api-keys', {
      scope: [{ operation: 'delete', type: 'schedule', name: 'eve-a' }],
    })
  ).body
  const deletion = await fixture.http(key!, 'DELETE', '/v1/schedules/eve-a')
  expect(deletion.status).toBe(409)
  expect(deletion.body.detail).not.toContain('hidden')
  expect((await fixture.http('admin', 'DELETE', '/v1/schedules/eve-a')).body.detail).toContain('hidden')
  expect((await put('eve', 'eve-a', 'eve-b')).body.detail).toBe(
    'dependency cycle: schedule eve-a would depend on itself through eve-b',
  )
  expect((await fixture.http('eve', 'DELETE', '/v1/schedules/eve-a')).status).toBe(200)
  const reason = async () => (await fixture.get('/v1/schedules/hidden')).state!.blocked_reason
  expect(await reason()).toContain('the dependency eve-a was deleted')
  expect((await put('eve', 'eve-c', 'eve-b')).status).toBe(201)
  expect((await fixture.http('eve', 'DELETE', '/v1/schedules/eve-b')).status).toBe(409)
  await put('eve', 'eve-a')
  expect(await reason()).toBeNull()
})

it('a loop of delay topics names only the topic and its target', async () => {
  await fixture.kafka('admin', (client) => createTopics(client, ['hidden'], { 'delayed.target': 'eve-out' }))
  await fixture.kafka('admin', (client) => createTopics(client, ['eve-in'], { 'delayed.target': 'hidden' }))
  const configs = [{ name: 'delayed.target', value: 'eve-in', configOperation: 0 }]
  const resources = [{ resourceType: TOPIC, resourceName: 'eve-out', configs }]
  const { responses } = await fixture.kafka('eve', (client) =>
    client.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false }),
  )
  expect(responses[0]!.errorMessage).toMatch(/: eve-out -> eve-in -> \.\.\. -> eve-out$/)
})
