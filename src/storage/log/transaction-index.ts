import { readInt16, readInt64, writeInt16, writeInt64 } from '../../base/bytes.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { formatFileOffset, parseFileOffset } from '../files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  replaceFileAtomically,
  withFile,
  writeFully,
} from '../files/file-system.ts'
import { isCorruptOrUnreadable, isStorageError } from '../files/storage-error.ts'
import type { SegmentSummaryStore } from './segment-summary-store.ts'

/**
 * Kafka's `<base offset>.txnindex` file lists the transactions whose abort marker is in that segment, in
 * marker order. The file is missing or empty if there are none. Each entry has 34 bytes:
 *
 * version int16 (0) · producerId int64 · firstOffset int64 · lastOffset int64 · lastStableOffset int64
 */

/**
 * An aborted transaction: the offsets of its first record and its abort marker, and the last stable offset
 * after the abort: the start of the oldest open transaction, or else the offset after the marker.
 */
export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
  readonly lastOffset: number
  readonly lastStableOffset: number
}

export const TRANSACTION_INDEX_SUFFIX = '.txnindex'

const ENTRY_BYTES = 34
const ENTRY_VERSION = 0
/** The number of `.txnindex` entries per read or write. Processing them takes a fraction of a millisecond. */
const SLICE_ENTRIES = 4096

/** Encodes entries of a `.txnindex` file. */
export function encodeAbortedTransactions(transactions: readonly AbortedTransaction[]): Buffer {
  const bytes = Buffer.allocUnsafe(transactions.length * ENTRY_BYTES)
  let at = 0
  for (const transaction of transactions) {
    writeInt16(bytes, at, ENTRY_VERSION)
    writeInt64(bytes, at + 2, transaction.producerId)
    writeInt64(bytes, at + 10, transaction.firstOffset)
    writeInt64(bytes, at + 18, transaction.lastOffset)
    writeInt64(bytes, at + 26, transaction.lastStableOffset)
    at += ENTRY_BYTES
  }
  return bytes
}

/**
 * Decodes `.txnindex` entries, stopping at the first invalid entry. Entries torn by a crash are recovered by
 * replaying the log.
 */
export function decodeAbortedTransactions(bytes: Buffer, baseOffset: number): AbortedTransaction[] {
  const transactions: AbortedTransaction[] = []
  let last = baseOffset - 1
  for (let at = 0; at + ENTRY_BYTES <= bytes.length; at += ENTRY_BYTES) {
    const transaction = {
      producerId: readInt64(bytes, at + 2),
      firstOffset: readInt64(bytes, at + 10),
      lastOffset: readInt64(bytes, at + 18),
      lastStableOffset: readInt64(bytes, at + 26),
    }
    const { producerId, firstOffset, lastOffset } = transaction
    if (readInt16(bytes, at) !== ENTRY_VERSION || producerId < 0 || firstOffset < 0) break
    if (lastOffset <= last || firstOffset >= lastOffset) break
    last = lastOffset
    transactions.push(transaction)
  }
  return transactions
}

/**
 * Computes the CRC-32C of a segment's `.txnindex` file. Resolves to 0 if the file is missing or empty, or to
 * -1 if it is unreadable.
 */
function computeTxnIndexCrc(fileSystem: FileSystem, path: string): Promise<number> {
  return withFile(fileSystem, path, 'read', async (file) => {
    const slice = Buffer.allocUnsafe(SLICE_ENTRIES * ENTRY_BYTES)
    for (let position = 0, crc = 0; ; position += slice.length) {
      const count = await file.read(slice, position)
      crc = crc32c(slice, 0, count, crc)
      if (count < slice.length) return crc
    }
  }).catch((error: unknown) => {
    if (isStorageError(error, 'missing')) return 0
    if (isCorruptOrUnreadable(error)) return -1
    throw error
  })
}

type Checksums = Pick<SegmentSummaryStore, 'txnIndexCrc' | 'setTxnIndexCrc' | 'txnIndexCrcsDurable'>

/**
 * The aborted transactions of one log, all kept in memory, for `read_committed` consumers (E11). A producer
 * snapshot is written only after `persist`, so replaying from the snapshot recovers any unwritten entries. A
 * missing entry would expose aborted records, so each file's checksum is stored in the Raft journal and
 * checked by `verify`.
 */
export class TransactionIndex {
  readonly #fileSystem: FileSystem
  readonly #directory: string
  readonly #checksums: Checksums | null
  /** The aborted transactions, sorted by the offset of their abort marker. */
  #entries: AbortedTransaction[] = []
  /** The number of leading entries that are durably stored in the files. */
  #persistedCount = 0
  /** The only index file to which entries can be appended. Any other file must be rewritten. */
  #appendTarget = noAppendTarget()
  /**
   * The base offsets of the segments whose index file must be rewritten, for example because a crash tore it
   * or shortened the log.
   */
  readonly #staleSegments = new Set<number>()
  /**
   * Segments whose file failed verification and cannot be rebuilt yet. These files are neither read nor
   * written.
   */
  #unverifiedSegments: number[] = []
  #incompleteEnd = 0
  readonly #fileChanges = new SerialQueue()

  constructor(fileSystem: FileSystem, directory: string, checksums: Checksums | null = null) {
    this.#checksums = checksums
    this.#fileSystem = fileSystem
    this.#directory = directory
  }

  get count(): number {
    return this.#entries.length
  }

  /**
   * Transactions that were aborted below this offset may be missing, so nothing below it is known to be
   * committed.
   */
  get incompleteEnd(): number {
    return this.#incompleteEnd
  }

  /** The base offset of the first segment whose transactions are missing. */
  get incompleteFrom(): number {
    return this.#unverifiedSegments[0] ?? 0
  }

  /**
   * Replaces the incomplete range of the aborted transaction index with the transactions found by a log
   * replay. `persist` writes them.
   */
  replaceIncomplete(transactions: readonly AbortedTransaction[]): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#incompleteEnd === 0) return
      const previous = this.#entries
      const head = previous.slice(0, this.#lowerBound(this.incompleteFrom))
      this.#entries = head.concat(transactions, previous.slice(this.#lowerBound(this.#incompleteEnd)))
      this.#persistedCount += this.#entries.length - previous.length
      for (const baseOffset of this.#unverifiedSegments.splice(0)) this.#staleSegments.add(baseOffset)
      this.#incompleteEnd = 0
    }, false)
  }

  /**
   * Compares the files of the segments at `baseOffsets` with their checksums. Resolves to the base offset of
   * the first segment whose file is lost or differs, or to infinity. The caller must replay the log from that
   * offset or earlier; `persist` then rewrites the files. `names` lists the directory. Segments below
   * `gapEnd` cannot be replayed: if one of their files differs, the index stays incomplete until
   * `replaceIncomplete` is called.
   */
  async verify(baseOffsets: readonly number[], names: readonly string[], gapEnd = 0): Promise<number> {
    await this.#fileChanges.settled()
    const unverified: number[] = []
    const present = new Set(names.map((name) => parseFileOffset(name, TRANSACTION_INDEX_SUFFIX)))
    let verifiedEnd = Number.POSITIVE_INFINITY
    for (const baseOffset of baseOffsets) {
      const path = `${this.#directory}/${indexFileName(baseOffset)}`
      const crc = present.has(baseOffset) ? await computeTxnIndexCrc(this.#fileSystem, path) : 0
      if (crc === this.#checksums?.txnIndexCrc(baseOffset)) continue
      if (baseOffset < gapEnd) {
        unverified.push(baseOffset)
        continue
      }
      this.#staleSegments.add(baseOffset)
      verifiedEnd = Math.min(verifiedEnd, baseOffset)
    }
    this.#unverifiedSegments = unverified
    this.#incompleteEnd = unverified.length > 0 ? gapEnd : 0
    return verifiedEnd
  }

  /**
   * Loads the transactions whose abort marker is in `[startOffset, endOffset)`. `endOffset` is the offset of
   * the restored producer snapshot, below which the files are complete. `baseOffsets` lists the log's
   * segments, and `names` its directory.
   */
  async load(
    startOffset: number,
    endOffset: number,
    baseOffsets: readonly number[] | null = null,
    names: readonly string[] | null = null,
  ): Promise<void> {
    this.#entries.length = 0
    this.#persistedCount = 0
    this.#appendTarget = noAppendTarget()
    const nextBases = new Map(baseOffsets?.map((baseOffset, index) => [baseOffset, baseOffsets[index + 1]]))
    for (const name of names ?? (await this.#fileSystem.list(this.#directory))) {
      const baseOffset = parseFileOffset(name, TRANSACTION_INDEX_SUFFIX)
      if (baseOffset === null || (baseOffset >= endOffset && this.#staleSegments.has(baseOffset))) continue
      // The index of a segment that no longer exists was not verified.
      if (baseOffsets !== null && !nextBases.has(baseOffset)) continue
      if (this.#unverifiedSegments.includes(baseOffset)) continue
      await withFile(this.#fileSystem, `${this.#directory}/${name}`, 'read', async (file) => {
        // An interrupted `merge` leaves copies of later segments' entries, which would outlive their markers.
        const fileEnd = Math.min(endOffset, nextBases.get(baseOffset) ?? endOffset)
        const length = await this.#loadFile(file, baseOffset, startOffset, fileEnd)
        const isFullyLoaded = length === (await file.byteLength())
        this.#appendTarget = isFullyLoaded ? { baseOffset, byteLength: length } : noAppendTarget()
        if (!isFullyLoaded) this.#staleSegments.add(baseOffset)
      })
    }
    this.#persistedCount = this.#entries.length
  }

  /**
   * Loads one index file, up to the first entry that is invalid or not below `endOffset`. Resolves to the
   * file position at which loading stopped.
   */
  async #loadFile(
    file: OpenFile,
    baseOffset: number,
    startOffset: number,
    endOffset: number,
  ): Promise<number> {
    const slice = Buffer.allocUnsafe(SLICE_ENTRIES * ENTRY_BYTES)
    let position = 0
    let nextOffset = baseOffset
    for (;;) {
      const bytes = await file.read(slice, position)
      const entries = decodeAbortedTransactions(slice.subarray(0, bytes), nextOffset)
      for (const entry of entries) {
        if (entry.lastOffset >= endOffset) return position
        if (entry.lastOffset >= startOffset) this.add(entry)
        position += ENTRY_BYTES
        nextOffset = entry.lastOffset + 1
      }
      if (entries.length < SLICE_ENTRIES) return position
    }
  }

  /** Adds an aborted transaction in memory. Ignores duplicates. */
  add({ producerId, firstOffset, lastOffset, lastStableOffset }: AbortedTransaction): void {
    const last = this.#entries[this.#entries.length - 1]
    const isNext = last === undefined || last.lastOffset < lastOffset
    const index = isNext ? this.#entries.length : this.#lowerBound(lastOffset)
    if (this.#entries[index]?.lastOffset === lastOffset) return
    const entry = { producerId, firstOffset, lastOffset, lastStableOffset }
    if (isNext) this.#entries.push(entry)
    else this.#entries.splice(index, 0, entry)
    if (index >= this.#persistedCount) return
    this.#persistedCount = index
    this.#appendTarget = noAppendTarget()
  }

  /** Returns the aborted transactions that overlap the offsets `[from, end)`, sorted by first offset. */
  between(from: number, end: number): readonly AbortedTransaction[] {
    if (this.#entries.length === 0) return NO_TRANSACTIONS
    const transactions: AbortedTransaction[] = []
    for (let index = this.#lowerBound(from); index < this.#entries.length; index++) {
      const entry = this.#entries[index]!
      if (entry.firstOffset < end) transactions.push(entry)
      // No transaction that was still open after this marker started before `end`.
      if (entry.lastStableOffset >= end) break
    }
    return transactions.sort((left, right) => left.firstOffset - right.firstOffset)
  }

  /** Drops from memory the transactions that ended before the log start offset. */
  removeBelow(startOffset: number): void {
    const count = this.#lowerBound(startOffset)
    this.#entries.splice(0, count)
    this.#persistedCount = Math.max(0, this.#persistedCount - count)
  }

  /**
   * Removes the transactions whose marker is at or after `endOffset`, following a log truncation. Resolves
   * when the files are updated.
   */
  truncateTo(endOffset: number, baseOffsets: readonly number[]): Promise<void> {
    const end = this.#lowerBound(endOffset)
    const wasPersisted = this.#persistedCount > end
    this.#entries.length = end
    this.#persistedCount = Math.min(this.#persistedCount, end)
    this.#appendTarget = noAppendTarget()
    const last = baseOffsets[baseOffsets.length - 1]
    return this.#enqueue(async () => {
      if (wasPersisted && last !== undefined) await this.#rewriteFile(last, endOffset)
    }, false)
  }

  /**
   * Durably writes the transactions that ended before `limitOffset`. The log must be durable up to that
   * offset.
   */
  persist(baseOffsets: readonly number[], limitOffset: number): Promise<void> {
    return this.#enqueue(() => this.#persist(baseOffsets, limitOffset))
  }

  /**
   * Merges the index files of the durable segments in `[baseOffset, endOffset)` before compaction replaces
   * them with one segment. Omits the transactions whose marker offsets are in `droppedMarkers` (ascending),
   * which have no records left. Resolves when the merged file is written.
   */
  merge(baseOffset: number, endOffset: number, droppedMarkers: readonly number[]): Promise<void> {
    const entries = this.#entries
    const persistedCount = this.#persistedCount
    const start = this.#lowerBound(baseOffset)
    const end = this.#lowerBound(endOffset)
    // After a failed merge, the file still has entries that are no longer in memory. An entry that outlived
    // its marker would make consumers discard all later transactions of its producer.
    if (start === end && this.#checksums?.txnIndexCrc(baseOffset) === 0) return Promise.resolve()
    let writeIndex = start
    let markerIndex = 0
    for (let index = start; index < end; index++) {
      const entry = entries[index]!
      while (markerIndex < droppedMarkers.length && droppedMarkers[markerIndex]! < entry.lastOffset)
        markerIndex++
      if (droppedMarkers[markerIndex] !== entry.lastOffset) entries[writeIndex++] = entry
      else if (index < persistedCount) this.#persistedCount--
    }
    entries.splice(writeIndex, end - writeIndex)
    this.#appendTarget = noAppendTarget()
    return this.#enqueue(() => this.#rewriteFile(baseOffset, endOffset))
  }

  /** Runs one change of the files at a time. By default it also waits until their checksums are durable. */
  #enqueue(work: () => Promise<void>, awaitsChecksums = true): Promise<void> {
    return this.#fileChanges.run(async () => {
      await work()
      if (awaitsChecksums) await this.#checksums?.txnIndexCrcsDurable()
    })
  }

  async #persist(baseOffsets: readonly number[], limitOffset: number): Promise<void> {
    for (let index = 0; index < baseOffsets.length; index++) {
      const nextBase = baseOffsets[index + 1] ?? Number.POSITIVE_INFINITY
      const end = this.#lowerBound(Math.min(nextBase, limitOffset))
      if (end <= this.#persistedCount && !this.#staleSegments.has(baseOffsets[index]!)) continue
      const last = this.#entries[end - 1]
      await this.#persistSegment(baseOffsets[index]!, end)
      const persisted = last === undefined ? 0 : this.#lowerBound(last.lastOffset + 1)
      if (persisted > 0 && this.#entries[persisted - 1] === last)
        this.#persistedCount = Math.max(this.#persistedCount, persisted)
    }
  }

  /**
   * Appends to or rewrites a segment's index file, so that it holds the segment's entries before index `end`.
   */
  async #persistSegment(baseOffset: number, end: number): Promise<void> {
    const target = this.#appendTarget
    const start = this.#lowerBound(baseOffset)
    if (target.baseOffset === baseOffset) {
      const entries = this.#entries.slice(Math.max(start, this.#persistedCount), end)
      await this.#append(baseOffset, entries, target.byteLength)
      target.byteLength += entries.length * ENTRY_BYTES
    } else {
      const entries = this.#entries.slice(start, end)
      await this.#replace(baseOffset, entries)
      this.#staleSegments.delete(baseOffset)
      target.baseOffset = baseOffset
      target.byteLength = entries.length * ENTRY_BYTES
    }
  }

  async #append(baseOffset: number, entries: readonly AbortedTransaction[], position: number): Promise<void> {
    const path = `${this.#directory}/${indexFileName(baseOffset)}`
    await withFile(this.#fileSystem, path, 'update', async (file) => {
      const crc = await writeEntries(file, entries, position, this.#checksums?.txnIndexCrc(baseOffset) ?? 0)
      await file.sync()
      this.#checksums?.setTxnIndexCrc(baseOffset, crc)
    })
  }

  /** Rewrites a segment's index file from the in-memory entries below `limitOffset`. */
  #rewriteFile(baseOffset: number, limitOffset: number): Promise<void> {
    const entries = this.#entries.slice(this.#lowerBound(baseOffset), this.#lowerBound(limitOffset))
    return this.#replace(baseOffset, entries)
  }

  async #replace(baseOffset: number, entries: readonly AbortedTransaction[]): Promise<void> {
    let crc = 0
    const write = async (file: OpenFile): Promise<void> => {
      crc = await writeEntries(file, entries, 0, 0)
    }
    await replaceFileAtomically(this.#fileSystem, this.#directory, indexFileName(baseOffset), write)
    this.#checksums?.setTxnIndexCrc(baseOffset, crc)
  }

  /** Returns the index of the first entry whose abort marker is at or after `offset`. */
  #lowerBound(offset: number): number {
    let low = 0
    let high = this.#entries.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#entries[middle]!.lastOffset < offset) low = middle + 1
      else high = middle
    }
    return low
  }
}

const NO_TRANSACTIONS: readonly AbortedTransaction[] = []

/**
 * An index file that durably ends with its segment's last persisted entry, and so can be appended to. Any
 * change other than an append replaces this object, so that a write in flight cannot make it valid again.
 */
interface AppendTarget {
  baseOffset: number
  byteLength: number
}

function noAppendTarget(): AppendTarget {
  return { baseOffset: -1, byteLength: 0 }
}

function indexFileName(baseOffset: number): string {
  return `${formatFileOffset(baseOffset)}${TRANSACTION_INDEX_SUFFIX}`
}

/**
 * Writes entries at `position` and resolves to the file's new CRC-32C. `crcBefore` is the CRC of the
 * preceding bytes.
 */
async function writeEntries(
  file: OpenFile,
  entries: readonly AbortedTransaction[],
  position: number,
  crcBefore: number,
): Promise<number> {
  let crc = crcBefore
  for (let index = 0; index < entries.length; index += SLICE_ENTRIES) {
    const bytes = encodeAbortedTransactions(entries.slice(index, index + SLICE_ENTRIES))
    await writeFully(file, [bytes], position + index * ENTRY_BYTES)
    crc = crc32c(bytes, 0, bytes.length, crc)
  }
  return crc
}
