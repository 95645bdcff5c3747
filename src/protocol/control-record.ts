import { readInt16, readInt32, writeInt16, writeInt32 } from '../base/bytes.ts'
import { batchIsControl, batchIsTransactional } from './record-batch.ts'
import { encodeBatch, RecordCursor } from './records.ts'

/**
 * The control record that commits or aborts a transaction in a partition (E12). It is the only record of a
 * control batch that carries the producer's ID.
 *
 *   key:   version int16 0 · type int16 (0 abort, 1 commit)
 *   value: version int16 0 · coordinator epoch int32
 *
 * Later versions may append fields, which the decoder ignores.
 */

const ABORT_TYPE = 0
const COMMIT_TYPE = 1
/** A type that Kafka does not use. Clients skip the control records that they do not know. */
const NO_OP_TYPE = 0x7fff
const KEY_BYTES = 4
const VALUE_BYTES = 6

interface EndTransactionMarker {
  readonly committed: boolean
  readonly coordinatorEpoch: number
}

/** Encodes a commit or abort marker as a control batch with base offset 0 and a valid CRC. */
export function encodeEndTransactionMarker(
  input: EndTransactionMarker & {
    readonly producerId: number
    readonly producerEpoch: number
    readonly timestamp: number
  },
): Buffer {
  const key = Buffer.alloc(KEY_BYTES)
  writeInt16(key, 2, input.committed ? COMMIT_TYPE : ABORT_TYPE)
  const value = Buffer.alloc(VALUE_BYTES)
  writeInt32(value, 2, input.coordinatorEpoch)
  return encodeBatch({
    producerId: input.producerId,
    producerEpoch: input.producerEpoch,
    isTransactional: true,
    isControl: true,
    records: [{ timestamp: input.timestamp, key, value }],
  })
}

/** Encodes a control batch without meaning, which only moves a consumer past its offset. It is never stored. */
export function encodeNoOpBatch(): Buffer {
  const key = Buffer.alloc(KEY_BYTES)
  writeInt16(key, 2, NO_OP_TYPE)
  return encodeBatch({ isControl: true, records: [{ key, value: Buffer.alloc(VALUE_BYTES) }] })
}

/**
 * Decodes the commit or abort marker in the batch at `position`. Returns null for a data batch, another
 * control type or a corrupt record.
 */
export function readEndTransactionMarker(batch: Buffer, position: number): EndTransactionMarker | null {
  if (!batchIsControl(batch, position) || !batchIsTransactional(batch, position)) return null
  const cursor = new RecordCursor(batch, position)
  if (!cursor.next() || cursor.keyLength < KEY_BYTES || cursor.valueLength < VALUE_BYTES) return null
  const type = readInt16(cursor.bytes, cursor.keyPosition + 2)
  if (type !== ABORT_TYPE && type !== COMMIT_TYPE) return null
  return {
    committed: type === COMMIT_TYPE,
    coordinatorEpoch: readInt32(cursor.bytes, cursor.valuePosition + 2),
  }
}
