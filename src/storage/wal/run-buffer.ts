import { readInt32, writeInt32 } from '../../base/bytes.ts'
import type { TimeSlice } from '../../base/time-slice.ts'
import { forEachConcurrently } from '../files/for-each-concurrently.ts'
import type { StoredEntry } from './wal-format.ts'

/** A replay opens and writes each segment once per full buffer. Between these sizes, that is about four times. */
const BUFFER_BYTES_MIN = 1048576
const BUFFER_BYTES_MAX = 32 * 1048576
const RUN_BYTES_MAX = 262144
/** Precedes the batches of an entry: the index of the segment's next entry or 0, the position, and the length. */
const LINK_BYTES = 12

/** Adjacent batches of a segment. `bytes` is valid until the next run is requested. */
export interface Run {
  readonly position: number
  readonly bytes: Buffer
}

/** Collects WAL entries by segment and joins adjacent ones, without an object or a write for each. */
export class RunBuffer<Segment> {
  #buffer: Buffer
  #end = 0
  /** The indexes in `#buffer` of each segment's first and last entry. */
  readonly #lists = new Map<Segment, { readonly first: number; last: number }>()
  readonly #spareRunBuffers: Buffer[] = []

  /** @param byteLength The size of all batches that will be added. */
  constructor(byteLength: number) {
    this.#buffer = Buffer.allocUnsafeSlow(
      Math.min(BUFFER_BYTES_MIN + Math.ceil(byteLength / 4), BUFFER_BYTES_MAX),
    )
  }

  /** Copies the batches of an entry in `round`. Returns false if the caller must flush first. */
  add(segment: Segment, { start, byteLength, position }: StoredEntry, round: Buffer): boolean {
    const at = this.#end
    const end = at + LINK_BYTES + byteLength
    if (end > this.#buffer.length) {
      if (at > 0) return false
      this.#buffer = Buffer.allocUnsafeSlow(end)
    }
    const buffer = this.#buffer
    writeInt32(buffer, at, 0)
    writeInt32(buffer, at + 4, position)
    writeInt32(buffer, at + 8, byteLength)
    round.copy(buffer, at + LINK_BYTES, start, start + byteLength)
    this.#end = end
    const list = this.#lists.get(segment)
    if (list === undefined) this.#lists.set(segment, { first: at, last: at })
    else {
      writeInt32(buffer, list.last, at)
      list.last = at
    }
    return true
  }

  /** Passes the runs of each segment to `write`, and empties the buffer. */
  async flush(
    timeSlice: TimeSlice,
    write: (segment: Segment, runs: Iterable<Run>) => Promise<void>,
  ): Promise<void> {
    await forEachConcurrently([...this.#lists], timeSlice, async ([segment, { first }]) => {
      const joined = this.#spareRunBuffers.pop() ?? Buffer.allocUnsafe(RUN_BYTES_MAX)
      await write(segment, this.#runs(first, joined))
      this.#spareRunBuffers.push(joined)
    })
    this.#lists.clear()
    this.#end = 0
  }

  *#runs(first: number, joined: Buffer): Generator<Run> {
    const buffer = this.#buffer
    let start = 0
    let length = 0
    let at = first
    do {
      const position = readInt32(buffer, at + 4) >>> 0
      const byteLength = readInt32(buffer, at + 8)
      const from = at + LINK_BYTES
      if (length > 0 && (position !== start + length || length + byteLength > joined.length)) {
        yield { position: start, bytes: joined.subarray(0, length) }
        length = 0
      }
      if (length === 0) start = position
      if (byteLength > joined.length) yield { position, bytes: buffer.subarray(from, from + byteLength) }
      else length += buffer.copy(joined, length, from, from + byteLength)
      at = readInt32(buffer, at)
    } while (at !== 0)
    if (length > 0) yield { position: start, bytes: joined.subarray(0, length) }
  }
}
