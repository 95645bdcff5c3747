import {
  batchBytes,
  batchIsCompressed,
  isBatchCrcValid,
  validateBatchHeader,
  writeBatchCrc,
} from '../../protocol/record-batch.ts'
import { RecordCursor } from '../../protocol/record-cursor.ts'
import { metadataEventCodec } from './metadata-codec.ts'

/**
 * The name of the access table entry that holds the cluster key, the only metadata value that is itself a
 * credential.
 */
export const CLUSTER_KEY_ENTRY = 'cluster-key:key'
const MARKER = Buffer.from(CLUSTER_KEY_ENTRY)
const FILLER = '*'

/**
 * Returns a copy of whole metadata log batches in which every cluster key is overwritten. Offsets and lengths
 * stay the same. Returns null if a batch is corrupt, because a key in it could not be found reliably.
 */
export function redactMetadata(batches: Buffer): Buffer | null {
  const copy = Buffer.from(batches)
  for (let position = 0; position < copy.length; position += batchBytes(copy, position)) {
    if (validateBatchHeader(copy, position, copy.length) !== null) return null
    const batch = copy.subarray(position, position + batchBytes(copy, position))
    if (!isBatchCrcValid(batch, 0) || batchIsCompressed(batch, 0)) return null
    if (batch.includes(MARKER) && !redactBatch(batch)) return null
  }
  return copy
}

function redactBatch(batch: Buffer): boolean {
  const cursor = new RecordCursor(batch, 0)
  let markerPosition = batch.indexOf(MARKER)
  while (markerPosition >= 0 && cursor.next()) {
    if (markerPosition >= cursor.recordEnd) continue
    redactRecord(batch.subarray(cursor.valuePosition, cursor.valuePosition + cursor.valueLength))
    markerPosition = batch.indexOf(MARKER, cursor.recordEnd)
  }
  writeBatchCrc(batch, 0)
  return cursor.error === null
}

function redactRecord(value: Buffer): void {
  const event = metadataEventCodec.decode(null, value)
  if (event?.kind !== 'configs-changed' && event?.kind !== 'configs-checkpoint') return
  if (event.resource !== 'access' || event.name !== CLUSTER_KEY_ENTRY) return
  for (const [, secret] of event.kind === 'configs-changed' ? event.changes : event.configs) {
    if (secret === null) continue
    const position = value.indexOf(secret)
    if (position >= 0) value.fill(FILLER, position, position + Buffer.byteLength(secret))
  }
}
