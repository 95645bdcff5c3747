import assert from 'node:assert/strict'
import { webhookManifest } from '../../../src/extensions/webhooks/manifest.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { partitionOfKey } from '../../../src/state-machine/partition-of-key.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import type { OwnerFixture } from './owner-permissions-fixture.ts'

const { NONE, INVALID_CONFIG, TOPIC_AUTHORIZATION_FAILED: DENIED } = ERROR_CODES
/** Longer than any service needs to act on a record or a due run. */
const QUIET_MS = 2_500

async function limitEvents(fixture: OwnerFixture): Promise<void> {
  await fixture.createTopics('lea-events')
  await fixture.addUser('lea', 'alter limit lea')
  const path = '/v1/limits/login?domain=lea'
  const put = () => fixture.http('lea', 'PUT', path, { limit: 1, window: '1h', events: 'lea-events' })
  const check = (key: string) =>
    fixture.http('admin', 'POST', '/v1/limit-checks?domain=lea', { name: 'login', key, cost: 1 })
  assert.equal((await put()).status, 403)
  await fixture.allow('lea', 'write topic lea-events')
  assert.match((await put()).body.detail!, /'read' permission on limit lea/)
  await fixture.allow('lea', 'read limit lea')
  assert.equal((await put()).status, 201)
  await fixture.revoke('lea', 'write topic lea-events')
  await check('while denied')
  assert.equal((await check('while denied')).status, 429)
  assert.match((await fixture.get(path)).blocked_reason!, /'write' permission on topic lea-events/)
  await fixture.cluster.pass(QUIET_MS)
  assert.deepEqual(await fixture.valuesOf('lea-events'), [])
  await fixture.revoke('lea', 'read limit lea')
  await fixture.allow('lea', 'write topic lea-events')
  await check('while denied')
  assert.match((await fixture.get(path)).blocked_reason!, /'read' permission on limit lea/)
  await fixture.cluster.pass(QUIET_MS)
  assert.deepEqual(await fixture.valuesOf('lea-events'), [])
  await fixture.allow('lea', 'read limit lea')
  await check('while denied')
  await fixture.eventually('an event', async () => (await fixture.valuesOf('lea-events')).length === 1)
}

async function webhookPause(fixture: OwnerFixture): Promise<void> {
  await fixture.createTopics('wes-in')
  await fixture.addUser('wes', 'alter webhook wes', 'read topic wes-in')
  const path = '/v1/webhooks/wes'
  const put = () =>
    fixture.http('wes', 'PUT', path, { url: `${fixture.receiver.url}/wes`, topics: ['wes-in'] })
  for (const operation of ['write', 'create']) {
    assert.match((await put()).body.detail!, new RegExp(`'${operation}' permission on topic wes-in.dlq`))
    await fixture.allow('wes', `${operation} topic wes-in.dlq`)
  }
  assert.equal((await put()).status, 201)
  // A second webhook on the same state machine keeps the shared reader running.
  const id = Array.from({ length: 100 }, (_, index) => `wes-${index}`).find(
    (name) =>
      partitionOfKey(name, webhookManifest.partitionCount) ===
      partitionOfKey('wes', webhookManifest.partitionCount),
  )
  const other = { url: `${fixture.receiver.url}/wes-other`, topics: ['wes-in'] }
  assert.equal((await fixture.http('admin', 'PUT', `/v1/webhooks/${id}`, other)).status, 201)
  await fixture.produce('wes-in', '1')
  await fixture.eventually('the first delivery', () => fixture.receivedAt('/wes').length === 1)
  await fixture.revoke('wes', 'read topic wes-in')
  await fixture.produce('wes-in', '2')
  await fixture.eventually('the other webhook', () => fixture.receivedAt('/wes-other').length === 2)
  await fixture.eventually('a log line', () =>
    fixture.hasLogged('service definition paused service=webhooks name=wes'),
  )
  assert.deepEqual(fixture.receivedAt('/wes'), ['1'])
  assert.equal(await fixture.pausedCount('webhooks'), 1)
  const { state } = await fixture.get(path)
  assert.deepEqual([state!.status, state!.owner], ['paused', 'wes'])
  assert.equal((await fixture.http('admin', 'POST', `${path}/test`, {})).status, 409)
  assert.equal(
    (await fixture.http('admin', 'POST', `${path}/replay`, { since: '2020-01-01T00:00:00Z' })).status,
    409,
  )
  assert.equal(await fixture.configure('admin', 'wes-in', 'retention.ms', '1'), NONE)
  await fixture.cluster.pass(QUIET_MS)
  // The shared reader may still have the record in memory, so its delivery alone does not prove that it was
  // retained.
  assert.ok((await fixture.valuesOf('wes-in')).includes('2'), 'retention deleted the held record')
  await fixture.allow('wes', 'read topic wes-in')
  await fixture.eventually('the held record', () => fixture.receivedAt('/wes').includes('2'))
  await fixture.eventually('the metric', async () => (await fixture.pausedCount('webhooks')) === 0)
}

async function deadLetterRetention(fixture: OwnerFixture): Promise<void> {
  await fixture.createTopics('ida-failures')
  await fixture.addUser('ida', 'alter queue ida', 'read queue ida', 'write topic ida-failures')
  assert.equal(
    (await fixture.http('ida', 'PUT', '/v1/queues/ida', { dead_letter: 'ida-failures' })).status,
    201,
  )
  const isWarned = async () =>
    JSON.stringify(await fixture.get('/v1/cluster/health')).includes('dead-letters-expire')
  await fixture.cluster.pass(QUIET_MS)
  await fixture.eventually('the warning', isWarned)
  await fixture.allow('ida', 'alter-configs topic ida-failures')
  await fixture.eventually('the unlimited retention', async () => !(await isWarned()))
}

async function webhookTakeover(fixture: OwnerFixture): Promise<void> {
  await fixture.createTopics('secret', 'tom-in', 'tom-in.dlq')
  await fixture.addUser('tom', 'alter webhook tom', 'read topic tom-in', 'write topic tom-in.dlq')
  const path = '/v1/webhooks/tom'
  // One request per hour: the second record is read, and then waits to be sent.
  const slow = {
    url: `${fixture.receiver.url}/slow`,
    topics: ['secret'],
    rate_limit: { limit: 1, window: '1h' },
  }
  assert.equal((await fixture.http('admin', 'PUT', path, slow)).status, 201)
  for (const value of ['1', '2']) await fixture.produce('secret', value)
  await fixture.cluster.pass(QUIET_MS)
  const url = `${fixture.receiver.url}/tom`
  assert.equal((await fixture.http('tom', 'PUT', path, { url, topics: ['secret'] })).status, 403)
  assert.equal((await fixture.http('tom', 'PUT', path, { url, topics: ['tom-in'] })).status, 200)
  await fixture.produce('tom-in', '3')
  await fixture.eventually('the record of the new topic', () => fixture.receivedAt('/tom').includes('3'))
  assert.deepEqual(fixture.receivedAt('/tom'), ['3'])
}

async function deletedUser(fixture: OwnerFixture): Promise<void> {
  await fixture.createTopics('sam-out')
  await fixture.addUser('sam', 'alter schedule sam', 'write topic sam-out')
  const path = '/v1/schedules/sam'
  const schedule = { pattern: '@every 1s', target: { topic: 'sam-out', value: 'x' } }
  assert.equal((await fixture.http('sam', 'PUT', path, schedule)).status, 201)
  await fixture.addUser('sam')
  assert.equal((await fixture.get(path)).state!.paused, false, 'a password change keeps the account')
  await fixture.deleteUser('sam')
  await fixture.addUser('sam')
  const { state } = await fixture.get(path)
  assert.deepEqual([state!.paused, state!.blocked_reason], [true, 'the owner, user sam, was deleted'])
  assert.equal((await fixture.http('admin', 'POST', `${path}/trigger`)).status, 409)
  await fixture.cluster.pass(QUIET_MS)
  const before = (await fixture.valuesOf('sam-out')).length
  await fixture.cluster.pass(QUIET_MS)
  assert.equal((await fixture.valuesOf('sam-out')).length, before)
  assert.equal((await fixture.http('admin', 'PUT', path, schedule)).body.state!.owner, 'admin')
  await fixture.eventually(
    'the runs that waited',
    async () => (await fixture.valuesOf('sam-out')).length >= before + 4,
  )
  await fixture.http('admin', 'DELETE', path)
}

async function scheduledCall(fixture: OwnerFixture): Promise<void> {
  await fixture.addUser('cal', 'alter schedule cal', 'write webhook cal')
  await fixture.http('admin', 'PUT', '/v1/webhooks/cal', {
    url: `${fixture.receiver.url}/cal`,
    topics: ['cal-in'],
  })
  const at = new Date(fixture.cluster.environment.wallMs() + 20_000).toISOString()
  const schedule = { pattern: `@at ${at.slice(0, 19)}Z`, target: { webhook: 'cal', value: '1' } }
  assert.equal((await fixture.http('cal', 'PUT', '/v1/schedules/cal', schedule)).status, 201)
  await fixture.revoke('cal', 'write webhook cal')
  await fixture.cluster.until(() => fixture.cluster.environment.wallMs() > Date.parse(at) + QUIET_MS)
  assert.deepEqual(fixture.receivedAt('/cal'), [])
  await fixture.allow('cal', 'write webhook cal')
  await fixture.eventually('the call', () => fixture.receivedAt('/cal').length > 0)
}

async function callsOfPredecessor(fixture: OwnerFixture): Promise<void> {
  await fixture.addUser('pia', 'alter webhook pia', 'all topic pia*')
  const webhook = (path: string) => ({
    url: fixture.receiver.url + path,
    topics: ['pia'],
    starts_at: 'earliest',
  })
  const call = async (value: string, path: string) => {
    await fixture.http('admin', 'PUT', '/v1/schedules/pia', {
      pattern: '@yearly',
      target: { webhook: 'pia', value },
    })
    await fixture.http('admin', 'POST', '/v1/schedules/pia/trigger')
    await fixture.eventually('the call', () => fixture.receivedAt(path).includes(value))
  }
  await fixture.http('admin', 'PUT', '/v1/webhooks/pia', webhook('/pia-before'))
  await call('1', '/pia-before')
  await fixture.http('admin', 'DELETE', '/v1/webhooks/pia')
  assert.equal((await fixture.http('pia', 'PUT', '/v1/webhooks/pia', webhook('/pia'))).status, 201)
  await fixture.cluster.pass(QUIET_MS)
  await call('2', '/pia')
  assert.deepEqual(fixture.receivedAt('/pia'), ['2'])
}

async function apiKeyScope(fixture: OwnerFixture): Promise<void> {
  await fixture.createTopics('kim-in', 'kim-dead')
  await fixture.addUser('kim', 'all topic kim*', 'alter webhook kim')
  const scope = [
    { operation: 'alter', type: 'webhook', name: 'kim' },
    { operation: 'read', type: 'topic', name: 'kim-in' },
    { operation: 'write', type: 'topic', name: 'kim-dead' },
  ]
  const { key } = (await fixture.http('kim', 'POST', '/v1/api-keys', { scope })).body
  const webhook = { url: `${fixture.receiver.url}/kim`, topics: ['kim-in'], dead_letter: 'kim-dead' }
  assert.equal((await fixture.http(key!, 'PUT', '/v1/webhooks/kim', webhook)).body.state!.status, 'active')
  const deletion = { topicNames: ['kim-dead'], topics: [], timeoutMs: 5_000 }
  await fixture.kafka('admin', (client) => client.call('DeleteTopics', 5, deletion))
  const isPaused = async () =>
    /API key.*'create'/.test((await fixture.get('/v1/webhooks/kim')).state!.blocked_reason ?? '')
  await fixture.eventually('a pause, because the key may not create the topic again', isPaused)
  await fixture.http('admin', 'DELETE', '/v1/webhooks/kim')
}

async function delayTopic(fixture: OwnerFixture): Promise<void> {
  await fixture.createTopics('dan-in', 'dan-out', 'dan-in.dlq')
  await fixture.addUser('dan', 'alter-configs topic dan-in', 'write topic dan*')
  assert.equal(await fixture.configure('dan', 'dan-in', 'delayed.target', 'dan-out'), DENIED)
  await fixture.allow('dan', 'read topic dan-in')
  assert.equal(await fixture.configure('dan', 'dan-in', 'delayed.target', 'dan-out'), NONE)
  await fixture.revoke('dan', 'read topic dan-in')
  await fixture.produce('dan-in', 'held')
  const forged = JSON.stringify({ name: 'admin', clientHost: '' })
  assert.equal(await fixture.configure('dan', 'dan-in', 'delayed.target.owner', forged), INVALID_CONFIG)
  const create = (configs: Record<string, string>) =>
    fixture.kafka('admin', (client) => createTopics(client, ['dan-new'], configs))
  assert.equal(await create({ 'delayed.target.owner': forged }), INVALID_CONFIG)
  await fixture.configure('dan', 'dan-in', 'delayed.target.owner', null)
  assert.equal(await fixture.configure('admin', 'dan-in', 'retention.ms', '3600000'), NONE)
  await fixture.cluster.pass(QUIET_MS)
  assert.deepEqual(await fixture.valuesOf('dan-out'), [])
  const { owner, blocked_reason: reason } = await fixture.get('/v1/delayed/dan-in')
  assert.equal(owner, 'dan')
  assert.match(reason!, /'read' permission on topic dan-in/)
  assert.equal(await fixture.configure('admin', 'dan-in', 'delayed.target', 'dan-out'), NONE)
  await fixture.eventually('the held record', async () =>
    (await fixture.valuesOf('dan-out')).includes('held'),
  )
}

async function formerSources(fixture: OwnerFixture): Promise<void> {
  await fixture.addUser('fay', 'all topic fay*', 'write counter fay*')
  await fixture.kafka('fay', (client) => createTopics(client, ['fay-in'], { 'delayed.target': 'fay-out' }))
  await fixture.kafka('fay', (client) =>
    createTopics(client, ['fay-n'], { 'counter.enable': 'true' }, { partitions: 2 }),
  )
  await fixture.revoke('fay', 'all topic fay*')
  await fixture.produce('fay-in', 'held')
  await fixture.http('admin', 'POST', '/v1/topics/fay-n/records', { key: 'k', value: '1', partition: 1 })
  assert.equal(await fixture.configure('admin', 'fay-in', 'delayed.target', null), NONE)
  assert.equal(await fixture.configure('admin', 'fay-n', 'counter.enable', null), NONE)
  await fixture.cluster.pass(QUIET_MS)
  assert.deepEqual([await fixture.pausedCount('delayed'), await fixture.pausedCount('counters')], [1, 1])
  assert.match((await fixture.get('/v1/delayed/fay-in')).blocked_reason!, /'read' permission on topic fay-in/)
  await fixture.allow('fay', 'all topic fay*')
  await fixture.eventually('the dead letter', async () =>
    (await fixture.valuesOf('fay-in.dlq')).includes('held'),
  )
  await fixture.eventually(
    'the increment',
    async () => (await fixture.get('/v1/counters/fay-n/k')).value === '1',
  )
  assert.equal((await fixture.http('admin', 'GET', '/v1/delayed/fay-in')).status, 404)
}

async function countedTopic(fixture: OwnerFixture): Promise<void> {
  await fixture.addUser('cy', 'create topic cy', 'write counter cy')
  const create = () =>
    fixture.kafka('cy', (client) => createTopics(client, ['cy'], { 'counter.enable': 'true' }))
  assert.equal(await create(), DENIED)
  await fixture.allow('cy', 'read topic cy')
  assert.equal(await create(), NONE)
  const counter = () => fixture.get('/v1/counters/cy/k')
  await fixture.produce('cy', '1')
  await fixture.eventually('the first increment', async () => (await counter()).value === '1')
  await fixture.revoke('cy', 'write counter cy')
  await fixture.produce('cy', '2')
  await fixture.cluster.pass(QUIET_MS)
  const paused = await counter()
  assert.equal(paused.value, '1')
  assert.match(paused.blocked_reason!, /'write' permission on counter cy/)
  await fixture.allow('cy', 'write counter cy')
  await fixture.eventually('the held increment', async () => (await counter()).value === '3')
}

async function counterExpiry(fixture: OwnerFixture): Promise<void> {
  await fixture.addUser('eve', 'alter counter eve')
  const path = '/v1/counter-namespaces/eve'
  assert.equal((await fixture.http('eve', 'PUT', path, { ttl: '1s' })).status, 403)
  await fixture.allow('eve', 'delete counter eve')
  assert.equal((await fixture.http('eve', 'PUT', path, { ttl: '1s' })).status, 201)
  await fixture.revoke('eve', 'delete counter eve')
  assert.equal((await fixture.http('admin', 'POST', '/v1/counters/eve', { name: 'k', by: 1 })).status, 200)
  await fixture.cluster.pass(2 * QUIET_MS)
  assert.equal((await fixture.get('/v1/counters/eve/k')).value, '1')
  const settings = await fixture.get(path)
  assert.match(settings.blocked_reason!, /'delete' permission on counter eve/)
  assert.equal((await fixture.http('admin', 'PUT', path, settings)).status, 200)
  await fixture.eventually(
    'expiry',
    async () => (await fixture.get('/v1/counters/eve/k')).value === undefined,
  )
}

/**
 * Attacks on the rule that a service acts with its owner's permissions (ADR 45). They can share a cluster, in
 * any order.
 */
export const OWNER_SCENARIOS: Readonly<Record<string, (fixture: OwnerFixture) => Promise<void>>> = {
  'a limit writes events only while its owner may, and applies regardless': limitEvents,
  'a webhook pauses visibly without a permission, and loses nothing to retention if it returns within a day':
    webhookPause,
  'a dead-letter topic keeps its default retention, with a warning, unless the owner may change it':
    deadLetterRetention,
  'a user who replaces a webhook gets none of the records that it had read': webhookTakeover,
  'a schedule of a deleted user waits for a new owner, even if the name is used again': deletedUser,
  'a schedule calls a webhook only while its owner may': scheduledCall,
  'a webhook gets no calls that were addressed to a deleted one of the same name': callsOfPredecessor,
  'a definition keeps the scope of the API key that saved it': apiKeyScope,
  'a delay topic holds records that its owner may not read, and no client can forge the owner': delayTopic,
  'records that are pending after their config was removed pause visibly': formerSources,
  'a topic is counted only while its owner may read it and write the counters': countedTopic,
  'counters expire only while the owner of the ttl may delete them': counterExpiry,
}
