import { sumBy } from '../../../base/collections.ts'
import { jobNumberOfKey, payloadKey, slotOfKey } from './job-values.ts'
import { allocateRows, read48, readSize, rowsOf, write48, writeSize } from './row-fields.ts'
import { SortedRows } from './sorted-rows.ts'

/** The location of an attempt's record or progress on disk. */
export interface AttemptValue {
  readonly key: number
  readonly offset: number
  /** The size of the value. In an event, 0 removes the value. */
  readonly bytes: number
  /** A keyed hash of the error type, or 0 if the value has no error. */
  readonly errorHash: number
  /** A keyed hash of the error type and message, or 0 if the value has no error. */
  readonly messageHash: number
}

/** Layout of a row: job number (6 bytes), slot (1), offset (6), size (3), error hash (4), message hash (4). */
const ROW_BYTES = 24
const KEY = allocateRows(7)
/** The memory of a row, including the unused space in its block. */
export const VALUE_MEMORY_BYTES = 26

/** Encodes values as consecutive rows, for an event. */
export function encodeAttemptValues(values: readonly AttemptValue[]): Buffer {
  const encoded = Buffer.allocUnsafe(values.length * ROW_BYTES)
  const rows = rowsOf(encoded)
  let at = 0
  for (const { key, offset, bytes, errorHash, messageHash } of values) {
    writeKey(rows, at, key)
    write48(rows, at + 7, offset)
    writeSize(rows, at + 13, bytes)
    rows.setInt32(at + 16, errorHash)
    rows.setUint32(at + 20, messageHash)
    at += ROW_BYTES
  }
  return encoded
}

/** Finds the attempt history of a queue's jobs on disk. A job that never ran has no rows here. */
export class AttemptIndex {
  readonly #rows = new SortedRows(KEY.byteLength, ROW_BYTES)
  memoryBytes = 0
  diskBytes = 0
  readonly #onResize: (jobNumber: number, bytes: number) => void

  constructor(onResize: (jobNumber: number, bytes: number) => void) {
    this.#onResize = onResize
  }

  get(key: number): AttemptValue | undefined {
    return this.#rows.get(rowKey(key), decodeRow)
  }

  of(number: number): AttemptValue[] {
    return this.#rows.range(rowKey(payloadKey({ number })), 6, Number.POSITIVE_INFINITY, decodeRow)
  }

  /** Returns the size of a job's values on disk. */
  bytesOf(number: number): number {
    return sumBy(this.of(number), ({ bytes }) => bytes)
  }

  setOffset(key: number, offset: number): void {
    this.#rows.get(rowKey(key), (rows, at) => write48(rows, at + 7, offset))
  }

  /** Applies the output of `encodeAttemptValues`. */
  apply(encoded: Buffer): void {
    const rows = rowsOf(encoded)
    for (let at = 0; at < encoded.length; at += ROW_BYTES) {
      const { key, bytes } = decodeRow(rows, at)
      const before = this.get(key)
      if (before !== undefined) this.#remove(before)
      if (bytes === 0) continue
      this.#rows.set(rows, at)
      this.memoryBytes += VALUE_MEMORY_BYTES
      this.diskBytes += bytes
      this.#onResize(jobNumberOfKey(key), bytes)
    }
  }

  removeJob(number: number): void {
    for (const value of this.of(number)) this.#remove(value)
  }

  #remove({ key, bytes }: AttemptValue): void {
    this.#rows.delete(rowKey(key))
    this.memoryBytes -= VALUE_MEMORY_BYTES
    this.diskBytes -= bytes
    this.#onResize(jobNumberOfKey(key), -bytes)
  }
}

function rowKey(key: number): DataView {
  writeKey(KEY, 0, key)
  return KEY
}

function writeKey(rows: DataView, at: number, key: number): void {
  write48(rows, at, jobNumberOfKey(key))
  rows.setUint8(at + 6, slotOfKey(key))
}

function decodeRow(rows: DataView, at: number): AttemptValue {
  return {
    key: payloadKey({ number: read48(rows, at) }) + rows.getUint8(at + 6),
    offset: read48(rows, at + 7),
    bytes: readSize(rows, at + 13),
    errorHash: rows.getInt32(at + 16),
    messageHash: rows.getUint32(at + 20),
  }
}
