import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { systemEnvironment } from '../../src/base/environment.ts'
import { stampBatch } from '../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { LogCompactor } from '../../src/storage/compaction/log-compactor.ts'
import { eraseSegment } from '../../src/storage/erasure/erase-records.ts'
import { ErasureFilter, hashKeys } from '../../src/storage/erasure/erasure-filter.ts'
import { nodeFileSystem } from '../../src/storage/files/node-file-system.ts'
import type { Log } from '../../src/storage/log/log.ts'
import { openAsLeader, openDirectory } from '../../test/support/fixtures/storage.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { pollUntil } from '../load/partition-probe.ts'
import { runWireLoad } from '../load/wire-load.ts'
import type { Section } from '../report/result.ts'
import { RunningPeer, settleDisk } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import { watchSaturation } from './saturation.ts'
import type { Plan, Suite } from './suite.ts'

const RUNS_MAX = 3
const KEY_COUNT = 10_000
const BATCH_RECORDS = 64
const VALUE = Buffer.alloc(230, 'v')
const PASS_BYTES = 96e6
const THROTTLED_BYTES = 256e6
/** The default of `erasure.io.max.bytes.per.second`, which counts reads and writes. */
const THROTTLE_BYTES_PER_SECOND = 52_428_800
/** A broker starts a request within this time. */
const START_MS = 1100
const UNTHROTTLED = { bytesPerSecondMax: Number.POSITIVE_INFINITY, isStopped: () => false }

/** Measures erasure by key. It writes 2.8 GB. */
export const erasureSuite: Suite = {
  name: 'erasure',
  title: 'Erasure',
  run: async (plan) => ({ sections: [await measurePasses(plan), await measureLatency(plan)] }),
}

/** Every tenth record has one of the erased keys, and every thousandth the first of them. Other keys are unique. */
function keyOf(offset: number): Buffer {
  if (offset % 10 !== 0) return Buffer.from(`other-${offset}`)
  return Buffer.from(`user-${offset % 1000 === 0 ? 0 : (offset / 10) % KEY_COUNT}`)
}

async function erase(log: Log, keyCount: number): Promise<void> {
  const salt = Buffer.alloc(16).toString('base64')
  const hashes = hashKeys(
    salt,
    Array.from({ length: keyCount }, (_, index) => Buffer.from(`user-${index}`)),
  )
  const topics = [{ id: '', name: '', endOffsets: [log.batches.segments.active.baseOffset] }]
  const erased = new ErasureFilter([{ kind: 'keys', id: '', createdMs: 0, salt, hashes, topics }]).recordsOf(
    '',
    0,
  )!
  for (let offset = 0; offset < erased.endOffset; )
    offset = (await eraseSegment(log, offset, erased, UNTHROTTLED)).endOffset
}

function compact(log: Log): Promise<unknown> {
  return new LogCompactor(log).run({
    ...UNTHROTTLED,
    endOffset: log.batches.segments.active.baseOffset,
    offsetMapBytesMax: 16 * 1024 * 1024,
    nowMs: Date.now(),
    deleteRetentionMs: null,
    isLastOfProducer: () => false,
    persistCleanedEnd: async () => {},
  })
}

/** Resolves to the throughput of `pass` on a new log with about three segments, in MB/s. */
async function measurePass(plan: Plan, bytes: number, pass: (log: Log) => Promise<unknown>): Promise<number> {
  const path = join(plan.directory, 'erasure')
  const config = { segmentBytesMax: Math.ceil(bytes / 2.99) }
  const directory = await openDirectory(nodeFileSystem, { path, config, environment: systemEnvironment })
  try {
    const log = await openAsLeader(directory)
    while (log.sizeBytes < bytes) {
      const { endOffset } = log
      const timestamp = Date.now()
      const batch = encodeBatch({
        records: Array.from({ length: BATCH_RECORDS }, (_, index) => ({
          timestamp,
          key: keyOf(endOffset + index),
          value: VALUE,
        })),
      })
      stampBatch(batch, 0, endOffset, log.marks.last().term)
      log.append(batch)
    }
    await log.rollSegment()
    await log.flushAll()
    log.highWatermark = log.endOffset
    await settleDisk()
    const startMs = performance.now()
    await pass(log)
    return bytes / 1e3 / (performance.now() - startMs)
  } finally {
    await directory.close()
    await rm(path, { recursive: true, force: true })
  }
}

async function measurePasses(plan: Plan): Promise<Section> {
  plan.log('erasure: unthrottled passes')
  const bytes = PASS_BYTES * Math.min(1, plan.scale)
  const passes = [(log: Log) => erase(log, 1), (log: Log) => erase(log, KEY_COUNT), compact]
  const rates = passes.map((): number[] => [])
  for (const pass of passes) await measurePass(plan, bytes / 8, pass)
  for (let run = 0; run < Math.min(plan.runs, RUNS_MAX); run++)
    for (const [index, pass] of passes.entries()) rates[index]!.push(await measurePass(plan, bytes, pass))
  const [one, many, compaction] = rates as [number[], number[], number[]]
  return {
    title: 'An unthrottled pass',
    reference: 'compaction',
    rows: [
      { what: 'one key', unit: 'MB/s', ours: one, theirs: compaction, bars: [{ of: 'ratio', atLeast: 1 }] },
      {
        what: '10,000 keys',
        unit: 'MB/s',
        ours: many,
        theirs: compaction,
        bars: [{ of: 'ratio', atLeast: 1 }],
      },
      {
        what: 'time for 10,000 keys',
        unit: 'times one key',
        ours: many.map((rate, run) => one[run]! / rate),
        bars: [{ of: 'value', atMost: 1.5 }],
      },
    ],
    notes: [
      'The storage engine alone, with uncompressed records of 250 bytes. Every segment matches. The 10,000 keys have 10 % of the records.',
    ],
  }
}

async function measureLatency(plan: Plan): Promise<Section> {
  plan.log('erasure: produce latency during a throttled pass')
  const [http] = await freePorts(1)
  const url = `http://127.0.0.1:${http}/v1/erasures`
  const peer = await RunningPeer.start(plan.ours, plan.directory, { 'http.listener': `127.0.0.1:${http}` })
  const bytes = THROTTLED_BYTES * Math.min(1, plan.scale)
  const load = { mode: 'produce', port: peer.port, partitions: 1, connections: 1, recordBytes: 1000 } as const
  // The measurement ends before the pass does.
  const batches = Math.max(100, Math.floor((500 * 1.4 * bytes) / THROTTLE_BYTES_PER_SECOND))
  const samples = new Samples()
  const batchesPerSecond = 500
  const measure = async (side: string): Promise<void> => {
    const { p99, saturation } = await watchSaturation(batchesPerSecond, async () => {
      const outcome = await runWireLoad({
        ...load,
        topic: 'live',
        inFlight: 16,
        batchRecords: 1,
        batchesPerSecond,
        batches,
      })
      return { ...outcome, count: outcome.records }
    })
    samples.add(side, 'p99', p99, saturation)
  }
  try {
    for (const topic of ['live', 'erased']) await peer.createTopic(topic, 1)
    await runWireLoad({
      ...load,
      topic: 'erased',
      inFlight: 16,
      batchRecords: 100,
      keys: 1000,
      batches: Math.ceil(bytes / 1e5),
    })
    await measure('warm-up')
    for (let run = 0; run < Math.min(plan.runs, RUNS_MAX); run++) {
      await settleDisk()
      await measure('no erasure')
      const body = JSON.stringify({ keys: [`key-${run}`], topics: ['erased'], confirm: true })
      const response = await fetch(url, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
      })
      if (!response.ok) throw new Error(`the erasure request failed: ${await response.text()}`)
      const { id } = (await response.json()) as { id: string }
      await sleep(START_MS)
      await measure('erasure')
      const status = async () =>
        (await (await fetch(`${url}/${id}`)).json()) as { completed_at_ms: number | null }
      await pollUntil('the erasure', async () => (await status()).completed_at_ms !== null, 200)
    }
  } finally {
    await peer.remove()
  }
  return {
    title: 'Producing during a throttled pass',
    reference: 'no erasure',
    rows: [
      {
        what: 'p99 latency',
        unit: 'ms',
        ...samples.figures('p99', 'erasure', 'no erasure'),
        bars: [{ of: 'ratio', atMost: 2 }],
      },
    ],
    notes: [
      'One broker with the default throttle. A producer sends 500 requests per second with acks=all to another topic on the same disk.',
    ],
  }
}
