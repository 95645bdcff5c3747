import { crc32c } from '../../protocol/crc32c.ts'
import { type OpenFile, writeFully } from '../files/file-system.ts'
import type { PendingSnapshot } from '../log/log-context.ts'
import { PRODUCER_BATCHES_RETAINED, SLAB_PRODUCERS_MAX } from './producer-slab.ts'
import {
  createProducerSnapshotHeader,
  initialProducerSnapshotCrc,
  PRODUCER_ENTRY_BYTES,
  PRODUCER_HEADER_BYTES,
  setProducerSnapshotCrc,
} from './producer-snapshot.ts'

/**
 * The largest size of one slab (the state of up to 256 producers) in a snapshot file. A chunk of four slabs
 * (about 5,000 entries) encodes in under a millisecond.
 */
const SLAB_BYTES_MAX = SLAB_PRODUCERS_MAX * PRODUCER_BATCHES_RETAINED * PRODUCER_ENTRY_BYTES
const CHUNK_BYTES = 4 * SLAB_BYTES_MAX

/** A part of the producer state, at most as large as a slab. It must not change while it is referenced. */
export interface SnapshotBlock {
  snapshotRefCount: number
  readonly entryCount: number
  /** Writes the snapshot entries at `at`, and returns the end position. */
  encode(target: Buffer, at: number): number
}

/**
 * A point-in-time, copy-on-write view of a partition's producer state, waiting to be written as a snapshot
 * file.
 *
 * Each producer gets one entry per retained batch, oldest first. Kafka stores only the last batch, and so
 * rejects retries of earlier batches after a crash. Kafka can still read this file, because it uses each
 * producer's last entry.
 */
export class PendingProducerSnapshot implements PendingSnapshot {
  readonly bytes: number
  #slabs: readonly SnapshotBlock[]

  /**
   * Captures a snapshot by referencing `slabs`, the blocks of producer state. They are copy-on-write until
   * `release` is called.
   */
  constructor(slabs: readonly SnapshotBlock[]) {
    this.bytes = slabs.reduce(
      (sum, slab) => sum + slab.entryCount * PRODUCER_ENTRY_BYTES,
      PRODUCER_HEADER_BYTES,
    )
    this.#slabs = slabs
    for (const slab of slabs) slab.snapshotRefCount++
  }

  async writeTo(file: OpenFile): Promise<Buffer> {
    const slabs = this.#slabs
    const count = slabs.reduce((sum, slab) => sum + slab.entryCount, 0)
    const header = createProducerSnapshotHeader(count)
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, count * PRODUCER_ENTRY_BYTES))
    let crc = initialProducerSnapshotCrc(header)
    let length = 0
    let position = PRODUCER_HEADER_BYTES
    for (let index = 0; index < slabs.length; index++) {
      length = slabs[index]!.encode(chunk, length)
      const nextBytes = (slabs[index + 1]?.entryCount ?? 0) * PRODUCER_ENTRY_BYTES
      const isLast = index === slabs.length - 1
      if (!isLast && length + nextBytes <= chunk.length) continue
      crc = crc32c(chunk, 0, length, crc)
      if (isLast) break
      await writeFully(file, [chunk.subarray(0, length)], position)
      position += length
      length = 0
    }
    setProducerSnapshotCrc(header, crc)
    const last = chunk.subarray(0, length)
    if (position === PRODUCER_HEADER_BYTES) await writeFully(file, [header, last], 0)
    else {
      await writeFully(file, [last], position)
      await writeFully(file, [header], 0)
    }
    return header
  }

  release(): void {
    for (const slab of this.#slabs) slab.snapshotRefCount--
    this.#slabs = []
  }
}
