import { createToken } from '../../../src/kafka-client/admin/token-admin.ts'
import { commitOffsets } from '../../../src/kafka-client/consume/committed-offsets.ts'
import { GroupMember } from '../../../src/kafka-client/consume/group-member.ts'
import { COMPRESSIONS } from '../../../src/protocol/record-batch.ts'
import { type BatchInput, encodeBatch } from '../../../src/protocol/records.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import {
  acquireRecords,
  createReconcilingGroup,
  createStreamsGroup,
} from '../../support/fixtures/group-types.ts'
import { diskWith, filesOf, type Probe, type Settings } from './data-set.ts'
import { Site } from './site.ts'
import { HOUR_MS, MINUTE_MS } from './timeline.ts'

/** Uses one feature, and resolves to the probes that check what it stored. */
export type Sample = (site: Site) => Promise<readonly Probe[]>

export function get(...paths: string[]): Probe[] {
  return paths.map((path) => ['http', `GET ${path}`])
}

export function cli(...lines: string[]): Probe[] {
  return lines.map((line) => ['cli', line])
}

export async function createTopic(
  site: Site,
  name: string,
  configs: Settings = {},
  count = 1,
): Promise<void> {
  await site.http('POST topics', { name, configs, partition_count: count })
}

/** Encodes records that are written as `KEY=VALUE`, or as `KEY` for a tombstone. */
function batchOf(site: Site, records: readonly string[], input: Partial<BatchInput> = {}): Buffer {
  return encodeBatch({
    ...input,
    records: records.map((text) => {
      const [key, value] = text.split('=')
      return {
        timestamp: site.space.environment.wallMs(),
        key: Buffer.from(key!),
        value: value === undefined ? null : Buffer.from(value),
        headers: [{ key: 'source', value: Buffer.from('sample') }],
      }
    }),
  })
}

async function write(site: Site, topic: string, records: readonly string[], input = {}): Promise<void> {
  await site.space.pass(200)
  const result = await site.produce(topic, batchOf(site, records, input))
  if (typeof result === 'string') throw new Error(`${topic}: ${result}`)
}

const CLIENT_METRICS = 16

const records: Sample = async (site) => {
  await createTopic(site, 'records', { 'segment.ms': '300', 'index.interval.bytes': '1' })
  await write(site, 'records', ['a=deleted'])
  for (const compression of COMPRESSIONS)
    await write(site, 'records', [`a=${compression}`, `b=${compression.repeat(20)}`], { compression })
  const middleMs = site.space.environment.wallMs()
  await site.http('POST topics/records/delete-records', { before: 'offset', offset: 1 })
  const idempotent = batchOf(site, ['a=once'], { producerId: 9_000, producerEpoch: 0, baseSequence: 0 })
  await site.produce('records', idempotent)
  const keyed = ['POST topics/records/records', { value: 'keyed' }, { 'idempotency-key': 'record' }] as const
  await site.http(...keyed)
  await createTopic(site, 'appended', { 'message.timestamp.type': 'LogAppendTime' })
  await write(site, 'appended', ['a=1'])
  await site.http('POST topics/appended/partitions', { partition_count: 2 })
  await site.http('POST configs/topic/appended', { set: { 'retention.ms': '-1' } })
  await site.cli('config set broker all log.retention.ms=900000000')
  const configs = [{ name: 'interval.ms', configOperation: 0, value: '60000' }]
  const resources = [{ resourceType: CLIENT_METRICS, resourceName: 'subscription', configs }]
  await site.space.done(site.wire.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false }))
  await createTopic(site, 'deleted')
  await site.http('DELETE topics/deleted')
  return [
    ['produce', 'records', idempotent],
    ['http', ...keyed],
    ['records', 'records'],
    ['records', 'appended'],
    ['offsetAt', 'records', middleMs],
    ['configs', 'topic', 'appended'],
    ['configs', 'broker', ''],
    ['http', 'GET topics/deleted', null, {}, 404],
    ...cli('topic describe appended', 'consume appended --exit-at-end'),
  ]
}

const compaction: Sample = async (site) => {
  const configs = { 'cleanup.policy': 'compact', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' }
  await createTopic(site, 'compacted', { ...configs, 'delete.retention.ms': '0' })
  await createTopic(site, 'tombstones', configs)
  for (const topic of ['compacted', 'tombstones']) {
    for (const batch of [['a=1', 'b=1', 'c=1'], ['a=2'], ['b'], ['d=1'], ['e=1']])
      await write(site, topic, batch)
    await site.space.eventually('compaction', async () => (await site.values(topic)).length <= 5)
  }
  await site.space.pass(5_000)
  await write(site, 'compacted', ['f=1'])
  return [
    ['records', 'compacted'],
    ['records', 'tombstones'],
  ]
}

/** Starts a transaction that has written `value` to `topic`. */
async function begin(site: Site, id: string, topic: string, value: string): Promise<TransactionalClient> {
  const client = new TransactionalClient(site.wire, id)
  await site.space.pass(200)
  await site.space.done(client.findCoordinators(id))
  const init = () => site.space.done(client.init(undefined, { timeoutMs: 15 * MINUTE_MS }))
  await site.space.eventually('a producer ID', async () => (await init()).error === 'NONE')
  await site.space.done(client.addPartitions({ [topic]: [0] }))
  const batch = batchOf(site, [`k=${value}`], { ...client.producer, baseSequence: 0, isTransactional: true })
  await site.space.done(produce(site.wire, topic, batch, { transactionalId: id }))
  return client
}

async function transact(site: Site, topic: string): Promise<void> {
  for (const id of ['aborted', 'committed']) {
    const client = await begin(site, id, topic, id)
    await site.space.done(client.addOffsets(id))
    await site.space.done(client.commitOffset(id, topic, 1))
    await site.space.done(client.end(id === 'committed'))
    await site.space.done(client.settled())
  }
}

const transactions: Sample = async (site) => {
  for (const topic of ['transactions', 'open']) await createTopic(site, topic, { 'segment.ms': '100' })
  await transact(site, 'transactions')
  const { producer } = await begin(site, 'open', 'open', 'open')
  return [
    ['records', 'transactions'],
    ...get('groups/committed', 'transactions/open'),
    ...cli('transaction describe open'),
    ['values', 'open'],
    ['commitTransaction', 'open', producer],
    ['values', 'open'],
  ]
}

const groups: Sample = async (site) => {
  const { space, kafka } = site
  await createTopic(site, 'input', {}, 2)
  await write(site, 'input', ['a=0', 'b=1', 'c=2'])
  await space.done(
    commitOffsets(kafka, 'classic', [{ topic: 'input', partition: 0, offset: 2, metadata: 'm' }]),
  )
  await space.done(
    new GroupMember(kafka, { groupId: 'classic', topics: ['input'], sessionTimeoutMs: HOUR_MS }).join(),
  )
  await space.done(createReconcilingGroup(kafka, 'consumer', 'input'))
  const pattern = { memberId: 'pattern', subscribedTopicRegex: 'inp.*', topicPartitions: [] }
  const request = { groupId: 'pattern', rebalanceTimeoutMs: HOUR_MS, ...pattern }
  await space.done(kafka.sendToCoordinator({ groupId: 'pattern' }, 'ConsumerGroupHeartbeat', request))
  await space.done(createStreamsGroup(kafka, 'streams', 'input'))
  return [
    ...get('groups/classic', 'groups/pattern', 'groups/streams'),
    ...cli('group describe classic', 'group describe consumer'),
    ['configs', 'group', 'streams'],
  ]
}

const shareGroups: Sample = async (site) => {
  const { space, kafka } = site
  await createTopic(site, 'dlq.shared', { 'errors.deadletterqueue.group.enable': 'true' })
  await site.http('POST configs/group/share', { set: { 'errors.deadletterqueue.topic.name': 'dlq.shared' } })
  for (const [groupId, topic] of [
    ['share', 'shared'],
    ['removed', 'unshared'],
  ] as const) {
    await createTopic(site, topic)
    await write(site, topic, ['a=0', 'b=1', 'c=2', 'd=3'])
    const { consumer, records } = await space.done(acquireRecords(kafka, groupId, topic, 4))
    for (const [index, type] of (['accept', 'release', 'reject', 'release'] as const).entries())
      await space.done(consumer.acknowledge([records[index]!], type))
    await space.done(consumer.close())
  }
  await site.http('DELETE topics/unshared')
  await space.pass(1_000)
  await site.http('DELETE groups/removed')
  return [...get('groups/share'), ['records', 'dlq.shared'], ['acquire', 'share', 'shared', 2]]
}

const security: Sample = async (site) => {
  const ann = { username: 'ann', password: 'a-long-password-of-ann' }
  await site.http('POST users', { name: ann.username, password: ann.password })
  await site.http('PUT access/roles/readers')
  await site.http('PUT access/roles/readers/members/ann')
  const rule = { type: 'topic', operation: 'read' }
  await site.http('POST access/rules', {
    rules: [
      { ...rule, name: 'rec', pattern: 'prefixed', principal: 'User:ann' },
      { ...rule, name: 'appended', principal: 'Role:readers' },
      { ...rule, name: 'input', principal: 'User:ann', permission: 'deny', host: '10.0.0.1' },
      { type: 'queue', operation: 'write', name: 'emails', principal: 'User:ann' },
    ],
  })
  await site.http('POST quotas', { entity: { user: 'ann' }, values: { producer_byte_rate: 1_048_576 } })
  const scope = [{ ...rule, name: 'records' }]
  const { key } = await site.http<{ key: string }>('POST api-keys', {
    owner: 'ann',
    scope,
    expires_in_ms: HOUR_MS,
  })
  const bearer = { authorization: `Bearer ${key}` }
  const token = await site.space.done(createToken(site.kafka, 'ann', [], HOUR_MS))
  const tokenLogin = { username: token.id, password: token.hmac.toString('base64'), isToken: true }
  return [
    ['login', { mechanism: 'scram-sha-512', ...ann }],
    ['login', { mechanism: 'scram-sha-256', ...tokenLogin }],
    ['http', 'GET topics/records/records?limit=1', null, bearer],
    ['http', 'GET topics/appended/records', null, bearer, 403],
    ...get('access/rules', 'users', 'quotas', 'access/roles'),
    ...cli('acl list', 'role list', 'user list', 'apikey list', 'token list', 'quota list'),
  ]
}

/** The timestamp for which ListOffsets returns the first offset on the broker's disk. */
const EARLIEST_LOCAL = -4

const tieredStorage: Sample = async (site) => {
  const configs = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0', 'segment.ms': '100' }
  await createTopic(site, 'tiered', configs)
  await write(site, 'tiered', ['a=first', 'erased=personal'], { compression: 'zstd' })
  await transact(site, 'tiered')
  const middleMs = site.space.environment.wallMs()
  await write(site, 'tiered', ['a=last'])
  const isOnlyArchived = async () =>
    (await site.offsetAt('tiered', EARLIEST_LOCAL)) === (await site.offsetAt('tiered', -1))
  await site.space.eventually('the upload', isOnlyArchived)
  return [
    ['records', 'tiered'],
    ['offsetAt', 'tiered', middleMs],
  ]
}

const erasure: Sample = async (site) => {
  await createTopic(site, 'personal')
  await write(site, 'personal', ['a=kept', 'erased=personal', 'b=kept'])
  const request = { keys: ['erased'], topics: ['personal', 'tiered'], confirm: true }
  const { id } = await site.http<{ id: string }>('POST erasures', request)
  await untilErased(site, id)
  return [['records', 'personal'], ...cli(`erase describe ${id}`)]
}

export function untilErased(site: Site, id: string): Promise<void> {
  const status = () => site.http<{ completed_at_ms: number | null }>(`GET erasures/${id}`)
  return site.space.eventually('the erasure', async () => (await status()).completed_at_ms !== null)
}

/** Adds a broker, moves a partition to it and back, and removes the broker. */
const membership: Sample = async (site) => {
  const { space, broker } = site
  await createTopic(site, 'moved')
  await write(site, 'moved', ['a=1'])
  const settings = {
    'node.id': '2',
    'peer.join': `127.0.0.1:${broker.peerPort}`,
  }
  const disk = diskWith(await filesOf(broker.fileSystem, '/etc'))
  const second = await Site.start(space, disk, { ...site.settings, ...settings }, broker.fileSystem)
  for (const replicas of [[2], [1]]) {
    await site.http('POST cluster/reassignments', {
      reassignments: [{ topic: 'moved', partition: 0, replicas }],
    })
    const list = () => site.http<{ reassignments: unknown[] }>('GET cluster/reassignments')
    await space.eventually('the move', async () => (await list()).reassignments.length === 0)
  }
  await site.cli('broker decommission 2 --wait 1m')
  await second.stop()
  const list = () => site.http<{ brokers: unknown[] }>('GET cluster/brokers')
  await space.eventually('the removal', async () => (await list()).brokers.length === 1)
  return [['records', 'moved'], ...cli('broker list', 'partition describe moved')]
}

/** The samples of topics, groups, security and the cluster, in the order in which they run. */
export const KAFKA_SAMPLES = {
  membership,
  records,
  compaction,
  transactions,
  groups,
  security,
  tieredStorage,
  erasure,
  // After the erasure, which replaces the log entries of the share state with a checkpoint.
  shareGroups,
}
