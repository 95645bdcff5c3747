import { crc32c } from '../../protocol/crc32c.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { encodeSegmentSummary, type SegmentSummary } from '../journal/segment-summary.ts'

/**
 * Stands in for the checksum of a `.txnindex` file whose correct content is unknown, so that the file is
 * rebuilt.
 */
const UNKNOWN_CRC = 1
/** Stands in for the checksum of a producer snapshot that was imported with its log. */
const IMPORTED_CRC = -1
const SNAPSHOT_HEADER_BYTES = 10

/**
 * The sizes and checksums of one log's files, stored in the Raft journal (ADR 39). An index file is used only
 * if it matches; otherwise it is rebuilt from the batches. Losing a summary in a crash therefore costs time,
 * but never correctness.
 */
export class SegmentSummaryStore {
  readonly #journal: Journal
  #group: JournalGroup | null
  /**
   * The segment file sizes and checksums of a log imported from Kafka, buffered until the log is added to the
   * Raft journal.
   */
  #pending: [baseOffset: number, summary: SegmentSummary][] = []
  /** The base offsets of an imported log's segments that contain transaction markers. */
  readonly #segmentsWithMarkers = new Set<number>()
  #txnIndexLsn = 0

  constructor(journal: Journal, group: JournalGroup | null) {
    this.#journal = journal
    this.#group = group
  }

  /** Whether the log is being imported, and is not in the journal yet. */
  get isImported(): boolean {
    return this.#group === null
  }

  /**
   * Stores in the Raft journal the segment file sizes and checksums that were collected while a log imported
   * from Kafka was scanned.
   */
  attach(group: JournalGroup): void {
    this.#group = group
    for (const [baseOffset, summary] of this.#pending.splice(0)) this.set(baseOffset, summary)
    for (const baseOffset of this.#segmentsWithMarkers) this.setTxnIndexCrc(baseOffset, UNKNOWN_CRC)
    this.#segmentsWithMarkers.clear()
  }

  /**
   * Records that a segment of an imported log has a transaction marker. Its `.txnindex` file may have been
   * lost.
   */
  recordTransactionMarker(baseOffset: number): void {
    this.#segmentsWithMarkers.add(baseOffset)
  }

  get(baseOffset: number): SegmentSummary | undefined {
    return this.#group?.segments.get(baseOffset)
  }

  set(baseOffset: number, summary: SegmentSummary): void {
    if (this.#group === null) {
      this.#pending.push([baseOffset, summary])
      return
    }
    const stored = this.get(baseOffset)
    const isSame =
      stored !== undefined && encodeSegmentSummary(stored).join() === encodeSegmentSummary(summary).join()
    if (!isSame && !this.#journal.isClosing)
      this.#journal.append({ type: 'segment', ref: this.#group.ref, baseOffset, summary })
  }

  /**
   * Returns the expected CRC-32C of a segment's `.txnindex` file, or 0 if the file must be missing or empty.
   */
  txnIndexCrc(baseOffset: number): number {
    return this.#group!.txnIndexCrcs.get(baseOffset) ?? 0
  }

  setTxnIndexCrc(baseOffset: number, crc: number): void {
    if (crc === this.txnIndexCrc(baseOffset) || this.#journal.isClosing) return
    this.#txnIndexLsn = this.#journal.append({ type: 'txn-index', ref: this.#group!.ref, baseOffset, crc })
  }

  /**
   * Resolves when all `.txnindex` checksums are durable. Rejects if the disk is too full to write the
   * journal.
   */
  txnIndexCrcsDurable(): Promise<void> {
    return this.#journal.durableUnlessFull(this.#txnIndexLsn)
  }

  /** Returns whether this log wrote or imported `bytes` as its producer snapshot at `offset`. */
  hasSnapshot(offset: number, bytes: Buffer): boolean {
    return isOwnSnapshot(this.#group!, offset, bytes)
  }

  /** Trusts the producer snapshots that came with an imported log. */
  importSnapshots(offsets: readonly number[]): void {
    for (const offset of offsets) this.#setSnapshotCrc(offset, IMPORTED_CRC)
  }

  /** Durably stores the checksum of a new producer snapshot. Rejects if the journal is out of disk space. */
  addSnapshot(offset: number, header: Buffer): Promise<void> {
    this.#setSnapshotCrc(offset, snapshotCrcOf(header))
    return this.#journal.durableUnlessFull(this.#journal.lastLsn)
  }

  /** Removes the checksums of the producer snapshots that do not match `shouldRetain`. */
  retainSnapshots(shouldRetain: (offset: number) => boolean): void {
    for (const offset of this.#group!.snapshotCrcs?.keys() ?? [])
      if (!shouldRetain(offset)) this.#setSnapshotCrc(offset, null)
  }

  #setSnapshotCrc(offset: number, crc: number | null): void {
    if (!this.#journal.isClosing)
      this.#journal.append({ type: 'snapshot', ref: this.#group!.ref, offset, crc })
  }

  /** Removes the stored file sizes and checksums of all segments other than those at `baseOffsets`. */
  retain(baseOffsets: readonly number[]): void {
    const { ref, segments, txnIndexCrcs } = this.#group!
    if (this.#journal.isClosing || segments.size + txnIndexCrcs.size === 0) return
    const retained = new Set(baseOffsets)
    for (const baseOffset of segments.keys())
      if (!retained.has(baseOffset)) this.#journal.append({ type: 'segment', ref, baseOffset, summary: null })
    for (const baseOffset of txnIndexCrcs.keys())
      if (!retained.has(baseOffset)) this.setTxnIndexCrc(baseOffset, 0)
  }
}

/** Returns whether the journal lists a producer snapshot. The file itself does not name its partition. */
export function isOwnSnapshot({ snapshotCrcs }: JournalGroup, offset: number, bytes: Buffer): boolean {
  const crc = snapshotCrcs?.get(offset)
  return crc === IMPORTED_CRC || crc === snapshotCrcOf(bytes)
}

/** Covers only the header, which contains the CRC of the rest. */
function snapshotCrcOf(bytes: Buffer): number {
  return crc32c(bytes, 0, Math.min(bytes.length, SNAPSHOT_HEADER_BYTES))
}
