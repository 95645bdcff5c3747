import {
  batchBaseOffset,
  batchBytes,
  batchLeaderEpoch,
  batchNextOffset,
  batchRecordCount,
  checkBatchCrc,
  checkBatchShape,
} from '../../protocol/record-batch.ts'
import { offsetOfName } from '../files/file-names.ts'
import { type OpenFile, writeFully } from '../files/file-system.ts'
import type { Log } from '../log/log.ts'
import { scanSegment, searchBeyond } from './log-scan.ts'
import type { BatchSource } from './segment-mend.ts'

const SLICE_BYTES = 1048576

/** The damaged part of a file. It starts at the patch's cursor. */
interface Hole {
  readonly endOffset: number
  /** The position of the next valid batch, or infinity. */
  readonly endPosition: number
}

/**
 * Repairs the segment file that prevented a log from opening, by overwriting its damaged bytes with the same batches
 * from other replicas. It needs no leader: batches with the same offset and leader epoch are identical on every replica,
 * committed or not (Raft's Log Matching). It never overwrites a valid batch, so it is safe to interrupt.
 */
export class DamagePatch {
  readonly #log: Log
  readonly #path: string
  readonly #isStopped: () => boolean
  /** The file is valid up to this position and offset. */
  #position = 0
  #offset: number
  #hole: Hole | null = null

  private constructor(log: Log, path: string, baseOffset: number, isStopped: () => boolean) {
    this.#log = log
    this.#path = path
    this.#offset = baseOffset
    this.#isStopped = isStopped
  }

  /** Returns null if the damage is not in a segment file, or is in a compacted segment, which differs between replicas. */
  static of(log: Log, isStopped: () => boolean): DamagePatch | null {
    const path = log.damage?.path ?? ''
    const baseOffset = offsetOfName(path.slice(path.lastIndexOf('/') + 1), '.log')
    if (baseOffset === null) return null
    const compactedEnd = Math.max(log.compactedTo, log.batches.purgedEnd)
    if (compactedEnd > Math.max(baseOffset, log.startOffset)) return null
    return new DamagePatch(log, path, baseOffset, isStopped)
  }

  /** Whether a source has the first damaged batch. Changes no data. @throws StorageError */
  isPossible(sources: readonly BatchSource[]): Promise<boolean> {
    return this.#withFile(async (file) => (await this.#fetchNext(file, sources)) !== null)
  }

  /** Durably writes as many damaged batches as the sources have. The log must be reopened afterwards. @throws StorageError */
  apply(sources: readonly BatchSource[]): Promise<void> {
    return this.#withFile(async (file) => {
      for (;;) {
        const batches = await this.#fetchNext(file, sources)
        if (batches === null) break
        await writeFully(file, [batches.bytes], this.#position)
        this.#position += batches.bytes.length
        this.#offset = batches.endOffset
      }
      await file.sync()
    })
  }

  async #withFile<T>(use: (file: OpenFile) => Promise<T>): Promise<T> {
    const file = await this.#log.batches.context.fileSystem.open(this.#path, 'update')
    try {
      return await use(file)
    } finally {
      await file.close()
    }
  }

  async #fetchNext(
    file: OpenFile,
    sources: readonly BatchSource[],
  ): Promise<{ bytes: Buffer; endOffset: number } | null> {
    if (this.#hole === null || this.#offset >= this.#hole.endOffset) this.#hole = await this.#findHole(file)
    const hole = this.#hole
    if (hole === null) return null
    for (const source of sources) {
      const bytes = this.#isStopped() ? null : await source(this.#offset, hole.endOffset)
      const fitting = bytes === null ? null : this.#fittingPart(bytes, hole)
      if (fitting !== null) return fitting
    }
    return null
  }

  /** Moves the cursor to the next damaged batch. Returns null if the file has none. */
  async #findHole(file: OpenFile): Promise<Hole | null> {
    const { marks, replica, endOffset, batches, path } = this.#log
    const fileBytes = await file.byteLength()
    while (this.#position < fileBytes) {
      if (this.#isStopped()) return null
      const { position, fault } = await scanSegment(file, this.#position, fileBytes, {
        expectedOffset: this.#offset,
        allowsGaps: false,
        epochFits: (baseOffset, epoch) => marks.allows(epoch, baseOffset),
        rewrites: false,
        stopsAt: Math.min(fileBytes, this.#position + SLICE_BYTES),
        accept: (buffer, at) => {
          this.#offset = batchNextOffset(buffer, at)
        },
      })
      this.#position = position
      if (fault !== null) break
    }
    let end = Math.max(endOffset, replica.claim?.offset ?? 0)
    for (const name of await batches.context.fileSystem.list(path)) {
      const isLater = `${path}/${name}` > this.#path
      if (isLater) end = Math.min(end, offsetOfName(name, '.log') ?? end)
    }
    const next = await searchBeyond(file, this.#position + 1, fileBytes, this.#offset + 1, true)
    end = Math.min(end, next.firstOffset ?? end)
    if (end <= this.#offset) return null
    return { endOffset: end, endPosition: next.firstPosition ?? Number.POSITIVE_INFINITY }
  }

  /** The leading batches that are valid, have all their records, and belong at the cursor. Null if there is none. */
  #fittingPart(bytes: Buffer, hole: Hole): { bytes: Buffer; endOffset: number } | null {
    let at = 0
    let offset = this.#offset
    while (at < bytes.length && checkBatchShape(bytes, at, bytes.length) === null) {
      const next = batchNextOffset(bytes, at)
      const end = at + batchBytes(bytes, at)
      if (batchBaseOffset(bytes, at) !== offset || batchRecordCount(bytes, at) !== next - offset) break
      if (next > hole.endOffset || this.#position + end > hole.endPosition) break
      if (!this.#log.marks.allows(batchLeaderEpoch(bytes, at), offset) || !checkBatchCrc(bytes, at)) break
      at = end
      offset = next
    }
    return at === 0 ? null : { bytes: bytes.subarray(0, at), endOffset: offset }
  }
}
