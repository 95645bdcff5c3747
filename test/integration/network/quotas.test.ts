import { afterEach, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { API_TABLE, encodeRequest } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
  type ProduceRequest,
} from '../../../src/protocol/generated/produce-fetch.ts'
import { defaultCreateTopicsRequestTopic } from '../../../src/protocol/generated/topics.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { Scrape } from '../../support/clients/metrics-scrape.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { advanceUntilSettled } from '../../support/runtime/wait.ts'

const { NONE, THROTTLING_QUOTA_EXCEEDED } = ERROR_CODES
const DEFAULT_CLIENT: { readonly entityType: string; readonly entityName: string | null } = {
  entityType: 'client-id',
  entityName: null,
}
/** Timing tolerance: the simulated clock keeps advancing during real I/O. */
const SLACK_MS = 200
/** The broker resource type of IncrementalAlterConfigs. An empty name means all brokers. */
const BROKER = 4

let cleanups: (() => Promise<unknown>)[] = []
afterEach(async () => {
  for (const cleanup of cleanups) await cleanup()
  cleanups = []
})

/** A broker on a simulated clock that advances while the test waits. */
class QuotaFixture {
  readonly environment = new ManualEnvironment({ wallMs: Date.now() })
  broker!: MemoryBroker

  static async start(settings: Readonly<Record<string, string>> = {}): Promise<QuotaFixture> {
    const fixture = new QuotaFixture()
    fixture.broker = await fixture.done(MemoryBroker.start(settings, { environment: fixture.environment }))
    cleanups.push(() => fixture.done(fixture.broker.stop()))
    return fixture
  }

  done<T>(work: Promise<T>): Promise<T> {
    return advanceUntilSettled(this.environment, work)
  }

  /** Returns the simulated milliseconds that `work` took. */
  async timed(work: Promise<unknown>): Promise<number> {
    const sinceMs = this.environment.monotonicMs()
    await this.done(work)
    return this.environment.monotonicMs() - sinceMs
  }

  /** Sets one quota over a separate, unthrottled connection. */
  async set(key: string, value: number | null, entity = DEFAULT_CLIENT): Promise<void> {
    const client = await this.broker.connect()
    const { entries } = await this.done(
      client.call('AlterClientQuotas', 1, alterQuotaRequest(key, value, entity)),
    )
    expect(entries[0]).toMatchObject({ errorCode: NONE })
    client.close()
  }

  async clientWithTopic(): Promise<WireClient> {
    const client = await this.broker.connect()
    await this.done(this.broker.createTopic(client, 't'))
    return client
  }
}

function alterQuotaRequest(key: string, value: number | null, entity = DEFAULT_CLIENT) {
  const ops = [{ key, value: value ?? 0, remove: value === null }]
  return { entries: [{ entity: [entity], ops }], validateOnly: false }
}

/** Builds a single-batch Produce request whose frame is exactly `frameBytes` long. */
function produceRequest(frameBytes: number, acks = -1): ProduceRequest {
  for (let length = 0; length < frameBytes; length++) {
    const records = batchOf(['x'.repeat(length)])
    const partitionData = [{ index: 0, records }]
    const request = {
      transactionalId: null,
      acks,
      timeoutMs: 30_000,
      topicData: [{ name: 't', topicId: ZERO_UUID, partitionData }],
    }
    const { byteLength } = encodeRequest(API_TABLE.Produce, 9, 0, 'wire-client', request)
    if (byteLength - 4 === frameBytes) return request
  }
  throw new Error(`no request has ${frameBytes} bytes`)
}

function fetchRequest(session: { readonly sessionId?: number; readonly sessionEpoch?: number } = {}) {
  const partition = { ...defaultFetchRequestTopicPartition(), partitionMaxBytes: 1 << 20 }
  const topics = [{ topic: 't', topicId: ZERO_UUID, partitions: [partition] }]
  return { ...defaultFetchRequest(), maxWaitMs: 0, minBytes: 1, ...session, topics }
}

describe('a producer over its quota', () => {
  it('gets an immediate response with the throttle time, and is then muted for that long', async () => {
    // 5 B/s over 100 windows of 1 s: a burst of 560 bytes is 60 too many, which take 12 s.
    const fixture = await QuotaFixture.start({ 'quota.window.num': '100' })
    const client = await fixture.clientWithTopic()
    await fixture.set('producer_byte_rate', 5)
    const sinceMs = fixture.environment.monotonicMs()
    const response = await fixture.done(client.call('Produce', 9, produceRequest(560)))
    expect(response.throttleTimeMs).toBe(12_000)
    expect(response.responses[0]!.partitionResponses[0]!.errorCode).toBe(NONE)
    expect(fixture.environment.monotonicMs() - sinceMs).toBeLessThan(SLACK_MS)
    const mutedMs = await fixture.timed(client.call('ApiVersions', 0, {} as never))
    expect(mutedMs).toBeGreaterThan(12_000 - SLACK_MS)
    expect(mutedMs).toBeLessThan(12_000 + SLACK_MS)
  })

  it('is muted only on connections that produce', async () => {
    const fixture = await QuotaFixture.start()
    const first = await fixture.clientWithTopic()
    const second = await fixture.broker.connect()
    await fixture.set('producer_byte_rate', 100)
    // The burst allowance is eleven 1 s windows.
    expect((await fixture.done(first.call('Produce', 9, produceRequest(1600)))).throttleTimeMs).toBe(5000)
    expect(await fixture.timed(second.call('ApiVersions', 0, {} as never))).toBeLessThan(SLACK_MS)
    const { throttleTimeMs } = await fixture.done(second.call('Produce', 9, produceRequest(200)))
    expect(throttleTimeMs).toBeGreaterThan(6500)
    expect(await fixture.timed(second.call('ApiVersions', 0, {} as never))).toBeGreaterThan(6000)
  })

  it('is also throttled with acks=0', async () => {
    const fixture = await QuotaFixture.start()
    const client = await fixture.clientWithTopic()
    await fixture.set('producer_byte_rate', 100)
    client.sendOneWay('Produce', 9, produceRequest(1300, 0))
    expect(await fixture.timed(client.call('ApiVersions', 0, {} as never))).toBeGreaterThan(2000 - SLACK_MS)
  })

  it('is no longer throttled after the quota is removed', async () => {
    const fixture = await QuotaFixture.start()
    const client = await fixture.clientWithTopic()
    await fixture.set('producer_byte_rate', 100)
    await fixture.set('producer_byte_rate', null)
    expect((await fixture.done(client.call('Produce', 9, produceRequest(5000)))).throttleTimeMs).toBe(0)
  })

  it('is still throttled after a restart, and appears in the metrics', async () => {
    const fixture = await QuotaFixture.start({ 'http.listener': '127.0.0.1:0' })
    await fixture.clientWithTopic()
    await fixture.set('producer_byte_rate', 100)
    await fixture.done(fixture.broker.restart())
    const client = await fixture.broker.connect()
    expect((await fixture.done(client.call('Produce', 9, produceRequest(1600)))).throttleTimeMs).toBe(5000)
    const scrape = await fixture.done(Scrape.of(fixture.broker.httpUrl))
    const labels = { quota: 'producer_byte_rate', user: '', client: 'wire-client' }
    expect(scrape.value('millrace_quota_throttles_total', labels)).toBe(1)
    expect(scrape.value('millrace_quota_throttle_seconds_total', labels)).toBe(5)
  })
})

describe('a consumer over its quota', () => {
  it('gets immediate empty responses while throttled, and keeps its fetch session', async () => {
    const fixture = await QuotaFixture.start()
    const client = await fixture.clientWithTopic()
    for (let count = 0; count < 3; count++)
      await fixture.done(client.call('Produce', 9, produceRequest(1000)))
    const bytesOf = ({ responses }: Awaited<ReturnType<typeof fetched>>) =>
      responses[0]?.partitions[0]?.records?.length ?? 0
    const fetched = (connection: WireClient, session = {}) =>
      fixture.done(connection.call('Fetch', 12, fetchRequest(session)))
    const other = await fixture.broker.connect()
    const opened = await fetched(other, { sessionId: 0, sessionEpoch: 0 })
    expect(opened.sessionId).not.toBe(0)

    await fixture.set('consumer_byte_rate', 50)
    // The first batch is returned in full, although it exceeds the burst allowance of 550 bytes.
    const first = await fetched(client)
    expect(bytesOf(first)).toBeGreaterThan(850)
    expect(bytesOf(first)).toBeLessThan(1000)
    const expectedThrottleMs = (bytesOf(first) - 550) * 20
    const sinceMs = fixture.environment.monotonicMs()

    // The connection is muted for at most a second at a time, to limit the delay of its other requests.
    expect(first.throttleTimeMs).toBe(1000)
    expect(await fixture.timed(client.call('ApiVersions', 0, {} as never))).toBeLessThan(1000 + SLACK_MS)
    let epoch = 1
    const next = () => fetched(other, { sessionId: opened.sessionId, sessionEpoch: epoch++ })
    let response = await next()
    for (; bytesOf(response) === 0; response = await next()) {
      expect(response).toMatchObject({ errorCode: NONE, sessionId: opened.sessionId, responses: [] })
      expect(response.throttleTimeMs).toBeGreaterThan(0)
    }
    expect(response.errorCode).toBe(NONE)
    expect(bytesOf(response)).toBeGreaterThan(850)
    expect(Math.abs(fixture.environment.monotonicMs() - sinceMs - expectedThrottleMs)).toBeLessThan(SLACK_MS)
  })

  it('does not open a fetch session with a throttled request', async () => {
    const fixture = await QuotaFixture.start()
    const client = await fixture.clientWithTopic()
    await fixture.done(client.call('Produce', 9, produceRequest(1000)))
    await fixture.set('consumer_byte_rate', 10)
    const other = await fixture.broker.connect()
    await fixture.done(client.call('Fetch', 12, fetchRequest()))
    const response = await fixture.done(
      other.call('Fetch', 12, fetchRequest({ sessionId: 0, sessionEpoch: 0 })),
    )
    expect(response).toMatchObject({ errorCode: NONE, sessionId: 0, responses: [] })
    expect(response.throttleTimeMs).toBeGreaterThan(0)
  })
})

describe('a client over its controller mutation quota', () => {
  const creation = (names: readonly string[]) => ({
    timeoutMs: 60_000,
    validateOnly: false,
    topics: names.map((name) => ({
      ...defaultCreateTopicsRequestTopic(),
      name,
      numPartitions: 6,
      replicationFactor: 1,
    })),
  })

  it('gets an error with a throttle time, or is only throttled in older versions', async () => {
    const fixture = await QuotaFixture.start()
    await fixture.set('controller_mutation_rate', 1)
    const create = async (version: number, ...names: string[]) => {
      const client = await fixture.broker.connect()
      const { topics, throttleTimeMs } = await fixture.done(
        client.call('CreateTopics', version, creation(names)),
      )
      const codes = names.map((name) => topics.find((topic) => topic.name === name)!.errorCode)
      return { codes, throttleTimeMs, client }
    }
    // The burst allowance is eleven partitions, so the twelfth exceeds it.
    expect(await create(7, 'a', 'b')).toMatchObject({ codes: [NONE, NONE], throttleTimeMs: 0 })
    const rejected = await create(7, 'c', 'd')
    expect(rejected.codes).toEqual([THROTTLING_QUOTA_EXCEEDED, THROTTLING_QUOTA_EXCEEDED])
    expect(rejected.throttleTimeMs).toBeGreaterThan(0)
    expect(rejected.throttleTimeMs).toBeLessThanOrEqual(1000)
    expect(await fixture.timed(rejected.client.call('ApiVersions', 0, {} as never))).toBeGreaterThan(
      rejected.throttleTimeMs - SLACK_MS,
    )
    const partial = await create(7, 'c', 'd')
    expect(partial.codes).toEqual([NONE, THROTTLING_QUOTA_EXCEEDED])
    const older = await create(5, 'd')
    expect(older.codes).toEqual([NONE])
    expect(older.throttleTimeMs).toBeGreaterThan(partial.throttleTimeMs + 5000)

    const client = await fixture.broker.connect()
    const deletion = { timeoutMs: 60_000, topicNames: ['a'], topics: [{ name: 'a', topicId: ZERO_UUID }] }
    const deleted = await fixture.done(client.call('DeleteTopics', 6, deletion))
    expect(deleted.responses[0]!.errorCode).toBe(THROTTLING_QUOTA_EXCEEDED)
    const other = await fixture.broker.connect()
    const growth = {
      topics: [{ name: 'b', count: 7, assignments: null }],
      timeoutMs: 60_000,
      validateOnly: false,
    }
    const grown = await fixture.done(other.call('CreatePartitions', 3, growth))
    expect(grown.results[0]!.errorCode).toBe(THROTTLING_QUOTA_EXCEEDED)
    expect(grown.throttleTimeMs).toBeGreaterThan(5000)
  })
})

it('auto-created topics count against the controller mutation quota', async () => {
  const fixture = await QuotaFixture.start({ 'num.partitions': '20' })
  await fixture.set('controller_mutation_rate', 1)
  const client = await fixture.broker.connect()
  const topics = [{ topicId: ZERO_UUID, name: 'asked-for' }]
  const request = { ...defaultMetadataRequest(), topics, allowAutoTopicCreation: true }
  const response = await fixture.done(client.call('Metadata', 9, request))
  expect(response).toMatchObject({ throttleTimeMs: 9000, topics: [{ errorCode: NONE }] })
})

describe('an IP address over its connection creation rate', () => {
  it('has its connection delayed for a second and then closed', async () => {
    const fixture = await QuotaFixture.start()
    await fixture.set('connection_creation_rate', 1, { entityType: 'ip', entityName: '127.0.0.1' })
    // The burst allowance is eleven connections.
    const clients: WireClient[] = []
    for (let count = 0; count < 12; count++) clients.push(await fixture.broker.connect())
    for (const client of clients.slice(0, 11)) await fixture.done(client.call('ApiVersions', 0, {} as never))
    const late = clients[11]!
    const mutedMs = await fixture.timed(late.closed)
    expect(mutedMs).toBeGreaterThan(1000 - SLACK_MS)
    expect(mutedMs).toBeLessThan(1000 + SLACK_MS)
  })
})

describe('a cluster-wide quota', () => {
  /** A cluster in which each broker leads a partition of `t`. */
  async function start(key: string, value: number): Promise<MemoryCluster> {
    const cluster = await MemoryCluster.start()
    cleanups.push(() => cluster.stop())
    const [first] = cluster.members
    const created = createTopics(first!.client, ['t'], {}, { partitions: 3, replicationFactor: 3 })
    expect(await cluster.done(created)).toBe(NONE)
    const client = await first!.broker.connect()
    const { entries } = await cluster.done(client.call('AlterClientQuotas', 1, alterQuotaRequest(key, value)))
    expect(entries[0]!.errorCode).toBe(NONE)
    await cluster.pass(2000)
    return cluster
  }

  it('limits the total rate across brokers, even under uneven load', async () => {
    const cluster = await start('cluster_producer_byte_rate', 10_000)
    const { environment } = cluster
    const request = produceRequest(1000)
    const clients = await Promise.all(cluster.members.map(({ broker }) => broker.connect()))
    /** Produces up to `perSecond` bytes per second, subject to throttling. Returns the bytes sent. */
    const load = async (client: WireClient, perSecond: number, untilMs: number): Promise<number> => {
      let bytes = 0
      while (environment.monotonicMs() < untilMs) {
        const nextMs = environment.monotonicMs() + (1000 / perSecond) * 1000
        await client.call('Produce', 9, request)
        bytes += 1000
        const restMs = nextMs - environment.monotonicMs()
        if (restMs > 0) await new Promise<void>((resolve) => environment.setTimer(restMs, resolve))
      }
      return bytes
    }
    const loadAll = async (seconds: number): Promise<number> => {
      const untilMs = environment.monotonicMs() + seconds * 1000
      // Twice the quota in total.
      const loads = [16_000, 3000, 1000].map((perSecond, at) => load(clients[at]!, perSecond, untilMs))
      return (await cluster.done(Promise.all(loads))).reduce((sum, bytes) => sum + bytes)
    }
    // Use up the burst allowance first.
    await loadAll(5)
    const acceptedBytes = await loadAll(20)
    expect(acceptedBytes).toBeGreaterThan(190_000)
    expect(acceptedBytes).toBeLessThan(210_000)
  })

  it('applies to a standard Kafka quota with quota.scope=cluster', async () => {
    const cluster = await start('producer_byte_rate', 100)
    const [first, second] = await Promise.all(cluster.members.map(({ broker }) => broker.connect()))
    // The burst allowance is eleven seconds for a per-broker quota, and one second for a cluster-wide quota.
    const throttleMsOf = async (client: WireClient | undefined, bytes: number) =>
      (await cluster.done(client!.call('Produce', 9, produceRequest(bytes)))).throttleTimeMs
    expect(await throttleMsOf(first, 500)).toBe(0)
    const configs = [{ name: 'quota.scope', configOperation: 0, value: 'cluster' }]
    const resources = [{ resourceType: BROKER, resourceName: '', configs }]
    const changed = second!.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
    expect((await cluster.done(changed)).responses[0]!.errorCode).toBe(NONE)
    await cluster.pass(1000)
    expect(await throttleMsOf(first, 600)).toBe(5000)
    await cluster.pass(300)
    expect(await throttleMsOf(second, 200)).toBeGreaterThan(6000)
  })
})

it('a quota set through one broker applies on all brokers within a second', async () => {
  const cluster = await MemoryCluster.start()
  cleanups.push(() => cluster.stop())
  await cluster.createTopic('t')
  const leader = await cluster.leaderOf('t')
  const others = cluster.members.filter((member) => member !== leader)
  const quotas = { request_percentage: 50, producer_byte_rate: 100 }
  for (const [at, [key, value]] of Object.entries(quotas).entries()) {
    const client = await others[at]!.broker.connect()
    const { entries } = await cluster.done(client.call('AlterClientQuotas', 1, alterQuotaRequest(key, value)))
    expect(entries[0]!.errorCode).toBe(NONE)
  }
  await cluster.pass(1000)
  const producer = await leader.broker.connect()
  expect((await cluster.done(producer.call('Produce', 9, produceRequest(1600)))).throttleTimeMs).toBe(5000)
  for (const { broker } of cluster.members) {
    const client = await broker.connect()
    const described = client.call('DescribeClientQuotas', 1, { components: [], strict: false })
    const values = Object.entries(quotas).map(([key, value]) => ({ key, value }))
    expect((await cluster.done(described)).entries?.[0]?.values).toEqual(values)
  }
})
