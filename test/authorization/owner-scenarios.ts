import assert from 'node:assert/strict'
import { MACHINE_COUNT } from '../../src/extensions/webhooks/webhooks.ts'
import { partitionOfKey } from '../../src/machine/partition-of-key.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { createTopics } from '../support/data-requests.ts'
import type { OwnerRig } from './owner-rig.ts'

const { NONE, INVALID_CONFIG, TOPIC_AUTHORIZATION_FAILED: DENIED } = ERROR_CODES
/** Longer than any service needs to act on a record or a due run. */
const QUIET_MS = 2_500

async function limitEvents(rig: OwnerRig): Promise<void> {
  await rig.createTopics('lea-events')
  await rig.addUser('lea', 'alter limit lea')
  const path = '/v1/limits/login?domain=lea'
  const put = () => rig.http('lea', 'PUT', path, { limit: 1, window: '1h', events: 'lea-events' })
  const check = (key: string) =>
    rig.http('admin', 'POST', '/v1/limit-checks?domain=lea', { name: 'login', key, cost: 1 })
  assert.equal((await put()).status, 403)
  await rig.allow('lea', 'write topic lea-events')
  assert.match((await put()).body.detail!, /'read' permission on limit lea/)
  await rig.allow('lea', 'read limit lea')
  assert.equal((await put()).status, 201)
  await rig.revoke('lea', 'write topic lea-events')
  await check('while denied')
  assert.equal((await check('while denied')).status, 429)
  assert.match((await rig.get(path)).blocked_reason!, /'write' permission on topic lea-events/)
  await rig.cluster.pass(QUIET_MS)
  assert.deepEqual(await rig.valuesOf('lea-events'), [])
  await rig.revoke('lea', 'read limit lea')
  await rig.allow('lea', 'write topic lea-events')
  await check('while denied')
  assert.match((await rig.get(path)).blocked_reason!, /'read' permission on limit lea/)
  await rig.cluster.pass(QUIET_MS)
  assert.deepEqual(await rig.valuesOf('lea-events'), [])
  await rig.allow('lea', 'read limit lea')
  await check('while denied')
  await rig.eventually('an event', async () => (await rig.valuesOf('lea-events')).length === 1)
}

async function webhookPause(rig: OwnerRig): Promise<void> {
  await rig.createTopics('wes-in')
  await rig.addUser('wes', 'alter webhook wes', 'read topic wes-in')
  const path = '/v1/webhooks/wes'
  const put = () => rig.http('wes', 'PUT', path, { url: `${rig.receiver.url}/wes`, topics: ['wes-in'] })
  for (const operation of ['write', 'create']) {
    assert.match((await put()).body.detail!, new RegExp(`'${operation}' permission on topic wes-in.dlq`))
    await rig.allow('wes', `${operation} topic wes-in.dlq`)
  }
  assert.equal((await put()).status, 201)
  // Another webhook of the same machine keeps their shared reader going.
  const id = Array.from({ length: 100 }, (_, index) => `wes-${index}`).find(
    (name) => partitionOfKey(name, MACHINE_COUNT) === partitionOfKey('wes', MACHINE_COUNT),
  )
  const other = { url: `${rig.receiver.url}/wes-other`, topics: ['wes-in'] }
  assert.equal((await rig.http('admin', 'PUT', `/v1/webhooks/${id}`, other)).status, 201)
  await rig.produce('wes-in', '1')
  await rig.eventually('the first delivery', () => rig.receivedAt('/wes').length === 1)
  await rig.revoke('wes', 'read topic wes-in')
  await rig.produce('wes-in', '2')
  await rig.eventually('the other webhook', () => rig.receivedAt('/wes-other').length === 2)
  await rig.eventually('a log line', () =>
    rig.hasLogged('service definition paused service=webhooks name=wes'),
  )
  assert.deepEqual(rig.receivedAt('/wes'), ['1'])
  assert.equal(await rig.pausedCount('webhooks'), 1)
  const { state } = await rig.get(path)
  assert.deepEqual([state!.status, state!.owner], ['paused', 'wes'])
  assert.equal((await rig.http('admin', 'POST', `${path}/test`, {})).status, 409)
  assert.equal(
    (await rig.http('admin', 'POST', `${path}/replay`, { since: '2020-01-01T00:00:00Z' })).status,
    409,
  )
  assert.equal(await rig.configure('admin', 'wes-in', 'retention.ms', '1'), NONE)
  await rig.cluster.pass(QUIET_MS)
  // The shared reader may still have the record in memory, so its delivery alone does not prove that it was retained.
  assert.ok((await rig.valuesOf('wes-in')).includes('2'), 'retention deleted the held record')
  await rig.allow('wes', 'read topic wes-in')
  await rig.eventually('the held record', () => rig.receivedAt('/wes').includes('2'))
  await rig.eventually('the metric', async () => (await rig.pausedCount('webhooks')) === 0)
}

async function webhookTakeover(rig: OwnerRig): Promise<void> {
  await rig.createTopics('secret', 'tom-in', 'tom-in.dlq')
  await rig.addUser('tom', 'alter webhook tom', 'read topic tom-in', 'write topic tom-in.dlq')
  const path = '/v1/webhooks/tom'
  // One request per hour: the second record is read, and then waits to be sent.
  const slow = { url: `${rig.receiver.url}/slow`, topics: ['secret'], rate_limit: { limit: 1, window: '1h' } }
  assert.equal((await rig.http('admin', 'PUT', path, slow)).status, 201)
  for (const value of ['1', '2']) await rig.produce('secret', value)
  await rig.cluster.pass(QUIET_MS)
  const url = `${rig.receiver.url}/tom`
  assert.equal((await rig.http('tom', 'PUT', path, { url, topics: ['secret'] })).status, 403)
  assert.equal((await rig.http('tom', 'PUT', path, { url, topics: ['tom-in'] })).status, 200)
  await rig.produce('tom-in', '3')
  await rig.eventually('the own record', () => rig.receivedAt('/tom').includes('3'))
  assert.deepEqual(rig.receivedAt('/tom'), ['3'])
}

async function deletedUser(rig: OwnerRig): Promise<void> {
  await rig.createTopics('sam-out')
  await rig.addUser('sam', 'alter schedule sam', 'write topic sam-out')
  const path = '/v1/schedules/sam'
  const schedule = { pattern: '@every 1s', target: { topic: 'sam-out', value: 'x' } }
  assert.equal((await rig.http('sam', 'PUT', path, schedule)).status, 201)
  await rig.addUser('sam')
  assert.equal((await rig.get(path)).state!.paused, false, 'a password change keeps the account')
  await rig.deleteUser('sam')
  await rig.addUser('sam')
  const { state } = await rig.get(path)
  assert.deepEqual([state!.paused, state!.blocked_reason], [true, 'the owner, user sam, was deleted'])
  assert.equal((await rig.http('admin', 'POST', `${path}/trigger`)).status, 409)
  await rig.cluster.pass(QUIET_MS)
  const before = (await rig.valuesOf('sam-out')).length
  await rig.cluster.pass(QUIET_MS)
  assert.equal((await rig.valuesOf('sam-out')).length, before)
  assert.equal((await rig.http('admin', 'PUT', path, schedule)).body.state!.owner, 'admin')
  await rig.eventually(
    'the runs that waited',
    async () => (await rig.valuesOf('sam-out')).length >= before + 4,
  )
  await rig.http('admin', 'DELETE', path)
}

async function scheduledCall(rig: OwnerRig): Promise<void> {
  await rig.addUser('cal', 'alter schedule cal', 'write webhook cal')
  await rig.http('admin', 'PUT', '/v1/webhooks/cal', { url: `${rig.receiver.url}/cal`, topics: ['cal-in'] })
  const at = new Date(rig.cluster.environment.wallMs() + 20_000).toISOString()
  const schedule = { pattern: `@at ${at.slice(0, 19)}Z`, target: { webhook: 'cal', value: '1' } }
  assert.equal((await rig.http('cal', 'PUT', '/v1/schedules/cal', schedule)).status, 201)
  await rig.revoke('cal', 'write webhook cal')
  await rig.cluster.until(() => rig.cluster.environment.wallMs() > Date.parse(at) + QUIET_MS)
  assert.deepEqual(rig.receivedAt('/cal'), [])
  await rig.allow('cal', 'write webhook cal')
  await rig.eventually('the call', () => rig.receivedAt('/cal').length > 0)
}

async function callsOfPredecessor(rig: OwnerRig): Promise<void> {
  await rig.addUser('pia', 'alter webhook pia', 'all topic pia*')
  const webhook = (path: string) => ({ url: rig.receiver.url + path, topics: ['pia'], starts_at: 'earliest' })
  const call = async (value: string, path: string) => {
    await rig.http('admin', 'PUT', '/v1/schedules/pia', {
      pattern: '@yearly',
      target: { webhook: 'pia', value },
    })
    await rig.http('admin', 'POST', '/v1/schedules/pia/trigger')
    await rig.eventually('the call', () => rig.receivedAt(path).includes(value))
  }
  await rig.http('admin', 'PUT', '/v1/webhooks/pia', webhook('/pia-before'))
  await call('1', '/pia-before')
  await rig.http('admin', 'DELETE', '/v1/webhooks/pia')
  assert.equal((await rig.http('pia', 'PUT', '/v1/webhooks/pia', webhook('/pia'))).status, 201)
  await rig.cluster.pass(QUIET_MS)
  await call('2', '/pia')
  assert.deepEqual(rig.receivedAt('/pia'), ['2'])
}

async function apiKeyScope(rig: OwnerRig): Promise<void> {
  await rig.createTopics('kim-in', 'kim-dead')
  await rig.addUser('kim', 'all topic kim*', 'alter webhook kim')
  const scope = [
    { operation: 'alter', type: 'webhook', name: 'kim' },
    { operation: 'read', type: 'topic', name: 'kim-in' },
    { operation: 'write', type: 'topic', name: 'kim-dead' },
  ]
  const { key } = (await rig.http('kim', 'POST', '/v1/api-keys', { scope })).body
  const webhook = { url: `${rig.receiver.url}/kim`, topics: ['kim-in'], dead_letter: 'kim-dead' }
  assert.equal((await rig.http(key!, 'PUT', '/v1/webhooks/kim', webhook)).body.state!.status, 'active')
  const deletion = { topicNames: ['kim-dead'], topics: [], timeoutMs: 5_000 }
  await rig.kafka('admin', (client) => client.call('DeleteTopics', 5, deletion))
  const isPaused = async () =>
    /API key.*'create'/.test((await rig.get('/v1/webhooks/kim')).state!.blocked_reason ?? '')
  await rig.eventually('a pause, because the key may not create the topic again', isPaused)
  await rig.http('admin', 'DELETE', '/v1/webhooks/kim')
}

async function delayTopic(rig: OwnerRig): Promise<void> {
  await rig.createTopics('dan-in', 'dan-out', 'dan-in.dlq')
  await rig.addUser('dan', 'alter-configs topic dan-in', 'write topic dan*')
  assert.equal(await rig.configure('dan', 'dan-in', 'delayed.target', 'dan-out'), DENIED)
  await rig.allow('dan', 'read topic dan-in')
  assert.equal(await rig.configure('dan', 'dan-in', 'delayed.target', 'dan-out'), NONE)
  await rig.revoke('dan', 'read topic dan-in')
  await rig.produce('dan-in', 'held')
  const forged = JSON.stringify({ name: 'admin', clientHost: '' })
  assert.equal(await rig.configure('dan', 'dan-in', 'delayed.target.owner', forged), INVALID_CONFIG)
  const create = (configs: Record<string, string>) =>
    rig.kafka('admin', (client) => createTopics(client, ['dan-new'], configs))
  assert.equal(await create({ 'delayed.target.owner': forged }), INVALID_CONFIG)
  await rig.configure('dan', 'dan-in', 'delayed.target.owner', null)
  assert.equal(await rig.configure('admin', 'dan-in', 'retention.ms', '3600000'), NONE)
  await rig.cluster.pass(QUIET_MS)
  assert.deepEqual(await rig.valuesOf('dan-out'), [])
  const { owner, blocked_reason: reason } = await rig.get('/v1/delayed/dan-in')
  assert.equal(owner, 'dan')
  assert.match(reason!, /'read' permission on topic dan-in/)
  assert.equal(await rig.configure('admin', 'dan-in', 'delayed.target', 'dan-out'), NONE)
  await rig.eventually('the held record', async () => (await rig.valuesOf('dan-out')).includes('held'))
}

async function formerSources(rig: OwnerRig): Promise<void> {
  await rig.addUser('fay', 'all topic fay*', 'write counter fay*')
  await rig.kafka('fay', (client) => createTopics(client, ['fay-in'], { 'delayed.target': 'fay-out' }))
  await rig.kafka('fay', (client) =>
    createTopics(client, ['fay-n'], { 'counter.enable': 'true' }, { partitions: 2 }),
  )
  await rig.revoke('fay', 'all topic fay*')
  await rig.produce('fay-in', 'held')
  await rig.http('admin', 'POST', '/v1/topics/fay-n/records', { key: 'k', value: '1', partition: 1 })
  assert.equal(await rig.configure('admin', 'fay-in', 'delayed.target', null), NONE)
  assert.equal(await rig.configure('admin', 'fay-n', 'counter.enable', null), NONE)
  await rig.cluster.pass(QUIET_MS)
  assert.deepEqual([await rig.pausedCount('delayed'), await rig.pausedCount('counters')], [1, 1])
  assert.match((await rig.get('/v1/delayed/fay-in')).blocked_reason!, /'read' permission on topic fay-in/)
  await rig.allow('fay', 'all topic fay*')
  await rig.eventually('the dead letter', async () => (await rig.valuesOf('fay-in.dlq')).includes('held'))
  await rig.eventually('the increment', async () => (await rig.get('/v1/counters/fay-n/k')).value === '1')
  assert.equal((await rig.http('admin', 'GET', '/v1/delayed/fay-in')).status, 404)
}

async function countedTopic(rig: OwnerRig): Promise<void> {
  await rig.addUser('cy', 'create topic cy', 'write counter cy')
  const create = () => rig.kafka('cy', (client) => createTopics(client, ['cy'], { 'counter.enable': 'true' }))
  assert.equal(await create(), DENIED)
  await rig.allow('cy', 'read topic cy')
  assert.equal(await create(), NONE)
  const counter = () => rig.get('/v1/counters/cy/k')
  await rig.produce('cy', '1')
  await rig.eventually('the first increment', async () => (await counter()).value === '1')
  await rig.revoke('cy', 'write counter cy')
  await rig.produce('cy', '2')
  await rig.cluster.pass(QUIET_MS)
  const paused = await counter()
  assert.equal(paused.value, '1')
  assert.match(paused.blocked_reason!, /'write' permission on counter cy/)
  await rig.allow('cy', 'write counter cy')
  await rig.eventually('the held increment', async () => (await counter()).value === '3')
}

async function counterExpiry(rig: OwnerRig): Promise<void> {
  await rig.addUser('eve', 'alter counter eve')
  const path = '/v1/counter-namespaces/eve'
  assert.equal((await rig.http('eve', 'PUT', path, { ttl: '1s' })).status, 403)
  await rig.allow('eve', 'delete counter eve')
  assert.equal((await rig.http('eve', 'PUT', path, { ttl: '1s' })).status, 201)
  await rig.revoke('eve', 'delete counter eve')
  assert.equal((await rig.http('admin', 'POST', '/v1/counters/eve', { name: 'k', by: 1 })).status, 200)
  await rig.cluster.pass(2 * QUIET_MS)
  assert.equal((await rig.get('/v1/counters/eve/k')).value, '1')
  const settings = await rig.get(path)
  assert.match(settings.blocked_reason!, /'delete' permission on counter eve/)
  assert.equal((await rig.http('admin', 'PUT', path, settings)).status, 200)
  await rig.eventually('expiry', async () => (await rig.get('/v1/counters/eve/k')).value === undefined)
}

/** Attacks on the rule that a service acts with its owner's permissions (ADR 45). They can share a cluster, in any order. */
export const OWNER_SCENARIOS: Readonly<Record<string, (rig: OwnerRig) => Promise<void>>> = {
  'a limit writes events only while its owner may, and applies regardless': limitEvents,
  'a webhook pauses visibly without a permission, and loses nothing to retention until it returns':
    webhookPause,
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
