import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import type { HttpSender } from '../../../src/base/http-sender.ts'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ReplicationTransport } from '../../../src/broker/cluster/replication-transport.ts'
import { SERVICES } from '../../../src/extensions/services.ts'
import { ERROR_CODES, errorName } from '../../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { startWithFollower } from '../../support/brokers/lagging-metadata.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { ACCEPT, ShareStateFixture } from '../../support/fixtures/share-state-fixture.ts'
import { nextIdleTurn, settled } from '../../support/runtime/wait.ts'

const FENCE = 'PUT /v1/cluster/fence'
const UNFENCE = 'DELETE /v1/cluster/fence'
const REASON = { reason: 'a drill' }
const HTTP = { 'http.listener': '127.0.0.1:0' }
const ORDERS_METADATA = { ...defaultMetadataRequest(), topics: [{ name: 'orders', topicId: ZERO_UUID }] }
const MINUTE_MS = 60_000

async function request({ httpUrl }: MemoryBroker, line: string, body?: object) {
  const [method, path] = line.split(' ') as [string, string]
  const headers = { connection: 'close', ...(body && { 'content-type': 'application/json' }) }
  const response = await fetch(httpUrl + path, {
    method,
    headers,
    ...(body && { body: JSON.stringify(body) }),
  })
  return { status: response.status, text: await response.text() }
}

/** Advances the clock slowly while real I/O completes, and not at all while the broker imports code. */
async function slowly<Value>(environment: ManualEnvironment, work: Promise<Value>, stepMs = 0.1) {
  let isSettled = false
  void Promise.allSettled([work]).then(() => {
    isSettled = true
  })
  for (let turn = 1; !isSettled; turn++) {
    await (turn % 100 === 0 ? vi.dynamicImportSettled() : nextIdleTurn())
    environment.advance(stepMs)
  }
  return work
}

describe('one broker with all services', () => {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const sentUrls: string[] = []
  const sender: HttpSender = {
    async send({ url }) {
      sentUrls.push(url)
      return { status: 500, headers: {}, body: '' }
    },
    validateUrl: async () => null,
    close: async () => {},
  }
  let broker: MemoryBroker
  let wire: WireClient
  let serial = 0
  const done = <Value>(work: Promise<Value>) => slowly(environment, work)
  const http = (line: string, body?: object) => done(request(broker, line, body))
  const endOf = async (topic: string) => (await done(fetchOne(wire, topic, { fetchOffset: 0 }))).highWatermark

  async function start(fileSystem: MemoryFileSystem): Promise<void> {
    const services = await Promise.all(SERVICES.map(async ({ load }) => (await load()).clone()))
    const settings = {
      ...HTTP,
      'resp.listener': '127.0.0.1:0',
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
      'connections.max.idle.ms': '86400000',
    }
    broker = await done(MemoryBroker.start(settings, { environment, fileSystem, services, sender }))
    wire = await broker.connect()
    await endOf('orders').catch(() => {})
  }

  async function pass(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 1_000) {
      environment.advance(1_000)
      await settled(10)
    }
  }

  /** A client's write. Resolves to null if it is acknowledged, and otherwise to the error. */
  type Write = () => Promise<string | null>
  const byHttp =
    (line: string, body: object = {}): Write =>
    async () => {
      const { status, text } = await http(line.replace('$', `n${serial++}`), body)
      return status < 300 ? null : `${status} ${text}`
    }
  const byRedis =
    (line: string): Write =>
    async () => {
      const socket = await RespSocket.open('127.0.0.1', broker.broker.resp!.port)
      const { raw } = await done(socket.call(...line.replace('$', `n${serial++}`).split(' ')))
      socket.close()
      return raw.startsWith('-') ? raw : null
    }
  const byKafka =
    (send: () => Promise<number | string>): Write =>
    async () => {
      const error = await done(send())
      return error === 0 || error === 'NONE' ? null : typeof error === 'number' ? errorName(error) : error
    }
  const YEARLY = { pattern: '@yearly', target: { topic: 'orders' } }

  /** The writes of each service, and those of the broker itself. `$` stands for a new name. */
  const WRITES: Readonly<Record<string, Readonly<Record<string, Write>>>> = {
    broker: {
      produce: byKafka(async () => (await produce(wire, 'orders', batchOf(['v']))).errorCode),
      'acks=1': byKafka(async () => (await produce(wire, 'orders', batchOf(['v']), { acks: 1 })).errorCode),
      'HTTP produce': byHttp('POST /v1/topics/orders/records', { value: 'v' }),
      'create a topic': byKafka(() => createTopics(wire, [`topic-${serial++}`])),
      'topic config': byHttp('POST /v1/configs/topic/orders', { set: { 'retention.ms': '-1' } }),
      'broker config': byHttp('POST /v1/configs/broker/all', { set: { 'log.retention.ms': '-1' } }),
      'delete records': byKafka(async () => {
        const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 0 }] }]
        const response = await wire.call('DeleteRecords', 2, { topics, timeoutMs: 1_000 })
        return response.topics[0]!.partitions[0]!.errorCode
      }),
      user: () => byHttp('POST /v1/users', { name: `user-${serial++}`, password: 'secret' })(),
      'offset commit': byKafka(async () => {
        const partition = {
          partitionIndex: 0,
          committedOffset: 1,
          committedLeaderEpoch: -1,
          committedMetadata: '',
        }
        const member = { groupId: 'g', generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null }
        const topics = [{ name: 'orders', partitions: [partition] }]
        const response = await wire.call('OffsetCommit', 8, {
          ...member,
          retentionTimeMs: -1,
          topics,
        } as never)
        return response.topics[0]!.partitions[0]!.errorCode
      }),
      'transactional ID': byKafka(async () => (await new TransactionalClient(wire, 'new').init()).error),
    },
    locks: { acquire: byHttp('PUT /v1/locks/$', { owner: 'ann' }), redis: byRedis('LOCK.ACQUIRE $ 1000') },
    jobs: {
      enqueue: byHttp('POST /v1/queues/mail/jobs', { payload: 1 }),
      take: byHttp('POST /v1/queues/mail/take', { owner: 'ann' }),
    },
    scheduler: { define: byHttp('PUT /v1/schedules/$', YEARLY) },
    webhooks: { define: byHttp('PUT /v1/webhooks/$', { url: 'https://shop.example/', topics: ['quiet'] }) },
    counters: {
      add: byHttp('POST /v1/counters/web', { name: 'home', by: 1 }),
      redis: byRedis('COUNTER.INCR $'),
    },
    'rate-limiter': { define: byHttp('PUT /v1/limits/$', { limit: 1, window: '1s' }) },
    relay: {
      apply: () =>
        byHttp(`POST /v1/outboxes/outbox-shop/batches/${++serial}`, {
          rows: [{ id: '1', kind: 'record', target: 'orders', body: '{"value":"v"}' }],
        })(),
      close: byHttp('POST /v1/outboxes/outbox-$/batches/0/close'),
    },
    keyspace: { set: byRedis('SET $ 1') },
    delayed: { produce: byKafka(async () => (await produce(wire, 'later', delayedBatch())).errorCode) },
  }
  const ALL_WRITES = Object.entries(WRITES).flatMap(([service, writes]) =>
    Object.entries(writes).map(([name, write]) => [`${service}: ${name}`, write] as const),
  )

  function delayedBatch(): Buffer {
    const headers = [{ key: 'deliver-after', value: Buffer.from(`${2 * MINUTE_MS}`) }]
    return encodeBatch({
      records: [{ timestamp: environment.wallMs(), key: null, value: Buffer.from('v'), headers }],
    })
  }

  /** Returns the writes whose outcome differs from the expected one. */
  async function unexpected(expected: RegExp | null): Promise<string[]> {
    const outcomes: string[] = []
    for (const [name, write] of ALL_WRITES) {
      const error = await write()
      if (expected === null ? error !== null : !expected.test(`${error}`)) outcomes.push(`${name}: ${error}`)
    }
    return outcomes
  }
  const REJECTED = /^POLICY_VIOLATION$|^(503 |-).*the cluster is fenced/

  /** Counts the schedule runs, delayed records and webhook requests so far. */
  const activity = async () => [await endOf('ticks'), await endOf('due'), sentUrls.length]

  beforeAll(async () => {
    await start(new MemoryFileSystem())
    await done(createTopics(wire, ['orders', 'quiet', 'ticks', 'due']))
    await done(createTopics(wire, ['later'], { 'delayed.target': 'due' }))
    await done(new TransactionalClient(wire, 'new').findCoordinators('g'))
    await http('PUT /v1/queues/mail', {})
    await http('POST /v1/outboxes/outbox-shop/batches/0/close', {})
    await http('PUT /v1/limits/api', { limit: 100, window: '1s' })
    await http('PUT /v1/schedules/tick', { pattern: '* * * * *', target: { topic: 'ticks' } })
    await http('PUT /v1/webhooks/failing', { url: 'https://shop.example/', topics: ['orders'] })
  })
  afterAll(() => done(broker.stop()))

  it('has a write of every service', () => {
    expect(SERVICES.map(({ manifest }) => manifest.name).filter((name) => !(name in WRITES))).toEqual([])
  })

  it('rejects all writes and stops all services until it is unfenced, also after a restart', async () => {
    expect(await unexpected(null)).toEqual([])
    expect((await http('PUT /v1/locks/held', { owner: 'ann', ttl_ms: MINUTE_MS })).status).toBe(200)
    expect(await http(FENCE, REASON)).toEqual({
      status: 200,
      text: expect.stringContaining('"confirmed":true'),
    })
    const before = await activity()
    for (const isRestarted of [false, true]) {
      if (isRestarted) await done(broker.stop()).then(() => start(broker.fileSystem))
      expect(await unexpected(REJECTED)).toEqual([])
      await pass(3 * MINUTE_MS)
      expect(await activity()).toEqual(before)
      expect(await done(new TransactionalClient(wire, 'new').committedOffset('g', 'orders'))).toBe(1)
      expect((await http('GET /v1/locks/held')).text).toContain('ann')
      expect((await http('GET /v1/queues/mail')).status).toBe(200)
      expect((await http('GET /v1/counters/web/home')).text).toContain('"value":"1"')
      expect((await http('POST /v1/limit-checks', { name: 'api' })).text).toContain('the cluster is fenced')
      for (const probe of ['live', 'ready', 'caught-up'])
        expect((await http(`GET /health/${probe}`)).status).toBe(200)
      expect((await http('GET /metrics')).text).toContain('millrace_cluster_fenced 1')
      expect((await http('GET /v1/cluster/health')).text).toMatch(/cluster-fenced.*a drill/)
    }
    expect((await http(UNFENCE)).status).toBe(200)
    // The holder could not renew the lock during the fence, so its lease starts again.
    expect((await http('GET /v1/locks/held')).text).toContain('ann')
    await pass(MINUTE_MS)
    for (const [index, count] of (await activity()).entries()) expect(count).toBeGreaterThan(before[index]!)
    expect(await unexpected(null)).toEqual([])
  })

  it('keeps producers and services stopped during a failback, but lets an operator stop their definitions', async () => {
    await http(FENCE, REASON)
    onTestFinished(async () => void (await http(UNFENCE)))
    const before = await activity()
    expect((await http(FENCE, { ...REASON, allow_links: true })).text).toMatch(
      /"confirmed":true,"allows_links":true/,
    )
    const allowed = ['create a topic', 'topic config', 'broker config', 'user', 'offset commit']
    expect(await unexpected(REJECTED)).toEqual(allowed.map((name) => `broker: ${name}: null`))
    expect((await http('POST /v1/backups/snapshots', {})).text).toContain('"fenced":false')
    await pass(3 * MINUTE_MS)
    expect((await http('POST /v1/schedules/tick/pause')).status).toBe(200)
    expect((await http('DELETE /v1/webhooks/failing')).status).toBeLessThan(300)
    expect(await activity()).toEqual(before)
    await http(UNFENCE)
    await pass(3 * MINUTE_MS)
    expect([await endOf('ticks'), sentUrls.length]).toEqual([before[0], before[2]])
  })

  it('lets a producer retry a stored batch and abort its transaction, but not continue or commit it', async () => {
    const client = new TransactionalClient(wire, 'open')
    await done(client.init())
    await done(client.addPartitions({ orders: [0] }))
    await done(client.addOffsets('g'))
    const stored = await done(client.write('orders', 0))
    await http(FENCE, REASON)
    onTestFinished(async () => void (await http(UNFENCE)))
    expect(await done(client.write('orders', 0))).toEqual(stored)
    for (const sequence of [1, 2])
      expect((await done(client.write('orders', sequence))).error).toBe('POLICY_VIOLATION')
    expect((await done(client.write('quiet', 0, { version: 12 }))).error).toBe('POLICY_VIOLATION')
    expect(await done(client.commitOffset('g', 'orders', 2))).toBe('POLICY_VIOLATION')
    expect((await done(client.end(true))).error).toBe('POLICY_VIOLATION')
    expect((await done(client.end(false))).error).toBe('NONE')
    await done(client.settled())
    expect((await done(client.fetchCommitted('orders'))).lastStableOffset).toBe(await endOf('orders'))
  })
})

it('is set from the command line, marks its snapshots, and is dropped by a restore', async () => {
  const broker = await MemoryBroker.start(HTTP)
  onTestFinished(() => broker.stop())
  const cli = async (line: string) =>
    (await runCli(broker.port, `cluster ${line} --http ${broker.httpUrl}`)).out
  const snapshot = async () => (await request(broker, 'POST /v1/backups/snapshots', {})).text
  expect(await snapshot()).toContain('"fenced":false')
  expect(await cli('fence --reason first')).toMatch(/fenced since .*: first\n$/)
  expect(await cli('fence --reason second')).toBe(await cli('fence --status'))
  expect(await snapshot()).toContain('"fenced":true')
  const backups = new MemoryBackups()
  await backups.takeFrom(broker)
  const restored = await MemoryBroker.start({}, { fileSystem: await backups.restore() })
  onTestFinished(() => restored.stop())
  expect(await createTopics(await restored.connect(), ['orders'])).toBe(0)
  expect(await cli('unfence')).toBe('the cluster is not fenced\n')
  // In a planned switch, the fence exists before the promotion.
  await cli('fence --reason switch')
  await request(broker, 'PUT /v1/backups/fence', { reason: 'replaced', cluster_id: broker.broker.clusterId })
  expect((await request(broker, UNFENCE)).text).toContain('a promoted standby has replaced this cluster')
  expect(await cli('unfence')).toBe('')
  expect(await cli('unfence --force')).toBe('the cluster is not fenced\n')
})

it('lets users sign in and audits the fence, but rejects new ACLs and API keys', async () => {
  const api = await AdminApi.start({ isSecured: true })
  onTestFinished(() => api.stop())
  expect((await api.call('PUT', '/v1/cluster/fence', REASON, 'alice')).status).toBe(403)
  expect((await api.call('PUT', '/v1/cluster/fence', REASON)).status).toBe(200)
  expect((await api.call('POST', '/v1/sessions', undefined, 'alice')).status).toBeLessThan(300)
  const rules = [{ principal: 'User:alice', operation: 'read', type: 'topic', name: 'orders' }]
  for (const [path, body] of Object.entries({ 'access/rules': { rules }, 'api-keys': { owner: 'bob' } }))
    expect(JSON.stringify((await api.call('POST', `/v1/${path}`, body)).body)).toContain(
      'the cluster is fenced',
    )
  const audited = async () => JSON.stringify((await api.call('GET', '/v1/audit-events')).body)
  await expect.poll(audited, { timeout: 20_000 }).toMatch(/fenceCluster[^}]*a drill/)
})

it('stops the links of a fenced cluster, and lets other clusters mirror it', async () => {
  const source = await MemoryBroker.start(HTTP)
  const target = await MemoryBroker.start(HTTP)
  onTestFinished(async () => void (await Promise.all([source.stop(), target.stop()])))
  const sourceWire = await source.connect()
  const targetWire = await target.connect()
  const mirroredEnd = async (fetchOffset: number, maxWaitMs: number) =>
    (await fetchOne(targetWire, 'orders', { fetchOffset }, { maxWaitMs, minBytes: 1 })).highWatermark
  await createTopics(sourceWire, ['orders'])
  await produce(sourceWire, 'orders', batchOf(['first']))
  await request(target, 'PUT /v1/links/east', { bootstrap: [`127.0.0.1:${source.port}`], topics: ['orders'] })
  while ((await mirroredEnd(0, 1_000)) < 1);
  await request(target, FENCE, REASON)
  await produce(sourceWire, 'orders', batchOf(['second']))
  expect(await mirroredEnd(1, 500)).toBe(1)
  await request(source, FENCE, REASON)
  await request(target, UNFENCE)
  expect(await mirroredEnd(1, 20_000)).toBe(2)
})

it('does not acknowledge the records of a share group', async () => {
  const group = await ShareStateFixture.start(1, HTTP)
  const { environment, members } = group.cluster
  await group.configure({ 'share.auto.offset.reset': 'earliest' })
  await group.produce(['v'])
  await group.heartbeat(0)
  expect(await group.fetch()).toEqual(['0-0#1'])
  expect((await slowly(environment, request(members[0]!.broker, FENCE, REASON))).status).toBe(200)
  await expect(group.acknowledge(0, ACCEPT)).rejects.toMatchObject({ actual: ERROR_CODES.POLICY_VIOLATION })
  await slowly(environment, request(members[0]!.broker, UNFENCE))
  await expect(group.fetch().then(() => group.acknowledge(0, ACCEPT))).resolves.toBeUndefined()
})

it('rejects a reset of the offsets of a share group with an error that clients do not retry', async () => {
  const group = await ShareStateFixture.start(1, HTTP)
  const { environment, members } = group.cluster
  expect(await group.reset(0)).toBe(0)
  await slowly(environment, request(members[0]!.broker, FENCE, REASON))
  expect(await group.reset(0)).toBe(ERROR_CODES.POLICY_VIOLATION)
})

it('succeeds in a cluster only when every broker has confirmed it and has committed its acks=1 writes', async () => {
  const cluster = new NetworkedCluster()
  onTestFinished(() => cluster.stop(...cluster.running.keys()))
  const joining = { ...HTTP, 'peer.join': 'h1:9192' }
  await cluster.done(cluster.start(1, 1, HTTP))
  await cluster.done(cluster.start(2, 2, joining))
  const { follower } = await startWithFollower(() => cluster.done(cluster.start(3, 3, joining)))
  await cluster.eventually(async () => (await cluster.voters(1)).length === 3)
  await cluster.createAndWrite(1, 'orders', 3, 3)
  await cluster.createAndWrite(1, 'single', 3, 1)
  const http = (id: number, line: string, body?: object) =>
    slowly(cluster.environment, request(cluster.running.get(id)!.broker, line, body), 1)
  const writeEverywhere = async () => {
    const errors = new Set<string>()
    for (const { client } of cluster.running.values())
      for (const index of [0, 1, 2])
        errors.add(
          errorName(
            (await cluster.done(produce(client, 'orders', batchOf(['v']), { index, acks: 1 }))).errorCode,
          ),
        )
    errors.delete('NOT_LEADER_OR_FOLLOWER')
    return [...errors].sort()
  }
  const unconfirmed = { status: 503, text: expect.stringContaining('"brokers":[3]') }

  follower.pause()
  expect(await http(1, FENCE, REASON)).toEqual(unconfirmed)
  expect(await writeEverywhere()).toEqual(['NONE', 'POLICY_VIOLATION'])
  expect((await http(1, 'POST /v1/backups/snapshots', {})).text).toContain('"fenced":false')
  follower.resume()

  const links = ['h1', 'h2'].flatMap((host): [string, string][] => [
    [host, 'h3'],
    ['h3', host],
  ])
  for (const link of links) cluster.network.block(...link)
  // Broker 3 can still acknowledge writes to its partition of this topic.
  expect(await http(1, FENCE, REASON)).toEqual({
    status: 503,
    text: expect.stringMatching(
      /rejects writes, but the partitions single:\d have no leader.*cluster unfence.*"brokers":\[3\]/,
    ),
  })
  for (const link of links) cluster.network.unblock(...link)
  await cluster.eventually(
    async () => (await request(cluster.running.get(1)!.broker, UNFENCE)).status === 200,
  )
  await cluster.pass(5_000)

  const ends: number[] = []
  const leaders: number[] = []
  for (const index of [0, 1, 2]) leaders.push(await cluster.write(1, 'orders', index))
  // The next writes are acknowledged, but a backup would lack them until they are committed.
  const { topicId } = (await cluster.done(cluster.clientOf(1).call('Metadata', 12, ORDERS_METADATA)))
    .topics[0]!
  const slowCommits = vi.spyOn(ReplicationTransport.prototype, 'canCommit')
  onTestFinished(() => slowCommits.mockRestore())
  slowCommits.mockImplementation((replica) => replica.topicId !== topicId)
  for (const [index, id] of leaders.entries())
    ends.push(
      (await cluster.done(produce(cluster.clientOf(id), 'orders', batchOf(['v']), { index, acks: 1 })))
        .baseOffset + 1,
    )
  expect((await http(2, FENCE, REASON)).status).toBe(503)
  const { calls, contexts } = slowCommits.mock
  slowCommits.mockRestore()
  for (const [index, transport] of (contexts as ReplicationTransport[]).entries()) {
    transport.pauseCommits()
    transport.canCommit(calls[index]![0])
    transport.resumeCommits()
  }
  expect((await http(2, FENCE, REASON)).status).toBe(200)
  const { fenced, partitions } = JSON.parse((await http(3, 'POST /v1/backups/snapshots', {})).text)
  const ofOrders = partitions.filter(({ topic }: { topic: string }) => topic === 'orders')
  expect([fenced, ofOrders.map(({ end_offset }: { end_offset: number }) => end_offset)]).toEqual([true, ends])

  await cluster.stop(1)
  await cluster.pass(5_000)
  expect(await writeEverywhere()).toEqual(['POLICY_VIOLATION'])
  expect((await http(2, UNFENCE)).status).toBe(200)
  expect(await writeEverywhere()).toEqual(['NONE'])
})

it('succeeds while a broker is down, which cannot lead a partition until it has seen the fence', async () => {
  const cluster = new NetworkedCluster()
  onTestFinished(() => cluster.stop(...cluster.running.keys()))
  const joining = { ...HTTP, 'peer.join': 'h1:9192' }
  await cluster.done(cluster.start(1, 1, HTTP))
  await cluster.done(cluster.start(2, 2, joining))
  const { follower } = await startWithFollower(() => cluster.done(cluster.start(3, 3, joining)))
  await cluster.eventually(async () => (await cluster.voters(1)).length === 3)
  await cluster.createAndWrite(1, 'orders', 12, 3)
  const brokerOf = (id: number) => cluster.running.get(id)!.broker
  const links = ['h1', 'h2'].flatMap((host): [string, string][] => [
    [host, 'h3'],
    ['h3', host],
  ])
  follower.pause()
  for (const link of links) cluster.network.block(...link)
  expect((await slowly(cluster.environment, request(brokerOf(1), FENCE, REASON), 1)).status).toBe(200)
  expect(brokerOf(1).broker.writeFence.fence).toMatchObject({ isConfirmed: true, excludedBrokers: [3] })

  for (const link of links) cluster.network.unblock(...link)
  await cluster.pass(3_000)
  await cluster.stop(1)
  await cluster.pass(6_000)
  for (let index = 0; index < 12; index++)
    expect(
      (await cluster.done(produce(cluster.clientOf(3), 'orders', batchOf(['v']), { index }))).errorCode,
    ).toBe(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
  follower.resume()
  await cluster.eventually(async () => brokerOf(2).broker.writeFence.fence!.excludedBrokers.length === 0)
  await cluster.eventually(
    async () => !('rejected' in (await brokerOf(2).broker.clusterSnapshots.take({ isPartial: false }))),
  )
})
