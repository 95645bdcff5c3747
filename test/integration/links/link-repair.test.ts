import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { readByteSource } from '../../../src/base/byte-source.ts'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ReplicaEraser } from '../../../src/broker/erasure/replica-eraser.ts'
import { erasuresOf, removeErasure } from '../../../src/broker/erasure/stored-erasure.ts'
import { MirrorPartition } from '../../../src/broker/mirror/fetch/mirror-partition.ts'
import { MirrorStopped } from '../../../src/broker/mirror/fetch/mirror-steps.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { deleteGroup } from '../../../src/kafka-client/admin/group-admin.ts'
import { deleteTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { fetchRequest } from '../../../src/kafka-client/consume/fetch-request.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { FaultyStore } from '../../support/fakes/faulty-store.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { TIERED } from '../../support/fixtures/archive-fixture.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { batchesOf } from '../../support/fixtures/mirror-control.ts'

const PROMOTE = 'promote l --quiet-period 0s'
const failure = (message: RegExp) => ({ exitCode: 1, text: expect.stringMatching(message) })
const success = (message: RegExp) => ({ exitCode: 0, text: expect.stringMatching(message) })
const brokerOf = ({ api }: LinkedCluster) => api.brokers[0]!.broker
const metricsOf = async ({ api }: LinkedCluster) => (await fetch(`${api.httpUrl}/metrics`)).text()

/** Starts a source with five records in `orders`, and its mirror. */
async function startPair(configs: Record<string, string> = {}) {
  const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start()])
  await a.create('orders', 5, configs)
  await b.mirror(a)
  return [a, b] as const
}

async function deleteRecords({ kafka }: LinkedCluster, offset: number): Promise<void> {
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset }] }]
  await kafka.sendToAny('DeleteRecords', { timeoutMs: 5_000, topics })
}

describe('link repair', () => {
  it('accepts a gap, counts it, and changes nothing in a healthy link', async () => {
    const [a, b] = await startPair()
    expect(await b.link('repair l --accept-gap')).toMatchObject(failure(/nothing was changed/))
    expect(await b.link('repair l --copy-again')).toMatchObject(failure(/nothing was changed/))
    expect(await b.link('repair l --topics orders --partitions 1 --copy-again')).toMatchObject({
      exitCode: 3,
    })
    await b.link('pause l')
    expect(await b.link('repair l --topics orders --partitions 0 --copy-again')).toMatchObject(
      failure(/while it is paused/),
    )
    for (const count of [3, 1]) await a.produce('orders', count)
    await deleteRecords(a, 8)
    await b.link('resume l')
    await b.expectStatus({ state: 'stopped' })
    expect(await b.link('show l')).toMatchObject(
      success(/millrace link repair l --topics orders --partitions 0 --copy-again/),
    )
    expect(await b.link('repair l --accept-gap')).toMatchObject(success(/accepted the gap in orders \[0\]/))
    await b.expectStatus({
      mirror_topics: [{ partitions: [{ end_offset: 9, skipped_records: 3, is_verified: true }] }],
    })
    expect(await metricsOf(b)).toContain('millrace_mirror_skipped_records_total{link="l"} 3')
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  })

  it.each([
    ['has deleted the topic', 'delete', /does not have/],
    ['has created the topic again', 'create', /does not have/],
    ['is down', 'stop', /source/],
  ])('keeps the records of a stopped partition if the source %s', async (_, event, message) => {
    const [a, b] = await startPair()
    await b.link('pause l')
    await a.produce('orders', 2)
    await deleteRecords(a, 7)
    await b.link('resume l')
    await b.expectStatus({ state: 'stopped' })
    await (event === 'stop' ? a.api.stop() : deleteTopic(a.kafka, 'orders'))
    if (event === 'create') await a.create('orders')
    expect(await b.link('repair l --copy-again')).toMatchObject(failure(message))
    expect(brokerOf(b).mirrors.dependencies.registry.get('orders', 0)!.log.endOffset).toBe(5)
  })

  it('copies a tiered partition again, which its archive and its backups follow', async () => {
    const settings = { 'remote.storage.url': '/archive', 'log.retention.check.interval.ms': '50' }
    const { logger, lines } = recordingLogger('info')
    const dependencies = { archiveStore: new FaultyStore(), logger }
    const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start({ settings, dependencies })])
    await a.create('orders', 1, { 'segment.ms': '1' })
    await b.mirror(a)
    await alterConfigs(b.kafka, { kind: 'topic', name: 'orders' }, new Map(Object.entries(TIERED)))
    const partitionOf = () => brokerOf(b).mirrors.dependencies.registry.get('orders', 0)!
    const expectArchived = (count: number) =>
      eventually(async () => {
        expect([partitionOf().startOffset, partitionOf().log.startOffset]).toEqual([0, count])
        const offsets: number[] = []
        while (offsets.length < count) {
          const read = await partitionOf().readWithTimeout(offsets.length, 1, 'committed')
          offsets.push(decodeRecords(await readByteSource(read.source))[0]!.offset)
        }
        expect(offsets).toEqual([...offsets.keys()])
      })
    for (let count = 0; count < 3; count++) await a.produce('orders')
    await expectArchived(4)
    const backups = new MemoryBackups()
    await backups.takeFrom(b.api.brokers[0]!)
    const previous = partitionOf()
    expect(await b.link('repair l --topics orders --partitions 0 --copy-again')).toMatchObject({
      exitCode: 0,
    })
    await a.produce('orders')
    await expectArchived(5)
    expect(partitionOf()).not.toBe(previous)
    expect(lines.join()).not.toContain('found damage')
    expect((await backups.takeFrom(b.api.brokers[0]!)).partitions).toContainEqual(
      expect.objectContaining({ topic: 'orders', endOffset: 5 }),
    )
    await backups.restore()
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  })

  it('promotes no mirror whose archive has lost an object since the comparison', async () => {
    const settings = { 'remote.storage.url': '/archive', 'log.retention.check.interval.ms': '50' }
    const archiveStore = new FaultyStore()
    const [a, b] = await Promise.all([
      LinkedCluster.start(),
      LinkedCluster.start({ settings, dependencies: { archiveStore } }),
    ])
    await a.create('orders', 1, { 'segment.ms': '1' })
    await b.mirror(a)
    await alterConfigs(b.kafka, { kind: 'topic', name: 'orders' }, new Map(Object.entries(TIERED)))
    const { registry } = brokerOf(b).mirrors.dependencies
    for (const count of [1, 2, 3]) {
      await eventually(async () => expect(registry.get('orders', 0)!.log.startOffset).toBe(count))
      if (count < 3) await a.produce('orders')
    }
    expect(await b.link('verify l')).toMatchObject({ exitCode: 0 })
    const key = (await archiveStore.recordKeys())[1]!
    const content = await archiveStore.take(key)
    const missing = failure(/could not be compared with the source: .* has no object with these offsets/)
    expect(await b.link(`${PROMOTE} --timeout 1s`)).toMatchObject(missing)
    expect(await b.link('verify l')).toMatchObject(missing)
    await archiveStore.direct.put(key, [content])
    expect(await b.link('verify l')).toMatchObject({ exitCode: 0 })
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  })

  it('erases the records that it copies while the source is still erasing them', async () => {
    const [a, b] = await startPair()
    await b.link('pause l')
    for (const count of [3, 1]) await a.produce('orders', count)
    await deleteRecords(a, 8)
    await b.link('resume l')
    await b.expectStatus({ state: 'stopped' })
    const stalled = vi.spyOn(ReplicaEraser.prototype, 'run').mockResolvedValue()
    onTestFinished(() => stalled.mockRestore())
    const erasures = await brokerOf(a).erasures.load()
    const topic = erasures.context.metadata.image.topics.get('orders')!
    await erasures.submit(await erasures.prepare([topic], [Buffer.from('k')]), 'User:test')
    const { metadata, registry } = brokerOf(b).mirrors.dependencies
    await eventually(async () => expect(erasuresOf(metadata.image)).toHaveLength(1))
    await b.expectStatus({ state: 'stopped' })
    expect(await b.link('repair l --topics orders --partitions 0 --copy-again')).toMatchObject({
      exitCode: 0,
    })
    await b.expectStatus({ mirror_topics: [{ partitions: [{ end_offset: 9, is_verified: true }] }] })
    expect(Buffer.concat(await batchesOf(registry.get('orders', 0)!.log)).includes(a.address)).toBe(false)
  })

  it('copies a later record with an erased key, whose offset a deleted topic of that name had', async () => {
    const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start()])
    await b.create('orders', 5)
    const erasures = await brokerOf(b).erasures.load()
    const { metadata, registry } = erasures.context
    await erasures.submit(
      await erasures.prepare([metadata.image.topics.get('orders')!], [Buffer.from('k')]),
      'User:test',
    )
    await eventually(async () => expect(erasuresOf(metadata.image, true)).toEqual([]))
    await deleteTopic(b.kafka, 'orders')
    await a.create('orders', 5)
    await b.mirror(a)
    await b.expectStatus({ mirror_topics: [{ partitions: [{ end_offset: 5 }] }] })
    expect(Buffer.concat(await batchesOf(registry.get('orders', 0)!.log)).includes(a.address)).toBe(true)
  })

  it('never brings back a record that was erased only in the mirror', async () => {
    const [a, b] = await startPair()
    const erasures = await brokerOf(b).erasures.load()
    const { metadata, registry } = erasures.context
    const erasure = await erasures.prepare([metadata.image.topics.get('orders')!], [Buffer.from('k')])
    await erasures.submit(erasure, 'User:test')
    await eventually(async () => expect(erasuresOf(metadata.image, true)).toEqual([]))
    const expectCopied = async (isErased: boolean) => {
      await b.expectStatus({ mirror_topics: [{ partitions: [{ end_offset: 5, is_verified: true }] }] })
      expect(Buffer.concat(await batchesOf(registry.get('orders', 0)!.log)).includes(a.address)).toBe(
        !isErased,
      )
    }
    const copyAgain = 'repair l --topics orders --partitions 0 --copy-again'
    expect(await b.link(copyAgain)).toMatchObject(success(/copying orders \[0\] again/))
    await expectCopied(true)
    await deleteTopic(b.kafka, 'orders')
    await expectCopied(true)
    await removeErasure(metadata, erasure.id)
    expect(await b.link(copyAgain)).toMatchObject(failure(/could undo an erasure/))
    await deleteTopic(b.kafka, 'orders')
    await b.expectProblem('orders', /could undo an erasure/)
    expect(await b.link('repair l --topics orders --copy-again --erased-at-source')).toMatchObject({
      exitCode: 0,
    })
    await expectCopied(false)
  })
})

describe('the readers of a partition that is copied again', () => {
  const copyAgain = async (mirror: LinkedCluster) =>
    expect(await mirror.link('repair l --topics orders --partitions 0 --copy-again')).toMatchObject({
      exitCode: 0,
    })
  const expectEnd = (mirror: LinkedCluster, offset: number) =>
    mirror.expectStatus({ mirror_topics: [{ partitions: [{ end_offset: offset }] }] })

  it('continue in their fetch session', async () => {
    const [a, b] = await startPair()
    const limits = {
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes: 1e6,
      partitionBytesMax: 1e6,
      isolationLevel: 1,
    } as const
    const request = fetchRequest([{ topic: 'orders', topicId: ZERO_UUID, partition: 0, offset: 5 }], limits)
    const send = (fields: object) =>
      b.kafka.sendToNode(1, 'Fetch', { ...request, ...fields }, { versionMax: 12 })
    const { sessionId } = await send({ sessionEpoch: 0 })
    const waiting = send({ sessionId, sessionEpoch: 1, topics: [], maxWaitMs: 60_000 })
    await copyAgain(b)
    await a.produce('orders')
    await Promise.all([waiting, expectEnd(b, 6)])
    const { responses } = await send({ sessionId, sessionEpoch: 2, topics: [] })
    expect(decodeRecords(responses[0]!.partitions[0]!.records as Buffer)).toMatchObject([{ offset: 5 }])
  })

  it('get each record once through a webhook', async () => {
    const settings = { 'egress.allowed.networks': '127.0.0.0/8' }
    const [a, b] = await Promise.all([
      LinkedCluster.start(),
      LinkedCluster.start({ settings, services: [webhooks] }),
    ])
    const receiver = await WebhookReceiver.open()
    onTestFinished(() => receiver.close())
    await a.create('orders', 5)
    await b.mirror(a)
    await b.api.call('PUT', '/v1/webhooks/w', {
      url: receiver.url,
      topics: ['orders'],
      starts_at: 'earliest',
    })
    await receiver.waitForRequests('/', 5)
    await copyAgain(b)
    await a.produce('orders')
    const requests = await receiver.waitForRequests('/', 6)
    expect(new Set(requests.map(({ headers }) => headers['webhook-id'])).size).toBe(6)
  })

  async function startWithWebhook() {
    const settings = { 'egress.allowed.networks': '127.0.0.0/8' }
    const [a, b] = await Promise.all([
      LinkedCluster.start(),
      LinkedCluster.start({ settings, services: [webhooks] }),
    ])
    const receiver = await WebhookReceiver.open()
    onTestFinished(() => receiver.close())
    const addWebhook = (start: string) =>
      b.api.call('PUT', '/v1/webhooks/w', { url: receiver.url, topics: ['orders'], starts_at: start })
    await a.create('orders')
    const producer = new Producer(a.kafka, {})
    await producer
      .send('orders', { key: null, value: Buffer.alloc(200_000, 'a') })
      .finally(() => producer.close())
    await a.produce('orders', 4)
    await b.mirror(a)
    await addWebhook('earliest')
    await receiver.waitForRequests('/', 5)
    return { a, b, receiver, addWebhook }
  }

  it.each(['topic', 'webhook'])(
    'include no webhook after a divergence: the operator deletes the %s',
    async (deleted) => {
      const { b, receiver, addWebhook } = await startWithWebhook()
      const spy = vi
        .spyOn(MirrorPartition.prototype, 'receive')
        .mockRejectedValueOnce(new MirrorStopped('diverged', 'the source has other records'))
      onTestFinished(() => spy.mockRestore())
      await b.expectStatus({ state: 'stopped' })
      expect(await b.link('repair l --copy-again')).toMatchObject(failure(/webhooks would skip/))
      await expectEnd(b, 5)
      if (deleted === 'topic') await deleteTopic(b.kafka, 'orders')
      else {
        await b.api.call('DELETE', '/v1/webhooks/w')
        expect(await b.link('repair l --copy-again')).toMatchObject(success(/keep their offsets/))
        await expectEnd(b, 5)
        await addWebhook('earliest')
      }
      await receiver.waitForRequests('/', 10)
    },
  )

  it('get a warning from a failover that reuses their offsets', async () => {
    const { a, b, receiver, addWebhook } = await startWithWebhook()
    // The first batch uses up the throttle.
    await b.link('update l --throttle 10KB')
    await b.expectStatus({ state: 'mirroring' })
    await copyAgain(b)
    await expectEnd(b, 1)
    await a.api.stop()
    expect(await b.link('failover l')).toMatchObject(success(/beyond offset 1 would skip new records/))
    await b.api.call('DELETE', '/v1/webhooks/w')
    await addWebhook('latest')
    await b.produce('orders')
    await receiver.waitForRequests('/', 6)
  })

  it('count the local records that reuse offsets after a failover', async () => {
    const [a, b] = await Promise.all([
      LinkedCluster.start({ services: [counterService] }),
      LinkedCluster.start({ services: [counterService] }),
    ])
    const increment = async ({ kafka }: LinkedCluster, padding = 0) => {
      const producer = new Producer(kafka, {})
      const headers = [{ key: 'padding', value: Buffer.alloc(padding) }]
      await producer.send('orders', { key: Buffer.from('k'), value: Buffer.from('1'), headers })
      await producer.close()
    }
    const count = async () => (await b.api.call('GET', '/v1/counters/orders/k?mode=exact')).body
    await a.create('orders', 0, { 'counter.enable': 'true' })
    for (const padding of [500_000, 0, 0, 0]) await increment(a, padding)
    await b.mirror(a)
    await eventually(async () => expect(await count()).toMatchObject({ value: '4' }))
    // The first batch uses up the throttle.
    await b.link('update l --throttle 10KB')
    await b.expectStatus({ state: 'mirroring' })
    await copyAgain(b)
    await expectEnd(b, 1)
    await a.api.stop()
    expect(await b.link('failover l')).toMatchObject({ exitCode: 0 })
    await increment(b)
    expect(await count()).toMatchObject({ value: '5' })
  })
})

describe('a planned promotion', () => {
  it('can be checked while the source is in use, and changes nothing then', async () => {
    const [a, b] = await startPair()
    await a.commit('g', 'orders', 1)
    await b.expectOffsets('g', { orders: 1 })
    await a.produce('orders')
    expect(await b.link('promote l --dry-run')).toMatchObject(success(/can be promoted/))
    await b.commit('g', 'orders', 4)
    expect(await b.link('promote l --dry-run --timeout 0s')).toMatchObject(failure(/group g: .* ahead/))
    await b.expectStatus({ state: 'mirroring' })
  })

  it('is refused while a local group is ahead, and deletes the copies of deleted offsets', async () => {
    const [a, b] = await startPair()
    for (const group of ['billing', 'deleted']) await a.commit(group, 'orders', 1)
    await b.expectOffsets('deleted', { orders: 1 })
    await b.commit('billing', 'orders', 4)
    await b.commit('local', 'orders', 2)
    await deleteGroup(a.kafka, 'deleted')
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(
      failure(/group billing: .* ahead .*orders \[0\] at 4/),
    )
    await b.link('update l --exclude-groups billing')
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    const offsets = await Promise.all(['billing', 'deleted', 'local'].map((group) => b.offsets(group)))
    expect(offsets).toEqual([{ orders: 4 }, {}, { orders: 2 }])
  })

  it('is refused if this cluster has deleted records that the source still has', async () => {
    const [a, b] = await startPair()
    await b.link(PROMOTE)
    await deleteRecords(a, 2)
    await a.mirror(b, '--topics orders --attach')
    expect(await a.link(`${PROMOTE} --timeout 0s`)).toMatchObject(
      failure(/deleted offsets 0 to 1, which the source still has/),
    )
    expect(await a.link('repair l --accept-gap')).toMatchObject({ exitCode: 0 })
    expect(await a.link(PROMOTE)).toMatchObject({ exitCode: 0 })
  })
})

describe('a link', () => {
  it('reports that it has moved a local group, and hides its mark from clients', async () => {
    const [a, b] = await startPair()
    await b.commit('g', 'orders', 1)
    await a.commit('g', 'orders', 3)
    await b.expectProblem('g', /moved offsets that were committed in this cluster .* orders \[0\] at 1/)
    const topics = [{ name: 'orders', topicId: ZERO_UUID, partitionIndexes: [0] }]
    const response = await b.kafka.sendToCoordinator(
      { groupId: 'g' },
      'OffsetFetch',
      { groupId: 'g', topics },
      { versionMax: 7 },
    )
    expect(response.topics[0]!.partitions).toMatchObject([{ committedOffset: 3, committedLeaderEpoch: -1 }])
  })

  it('skips a group with a long ID, and copies the others', async () => {
    const [a, b] = await startPair()
    await a.commit('x'.repeat(1_001), 'orders', 1)
    await a.commit('g', 'orders', 2)
    await b.expectOffsets('g', { orders: 2 })
    await b.expectProblem('x'.repeat(600), /skipped/)
    expect(await b.link(PROMOTE)).toMatchObject(success(/skipped/))
  })

  it('copies a config to a topic that has stopped', async () => {
    const [a, b] = await startPair()
    await b.link('pause l')
    await a.produce('orders', 2)
    await deleteRecords(a, 7)
    await b.link('resume l')
    await b.expectStatus({ state: 'stopped' })
    await alterConfigs(
      a.kafka,
      { kind: 'topic', name: 'orders' },
      new Map([['max.message.bytes', '2000000']]),
    )
    await eventually(async () => expect(await b.configs('orders')).toHaveProperty(['max.message.bytes']))
  })

  it('reserves the names that it selects until it is promoted', async () => {
    const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start()])
    await a.create('orders', 1)
    await b.mirror(a, '--topics o* --exclude other')
    const request = (...names: string[]) =>
      b.kafka.sendToAny('Metadata', {
        topics: names.map((name) => ({ name, topicId: ZERO_UUID })),
        allowAutoTopicCreation: true,
      })
    await request('origins', 'other', 'local')
    expect(await b.topics()).toEqual(['local', 'orders', 'other'])
    await b.link(PROMOTE)
    await request('origins')
    expect(await b.topics()).toContain('origins')
  })

  it('names the topics that a pattern leaves out, and copies them if a pattern starts with __', async () => {
    const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start()])
    await a.create('__debezium-heartbeat.db', 1)
    await a.commit('g', '__debezium-heartbeat.db', 1)
    const { text } = await b.link(`check --from ${a.address} --topics *`)
    expect(text).toMatch(/warning: topic __debezium-heartbeat.db: it is not copied/)
    expect(text).not.toContain('__consumer_offsets')
    await b.mirror(a, '--topics *,__*')
    await b.expectStatus({ mirror_topics: [{ name: '__debezium-heartbeat.db' }] })
  })

  it('reports what a failover would lose, and never 0 for unknown', async () => {
    const [a, b] = await startPair()
    await eventually(async () =>
      expect(await metricsOf(b)).toMatch(/millrace_mirror_lag_seconds{link="l"} \d/),
    )
    await b.link('pause l')
    await a.produce('orders')
    const producedMs = performance.now()
    await b.expectStatus({ state: 'paused', lag_records: null })
    const elapsedMs = performance.now() - producedMs
    expect((await b.status()).lag_seconds! * 1_000).toBeGreaterThan(elapsedMs)
    expect(await b.link('show l')).toMatchObject(success(/a failover now loses up to \d+ s of records/))
    await deleteTopic(b.kafka, 'orders')
    expect(await b.link('show l')).toMatchObject(success(/loses an unknown amount/))
    expect(await metricsOf(b)).toContain('millrace_mirror_lag_seconds{link="l"} +Inf')
  })
})
