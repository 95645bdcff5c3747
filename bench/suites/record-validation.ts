import {
  DECOMPRESSION_LIMITS,
  DecompressionScratch,
  loadCompression,
} from '../../src/protocol/compression.ts'
import { COMPRESSIONS, type Compression } from '../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../src/protocol/records.ts'
import { NO_RECORD_CONSTRAINTS, validateRecords } from '../../src/protocol/records-validation.ts'
import type { Row } from '../report/result.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

/** Batches of the producer's default size (16 KiB) and of its maximum size. */
const CASES = [
  { recordBytes: 100, records: 150 },
  { recordBytes: 100, records: 9_000 },
  { recordBytes: 1024, records: 15 },
  { recordBytes: 1024, records: 900 },
] as const
/** Target total size of the batches that the benchmark validates. It exceeds a core's CPU caches. */
const WORKING_SET_BYTES = 8e6
const MEASURED_MS = 400
const PLAIN_NS_MAX = 40
const WORDS = 'the quick brown fox jumps over a lazy dog and then sits amid lorem ipsum dolor'.split(' ')

/** Measures the CPU cost of validating the records of a batch, in this process. */
export const recordsSuite: Suite = { name: 'records', title: 'Record validation', run: runRecords }

async function runRecords(plan: Plan): Promise<SuiteOutput> {
  await loadCompression()
  const rows: Row[] = []
  for (const { recordBytes, records } of CASES)
    for (const codec of COMPRESSIONS) {
      plan.log(`records: ${codec}, ${records} of ${recordBytes} bytes`)
      const batches = batchesOf(codec, recordBytes, records)
      measureNsPerRecord(batches, records, MEASURED_MS * plan.scale)
      const ours = Array.from({ length: plan.runs }, () =>
        measureNsPerRecord(batches, records, MEASURED_MS * plan.scale),
      )
      const what = `${codec}, ${recordBytes} bytes, ${records} in a batch`
      const row = { what, unit: 'CPU ns/record', ours }
      rows.push(codec === 'none' ? { ...row, bars: [{ of: 'value', atMost: PLAIN_NS_MAX }] } : row)
    }
  const notes = [
    'Values are text that gzip compresses to a third. The benchmark process cycles through 8 MB of batches. A broker pays this cost in addition to receiving and writing the batch.',
  ]
  return { sections: [{ title: 'Record validation', reference: null, rows, notes }] }
}

function batchesOf(compression: Compression, recordBytes: number, records: number): Buffer[] {
  const random = createRandom()
  const createBatch = () =>
    encodeBatch({
      compression,
      records: Array.from({ length: records }, (_, index) => ({
        timestamp: 1_700_000_000_000 + (index >> 2),
        key: null,
        value: text(random, recordBytes),
      })),
    })
  const first = createBatch()
  const count = Math.min(40, Math.max(2, Math.ceil(WORKING_SET_BYTES / (recordBytes * records))))
  return [first, ...Array.from({ length: count - 1 }, createBatch)]
}

function text(random: () => number, bytes: number): Buffer {
  let line = ''
  while (line.length < bytes) {
    line += `${WORDS[random() % WORDS.length]} `
    if (random() % 3 === 0) line += `${random().toString(36)} `
  }
  return Buffer.from(line.slice(0, bytes))
}

/** Returns a deterministic random number generator (xorshift32, Marsaglia 2003). */
function createRandom(): () => number {
  let state = 2463534242
  return () => {
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    return state >>> 0
  }
}

function measureNsPerRecord(batches: readonly Buffer[], records: number, durationMs: number): number {
  const scratch = new DecompressionScratch(4 * 1024 * 1024)
  const before = process.cpuUsage()
  const endMs = performance.now() + durationMs
  let count = 0
  do {
    for (const batch of batches) {
      const { error } = validateRecords(batch, NO_RECORD_CONSTRAINTS, DECOMPRESSION_LIMITS, scratch)
      if (error !== null) throw new Error(`record validation failed: ${error}`)
    }
    count += batches.length * records
  } while (performance.now() < endMs)
  const { user, system } = process.cpuUsage(before)
  return ((user + system) * 1000) / count
}
