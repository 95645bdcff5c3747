import { batchBaseOffset, batchBytes, batchNextOffset } from '../../protocol/record-batch.ts'
import { HEADER_BYTES } from '../encryption/segment-header.ts'
import { PARTITION_METADATA_NAME, parentDirectory } from '../files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  readFileIfExists,
  withFile,
  writeFully,
} from '../files/file-system.ts'
import { asFatalError, isCorruptOrUnreadable, nullIfDamaged, nullIfMissing } from '../files/storage-error.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { walkHeaders } from '../log/batch-header-scan.ts'
import { OffsetIndex } from '../log/sparse-index.ts'
import { scanSegment } from '../recovery/segment-scan.ts'
import type { Run } from './run-buffer.ts'
import type { StoredEntry } from './wal-format.ts'
import type { WalDamage } from './wal-scan.ts'

/** A power failure leaves one run of a segment to restore. More are damage, and must not use up its key streams. */
const NEW_KEY_STREAMS_MAX = 8

/** The dependencies of a `SegmentRestorer`. */
export interface RestoreContext {
  readonly fileSystem: FileSystem
  readonly journal: Journal
  /** Runs `write`, and may repeat it after ENOSPC or EMFILE. */
  retryWrite(path: string, write: () => Promise<void>): Promise<void>
}

/** The start of a batch in a segment, and an offset below which the segment is intact. */
interface Boundary {
  readonly position: number
  readonly offset: number
}

/** Restores one segment from the write-ahead log: `add` all its entries, `write` their batches, and `finish`. */
export class SegmentRestorer {
  /** Null if the journal is lost. */
  readonly group: JournalGroup | null
  /** Empty until the file is known. */
  path = ''
  /** The latest entry. Read-only outside this class, as are the next three fields. */
  last: StoredEntry
  /** The size of the batches in all entries. */
  byteLength = 0
  isEncrypted = false
  /** False if the file could not take entries that its log needs. */
  isComplete = true
  readonly #context: RestoreContext
  /** Whether an entry has records that the log has not deleted. */
  #isLive = false
  #hasFirstWrite = false
  #hasFailed = false
  #isSynced = false
  /** The end of the entries so far. If the last one has no batches, `position` is that of its start. */
  #end: { position: number; offset: number }
  /** The start of the first bytes that are in no valid entry, and may have been in a lost one. */
  #gap: Boundary | null = null
  /** A size that the file is known to have. Infinite once a hole is recorded. */
  #fileBytes = 0
  #keyStreamCount = 0
  /** The position at which a write continues the latest new key stream. */
  #keyStreamEnd = -1

  constructor(context: RestoreContext, group: JournalGroup | null, first: StoredEntry) {
    this.#context = context
    this.group = group
    this.last = first
    this.#end = { position: 0, offset: first.baseOffset }
  }

  /** Takes note of an entry in `round`, without any I/O. */
  add(entry: StoredEntry, round: Buffer, isHeld: boolean, mayFollowLoss: boolean): void {
    const { position, byteLength, endOffset } = entry
    const end = this.#end
    this.last = entry
    this.byteLength += byteLength
    this.isEncrypted ||= entry.isEncrypted
    if (byteLength === 0 && endOffset <= end.offset) return
    if (mayFollowLoss && (byteLength === 0 || position !== end.position)) this.#gap ??= { ...end }
    end.position = position + byteLength
    end.offset = endOffset
    if (byteLength === 0) return
    const start = this.group?.startOffset ?? 0
    this.#isLive ||= isHeld || entry.baseOffset >= start || batchBaseOffset(round, entry.start) > start
    this.#hasFirstWrite ||= position === 0
  }

  /** Writes batches, and syncs them before it closes the file. A later descriptor could miss a write-back error. */
  write(runs: Iterable<Run>): Promise<void> {
    return this.#use(async (file) => {
      for (const run of runs) await this.#context.retryWrite(this.path, () => this.#writeRun(file, run))
      await this.#sync(file)
    })
  }

  /** Verifies what `damage` may have affected, and syncs the file. Records any loss in the journal. */
  async finish(damage: WalDamage | null): Promise<void> {
    const { last } = this
    await this.#use(async (file) => {
      const intactEnd = await this.#verify(file, damage?.lostBytesMax ?? 0)
      // Later entries of any log may be lost too. Log recovery verifies the rest of the file.
      if (intactEnd < last.endOffset || damage?.isAttributed === false) this.#recordDamage(intactEnd)
      // A verification rewrites what it reads.
      if (!this.#isSynced || this.#gap !== null) await this.#sync(file)
    })
    if (!this.isComplete) this.#recordDamage(last.baseOffset)
  }

  async #sync(file: OpenFile): Promise<void> {
    await file.sync().catch((error: unknown) => Promise.reject(asFatalError(error, this.path)))
    this.#isSynced = true
  }

  /** Runs `work`, unless the file is absent or cannot take the entries. */
  #use(work: (file: OpenFile) => Promise<void>): Promise<void> {
    const { fileSystem, retryWrite } = this.#context
    const use = async (file: OpenFile) => {
      if (await this.#checkEncryption(file)) await work(file)
      else this.#fail(false)
    }
    return retryWrite(this.path, async () => {
      if (this.#hasFailed) return
      await withFile(fileSystem, this.path, 'update', use).catch(async (error: unknown) => {
        if (isCorruptOrUnreadable(error)) return this.#fail(false)
        nullIfMissing(error)
        // On a full disk, the deletion of a segment needs no fence, and the WAL can have a failed write at the log start.
        const metadataPath = `${parentDirectory(this.path)}/${PARTITION_METADATA_NAME}`
        this.#fail(!this.#isLive && (await fileSystem.stat(metadataPath)) !== null)
      })
    })
  }

  #fail(mayBeDeleted: boolean): void {
    this.#hasFailed = true
    this.isComplete = mayBeDeleted
  }

  /** Resolves to false if the file would store encrypted entries as plaintext, as it does without its header. */
  async #checkEncryption(file: OpenFile): Promise<boolean> {
    if (!this.isEncrypted || (await file.isEncrypted?.())) return true
    if (!this.#hasFirstWrite || file.isEncrypted === undefined || (await file.byteLength()) > HEADER_BYTES)
      return false
    // The first write has torn the header. An emptied file is encrypted.
    await file.truncate(0)
    return true
  }

  async #writeRun(file: OpenFile, { position, bytes }: Run): Promise<void> {
    const { journal } = this.#context
    const continuesKeyStream = position === this.#keyStreamEnd
    if (!continuesKeyStream && this.#keyStreamCount === NEW_KEY_STREAMS_MAX)
      return this.#recordDamage(this.last.baseOffset)
    if (position > this.#fileBytes) this.#fileBytes = await file.byteLength()
    if (position > this.#fileBytes && this.group !== null) {
      // The write leaves a hole, which must not pass for a torn write.
      this.#recordDamage((await this.#findBoundary(file, this.#fileBytes)).offset)
      await journal.durable(journal.lastLsn)
      this.#fileBytes = Infinity
    }
    // Write even what the file has: after a failed fsync, it can be in the page cache only.
    const keptBytes = continuesKeyStream ? 0 : await writeBackIntactBatches(file, bytes, position)
    if (keptBytes < bytes.length) await writeFully(file, [bytes.subarray(keptBytes)], position + keptBytes)
    this.#fileBytes = Math.max(this.#fileBytes, position + bytes.length)
    if (keptBytes === bytes.length || file.writeBack === undefined) return
    if (!continuesKeyStream) this.#keyStreamCount++
    this.#keyStreamEnd = position + bytes.length
  }

  /**
   * Checks the batches that lost entries may have had, and resolves to the offset up to which the file is intact. A write
   * that bypasses the WAL syncs all before it. The unsynced bytes are thus adjacent entries, and start at most the size of
   * all valid and lost entries before the last one.
   */
  async #verify(file: OpenFile, lostBytesMax: number): Promise<number> {
    const { endOffset, position } = this.last
    if (this.#gap === null || this.group === null) return endOffset
    const start = await this.#findBoundary(file, position - this.byteLength - lostBytesMax, this.#gap)
    let intactEnd = start.offset
    await scanSegment(
      file,
      start.position,
      Math.min(await file.byteLength(), this.#end.position + lostBytesMax),
      {
        expectedOffset: start.offset,
        allowsGaps: false,
        isEpochValid: () => true,
        onValidBatch: (buffer, at) => {
          intactEnd = batchNextOffset(buffer, at)
        },
        shouldRewrite: lostBytesMax < Infinity,
        pendingTruncationOffset: endOffset,
      },
    )
    return Math.min(intactEnd, endOffset)
  }

  /** Finds a batch that starts shortly before `position`, but not before `first`. */
  async #findBoundary(
    file: OpenFile,
    position: number,
    first: Boundary = { position: 0, offset: this.last.baseOffset },
  ): Promise<Boundary> {
    // The index is only a hint: it may be absent or outdated.
    const indexPath = this.path.replace(/log$/, 'index')
    const bytes = await readFileIfExists(this.#context.fileSystem, indexPath).catch(nullIfDamaged)
    const index = bytes && OffsetIndex.decode(bytes, Infinity)
    // The batch before `position` may be incomplete.
    const entry = (index?.floorByPosition(position - 1) ?? 0) - 1
    const start = Math.max(first.position, entry < 0 ? 0 : index!.positionAt(entry))
    let found = first
    await walkHeaders(file, this.path, start, await file.byteLength(), (buffer, at, filePosition) => {
      const offsetMax = filePosition === first.position ? first.offset : Infinity
      found = { position: filePosition, offset: Math.min(batchBaseOffset(buffer, at), offsetMax) }
      return filePosition + batchBytes(buffer, at) < position
    }).catch(nullIfDamaged)
    return found
  }

  /** Makes log recovery check the CRCs from `offset` on, and expect all records that the WAL mentions. */
  #recordDamage(offset: number): void {
    const { group, last } = this
    if (group === null || group.isResetting) return
    const end = Math.min(last.endOffset, group.pendingTruncationOffset ?? Infinity)
    if (end <= group.startOffset) return
    const from = Math.min(offset, end, group.damagedFrom ?? Infinity)
    if (from === group.damagedFrom && end <= (group.claim?.offset ?? 0)) return
    const { term, minor } = group.marks.at(group.marks.indexAt(end - 1))
    this.#context.journal.append({
      type: 'damage',
      ref: group.ref,
      from,
      claim: { term, minor, offset: end },
    })
  }
}

/**
 * Writes the leading batches that an encrypted file already has with their key streams, of which it has a limited number.
 * Resolves to their size.
 */
async function writeBackIntactBatches(file: OpenFile, batches: Buffer, position: number): Promise<number> {
  if (file.writeBack === undefined) return 0
  const stored = Buffer.allocUnsafe(batches.length)
  const storedBytes = (await file.read(stored, position).catch(nullIfDamaged)) ?? 0
  let end = storedBytes === batches.length && stored.equals(batches) ? storedBytes : 0
  while (end < storedBytes) {
    const next = end + batchBytes(batches, end)
    if (next > storedBytes || batches.compare(stored, end, next, end, next) !== 0) break
    end = next
  }
  if (end > 0) await file.writeBack(stored.subarray(0, end), position)
  return end
}
