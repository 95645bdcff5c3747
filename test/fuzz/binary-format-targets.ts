import {
  compress,
  DECOMPRESSION_LIMITS,
  DecompressionError,
  DecompressionScratch,
  decompress,
} from '../../src/protocol/compression.ts'
import {
  batchCompression,
  batchHasLogAppendTime,
  batchRecordCount,
  isBatchCrcValid,
  validateBatchHeader,
  validateProducedBatch,
} from '../../src/protocol/record-batch.ts'
import {
  type DecodedRecord,
  findRecordFormatError,
  firstRecordAtOrAfter,
  maxTimestampRecord,
} from '../../src/protocol/records.ts'
import { NO_RECORD_CONSTRAINTS, validateRecords } from '../../src/protocol/records-validation.ts'
import {
  formatLeaderEpochCheckpoint,
  formatMetaProperties,
  formatOffsetCheckpoint,
  parseLeaderEpochCheckpoint,
  parseMetaProperties,
  parseOffsetCheckpoint,
  parsePartitionMetadata,
} from '../../src/storage/directory/checkpoint-files.ts'
import { FormatError } from '../../src/storage/files/format-error.ts'
import { decodeJournalFrame } from '../../src/storage/journal/journal-record.ts'
import { decodeJournalSnapshot } from '../../src/storage/journal/journal-snapshot.ts'
import { decodeAbortedTransactions } from '../../src/storage/log/transaction-index.ts'
import { readProducerSnapshot } from '../../src/storage/producers/producer-snapshot.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { hostileBatch, recordsOf } from './record-batch-generator.ts'
import { type FuzzInputs, type FuzzTarget, invariant } from './target.ts'

/** Fuzzes record batch validation with valid and mutated batches, with and without a matching CRC. */
export const batches: FuzzTarget = {
  name: 'batches',
  weight: 2,
  run(random, inputs) {
    const batch = hostileBatch(random)
    inputs.set('batch', batch)
    const structureError = validateBatchHeader(batch, 0, batch.length)
    if (structureError !== null) return `shape ${structureError}`
    const crc = isBatchCrcValid(batch, 0) ? 'sealed' : 'unsealed'
    const produced = validateProducedBatch(batch, 0, batch.length) ?? 'taken'
    const fault = findRecordFormatError(batch)
    firstRecordAtOrAfter(batch, 0, 1_700_000_000_500)
    maxTimestampRecord(batch, 0)
    const decoded = recordsOf(batch)
    invariant((fault === null) === (decoded !== null), 'validation and decoding must agree')
    const result = produced === 'taken' ? compareWithDecoder(batch, decoded) : 'not validated'
    return `batch ${crc} ${produced} ${fault ?? 'readable'} ${result}`
  },
}

const scratch = new DecompressionScratch(1 << 20)

/** Checks that validation accepts exactly the batches that an independent decoder can read. */
function compareWithDecoder(batch: Buffer, decoded: readonly DecodedRecord[] | null): string {
  const { error, maxTimestamp, decompressionError } = validateRecords(
    batch,
    NO_RECORD_CONSTRAINTS,
    DECOMPRESSION_LIMITS,
    scratch,
  )
  if (error !== null) {
    // LZ4 frames that Kafka clients cannot read are rejected, although this decoder can read them.
    const isStrict = batchCompression(batch, 0) === 'lz4' && decompressionError?.kind === 'corrupt'
    invariant(decoded === null || isStrict, 'a decodable batch must be accepted')
    return `refused ${error}`
  }
  invariant(
    decoded !== null && decoded.length === batchRecordCount(batch, 0),
    'an accepted batch must be decodable',
  )
  if (batchHasLogAppendTime(batch, 0)) return 'taken'
  const latest = decoded.reduce((max, { timestamp }) => Math.max(max, timestamp), -1)
  invariant(latest === maxTimestamp, 'the maximum timestamp must match the records')
  return 'taken'
}

const CODECS = ['gzip', 'snappy', 'lz4', 'zstd'] as const
const LIMITS = { bytesMax: 1 << 20, ratioMax: 1100, ratioExemptBytes: 1 << 16 }

/**
 * Fuzzes decompression. Valid blocks must round-trip, and mutated ones must be rejected or stay within the
 * size limits.
 */
export const compression: FuzzTarget = {
  name: 'compression',
  weight: 2,
  run(random, inputs) {
    const codec = random.pick(CODECS)
    const data = randomText(random)
    const block = compress(codec, data)
    inputs.set(codec, block)
    if (random.chance(0.2)) {
      const isSmall = data.length <= LIMITS.ratioExemptBytes
      if (isSmall) invariant(decompress(codec, block, LIMITS).equals(data), `${codec} did not round-trip`)
      return `${codec} intact`
    }
    const changed = mutated(random, block)
    inputs.set(codec, changed)
    try {
      const length = decompress(codec, changed, LIMITS).length
      const bytesMax = Math.min(
        LIMITS.bytesMax,
        Math.max(LIMITS.ratioExemptBytes, changed.length * LIMITS.ratioMax),
      )
      invariant(length <= bytesMax, `${codec} exceeded its output limit`)
      return `${codec} decompressed`
    } catch (error) {
      if (error instanceof DecompressionError) return `${codec} ${error.kind}`
      throw error
    }
  },
}

function randomText(random: Random): Buffer {
  const words = ['alpha ', 'beta', '\0\0\0\0', '"name":', 'x'.repeat(40)]
  const parts: Buffer[] = Array.from({ length: random.length(400) }, () => Buffer.from(random.pick(words)))
  if (random.chance(0.3)) parts.push(random.bytes(random.length(2000)))
  if (random.chance(0.02)) parts.push(Buffer.alloc(random.below(4 << 20), random.below(256)))
  return Buffer.concat(parts)
}

interface SmallFile {
  readonly name: string
  sample(random: Random): Buffer
  parse(bytes: Buffer): unknown
}

/**
 * Metadata file formats and their parsers. data-directory-corruption.ts covers realistic samples of those that use random
 * bytes here.
 */
const SMALL_FILES: readonly SmallFile[] = [
  {
    name: 'offset checkpoint',
    sample: (random) =>
      Buffer.from(
        formatOffsetCheckpoint(
          Array.from({ length: random.below(4) }, (_, partition) => ({
            topic: 'topic',
            partition,
            offset: random.below(1000),
          })),
        ),
      ),
    parse: (bytes) => parseOffsetCheckpoint(bytes.toString()),
  },
  {
    name: 'leader epoch checkpoint',
    sample: (random) =>
      Buffer.from(
        formatLeaderEpochCheckpoint(
          Array.from({ length: random.below(4) }, (_, epoch) => ({ epoch, startOffset: epoch * 10 })),
        ),
      ),
    parse: (bytes) => parseLeaderEpochCheckpoint(bytes.toString()),
  },
  {
    name: 'partition metadata',
    sample: () => Buffer.from('version: 0\ntopic_id: jKLd0Vr9RDKwv3Q3nYzXmw\n'),
    parse: (bytes) => parsePartitionMetadata(bytes.toString()),
  },
  {
    name: 'meta properties',
    sample: () =>
      Buffer.from(
        formatMetaProperties(
          { clusterId: 'HoDWPrAFSfWX-ZBL8FU-TA', nodeId: 1, directoryId: 'jKLd0Vr9RDKwv3Q3nYzXmw' },
          0,
        ),
      ),
    parse: (bytes) => parseMetaProperties(bytes.toString()),
  },
  {
    name: 'producer snapshot',
    sample: (random) => random.bytes(random.below(80)),
    parse: (bytes) => readProducerSnapshot(bytes),
  },
  {
    name: 'aborted transactions',
    sample: (random) => random.bytes(34 * random.below(4)),
    parse: (bytes) => decodeAbortedTransactions(bytes, 0),
  },
  {
    name: 'journal frame',
    sample: (random) => random.bytes(random.below(90)),
    parse: (bytes) => decodeJournalFrame(bytes, 0),
  },
  {
    name: 'journal snapshot',
    sample: (random) => random.bytes(random.below(90)),
    parse: decodeJournalSnapshot,
  },
]

/** Fuzzes the parsers of a data directory's metadata files, which may throw only `FormatError`. */
export const smallFiles: FuzzTarget = {
  name: 'small files',
  weight: 1,
  run(random: Random, inputs: FuzzInputs) {
    const file = random.pick(SMALL_FILES)
    const sample = file.sample(random)
    const bytes = random.chance(0.8) ? mutated(random, sample) : sample
    inputs.set(file.name, bytes)
    try {
      file.parse(bytes)
      return `${file.name} read`
    } catch (error) {
      if (error instanceof FormatError) return `${file.name} ${error.code}`
      throw error
    }
  },
}
