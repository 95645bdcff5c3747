import { readInt16, readInt32, readInt64, writeInt16, writeInt32, writeInt64 } from '../../base/bytes.ts'
import { runSteps, type Steps } from '../../base/time-slice.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import type { FormatErrorCode } from '../files/format-error.ts'

/**
 * Kafka's producer snapshot format, version 1. `<offset>.snapshot` holds a partition's producer state as of
 * that log end offset.
 * - Header: version int16, CRC-32C uint32 of all following bytes, entry count int32.
 * - Entry (46 bytes): producerId int64, producerEpoch int16, lastSequence int32, lastOffset int64,
 *   offsetDelta int32, timestamp int64, coordinatorEpoch int32, transactionFirstOffset int64.
 */

const VERSION = 1
const CRC_POSITION = 2
const CRC_START = 6

/** The size of a producer snapshot file's header. */
export const PRODUCER_HEADER_BYTES = 10
export const PRODUCER_ENTRY_BYTES = 46

/** How many entries are parsed between chances to yield to the event loop. */
const SLICE_ENTRIES = 1024

/**
 * One entry of a producer snapshot file: a producer's state and one of its batches. −1 in a field means
 * "none".
 */
export interface ProducerSnapshotEntry {
  readonly producerId: number
  readonly producerEpoch: number
  readonly lastSequence: number
  readonly lastOffset: number
  /** The batch's last offset minus its base offset. */
  readonly offsetDelta: number
  readonly timestampMs: number
  readonly coordinatorEpoch: number
  readonly transactionFirstOffset: number
}

/** Encodes one producer snapshot entry at `at` and returns the end position. */
export function writeProducerEntry(
  target: Buffer,
  at: number,
  producerId: number,
  producerEpoch: number,
  lastSequence: number,
  lastOffset: number,
  offsetDelta: number,
  timestampMs: number,
  coordinatorEpoch: number,
  transactionFirstOffset: number,
): number {
  writeInt64(target, at, producerId)
  writeInt16(target, at + 8, producerEpoch)
  writeInt32(target, at + 10, lastSequence)
  writeInt64(target, at + 14, lastOffset)
  writeInt32(target, at + 22, offsetDelta)
  writeInt64(target, at + 26, timestampMs)
  writeInt32(target, at + 34, coordinatorEpoch)
  writeInt64(target, at + 38, transactionFirstOffset)
  return at + PRODUCER_ENTRY_BYTES
}

/**
 * Creates the header of a snapshot with `count` entries. Fill in its CRC later with `setProducerSnapshotCrc`.
 */
export function createProducerSnapshotHeader(count: number): Buffer {
  const header = Buffer.alloc(PRODUCER_HEADER_BYTES)
  writeInt16(header, 0, VERSION)
  writeInt32(header, CRC_START, count)
  return header
}

/** Returns the CRC-32C of the header's entry count, which seeds the CRC of the entries. */
export function initialProducerSnapshotCrc(header: Buffer): number {
  return crc32c(header, CRC_START, PRODUCER_HEADER_BYTES)
}

export function setProducerSnapshotCrc(header: Buffer, crc: number): void {
  writeInt32(header, CRC_POSITION, crc)
}

/**
 * Parses a producer snapshot synchronously, for offline tools. Returns the entries, or an error code if the
 * file is malformed, fails its CRC check, or refers to offsets at or after `endOffset`.
 */
export function readProducerSnapshot(
  bytes: Buffer,
  endOffset = Number.POSITIVE_INFINITY,
): ProducerSnapshotEntry[] | { readonly error: FormatErrorCode } {
  const entries: ProducerSnapshotEntry[] = []
  const error = runSteps(visitProducerSnapshot(bytes, endOffset, (entry) => entries.push(entry)))
  return error === null ? entries : { error }
}

/**
 * Parses a producer snapshot in steps and calls `visit` for each entry. Returns an error code, or null
 * on success. Entries before an invalid entry are still visited. `bytes` must not change during the call.
 */
export function* visitProducerSnapshot(
  bytes: Buffer,
  endOffset: number,
  visit: (entry: ProducerSnapshotEntry) => void,
): Steps<FormatErrorCode | null> {
  if (bytes.length < PRODUCER_HEADER_BYTES) return 'truncated'
  if (readInt16(bytes, 0) !== VERSION) return 'bad-version'
  const crc = crc32c(bytes, CRC_START, bytes.length)
  if (readInt32(bytes, CRC_POSITION) >>> 0 !== crc) return 'bad-crc'
  const count = readInt32(bytes, CRC_START)
  if (bytes.length - PRODUCER_HEADER_BYTES !== count * PRODUCER_ENTRY_BYTES) return 'bad-count'
  for (let index = 0; index < count; index++) {
    const entry = readEntry(bytes, PRODUCER_HEADER_BYTES + index * PRODUCER_ENTRY_BYTES)
    if (entry.producerId < 0 || entry.offsetDelta < 0) return 'bad-entry'
    if (entry.lastOffset >= endOffset || entry.transactionFirstOffset >= endOffset) return 'bad-entry'
    visit(entry)
    if (index % SLICE_ENTRIES === SLICE_ENTRIES - 1) yield
  }
  return null
}

function readEntry(bytes: Buffer, at: number): ProducerSnapshotEntry {
  return {
    producerId: readInt64(bytes, at),
    producerEpoch: readInt16(bytes, at + 8),
    lastSequence: readInt32(bytes, at + 10),
    lastOffset: readInt64(bytes, at + 14),
    offsetDelta: readInt32(bytes, at + 22),
    timestampMs: readInt64(bytes, at + 26),
    coordinatorEpoch: readInt32(bytes, at + 34),
    transactionFirstOffset: readInt64(bytes, at + 38),
  }
}
