import {
  batchBaseOffset,
  batchBytes,
  batchIsControl,
  batchLeaderEpoch,
  batchNextOffset,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import { findRecordFormatError } from '../../protocol/records.ts'
import { type FileSystem, type OpenFile, withFile } from '../files/file-system.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import type { TornWrite } from '../recovery/log-loader.ts'
import { decideRecovery, type RecoveryDecision, type ScanErrorKind } from '../recovery/recovery-decision.ts'
import { findValidBatches, isZeroFilledFrom, scanSegment } from '../recovery/segment-scan.ts'
import { checkAuxiliaryFiles } from './auxiliary-file-check.ts'
import type { Finding, FindingCollector, RepairAction } from './finding.ts'
import { IndexChecker } from './index-checker.ts'
import { type ListedSegment, listSegments, type PartitionTarget } from './inspection-target.ts'

/** The amount of data that an offline log check has scanned. */
export interface LogCheckCounts {
  segments: number
  batches: number
  records: number
  bytes: number
}

interface PartitionCheckOptions {
  readonly fileSystem: FileSystem
  readonly findings: FindingCollector
  readonly counts: LogCheckCounts
  /**
   * The partition's state in the Raft journal, or null if there is no journal or it does not list the
   * partition.
   */
  readonly group: JournalGroup | null
  readonly wasCleanShutdown: boolean
  /** Whether to also decompress and decode every record. */
  readonly shouldDecodeRecords: boolean
  /** Progress callback, called with the number of bytes scanned since the previous call. */
  onBytes(byteCount: number): void
}

const SCAN_ERROR_MESSAGES: Readonly<Record<ScanErrorKind, string>> = {
  truncated: 'the file ends in the middle of a batch',
  zeros: 'found zeros instead of a record batch',
  'bad-header': 'found invalid data instead of a record batch',
  'bad-crc': 'the batch fails its CRC check',
  'bad-offset': 'the batch repeats an earlier offset',
  'bad-epoch': 'the batch has an outdated leader epoch',
  unreadable: 'the disk returned a read error',
  'past-truncation': 'the batch is left over from a log truncation',
}
/**
 * Errors after which the batch's length field is probably still valid, so the scan can skip to the next
 * batch.
 */
const SKIPPABLE_ERRORS = new Set<ScanErrorKind>(['bad-crc', 'bad-offset'])

/** Returns the finding for an incomplete write, with the repairs that remove it. */
export function tornWriteFinding({ segments, position, dropsSegment, error }: TornWrite): Finding {
  const { path, byteLength } = segments[0]!
  const repairs = segments.slice(1).map(({ path }): RepairAction => ({ action: 'quarantine', path }))
  if (dropsSegment) repairs.push({ action: 'quarantine', path })
  else
    repairs.push(
      { action: 'truncate', path, position, byteLength: byteLength - position },
      { action: 'rebuild-indexes', path, position },
    )
  return { kind: 'torn', path, position, message: `${SCAN_ERROR_MESSAGES[error]}: incomplete write`, repairs }
}

/** Verifies every file of a partition and adds issues to `options.findings`. Call `run` once. */
export class PartitionChecker {
  readonly #target: PartitionTarget
  readonly #options: PartitionCheckOptions
  #segments: ListedSegment[] = []
  /** The end offset of the log's intact prefix. */
  #endOffset = 0
  #nextOffset = 0
  #lastEpoch = -1
  #hasError = false
  /** Whether the previous segment had an error, which has already been reported. */
  #wasSegmentCorrupt = false
  #hasReportedEpoch = false

  constructor(target: PartitionTarget, options: PartitionCheckOptions) {
    this.#target = target
    this.#options = options
  }

  async run(): Promise<void> {
    const { fileSystem, group, findings } = this.#options
    const { path, onlySegment } = this.#target
    this.#segments = await listSegments(fileSystem, this.#target)
    const first = this.#segments[0]?.baseOffset ?? 0
    this.#nextOffset = first
    this.#endOffset = group === null ? first : Math.max(first, group.startOffset)
    if (group !== null && onlySegment === null && first > group.startOffset)
      findings.add(
        'damaged',
        path,
        `a segment file is missing: the log starts at offset ${group.startOffset}, but its first segment starts at ${first}`,
      )
    for (let index = 0; index < this.#segments.length; index++) await this.#checkSegment(index)
    if (onlySegment !== null) return
    if (!this.#hasError) this.#checkEndOffset()
    await checkAuxiliaryFiles({
      fileSystem,
      findings,
      path,
      group,
      endOffset: this.#endOffset,
      hasSegmentError: this.#hasError,
    })
  }

  async #checkSegment(index: number): Promise<void> {
    const { fileSystem, findings, counts } = this.#options
    const segment = this.#segments[index]!
    counts.segments++
    if (segment.baseOffset < this.#nextOffset) {
      this.#hasError = true
      findings.add(
        'damaged',
        segment.path,
        `segments overlap: this segment starts at offset ${segment.baseOffset}, but the previous one ends at ${this.#nextOffset}`,
      )
    } else if (segment.baseOffset > this.#nextOffset) {
      this.#reportGap(segment)
    }
    this.#nextOffset = segment.baseOffset
    await withFile(fileSystem, segment.path, 'read', async (file) => {
      const indexes = await IndexChecker.open(fileSystem, segment, index === this.#segments.length - 1)
      const isIntact = await this.#readSegment(index, file, indexes)
      this.#wasSegmentCorrupt = !isIntact
      if (!isIntact) return
      indexes.finish()
      this.#reportIndexes(segment, indexes)
    })
  }

  /**
   * Reports an offset gap before a segment. Only a log from Kafka can have a legitimate gap between segments.
   */
  #reportGap({ path, baseOffset }: ListedSegment): void {
    const { findings, group } = this.#options
    const range = `from offset ${this.#nextOffset} to ${baseOffset - 1}`
    if (group === null)
      findings.add('note', path, `no records ${range} (caused by compaction or by a lost segment file)`)
    else if (baseOffset > group.startOffset && !this.#wasSegmentCorrupt)
      findings.add(
        'damaged',
        path,
        `records ${range} are missing before this segment: a segment file was lost or truncated`,
      )
  }

  #reportIndexes(segment: ListedSegment, indexes: IndexChecker): void {
    const repair: RepairAction = {
      action: 'rebuild-indexes',
      path: segment.path,
      position: segment.byteLength,
    }
    for (const [index, { path, position, message }] of indexes.errors.entries())
      this.#options.findings.add('stale', path, message, { position, repairs: index === 0 ? [repair] : [] })
  }

  /** Scans a segment, skipping corrupt batches if possible. Returns whether the segment is intact. */
  async #readSegment(index: number, file: OpenFile, indexes: IndexChecker): Promise<boolean> {
    const segment = this.#segments[index]!
    let at = 0
    let isIntact = true
    while (at < segment.byteLength) {
      let filePosition = at
      const result = await scanSegment(file, at, segment.byteLength, {
        expectedOffset: this.#nextOffset,
        allowsGaps: true,
        endOffset: this.#segments[index + 1]?.baseOffset,
        isEpochValid: () => true,
        onValidBatch: (buffer, position) => {
          this.#onValidBatch(segment, buffer, position, filePosition)
          indexes.visit(buffer, position, filePosition)
          filePosition += batchBytes(buffer, position)
        },
      })
      this.#options.onBytes(result.position - at)
      if (result.error === null) return isIntact
      const isLast = index === this.#segments.length - 1
      const mayBePreallocated = result.error === 'zeros' && isLast
      if (mayBePreallocated && (await isZeroFilledFrom(file, result.position, segment.byteLength)))
        return isIntact
      isIntact = false
      const byteLength = await this.#reportScanError(index, file, result.position, result.error)
      if (byteLength === 0) return false
      at = result.position + byteLength
    }
    return isIntact
  }

  #onValidBatch(segment: ListedSegment, buffer: Buffer, position: number, filePosition: number): void {
    const { counts, findings, shouldDecodeRecords } = this.#options
    counts.batches++
    counts.records += batchRecordCount(buffer, position)
    counts.bytes += batchBytes(buffer, position)
    this.#nextOffset = batchNextOffset(buffer, position)
    if (!this.#hasError) this.#endOffset = Math.max(this.#endOffset, this.#nextOffset)
    this.#checkEpoch(segment, buffer, position, filePosition)
    if (!shouldDecodeRecords || batchIsControl(buffer, position)) return
    const error = findRecordFormatError(buffer, position)
    if (error === null) return
    findings.add(
      'damaged',
      segment.path,
      `the batch at offset ${batchBaseOffset(buffer, position)} has a valid CRC, but its records cannot be decoded: ${error}`,
      { position: filePosition },
    )
  }

  #checkEpoch(segment: ListedSegment, buffer: Buffer, position: number, filePosition: number): void {
    const { group, findings } = this.#options
    const epoch = batchLeaderEpoch(buffer, position)
    const base = batchBaseOffset(buffer, position)
    const expected =
      group !== null && base >= group.marks.first().startOffset ? group.marks.termAt(base) : null
    const message =
      expected !== null && epoch !== expected
        ? `the batch at offset ${base} has leader epoch ${epoch}, but the journal (Raft state file) expects ${expected}`
        : epoch < this.#lastEpoch
          ? `the batch at offset ${base} has leader epoch ${epoch}, lower than the previous batch's ${this.#lastEpoch}`
          : null
    this.#lastEpoch = Math.max(this.#lastEpoch, epoch)
    if (message === null || this.#hasReportedEpoch) return
    this.#hasReportedEpoch = true
    findings.add('damaged', segment.path, message, { position: filePosition })
  }

  /**
   * Reports a scan error as a torn write or as corruption. Returns the number of bytes to skip, or 0 to stop
   * scanning the segment.
   */
  async #reportScanError(
    index: number,
    file: OpenFile,
    position: number,
    error: ScanErrorKind,
  ): Promise<number> {
    const { findings } = this.#options
    const segment = this.#segments[index]!
    const isFirst = !this.#hasError
    this.#hasError = true
    const decision = isFirst ? await this.#classifyScanError(index, file, position, error) : null
    if (decision?.kind === 'truncate') {
      const dropsSegment = position === 0 && index > 0
      findings.list.push(
        tornWriteFinding({ segments: this.#segments.slice(index), position, dropsSegment, error }),
      )
      return 0
    }
    const reason = decision?.kind === 'damaged' ? ` (${decision.reason})` : ''
    const location = this.#nextOffset > 0 ? `after offset ${this.#nextOffset - 1}` : 'in the first batch'
    findings.add('damaged', segment.path, `${SCAN_ERROR_MESSAGES[error]}, ${location}${reason}`, { position })
    return SKIPPABLE_ERRORS.has(error) ? readBatchLength(file, position, segment.byteLength) : 0
  }

  async #classifyScanError(
    index: number,
    file: OpenFile,
    position: number,
    error: ScanErrorKind,
  ): Promise<RecoveryDecision> {
    const { fileSystem, group, wasCleanShutdown } = this.#options
    const { byteLength } = this.#segments[index]!
    let { lastValidEndOffset, hasZeroBlock } = await findValidBatches(
      file,
      position,
      byteLength,
      this.#nextOffset,
    )
    for (const later of this.#segments.slice(index + 1)) {
      const result = await withFile(fileSystem, later.path, 'read', (laterFile) =>
        findValidBatches(laterFile, 0, later.byteLength, this.#nextOffset),
      )
      if (result.lastValidEndOffset === null) continue
      lastValidEndOffset = Math.max(lastValidEndOffset ?? 0, result.lastValidEndOffset)
      hasZeroBlock = false
    }
    return decideRecovery({
      end: group?.marks.positionAt(this.#nextOffset) ?? { term: 0, minor: 0, offset: this.#nextOffset },
      error,
      lastValidEndOffset,
      hasZeroBlock,
      claim: group?.claim ?? null,
      wasCleanShutdown: wasCleanShutdown && group !== null,
    })
  }

  /**
   * Reports data loss if the log ends before the offset that this replica may have acknowledged as durable.
   */
  #checkEndOffset(): void {
    const { group, findings } = this.#options
    const claim = group?.claim ?? null
    if (claim === null || claim.offset <= this.#endOffset) return
    this.#hasError = true
    findings.add(
      'damaged',
      this.#target.path,
      `acknowledged records are missing: the log ends at offset ${this.#endOffset}, but should reach ${claim.offset}`,
    )
  }
}

/**
 * Returns the size that the batch at `position` declares, or 0 if the size is invalid or extends past the end
 * of the file.
 */
async function readBatchLength(file: OpenFile, position: number, fileBytes: number): Promise<number> {
  const head = Buffer.alloc(12)
  if ((await file.read(head, position)) < head.length) return 0
  const byteLength = batchBytes(head, 0)
  return byteLength > head.length && position + byteLength <= fileBytes ? byteLength : 0
}
