import { crc32c } from '../../../src/protocol/crc32c.ts'
import {
  createProducerSnapshotHeader,
  initialProducerSnapshotCrc,
  PRODUCER_ENTRY_BYTES,
  PRODUCER_HEADER_BYTES,
  type ProducerSnapshotEntry,
  setProducerSnapshotCrc,
  writeProducerEntry,
} from '../../../src/storage/producers/producer-snapshot.ts'

/** Encodes a producer snapshot file with these entries, in order. */
export function producerSnapshotOf(entries: readonly ProducerSnapshotEntry[]): Buffer {
  const header = createProducerSnapshotHeader(entries.length)
  const body = Buffer.alloc(entries.length * PRODUCER_ENTRY_BYTES)
  let at = 0
  for (const entry of entries)
    at = writeProducerEntry(
      body,
      at,
      entry.producerId,
      entry.producerEpoch,
      entry.lastSequence,
      entry.lastOffset,
      entry.offsetDelta,
      entry.timestampMs,
      entry.coordinatorEpoch,
      entry.transactionFirstOffset,
    )
  setProducerSnapshotCrc(header, crc32c(body, 0, at, initialProducerSnapshotCrc(header)))
  return Buffer.concat([header, body], PRODUCER_HEADER_BYTES + at)
}
