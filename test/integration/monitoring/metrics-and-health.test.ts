import { readFileSync } from 'node:fs'
import { afterEach, describe, expect, it } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { silentLogger } from '../../../src/base/logger.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { Broker } from '../../../src/broker/startup/broker.ts'
import { type HttpRoute, jsonResponse } from '../../../src/endpoint/http-route.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultOffsetCommitRequest,
  defaultOffsetCommitRequestTopic,
  defaultOffsetCommitRequestTopicPartition,
} from '../../../src/protocol/generated/offsets.ts'
import type { FileLock } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { Scrape } from '../../support/clients/metrics-scrape.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'

const HTTP = { 'http.listener': '127.0.0.1:0' }

const brokers: MemoryBroker[] = []
afterEach(async () => {
  for (const broker of brokers.splice(0)) await broker.stop()
})

async function start(settings: Record<string, string> = {}): Promise<MemoryBroker> {
  const broker = await MemoryBroker.start({ ...HTTP, 'offsets.topic.num.partitions': '1', ...settings })
  brokers.push(broker)
  return broker
}

function urlOf({ broker }: MemoryBroker): string {
  return `http://127.0.0.1:${broker.http!.port}`
}

async function commit(client: WireClient, groupId: string, topic: string, offset: number): Promise<number> {
  await client.call('FindCoordinator', 3, { key: groupId, keyType: 0, coordinatorKeys: [] })
  const response = await client.call('OffsetCommit', 8, {
    ...defaultOffsetCommitRequest(),
    groupId,
    topics: [
      {
        ...defaultOffsetCommitRequestTopic(),
        name: topic,
        partitions: [
          {
            ...defaultOffsetCommitRequestTopicPartition(),
            partitionIndex: 0,
            committedOffset: offset,
          },
        ],
      },
    ],
  })
  return response.topics[0]!.partitions[0]!.errorCode
}

describe('metrics', () => {
  it('report produced, fetched and committed records', async () => {
    const broker = await start()
    const client = await broker.connect()
    await broker.createTopic(client, 'orders', {}, 2)
    const batches = [['a'], ['b', 'c'], ['d', 'e', 'f']].map((values) => batchOf(values))
    const bytes = batches.reduce((sum, batch) => sum + batch.length, 0)
    for (const batch of batches) expect((await produce(client, 'orders', batch)).errorCode).toBe(0)
    await fetchOne(client, 'orders', { fetchOffset: 0 })
    expect(await commit(client, 'readers', 'orders', 2)).toBe(0)

    const scrape = await Scrape.of(urlOf(broker))
    const orders = { topic: 'orders' }
    expect(scrape.value('millrace_topic_produced_bytes_total', orders)).toBe(bytes)
    expect(scrape.value('millrace_topic_produced_records_total', orders)).toBe(6)
    expect(scrape.value('millrace_topic_fetched_bytes_total', orders)).toBe(bytes)
    expect(scrape.value('millrace_topic_fetched_records_total', orders)).toBe(6)
    expect(scrape.value('millrace_topic_size_bytes', orders)).toBe(bytes)
    expect(scrape.value('millrace_topic_partitions', orders)).toBe(2)
    const first = { topic: 'orders', partition: '0' }
    const end = scrape.value('millrace_partition_high_watermark', first)!
    expect(end).toBe(6)
    expect(scrape.value('millrace_partition_end_offset', first)).toBe(6)
    expect(scrape.value('millrace_group_lag_records', { group: 'readers', ...first })).toBe(end - 2)
    expect(scrape.value('millrace_group_members', { group: 'readers' })).toBe(0)
    expect(scrape.value('millrace_log_queued_bytes')).toBe(0)
  })

  it('count offsets that were deleted unread as lag, so that its alerts keep firing', async () => {
    const broker = await start()
    const client = await broker.connect()
    await broker.createTopic(client, 'orders')
    await produce(client, 'orders', batchOf(['a', 'b', 'c', 'd', 'e']))
    await commit(client, 'readers', 'orders', 1)
    const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 4 }] }]
    await client.call('DeleteRecords', 1, { topics, timeoutMs: 5_000 })

    const scrape = await Scrape.of(urlOf(broker))
    const first = { topic: 'orders', partition: '0' }
    expect(scrape.value('millrace_partition_start_offset', first)).toBe(4)
    expect(scrape.value('millrace_group_lag_records', { group: 'readers', ...first })).toBe(4)
  })

  it('report requests, errors and durations by API, and traffic by listener', async () => {
    const broker = await start()
    const client = await broker.connect()
    await broker.createTopic(client, 't')
    await produce(client, 't', batchOf(['x']))
    await produce(client, 'missing', batchOf(['x']))
    const scrape = await Scrape.of(urlOf(broker))
    const api = { api: 'Produce' }
    expect(scrape.value('millrace_requests_total', api)).toBe(2)
    expect(
      scrape.value('millrace_request_errors_total', { ...api, error: 'UNKNOWN_TOPIC_OR_PARTITION' }),
    ).toBe(1)
    expect(scrape.value('millrace_request_duration_seconds_count', api)).toBe(2)
    expect(scrape.value('millrace_request_duration_seconds_bucket', { ...api, le: '+Inf' })).toBe(2)
    expect(scrape.value('millrace_request_duration_seconds_sum', api)).toBeGreaterThan(0)
    const listener = { listener: 'PLAINTEXT' }
    expect(scrape.value('millrace_connections', listener)).toBe(1)
    expect(scrape.value('millrace_connections_accepted_total', listener)).toBe(1)
    expect(scrape.value('millrace_network_received_bytes_total', listener)).toBeGreaterThan(100)
    expect(scrape.value('millrace_network_sent_bytes_total', listener)).toBeGreaterThan(100)
    expect(scrape.value('millrace_request_memory_bytes')).toBe(0)
  })

  it('report disk writes and fsyncs', async () => {
    const broker = await start()
    const client = await broker.connect()
    await broker.createTopic(client, 't')
    const before = await Scrape.of(urlOf(broker))
    const batch = batchOf(['x'])
    await produce(client, 't', batch)
    const after = await Scrape.of(urlOf(broker))
    const increase = (name: string, labels?: Record<string, string>): number =>
      after.value(name, labels)! - before.value(name, labels)!
    expect(increase('millrace_disk_sync_duration_seconds_count', { file: 'log' })).toBeGreaterThanOrEqual(1)
    expect(increase('millrace_disk_written_bytes_total', { file: 'log' })).toBe(batch.length)
    expect(increase('millrace_disk_group_commit_batches_count')).toBe(1)
    expect(after.value('millrace_disk_full')).toBe(0)
    expect(after.value('millrace_recovery_duration_seconds')).toBeGreaterThan(0)
  })

  it('limit the cardinality of topics, partitions and groups, and aggregate the rest', async () => {
    const broker = await start({
      'metrics.topics.max': '3',
      'metrics.partitions.max': '1',
      'metrics.groups.max': '1',
    })
    const client = await broker.connect()
    for (const topic of ['a', 'b', 'c', 'd']) {
      await broker.createTopic(client, topic)
      await produce(client, topic, batchOf(['x', 'y']))
    }
    for (const topic of ['a', 'b', 'c']) expect(await commit(client, `of-${topic}`, topic, 1)).toBe(0)
    const scrape = await Scrape.of(urlOf(broker))
    const produced = (topic: string) => scrape.value('millrace_topic_produced_records_total', { topic })
    // The metadata log is the oldest topic and takes the first slot.
    expect([produced('a'), produced('b'), produced('c'), produced('__other')]).toEqual([2, 2, undefined, 4])
    const lag = (group: string, topic: string, partition: string) =>
      scrape.value('millrace_group_lag_records', { group, topic, partition })
    expect(lag('of-a', 'a', '0')).toBe(1)
    expect(lag('of-b', 'b', '0')).toBeUndefined()
    expect(lag('__other', '__other', '__other')).toBe(2)
    expect(scrape.value('millrace_partition_end_offset', { topic: 'a', partition: '0' })).toBeUndefined()
  })

  it('are separate for each broker in one process', async () => {
    const first = await start()
    const second = await start()
    const client = await first.connect()
    await first.createTopic(client, 't')
    await produce(client, 't', batchOf(['x']))
    const produced = async (broker: MemoryBroker) =>
      (await Scrape.of(urlOf(broker))).value('millrace_topic_produced_records_total', { topic: 't' })
    expect(await produced(first)).toBe(1)
    expect(await produced(second)).toBeUndefined()
  })

  it('are all in docs/reference/metrics.md, with type, labels and meaning', async () => {
    const broker = await MemoryBroker.withServices(...BUILT_IN_SERVICES)
    brokers.push(broker)
    const families = broker.broker.metrics!.families
    const rows = families.map(({ name, type, labels, help }) => [name, type, labels.join(', '), help])
    expect(documentedMetrics().sort()).toEqual(rows.sort())
    const { types } = await Scrape.of(urlOf(broker))
    expect([...types]).toEqual(families.map(({ name, type }) => [name, type]))
  })

  it('follow Prometheus naming conventions', async () => {
    const broker = await start()
    for (const { name, type, labels, help } of broker.broker.metrics!.families) {
      expect(name).toMatch(/^(millrace|process|nodejs)(_[a-z]+)+$/)
      expect(name.endsWith('_total'), name).toBe(type === 'counter')
      expect(help, name).toMatch(/^[A-Z0-9/].*\.$/)
      for (const label of labels) expect(label, name).toMatch(/^[a-z]+$/)
    }
  })
})

/** The table rows of docs/reference/metrics.md: name, type, labels and description. */
function documentedMetrics(): string[][] {
  const text = readFileSync(new URL('../../../docs/reference/metrics.md', import.meta.url), 'utf8')
  const rows = text.split('\n').filter((line) => line.startsWith('| `'))
  const cells = rows.map((row) =>
    row
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim().replace(/^`(.*)`$/, '$1')),
  )
  return cells.filter(({ length }) => length === 4)
}

describe('health', () => {
  const request = async (broker: MemoryBroker | string, path: string) => {
    const url = typeof broker === 'string' ? broker : urlOf(broker)
    const response = await fetch(`${url}${path}`)
    return { status: response.status, body: (await response.json()) as Record<string, unknown> }
  }

  it('is live but not ready during log recovery', async () => {
    const disk = new SlowDisk()
    const { logger, lines } = recordingLogger('info')
    const starting = MemoryBroker.start(HTTP, { fileSystem: disk, logger })
    await disk.lockRequested
    const port = /serving HTTP .*port=(\d+)/.exec(lines.join('\n'))![1]!
    const url = `http://127.0.0.1:${port}`
    expect(await request(url, '/health/live')).toMatchObject({ status: 200, body: { phase: 'recovering' } })
    expect(await request(url, '/health/ready')).toMatchObject({
      status: 503,
      body: { type: 'urn:millrace:problem:not-ready', phase: 'recovering' },
    })
    expect((await fetch(`${url}/metrics`)).status).toBe(200)
    disk.resume()
    const broker = await starting
    brokers.push(broker)
    expect(await request(url, '/health/ready')).toEqual({
      status: 200,
      body: { status: 'ready', disk_full: false },
    })
  })

  it('stays ready and reports disk_full while the disk is full', async () => {
    const broker = await start()
    const client = await broker.connect()
    await broker.createTopic(client, 't')
    broker.fileSystem.capacityBytes = broker.fileSystem.usedBytes() + 10
    const rejected = produce(client, 't', batchOf(['x'.repeat(5000)]))
    const isFull = async () => (await request(broker, '/health/ready')).body['disk_full'] === true
    while (!(await isFull()));
    expect((await Scrape.of(urlOf(broker))).value('millrace_disk_full')).toBe(1)
    expect((await request(broker, '/health/ready')).status).toBe(200)
    broker.fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    expect((await rejected).errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
  })

  it('is neither live nor ready after the data directory has failed', async () => {
    const broker = await start()
    const client = await broker.connect()
    await broker.createTopic(client, 't')
    const { fileSystem } = broker
    fileSystem.onOperation = ({ kind }) => (kind === 'sync' ? 'io' : null)
    await produce(client, 't', batchOf(['lost']))
    for (const path of ['/health/live', '/health/ready'])
      expect(await request(broker, path)).toMatchObject({
        status: 503,
        body: { type: 'urn:millrace:problem:directory-failed', title: 'Data directory failed' },
      })
    const scrape = await Scrape.of(urlOf(broker))
    expect(scrape.value('millrace_directory_failed')).toBe(1)
    const fault = { file: 'log', operation: 'sync', error: 'io' }
    expect(scrape.value('millrace_disk_failures_total', fault)).toBe(1)
  })
})

it('custom HTTP routes are served alongside the built-in ones', async () => {
  const route: HttpRoute = {
    method: 'GET',
    path: '/extensions/:name',
    requires: 'authentication',
    handle: ({ parameters }) => jsonResponse(200, parameters),
  }
  const broker = await Broker.start({
    options: BrokerOptions.from({ 'log.dirs': '/data', listeners: 'PLAINTEXT://127.0.0.1:0', ...HTTP }),
    environment: systemEnvironment,
    logger: silentLogger,
    fileSystem: new MemoryFileSystem(),
    httpRoutes: [route],
  })
  const response = await fetch(`http://127.0.0.1:${broker.http!.port}/extensions/limiter`)
  expect(await response.json()).toEqual({ name: 'limiter' })
  await broker.close()
})

describe('the HTTP listener', () => {
  it('closes on shutdown and is disabled unless configured', async () => {
    const broker = await start()
    const url = urlOf(broker)
    await broker.stop()
    await expect(fetch(`${url}/health/live`)).rejects.toThrow()
    brokers.splice(0)
    const withoutHttp = await MemoryBroker.start()
    brokers.push(withoutHttp)
    expect(withoutHttp.broker.http).toBeNull()
  })

  it('is skipped with a warning if its default port is in use', async () => {
    const { port } = (await start()).broker.http!
    const { logger, lines } = recordingLogger('warn')
    const broker = await Broker.start({
      options: BrokerOptions.from({
        'log.dirs': '/data',
        listeners: 'PLAINTEXT://127.0.0.1:0',
        'http.listener': `127.0.0.1:${port}`,
      }),
      environment: systemEnvironment,
      logger,
      fileSystem: new MemoryFileSystem(),
      isHttpListenerOptional: true,
    })
    expect(broker.http).toBeNull()
    expect(lines.join('\n')).toMatch(
      /failed to open the HTTP listener, continuing without HTTP; choose another address with --http HOST:PORT.*EADDRINUSE/,
    )
    await broker.close()
  })

  it('fails startup without leaking resources if its configured port is in use', async () => {
    const broker = await start()
    const { port } = broker.broker.http!
    const disk = new MemoryFileSystem()
    const second = MemoryBroker.start({ 'http.listener': `127.0.0.1:${port}` }, { fileSystem: disk })
    await expect(second).rejects.toMatchObject({ code: 'EADDRINUSE' })
    brokers.push(await MemoryBroker.start({}, { fileSystem: disk }))
  })
})

/** A file system whose `lock` blocks until `resume` is called. */
class SlowDisk extends MemoryFileSystem {
  readonly lockRequested: Promise<void>
  resume: () => void = () => {}
  #onLockRequested: () => void = () => {}

  constructor() {
    super()
    this.lockRequested = new Promise((resolve) => {
      this.#onLockRequested = resolve
    })
  }

  override async lock(path: string, content: string): Promise<FileLock> {
    const released = new Promise<void>((resolve) => {
      this.resume = resolve
    })
    this.#onLockRequested()
    await released
    return await super.lock(path, content)
  }
}
