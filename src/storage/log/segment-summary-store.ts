import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { encodeSegmentSummary, type SegmentSummary } from '../journal/segment-summary.ts'

/**
 * Stands in for the checksum of a `.txnindex` file whose correct content is unknown, so that the file is
 * rebuilt.
 */
const UNKNOWN_CRC = 1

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
