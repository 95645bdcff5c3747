import { describe, expect, it, onTestFinished } from 'vitest'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { openNegotiated } from '../../../src/kafka-client/connection/version-negotiation.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { TransactionalProducer } from '../../../src/kafka-client/produce/transactional-producer.ts'
import { batchBytes, batchNextOffset, batchRecordCount } from '../../../src/protocol/record-batch.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'
import { batchesOf } from '../../support/fixtures/mirror-control.ts'

const PROMOTE = 'promote l --quiet-period 0s'
const failure = (message: RegExp) => ({ exitCode: 1, text: expect.stringMatching(message) })
const success = (message: RegExp) => ({ exitCode: 0, text: expect.stringMatching(message) })
const FAST_CLEANER = { 'log.cleaner.backoff.ms': '20' }
const EAGER = { 'segment.ms': '1', 'min.cleanable.dirty.ratio': '0' }

/** The fields of the source's requests and responses that the tests read or change. */
interface Exchange {
  readonly api: string
  readonly request: {
    replicaId?: number
    maxWaitMs?: number
    topics?: { partitions?: { fetchOffset: number }[] }[]
  }
  readonly response: {
    topics: { name: string; partitions: { offset: number; replicaNodes: number[] }[] }[]
    responses: { partitions: { records: Buffer }[] }[]
  }
}

/** Starts a source with five batches in `orders`, and its mirror. `intercept` sees every response that the mirror gets. */
async function startPair(configs: Record<string, string> = {}, intercept = (_: Exchange): unknown => null) {
  const openSourceConnection: typeof openNegotiated = async (...args) => {
    const connection = await openNegotiated(...args)
    const send = connection.request.bind(connection)
    connection.request = async (api, request, ...rest) => {
      const response = await send(api, request, ...rest)
      await intercept({ api, request, response } as unknown as Exchange)
      return response
    }
    return connection
  }
  const [a, b] = await Promise.all([
    LinkedCluster.start({ settings: FAST_CLEANER }),
    LinkedCluster.start({ settings: FAST_CLEANER, dependencies: { openSourceConnection } }),
  ])
  await a.create('orders', 0, { ...EAGER, ...configs })
  for (let count = 0; count < 5; count++) await a.produce('orders')
  await b.mirror(a)
  return [a, b] as const
}

const isComparisonRead = ({ api, request }: Exchange) => api === 'Fetch' && request.maxWaitMs === 0

async function firstOffsetOf({ api }: LinkedCluster): Promise<number> {
  const { log } = api.brokers[0]!.broker.mirrors.dependencies.registry.get('orders', 0)!
  const batches = await batchesOf(log)
  return batchNextOffset(batches.find((batch) => batchRecordCount(batch, 0) > 0)!, 0) - 1
}

/** Lets the local cleaner remove records from the middle of a log, of which no link learns. */
async function loseRecords(cluster: LinkedCluster, roll: () => Promise<unknown> = async () => {}) {
  const setPolicy = (value: string) =>
    alterConfigs(cluster.kafka, { kind: 'topic', name: 'orders' }, new Map([['cleanup.policy', value]]))
  await setPolicy('compact')
  await eventually(async () => {
    await roll()
    expect(await firstOffsetOf(cluster)).toBeGreaterThan(0)
  })
  await setPolicy('delete')
}

async function damageMirror(mirror: LinkedCluster): Promise<void> {
  await mirror.link('pause l')
  await loseRecords(mirror)
  await mirror.link('resume l')
}

describe('link promote', () => {
  it('finds records that the mirror has lost, also after a successful link verify', async () => {
    const [, b] = await startPair()
    expect(await b.link('verify l')).toMatchObject(success(/compared 1 partition and 0 groups/))
    await damageMirror(b)
    await b.expectStatus({ state: 'mirroring' })
    expect(await b.link(PROMOTE)).toMatchObject(failure(/lacks the record at offset 0.*--copy-again/s))
    expect(await b.link('repair l --copy-again')).toMatchObject({ exitCode: 0 })
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    expect(await firstOffsetOf(b)).toBe(0)
  })

  it('reads only the records that link verify has not covered', async () => {
    let offsets: number[] = []
    const [a, b] = await startPair({}, (exchange) => {
      if (isComparisonRead(exchange)) offsets.push(exchange.request.topics![0]!.partitions![0]!.fetchOffset)
    })
    for (let count = 0; count < 2; count++) {
      offsets = []
      await b.link('verify l')
      expect(offsets[0]).toBe(0)
    }
    await a.produce('orders', 3)
    await b.link('alter l --throttle 50MB')
    offsets = []
    expect(await b.link(PROMOTE)).toMatchObject({ exitCode: 0 })
    expect(Math.min(...offsets)).toBe(5)
  })

  it('does not wait for the throttle of an abandoned link verify', async () => {
    const [a, b] = await startPair({ 'segment.ms': '604800000' })
    const producer = new Producer(a.kafka, {})
    for (let count = 0; count < 3; count++) await producer.send('orders', { value: Buffer.alloc(100_000) })
    await producer.close()
    await b.api.call('POST', '/v1/links/l/verify', { max_age_ms: 600_000, bytes_per_second_max: 1_000 })
    expect(await b.link(`${PROMOTE} --timeout 5s`)).toEqual(success(/promoted/))
  })

  it("does not wait for the link's throttle", async () => {
    const [a, b] = await startPair({ 'segment.ms': '604800000' })
    const producer = new Producer(a.kafka, {})
    for (let count = 0; count < 3; count++) await producer.send('orders', { value: Buffer.alloc(100_000) })
    await producer.close()
    // The copy fetches its last batch again, which must not use up the throttle.
    await a.produce('orders')
    await b.expectStatus({ mirror_topics: [{ partitions: [{ end_offset: 9 }] }] })
    await b.link('alter l --throttle 2KB')
    expect(await b.link(`${PROMOTE} --timeout 20s`)).toEqual(success(/promoted/))
  })

  it('names an accepted gap, and so does a later link verify', async () => {
    const [, b] = await startPair()
    await damageMirror(b)
    expect(await b.link('verify l')).toMatchObject(failure(/lacks the record at offset 0.*--accept-gap/s))
    expect(await b.link('repair l --accept-gap')).toMatchObject({ exitCode: 0 })
    await b.link('alter l --throttle 50MB')
    for (const command of [PROMOTE, 'verify l'])
      expect(await b.link(command)).toMatchObject(success(/warning: .* accepted gaps from offset 0 to/))
  })
})

describe('a source that is not quiet', () => {
  it('has a partition below min.insync.replicas', async () => {
    let isShrunk = false
    const [a, b] = await startPair({}, ({ api, response }) => {
      if (api === 'Metadata' && isShrunk) response.topics[0]?.partitions[0]?.replicaNodes.push(7)
    })
    isShrunk = true
    expect(await b.link(`${PROMOTE} --dry-run`)).toMatchObject({ exitCode: 0 })
    await alterConfigs(a.kafka, { kind: 'topic', name: 'orders' }, new Map([['min.insync.replicas', '2']]))
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/fewer in-sync replicas/))
    expect(await b.link('failover l')).toMatchObject(success(/lost an unknown amount of records/))
  })

  it('has records beyond its high watermark', async () => {
    const [, b] = await startPair({}, ({ api, request, response }) => {
      if (api === 'ListOffsets' && request.replicaId === -2) response.topics[0]!.partitions[0]!.offset++
    })
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/still writing to partition 0/))
  })

  it('was replaced by its standby', async () => {
    const [a, b] = await startPair()
    const { clusterId } = a.api.brokers[0]!.broker.mirrors.dependencies.metadata.image
    await a.api.call('PUT', '/v1/backups/fence', { cluster_id: clusterId, reason: 'failover' })
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/a standby has replaced/))
    expect(await b.link('failover l')).toMatchObject(success(/lost an unknown amount of records/))
  })

  it('has continued after an earlier promotion of the link', async () => {
    const [a, b] = await startPair()
    await b.link(PROMOTE)
    await a.produce('orders')
    expect(await b.link('alter l --attach')).toMatchObject(failure(/was promoted/))
  })

  it('has become a mirror itself', async () => {
    const [[a, b], c] = await Promise.all([startPair(), LinkedCluster.start()])
    await c.mirror(a)
    await c.link(PROMOTE)
    await a.mirror(c, '--topics orders --attach')
    await a.link('pause l')
    await c.produce('orders')
    expect(await b.link(`${PROMOTE} --timeout 0s`)).toMatchObject(failure(/is itself a mirror/))
    expect(await b.link('failover l')).toMatchObject(success(/lost an unknown amount of records/))
  })
})

describe('link verify', () => {
  it('compares group offsets', async () => {
    const [a, b] = await startPair()
    await a.commit('billing', 'orders', 3)
    expect(await b.link('verify l')).toMatchObject(success(/1 partition and 1 group/))
    await b.commit('billing', 'orders', 4)
    expect(await b.link('verify l')).toMatchObject(failure(/orders \[0\] is 4, and 3 at the source/))
  })

  it('does not succeed without covering every topic that the link selects', async () => {
    const [a, b] = await startPair()
    expect(await b.link('verify l --topics other')).toMatchObject({ exitCode: 3 })
    await b.link('pause l')
    expect(await b.link('verify l')).toMatchObject(failure(/paused/))
    await a.create('late', 1)
    await b.link('failover l')
    expect(await b.link('verify l')).toMatchObject(
      failure(/topic late: this cluster has only 0 of its 1 partitions/),
    )
    expect(await b.link('verify l --topics orders')).toMatchObject({ exitCode: 0 })
  })

  it('fails for lost records that follow an open transaction', async () => {
    const [a, b] = await startPair()
    const transaction = await TransactionalProducer.open(a.kafka, 't', 60_000)
    await transaction.send('orders', { value: Buffer.from('x') })
    await a.produce('orders')
    await b.link('failover l')
    expect(await b.link('verify l')).toMatchObject(failure(/offset 5, but the source ends at 7/))
  })

  it('keeps to its throttle, and reports its progress', async () => {
    const [a, b] = await startPair({ 'segment.ms': '604800000' })
    const producer = new Producer(a.kafka, {})
    for (let count = 0; count < 3; count++) await producer.send('orders', { value: Buffer.alloc(100_000) })
    await producer.close()
    const body = { max_age_ms: 600_000, bytes_per_second_max: 1_000 }
    const progress = { is_complete: false, offsets_left: expect.toSatisfy((count) => count > 0) }
    expect((await b.api.call('POST', '/v1/links/l/verify', body)).body).toMatchObject(progress)
    // A new command replaces the comparison.
    expect(await b.link('verify l')).toMatchObject({ exitCode: 0 })
  })

  it('allows for an erasure that begins during the comparison', async () => {
    let isReading = false
    let isErased = false
    const [, b] = await startPair({}, (exchange) => {
      if (!isComparisonRead(exchange)) return
      isReading = true
      return eventually(async () => expect(isErased).toBe(true))
    })
    const verifying = b.link('verify l')
    await eventually(async () => expect(isReading).toBe(true))
    await b.api.call('POST', '/v1/erasures', { confirm: true, keys: ['k'] })
    const { log } = b.api.brokers[0]!.broker.mirrors.dependencies.registry.get('orders', 0)!
    await eventually(async () => expect(batchRecordCount((await batchesOf(log))[0]!, 0)).toBe(0))
    isErased = true
    expect(await verifying).toMatchObject(success(/compared 1 partition/))
  })

  it('ends while the copy needs only half of the throttle', async () => {
    const [a, b] = await startPair({ 'segment.ms': '604800000' })
    await b.link('alter l --throttle 100KB')
    const producer = new Producer(a.kafka, {})
    const send = () => producer.send('orders', { value: Buffer.alloc(28_000) })
    await send()
    const timer = setInterval(send, 550)
    onTestFinished(() => {
      clearInterval(timer)
      return producer.close()
    })
    await b.expectStatus({ state: 'mirroring', lag_records: 0 })
    await eventually(async () => {
      const { body } = await b.api.call('POST', '/v1/links/l/verify', { max_age_ms: 600_000 })
      expect(body).toMatchObject({ is_complete: true })
    })
  })

  it('finds a record that the source returns differently', async () => {
    let isSwapped = false
    const [a, b] = await startPair({}, (exchange) => {
      if (!isSwapped || !isComparisonRead(exchange)) return
      const partition = exchange.response.responses[0]!.partitions[0]!
      // The CRC does not cover the base offset.
      if (exchange.request.topics![0]!.partitions![0]!.fetchOffset === 0)
        partition.records = Buffer.concat([Buffer.alloc(8), other.subarray(8, batchBytes(other, 0))])
    })
    await b.create('other', 1)
    const { log } = b.api.brokers[0]!.broker.mirrors.dependencies.registry.get('other', 0)!
    const other = (await batchesOf(log))[0]!
    await a.produce('orders')
    isSwapped = true
    expect(await b.link('verify l')).toMatchObject(failure(/another record at offset 0/))
    expect(await b.link('repair l --accept-gap')).toMatchObject(failure(/nothing was changed/))
  })
})

describe('link verify after a promotion', () => {
  it('allows for new records, retention and erasure on both sides, and finds a lost record', async () => {
    const [a, b] = await startPair()
    await a.commit('billing', 'orders', 3)
    await b.link(PROMOTE)
    await b.produce('orders', 2)
    await b.commit('billing', 'orders', 7)
    expect(await b.link('verify l')).toEqual(success(/^verified link l: compared 1 partition and 1 group/m))
    await loseRecords(b, () => b.produce('orders'))
    expect(await b.link('verify l')).toMatchObject(failure(/lacks the record at offset 0/))
    const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 5 }] }]
    await a.kafka.sendToAny('DeleteRecords', { timeoutMs: 5_000, topics })
    expect(await b.link('verify l')).toMatchObject({ exitCode: 0 })
    await a.produce('orders')
    expect(await b.link('verify l')).toMatchObject(
      failure(/switch was at offset 5, but the source ends at 6/),
    )
  })

  it('does not succeed for a topic that was never mirrored, and was created here', async () => {
    const [a, b] = await startPair()
    await b.link('pause l')
    await a.create('late', 3)
    await b.link('failover l')
    await b.create('late', 1)
    expect(await b.link('verify l')).toMatchObject({ exitCode: 1 })
  })

  it('compares a mirror that the patterns no longer selected at the switch', async () => {
    const [a, b] = await startPair()
    await a.create('other', 1)
    await eventually(async () => expect(await b.topics()).toContain('other'))
    await b.link('alter l --exclude orders')
    await damageMirror(b)
    await b.link('failover l')
    expect(await b.link('verify l')).toMatchObject(failure(/topic orders: .* lacks the record at offset 0/))
  })

  it('names a promoted topic that the source no longer shows', async () => {
    let isHidden = false
    const [a, b] = await startPair({}, ({ api, response }) => {
      if (api === 'Metadata' && isHidden)
        response.topics = response.topics.filter(({ name }) => name !== 'orders')
    })
    await a.create('other', 1)
    await eventually(async () => expect(await b.topics()).toContain('other'))
    await b.link(PROMOTE)
    // Kafka leaves out the topics that the user may not describe.
    isHidden = true
    expect(await b.link('verify l')).toMatchObject(failure(/topic orders: it was not compared/))
    expect(await b.link('verify l --topics orders,other')).toMatchObject(failure(/topic orders/))
  })

  it.each([0, 1])('allows for compaction and erasure in cluster %i', async (index) => {
    for (const policy of ['compact', 'delete']) {
      const pair = await startPair({ 'cleanup.policy': policy })
      const cluster = pair[index]!
      await pair[1].link(PROMOTE)
      if (policy === 'delete') await cluster.api.call('POST', '/v1/erasures', { confirm: true, keys: ['k'] })
      await eventually(async () => {
        await cluster.produce('orders')
        expect(await firstOffsetOf(cluster)).toBeGreaterThan(4)
      })
      // The source can only be compacted by writing to it, and those records are the only difference.
      const onlyLaterRecords = failure(/its later records(; [^;]* can explain)?\n.*found 1 error/)
      expect(await pair[1].link('verify l')).toMatchObject(index === 0 ? onlyLaterRecords : { exitCode: 0 })
    }
  })
})
