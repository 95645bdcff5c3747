import { gzipSync } from 'node:zlib'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFailed, vi } from 'vitest'
import { BatchWorkerPool } from '../../../src/broker/partition/batch-worker-pool.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { linkSecretContext } from '../../../src/model/broker/link.ts'
import type { AbortedTransaction } from '../../../src/protocol/aborted-transaction-filter.ts'
import { encodeEndTransactionMarker, readEndTransactionMarker } from '../../../src/protocol/control-record.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultFetchResponseResponsePartition } from '../../../src/protocol/generated/produce-fetch.ts'
import {
  batchBaseOffset,
  batchBytes,
  batchIsControl,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerId,
  DELETE_HORIZON_BIT,
  emptyBatch,
  readBatchHeader,
  stampBatch,
  validateBatchHeader,
  writeBatchHeader,
} from '../../../src/protocol/record-batch.ts'
import { KEYED_PRODUCER_ID_MIN } from '../../../src/protocol/record-batch-key.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { capturedBytes } from '../../support/data/captured-file-reader.ts'
import { FakeCluster } from '../../support/fakes/fake-cluster.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { MemoryStandby } from '../../support/fixtures/memory-standby.ts'
import { batchesOf, LINK_NAME, MirrorControl, withoutEpoch } from '../../support/fixtures/mirror-control.ts'

/** The logs of the scripted source, which returns the same bytes for any fetch below `endOffset`. */
const logs = new Map<
  string,
  { bytes: Buffer; endOffset: number; startOffset: number; aborted?: AbortedTransaction[] }
>()
let source: FakeCluster
const brokers: MemoryBroker[] = []

/** Lists the transactions that have an abort marker in some batches, as a broker does in a fetch response. */
function abortedIn(bytes: Buffer): AbortedTransaction[] {
  const aborted: AbortedTransaction[] = []
  const firstOffsets = new Map<number, number>()
  for (
    let at = 0;
    at < bytes.length && validateBatchHeader(bytes, at, bytes.length) === null;
    at += batchBytes(bytes, at)
  ) {
    const producerId = batchProducerId(bytes, at)
    const firstOffset = firstOffsets.get(producerId) ?? batchBaseOffset(bytes, at)
    firstOffsets.set(producerId, firstOffset)
    if (!batchIsControl(bytes, at)) continue
    if (readEndTransactionMarker(bytes, at)?.committed === false) aborted.push({ producerId, firstOffset })
    firstOffsets.delete(producerId)
  }
  return aborted
}

beforeAll(async () => {
  source = await FakeCluster.listen(
    1,
    {},
    {
      ListOffsets: ({ topics }) => ({
        throttleTimeMs: 0,
        topics: topics.map(({ name, partitions }) => {
          const offset = logs.get(name)![partitions[0]!.timestamp === -2 ? 'startOffset' : 'endOffset']
          return {
            name,
            partitions: [{ partitionIndex: 0, errorCode: 0, timestamp: -1, leaderEpoch: 0, offset }],
          }
        }),
      }),
      Fetch: ({ topics }) => ({
        throttleTimeMs: 0,
        errorCode: 0,
        sessionId: 0,
        nodeEndpoints: [],
        responses: topics.map(({ topic, topicId, partitions }) => {
          const { bytes, endOffset, startOffset, aborted } = logs.get(topic)!
          const records = partitions[0]!.fetchOffset < endOffset ? bytes : Buffer.alloc(0)
          const offsets = {
            highWatermark: endOffset,
            lastStableOffset: endOffset,
            logStartOffset: startOffset,
          }
          const result = { ...defaultFetchResponseResponsePartition(), ...offsets }
          return {
            topic,
            topicId,
            partitions: [{ ...result, records, abortedTransactions: abortedIn(bytes).concat(aborted ?? []) }],
          }
        }),
      }),
    },
  )
  source.broker(1).versions = { Fetch: [4, 12] }
})
afterEach(() => Promise.all(brokers.splice(0).map((broker) => broker.stop())))
afterAll(() => source.broker(1).close())

async function started(starting: Promise<MemoryBroker>) {
  const broker = await starting
  brokers.push(broker)
  const control = new MirrorControl(() => broker.broker)
  onTestFailed(() => console.error('the last status was', control.lastStatus))
  const partitionOf = (topic: string) => broker.broker.mirrors.dependencies.registry.get(topic, 0)!
  return { broker, control, partitionOf, client: await broker.connect() }
}

/** Starts a broker that mirrors `batches` from the scripted source into the topic `t`. */
async function mirror(
  batches: readonly Buffer[],
  endOffset: number,
  {
    configs = {},
    startOffset = 0,
    aborted = [] as AbortedTransaction[],
    starting = MemoryBroker.start(),
  } = {},
) {
  logs.set('t', { bytes: Buffer.concat(batches), endOffset, startOffset, aborted })
  source.leaders['t'] = [1]
  const target = await started(starting)
  await target.control.putLink({
    bootstrap: [`127.0.0.1:${source.bootstrap[0]!.port}`],
    sourceClusterId: 'fake',
  })
  await target.control.createMirror('t', configs)
  const caughtUp = () =>
    target.control.until('t', (status) => status.state === 'mirroring' && status.endOffset === endOffset)
  return { ...target, caughtUp }
}

const at = (baseOffset: number, fields = {}) => batchOf(['v'], { baseOffset, ...fields })
const OTHER_KEY = { timestamp: 3, key: Buffer.from('other'), value: Buffer.from('v') }
const PRODUCER = { producerId: 0, producerEpoch: 0, baseSequence: 0 }

/** Returns a batch at offset 1 with a valid CRC and any body. */
function forged(body: Buffer, fields: Partial<ReturnType<typeof readBatchHeader>> = {}): Buffer {
  const batch = Buffer.concat([Buffer.alloc(61), body])
  writeBatchHeader(batch, 0, batch.length, { ...readBatchHeader(at(1), 0), ...fields })
  return batch
}

function withByte(position: number, value: number): Buffer {
  return at(1).fill(value, position, position + 1)
}

function markerAt(offset: number, timestamp: number): Buffer {
  const marker = encodeEndTransactionMarker({ ...PRODUCER, coordinatorEpoch: 0, committed: true, timestamp })
  stampBatch(marker, 0, offset, 0)
  return marker
}

describe('the comparison of the last batch', () => {
  /** Resolves to the state of a mirror of `batches` after its source has changed to `changed`. */
  async function stateAfter(batches: Buffer[], changed: Buffer[], configs = {}) {
    const endOf = (list: Buffer[]) => batchNextOffset(list.at(-1)!, 0)
    const { control, caughtUp } = await mirror(batches, endOf(batches), { configs })
    await caughtUp()
    const link = { bootstrap: [`127.0.0.1:${source.bootstrap[0]!.port}`], sourceClusterId: 'fake' }
    await control.putLink({ ...link, isPaused: true })
    logs.set('t', { bytes: Buffer.concat(changed), endOffset: endOf(changed), startOffset: 0 })
    await control.putLink(link)
    const [status] = await control.until(
      't',
      ({ error, endOffset, doubt }) => error !== null || (doubt === null && endOffset === endOf(changed)),
    )
    return status!.state
  }

  /** Returns a batch at offsets 0 and 1. Kafka's cleaner moves the base timestamp if it removes the first record. */
  function pair(value: string, isCleaned: boolean): Buffer {
    const records = [1, 2].map((timestamp) => ({
      timestamp,
      key: Buffer.from('k'),
      value: Buffer.from(value),
    }))
    if (!isCleaned) return encodeBatch({ records })
    const batch = encodeBatch({ records: records.slice(1) })
    // The offset delta of the record.
    batch[64] = 2
    writeBatchHeader(batch, 0, batch.length, { ...readBatchHeader(batch, 0), lastOffsetDelta: 1 })
    return batch
  }

  it('accepts a batch that the source has compacted before its new policy was copied', async () => {
    expect(await stateAfter([pair('v', false)], [pair('v', true), at(2)])).toBe('mirroring')
  })

  it('finds other records in a compacted batch of the same length, and does not accept them as a gap', async () => {
    const changed = [pair('other', true), batchOf([], { baseOffset: 2, records: [OTHER_KEY] })]
    expect(await stateAfter([pair('lost', false)], changed, { 'cleanup.policy': 'compact' })).toBe(
      'overtaken',
    )
    const mirrors = await brokers[0]!.broker.mirrors.load()
    expect(await mirrors.status(['t'])).toMatchObject([{ gaps: null }])
  })

  it('tells two markers of one producer apart', async () => {
    const data = at(0, { ...PRODUCER, isTransactional: true })
    expect(await stateAfter([data, markerAt(1, 1)], [markerAt(1, 2), at(2)])).toBe('diverged')
  })

  it('accepts a batch to which each cluster has given its own delete horizon', async () => {
    // The record keeps its timestamp 1, by a negative delta.
    const cleaned = (baseTimestamp: number) =>
      forged(
        at(1)
          .subarray(61)
          .fill(2 * baseTimestamp - 3, 2, 3),
        { attributes: DELETE_HORIZON_BIT, baseTimestamp, maxTimestamp: 1 },
      )
    const configs = { 'cleanup.policy': 'compact' }
    expect(await stateAfter([cleaned(5)], [cleaned(6), at(2)], configs)).toBe('mirroring')
  })

  it('ignores the empty batches at the end of a mirror', async () => {
    const first = at(0)
    expect(await stateAfter([first, emptyBatch(1, 5, 0)], [first, at(5)])).toBe('mirroring')
  })
})

describe('the comparison of all records', () => {
  it('passes an emptied batch that has kept its codec', async () => {
    const emptied = forged(Buffer.alloc(0), { attributes: 1, recordCount: 0 })
    const { control } = await mirror([at(0), emptied, at(2)], 3, { configs: { 'cleanup.policy': 'compact' } })
    const [status] = await control.until(
      't',
      ({ doubt, endOffset }) => endOffset === 3 && (doubt?.includes('(') ?? true),
    )
    expect(status!.doubt).toBeNull()
  })
})

describe('a hostile source', () => {
  const record = at(1).subarray(61)
  it.each<[string, () => Buffer, RegExp]>([
    ['a wrong CRC', () => withByte(17, at(1)[17]! ^ 1).fill(0, 18, 21), /CRC/],
    ['message format 1', () => withByte(16, 1), /format 2/],
    ['a huge batch', () => withByte(8, 0x70), /the limit is 100663296/],
    ['a negative length', () => withByte(8, 0xf0), /bad-length/],
    ['an unknown codec', () => forged(record, { attributes: 7 }), /bad-compression/],
    ['a malformed record', () => forged(Buffer.alloc(20, 0xff)), /malformed/],
    ['a malformed compressed record', () => forged(gzipSync('garbage'), { attributes: 1 }), /malformed/],
    ['a record outside its batch', () => forged(Buffer.from(record).fill(8, 3, 4)), /bad-offset/],
    ['a negative timestamp', () => forged(record, { maxTimestamp: -(2 ** 62) }), /negative/],
    ['a bomb', () => forged(gzipSync(Buffer.alloc(65 << 20)), { attributes: 1 }), /too large/],
    ['an offset that goes back', () => at(0), /out of order/],
    ['an offset above the high watermark', () => at(2 ** 51), /out of order/],
    ['an absurd gap', () => at(2 ** 45), /cannot span/],
    [
      'an unknown control record',
      () => at(1, { ...PRODUCER, isControl: true, isTransactional: true }),
      /control/,
    ],
    ['a control batch without a producer', () => at(1, { isControl: true }), /control/],
    ['a transaction without a producer', () => at(1, { isTransactional: true }), /producer ID/],
  ])('stops the mirror before %s', async (_name, invalid, message) => {
    const { control, partitionOf } = await mirror([at(0), invalid()], 2 ** 50, {
      configs: { 'cleanup.policy': 'compact' },
    })
    const [status] = await control.until(
      't',
      ({ state, endOffset }) => state === 'unavailable' && endOffset !== null,
    )
    expect(status!.error).toMatch(message)
    expect(partitionOf('t').log.endOffset).toBe(1)
  })

  it('cannot block the event loop with a large uncompressed batch', async () => {
    const run = vi.spyOn(BatchWorkerPool.prototype, 'run')
    const records = Array.from({ length: 300_000 }, () => ({ timestamp: 1, key: null, value: null }))
    await (await mirror([encodeBatch({ records })], records.length)).caughtUp()
    expect(run).toHaveBeenCalled()
    run.mockRestore()
  })

  it('cannot fill the memory with producers, idempotency keys or transactions', async () => {
    const batches = [2 ** 52, 2 ** 52 + 1, KEYED_PRODUCER_ID_MIN].map((producerId, offset) =>
      at(offset, { ...PRODUCER, producerId }),
    )
    while (batches.length < 10_010)
      batches.push(at(batches.length, { ...PRODUCER, producerId: batches.length, isTransactional: true }))
    const { control, partitionOf } = await mirror(batches, batches.length)
    await control.until('t', ({ error }) => /10000 transactions/.test(error ?? ''))
    expect(partitionOf('t').producers.count).toBe(10_000)
    await control.promote('t')
    expect(partitionOf('t').producers.isEmpty).toBe(true)
  })

  it('is reported if it has lost the marker of a transaction', async () => {
    const { control } = await mirror([at(0, { ...PRODUCER, isTransactional: true }), at(2)], 3)
    await control.until('t', ({ state }) => state === 'overtaken')
  })

  it('cannot commit an aborted record with the marker of a later transaction', async () => {
    const open = at(0, { ...PRODUCER, isTransactional: true })
    const aborted = [{ producerId: 0, firstOffset: 0 }]
    const { control, partitionOf } = await mirror([open, markerAt(5, 0)], 6, { aborted })
    const [status] = await control.until('t', ({ state }) => state === 'overtaken')
    expect(status!.error).toMatch(/purged the marker .* --copy-again'$/)
    expect(partitionOf('t').replica.lastStableOffset).toBe(0)
  })

  it('cannot make a new mirror create an endless number of segments', async () => {
    const { control, partitionOf } = await mirror([], 2 ** 50, { startOffset: 2 ** 50 })
    await control.until('t', ({ error }) => /the limit is/.test(error ?? ''))
    expect(partitionOf('t').log.endOffset).toBe(0)
  })

  it('cannot send endless metadata', async () => {
    const { control } = await mirror([], 0)
    source.leaders['t'] = Array(200_000).fill(1)
    source.broker(1).dropConnections()
    await control.until('t', ({ error }) => /response to Metadata is malformed/.test(error ?? ''))
  })
})

describe('a mirror topic', () => {
  it('keeps gaps and empty batches, far from offset 0 and across a restart', async () => {
    const start = 10_000_000_000
    const batches = [
      at(start),
      emptyBatch(start + 5, start + 7, 3),
      at(start + 9),
      emptyBatch(start + 10, start + 99, 3),
    ]
    const { broker, caughtUp, partitionOf } = await mirror(batches, start + 99, { startOffset: start })
    await caughtUp()
    logs.get('t')!.bytes = Buffer.concat(batches.slice(2))
    await broker.restart()
    await caughtUp()
    expect(partitionOf('t').log.startOffset).toBe(start)
    expect((await batchesOf(partitionOf('t').log)).map(withoutEpoch)).toEqual(
      expect.arrayContaining(batches.map(withoutEpoch)),
    )
  })

  it("copies a log that Kafka's cleaner has compacted", async () => {
    const batches = [...capturedBytes('compacted-log').values()]
    const endOffset = batchNextOffset(batches.at(-1)!, 0)
    const { caughtUp, control, partitionOf } = await mirror(batches, endOffset, {
      configs: { 'cleanup.policy': 'compact' },
    })
    await caughtUp()
    await control.until('t', ({ doubt }) => doubt === null)
    const { log, replica } = partitionOf('t')
    const stored = (await batchesOf(log)).filter((batch) => batchMaxTimestamp(batch, 0) >= 0)
    expect(stored.map(withoutEpoch)).toEqual(batches.map(withoutEpoch))
    expect(replica.lastStableOffset).toBe(endOffset)
  })

  it('copies a batch of any size that the source has accepted', async () => {
    const { caughtUp } = await mirror([batchOf(['x'.repeat(9_000_000)])], 1)
    await caughtUp()
  })

  it('rejects every other writer', async () => {
    const { broker, client, caughtUp, partitionOf } = await mirror([at(0)], 1, {
      starting: MemoryBroker.withServices(),
    })
    await caughtUp()
    const { POLICY_VIOLATION } = ERROR_CODES
    expect(await produce(client, 't', batchOf(['x']))).toMatchObject({
      errorCode: POLICY_VIOLATION,
      errorMessage: expect.stringMatching(/mirror of link east/),
    })
    const body = JSON.stringify({ value: 'x' })
    const posted = await fetch(`${broker.httpUrl}/v1/topics/t/records`, {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/json' },
    })
    expect(await posted.text()).toMatch(/mirror of link east/)
    const producer = new TransactionalClient(client, 'id')
    await producer.findCoordinators('g')
    await vi.waitFor(async () => expect((await producer.init()).error).toBe('NONE'))
    expect(await producer.addPartitions({ t: [0] })).toEqual(['POLICY_VIOLATION'])
    expect((await producer.write('t', 0, { version: 12 })).error).toBe('POLICY_VIOLATION')
    const marker = {
      ...producer.producer,
      transactionResult: false,
      coordinatorEpoch: 0,
      transactionVersion: 0,
    }
    const marked = await client.call('WriteTxnMarkers', 1, {
      markers: [{ ...marker, topics: [{ name: 't', partitionIndexes: [0] }] }],
    })
    expect(marked.markers[0]!.topics[0]!.partitions[0]!.errorCode).toBe(POLICY_VIOLATION)
    const deleted = await client.call('DeleteRecords', 2, {
      timeoutMs: 1_000,
      topics: [{ name: 't', partitions: [{ partitionIndex: 0, offset: 1 }] }],
    })
    expect(deleted.topics[0]!.partitions[0]!.errorCode).toBe(POLICY_VIOLATION)
    const extended = await client.call('CreatePartitions', 3, {
      timeoutMs: 1_000,
      validateOnly: false,
      topics: [{ name: 't', count: 2, assignments: null }],
    })
    expect(extended.results[0]!.errorCode).toBe(POLICY_VIOLATION)
    expect(partitionOf('t').appendInternal(batchOf(['x'])).errorCode).toBe(POLICY_VIOLATION)
    expect(partitionOf('t').appendMarker({ ...marker, isCommit: false }).errorCode).toBe(0)
    expect(partitionOf('t').log.endOffset).toBe(1)
    expect(await (await fetch(`${broker.httpUrl}/metrics`)).text()).toMatch(
      /millrace_mirror_lag_records\{link="east"\} 0/,
    )
  })

  it('has configs that clients can read but not set or drop', async () => {
    const { broker, client, partitionOf } = await mirror([], 0)
    const resource = { resourceType: 2, resourceName: 't' }
    const { results } = await client.call('DescribeConfigs', 4, {
      resources: [{ ...resource, configurationKeys: ['mirror.link'] }],
      includeSynonyms: false,
      includeDocumentation: false,
    })
    expect(results[0]!.configs).toMatchObject([{ value: LINK_NAME, readOnly: true }])
    for (const [configOperation, value] of [
      [0, 'other'],
      [1, null],
    ] as const) {
      const resources = [{ ...resource, configs: [{ name: 'mirror.link', configOperation, value }] }]
      const { responses } = await client.call('IncrementalAlterConfigs', 1, {
        resources,
        validateOnly: false,
      })
      expect(responses[0]!.errorCode).toBe(ERROR_CODES.INVALID_CONFIG)
    }
    await client.call('AlterConfigs', 2, { resources: [{ ...resource, configs: [] }], validateOnly: false })
    expect(partitionOf('t').config.mirror?.link).toBe(LINK_NAME)
    await expect(broker.createTopic(client, 'u', { 'mirror.link': LINK_NAME })).rejects.toThrow(
      'INVALID_CONFIG',
    )
  })

  it('keeps only the idempotent producers of the source after a promotion and a restore', async () => {
    const abort = encodeEndTransactionMarker({
      producerId: 2,
      producerEpoch: 9,
      coordinatorEpoch: 9,
      committed: false,
      timestamp: 1,
    })
    stampBatch(abort, 0, 3, 0)
    const ids = [
      { producerId: 0 },
      { producerId: 1 },
      { producerId: 2, producerEpoch: 9, isTransactional: true },
    ]
    const batches = [...ids.map((fields, offset) => at(offset, { ...PRODUCER, ...fields })), abort]
    const { broker, client, control, caughtUp } = await mirror(batches, 4)
    await caughtUp()
    await control.promote('t')
    const local = [0, 1, 2].map((id) =>
      batchOf([`local ${id}`], { ...PRODUCER, producerId: id, baseSequence: id === 2 ? 0 : 1 }),
    )
    expect((await produce(client, 't', local[0]!)).baseOffset).toBe(4)
    const backups = new MemoryBackups()
    await backups.takeFrom(broker)
    const restored = await started(MemoryBroker.start({}, { fileSystem: await backups.restore() }))
    for (const [id, offset] of [
      [0, 4],
      [1, 5],
      [2, 6],
    ] as const)
      expect((await produce(restored.client, 't', local[id]!)).baseOffset).toBe(offset)
    stampBatch(batches[1]!, 0, 0, 0)
    expect((await produce(restored.client, 't', batches[1]!)).baseOffset).toBe(1)
    const { records, abortedTransactions } = await fetchOne(
      restored.client,
      't',
      { fetchOffset: 0 },
      { isolationLevel: 1 },
    )
    expect(committedValues(records as Buffer, abortedTransactions)).toEqual([
      'v',
      'v',
      'local 0',
      'local 1',
      'local 2',
    ])
  })

  it('is followed by a standby, with an open transaction and across a failover', async () => {
    const batches = [at(7, PRODUCER), at(8, { ...PRODUCER, producerId: 1, isTransactional: true })]
    const { broker, client, control } = await mirror(batches, 9, { startOffset: 7 })
    await control.until('t', ({ endOffset }) => endOffset === 9)
    const backups = new MemoryBackups()
    await backups.takeFrom(broker)
    const standby = new MemoryStandby(backups.repository)
    await standby.catchUp()
    const startCopy = async () => {
      const copy = await standby.copy()
      await copy.promote(true)
      return started(MemoryBroker.start({}, { fileSystem: copy.disk }))
    }
    const early = await startCopy()
    expect([early.partitionOf('t').isMirroring, early.partitionOf('t').log.endOffset]).toEqual([true, 9])
    await early.control.promote('t')
    await control.promote('t')
    const local = [{ baseSequence: 1 }, { producerId: 1 }].map((id) =>
      batchOf(['local'], { ...PRODUCER, ...id }),
    )
    await produce(client, 't', local[1]!)
    await backups.takeFrom(broker)
    await standby.catchUp()
    for (const restored of [early, await startCopy()]) {
      const send = (producerId: number) => produce(restored.client, 't', local[producerId]!)
      expect([(await send(1)).baseOffset, (await send(0)).baseOffset]).toEqual([10, 11])
      const read = await fetchOne(restored.client, 't', { fetchOffset: 7 }, { isolationLevel: 1 })
      expect(committedValues(read.records as Buffer, read.abortedTransactions)).toEqual([
        'v',
        'local',
        'local',
      ])
    }
  })

  it('counts the mirrored records, and the local ones before and after them', async () => {
    const vote = (value: string, baseOffset = 0) =>
      encodeBatch({
        baseOffset,
        records: [{ timestamp: Date.now(), key: Buffer.from('k'), value: Buffer.from(value) }],
      })
    const { broker, client, control } = await started(MemoryBroker.withServices(counterService.clone()))
    const batches = [vote('100'), vote('10', 1)]
    logs.set('t', { bytes: Buffer.concat(batches), endOffset: 2, startOffset: 0 })
    source.leaders['t'] = [1]
    await broker.createTopic(client, 't')
    await produce(client, 't', batches[0]!)
    await control.putLink({ bootstrap: [`127.0.0.1:${source.bootstrap[0]!.port}`], sourceClusterId: 'fake' })
    await control.attach('t')
    await control.until('t', ({ endOffset }) => endOffset === 2)
    // The service starts late, as if it had been behind.
    const configs = [{ name: 'counter.enable', configOperation: 0, value: 'true' }]
    const resources = [{ resourceType: 2, resourceName: 't', configs }]
    await client.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
    await control.promote('t')
    await produce(client, 't', vote('1'))
    await vi.waitFor(async () => {
      const response = await fetch(`${broker.httpUrl}/v1/counters/t/k?mode=exact`)
      expect(await response.json()).toMatchObject({ value: '111', as_of_offset: [3] })
    }, 8_000)
  })

  it('gives services only the records that were written after the promotion', async () => {
    const delayed = (value: string) =>
      encodeBatch({
        records: [
          {
            timestamp: Date.now(),
            key: null,
            value: Buffer.from(value),
            headers: [{ key: 'deliver-after', value: Buffer.from('0') }],
          },
        ],
      })
    const starting = MemoryBroker.withServices(delayedService.clone())
    const { broker, client, control, caughtUp } = await mirror([delayed('mirrored')], 1, {
      configs: { 'delayed.target': 'due' },
      starting,
    })
    await broker.createTopic(client, 'due')
    await caughtUp()
    await control.promote('t')
    await produce(client, 't', delayed('local'))
    const { records } = await fetchOne(client, 'due', { fetchOffset: 0 }, { maxWaitMs: 20_000 })
    expect(committedValues(records as Buffer, null)).toEqual(['local'])
  })

  it('continues when the link gets the changed password', async () => {
    const login = (password: string) => ({
      listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
      'sasl.enabled.mechanisms': 'PLAIN',
      'listener.name.sasl_plaintext.plain.sasl.jaas.config': `org.apache.kafka.common.security.plain.PlainLoginModule required user_link="${password}";`,
    })
    const east = await started(MemoryBroker.start())
    await east.broker.createTopic(east.client, 't')
    await produce(east.client, 't', batchOf(['a']))
    await east.broker.restart(login('new'))
    const { broker, control } = await started(MemoryBroker.start())
    const putLink = (secret: string) => {
      const password = broker.broker.mirrors.dependencies.keyring.encrypt(
        secret,
        linkSecretContext(LINK_NAME),
      )
      const bootstrap = [`127.0.0.1:${east.broker.port}`]
      return control.putLink({
        bootstrap,
        sourceClusterId: east.broker.broker.clusterId,
        login: { mechanism: 'plain', username: 'link', password },
      })
    }
    await putLink('old')
    await control.createMirror('t')
    await control.until(
      't',
      ({ error, sourceEndOffset }) =>
        /SASL_AUTHENTICATION_FAILED/.test(error ?? '') && sourceEndOffset === null,
    )
    await putLink('new')
    await control.until('t', ({ endOffset }) => endOffset === 1)
  })
})
