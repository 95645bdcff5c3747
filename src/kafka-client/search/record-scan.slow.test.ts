import { beforeAll, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { ZERO_UUID } from '../../base/uuid.ts'
import type { OutgoingRequestOf } from '../../protocol/api.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import {
  batchNextOffset,
  COMPRESSIONS,
  readBatchHeader,
  stampBatch,
  writeBatchHeader,
} from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import type { Cluster } from '../cluster.ts'
import type { ConsumedRecord } from '../record.ts'
import { type ScanOptions, type ScanPage, scanRecords } from './record-scan.ts'

beforeAll(loadCompression)

const BATCH = fc.record({
  /** Offsets that compaction removed before the batch, and from its end. */
  gap: fc.constantFrom(0, 0, 1, 7, 1_000_000),
  tailGap: fc.constantFrom(0, 0, 3),
  compression: fc.constantFrom(...COMPRESSIONS),
  transaction: fc.constantFrom('none', 'committed', 'aborted'),
  endsSegment: fc.constantFrom(false, false, false, true),
  records: fc.array(
    fc.record({
      bytes: fc.constantFrom(0, 10, 10, 6000),
      isMatch: fc.boolean(),
      stepMs: fc.integer({ min: -5, max: 20 }),
    }),
    { minLength: 1, maxLength: 20, size: 'max' },
  ),
})
const LOG = fc.record({
  batches: fc.array(BATCH, { maxLength: 12 }),
  truncated: fc.constantFrom(0, 0, 0.3, 1),
})
type LogInput = typeof LOG extends fc.Arbitrary<infer Value> ? Value : never

/** Builds a log, and lists the offsets of its committed matches. Transaction markers follow one batch later. */
function buildLog({ batches, truncated }: LogInput, isTimeOrdered: boolean) {
  const stored: { bytes: Buffer; segment: number }[] = []
  const aborted: { producerId: number; firstOffset: number }[] = []
  const matches: number[] = []
  const markers: Buffer[] = []
  let end = 0
  let segment = 0
  let timestamp = 10_000
  const append = (bytes: Buffer) => {
    stampBatch(bytes, 0, end, 0)
    stored.push({ bytes, segment })
    end = batchNextOffset(bytes, 0)
  }
  for (const [producerId, { gap, tailGap, compression, transaction, ...batch }] of batches.entries()) {
    end += gap
    const records = batch.records.map(({ bytes, isMatch, stepMs }, index) => {
      if (isMatch && transaction !== 'aborted') matches.push(end + index)
      timestamp += isTimeOrdered ? Math.abs(stepMs) : stepMs
      return { key: isMatch ? null : Buffer.alloc(1), value: Buffer.alloc(bytes), timestamp }
    })
    const bytes = encodeBatch({ records, compression, producerId, isTransactional: transaction !== 'none' })
    writeBatchHeader(bytes, 0, bytes.length, {
      ...readBatchHeader(bytes, 0),
      lastOffsetDelta: records.length - 1 + tailGap,
    })
    if (transaction === 'aborted') aborted.push({ producerId, firstOffset: end })
    for (const each of [bytes, ...markers.splice(0)]) append(each)
    const committed = transaction === 'committed'
    if (transaction !== 'none')
      markers.push(
        encodeEndTransactionMarker({
          committed,
          producerId,
          producerEpoch: 0,
          coordinatorEpoch: 0,
          timestamp,
        }),
      )
    if (batch.endsSegment) segment++
  }
  markers.forEach(append)
  const start = truncated === 0 ? 0 : (matches[Math.floor(truncated * matches.length)] ?? end)
  return { stored, aborted, start, end, matches: matches.filter((offset) => offset >= start) }
}

/** Serves logs as Kafka does: a fetch ends at a segment or within a batch, but has at least one batch. */
function clusterOf(logs: readonly ReturnType<typeof buildLog>[], isThrottled = () => false): Cluster {
  const handlers = {
    ListOffsets: ({ topics }: OutgoingRequestOf<'ListOffsets'>) => ({
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, timestamp }) => ({
          partitionIndex,
          errorCode: 0,
          offset: logs[partitionIndex]![timestamp === -1 ? 'end' : 'start'],
        })),
      })),
    }),
    Fetch({ topics, maxBytes }: OutgoingRequestOf<'Fetch'>) {
      if (isThrottled()) return { errorCode: 0, throttleTimeMs: 1, responses: [] }
      const { partition, fetchOffset } = topics[0]!.partitions[0]!
      const { stored, aborted, start } = logs[partition]!
      expect(fetchOffset).toBeGreaterThanOrEqual(start)
      const rest = stored.filter(({ bytes }) => batchNextOffset(bytes, 0) > fetchOffset)
      const batches = rest.filter(({ segment }) => segment === rest[0]!.segment).map(({ bytes }) => bytes)
      const records = Buffer.concat(batches).subarray(0, Math.max(maxBytes, batches[0]!.length))
      return {
        errorCode: 0,
        responses: [
          {
            topic: 't',
            partitions: [{ partitionIndex: partition, errorCode: 0, abortedTransactions: aborted, records }],
          },
        ],
      }
    },
  }
  return {
    environment: systemEnvironment,
    async connection() {},
    invalidateTopic() {},
    topic: () => ({ id: ZERO_UUID, partitions: logs.map((_, index) => ({ index, leaderId: 1 })) }),
    leader: () => ({ nodeId: 1 }),
    groupByLeader: (entries: unknown) => new Map([[1, entries]]),
    withRetries: (_: unknown, attempt: () => unknown) => attempt(),
    sendToNode: (_: number, api: keyof typeof handlers, body: never) => handlers[api](body),
  } as unknown as Cluster
}

async function scanToEnd(cluster: Cluster, options: Omit<ScanOptions, 'topic'>): Promise<ScanPage[]> {
  const pages: ScanPage[] = []
  while (pages.at(-1)?.remainingCount !== 0) {
    const from = pages.at(-1)?.next ?? options.from
    const page = await scanRecords(cluster, {
      ...options,
      topic: 't',
      from,
      durationMsMax: 60_000,
      matches: ({ key }) => key === null,
    })
    if (page.remainingCount > 0) expect(page.next).not.toBe(page.previous)
    expect(page.records.length).toBeLessThanOrEqual(options.recordsMax)
    pages.push(page)
  }
  return pages
}

const recordsOf = (pages: readonly ScanPage[]) => pages.flatMap(({ records }) => records)
const LOGS = fc.array(LOG, { minLength: 1, maxLength: 3 })
const RECORDS_MAX = fc.constantFrom(1, 3, 50)

it('pages both ways from any cursor without gaps or duplicates, whatever the budget', async () => {
  const limits = fc.record({ recordsMax: RECORDS_MAX, bytesMax: fc.constantFrom(1, 20_000, 1e9) })
  await fc.assert(
    fc.asyncProperty(LOGS, limits, fc.nat(), async (inputs, options, choice) => {
      const logs = inputs.map((input) => buildLog(input, false))
      const cluster = clusterOf(logs)
      const expectAll = (records: readonly ConsumedRecord[]) =>
        expect(
          logs.map((_, index) =>
            records.filter(({ partition }) => partition === index).map(({ offset }) => offset),
          ),
        ).toEqual(logs.map(({ matches }) => matches))
      const forward = await scanToEnd(cluster, { ...options, direction: 'forward' })
      const backward = await scanToEnd(cluster, { ...options, direction: 'backward' })
      expectAll(recordsOf(forward))
      expectAll(recordsOf(backward).reverse())
      const later = forward.slice(choice % forward.length)
      const before = await scanToEnd(cluster, { ...options, direction: 'backward', from: later[0]!.previous })
      expectAll([...recordsOf(before).reverse(), ...recordsOf(later)])
      const earlier = backward.slice(choice % backward.length)
      const after = await scanToEnd(cluster, { ...options, direction: 'forward', from: earlier[0]!.previous })
      expectAll([...recordsOf(earlier).reverse(), ...recordsOf(after)])
    }),
  )
})

it('merges partitions by time, and backward in exactly the reverse order', async () => {
  await fc.assert(
    fc.asyncProperty(LOGS, RECORDS_MAX, async (inputs, recordsMax) => {
      const cluster = clusterOf(inputs.map((input) => buildLog(input, true)))
      const read = async (direction: ScanOptions['direction']) =>
        recordsOf(await scanToEnd(cluster, { recordsMax, direction })).map(
          ({ timestampMs, partition, offset }) => [timestampMs, partition, offset] as const,
        )
      const forward = await read('forward')
      expect(forward).toEqual(forward.toSorted(([a], [b]) => a - b))
      expect(await read('backward')).toEqual(forward.toReversed())
    }),
  )
})

it('fills a page although a quota empties some fetches', async () => {
  await fc.assert(
    fc.asyncProperty(LOG, async (input) => {
      const log = buildLog(input, true)
      let fetchCount = 0
      const cluster = clusterOf([log], () => fetchCount++ % 2 === 0)
      const [page] = await scanToEnd(cluster, { recordsMax: 1000, direction: 'backward' })
      expect(page!.records.map(({ offset }) => offset)).toEqual(log.matches.toReversed())
    }),
    { numRuns: 20 },
  )
})
