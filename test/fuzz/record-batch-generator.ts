import { compress, DecompressionError } from '../../src/protocol/compression.ts'
import { BATCH_HEADER_BYTES, COMPRESSIONS, writeBatchCrc } from '../../src/protocol/record-batch.ts'
import {
  type DecodedRecord,
  decodeRecords,
  encodeBatch,
  MalformedRecordsError,
} from '../../src/protocol/records.ts'
import { replaceBatchBody } from '../../src/protocol/records-body.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'

/** Generates a valid record batch. */
function randomBatch(
  random: Random,
  now = 1_700_000_000_000,
  compression = random.pick(COMPRESSIONS),
): Buffer {
  const idempotent = random.chance(0.2)
  return encodeBatch({
    compression,
    isTransactional: random.chance(0.05),
    ...(idempotent
      ? { producerId: random.below(4), producerEpoch: random.below(2), baseSequence: random.below(3) }
      : {}),
    records: Array.from({ length: 1 + random.length(30) }, () => ({
      timestamp: now + random.below(1000),
      key: random.chance(0.2) ? null : random.bytes(random.length(20)),
      value: random.chance(0.1) ? null : Buffer.alloc(random.length(300), random.below(256)),
      headers: random.chance(0.2)
        ? [{ key: 'header', value: random.chance(0.3) ? null : random.bytes(5) }]
        : [],
    })),
  })
}

/** Generates a batch that is valid, mutated, or mutated with a recomputed CRC. */
export function hostileBatch(random: Random): Buffer {
  const batch = randomBatch(random)
  if (random.chance(0.3)) return batch
  if (random.chance(0.3)) return withMutatedRecords(random)
  const changed = mutated(random, batch)
  if (changed.length >= 61 && random.chance(0.6)) {
    if (random.chance(0.7)) changed.writeInt32BE(changed.length - 12, 8)
    sealWithin(changed)
  }
  return changed
}

/**
 * Generates a batch whose records are mutated before compression, so that the header and compressed block are
 * valid.
 */
function withMutatedRecords(random: Random): Buffer {
  const plain = randomBatch(random, undefined, 'none')
  const records = mutated(random, plain.subarray(BATCH_HEADER_BYTES))
  const codec = random.pick(COMPRESSIONS)
  return replaceBatchBody(plain, 0, codec === 'none' ? records : compress(codec, records), codec)
}

function sealWithin(batch: Buffer): void {
  const byteLength = batch.readInt32BE(8) + 12
  if (byteLength >= 61 && byteLength <= batch.length) writeBatchCrc(batch, 0)
}

/** Decodes the records of a batch, or returns null if they are malformed. */
export function recordsOf(batch: Buffer): readonly DecodedRecord[] | null {
  try {
    return decodeRecords(batch)
  } catch (error) {
    if (error instanceof MalformedRecordsError || error instanceof DecompressionError) return null
    throw error
  }
}
