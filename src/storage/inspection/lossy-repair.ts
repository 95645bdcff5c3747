import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchNextOffset,
  stampBatch,
} from '../../protocol/record-batch.ts'
import { createPartitionDirectory } from '../directory/partition-directories.ts'
import { formatFileOffset, partitionName, REPAIR_TEMP_SUFFIX } from '../files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  unlinkIfExists,
  withFile,
  writeFileAndSync,
  writeFully,
} from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { groupsByPartitionName, loadJournal } from '../journal/journal-loader.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { readExactly } from '../log/batch-header-scan.ts'
import { createEmptyBatches } from '../log/empty-batches.ts'
import { removeSnapshotsAfter } from '../log/log-snapshots.ts'
import { toNonTransactionalBatch } from '../log/non-transactional-batch.ts'
import { findValidBatches, isZeroFilledFrom, scanSegment } from '../recovery/segment-scan.ts'
import { removeHeldEntries } from '../wal/held-entries.ts'
import { otherVotersOf } from './force-single-voter.ts'
import { listSegments, type PartitionTarget, resolveInspectionTarget } from './inspection-target.ts'
import { applyRepair, type ByteRange, copyRange } from './log-repair.ts'
import { openOfflineJournal } from './offline-recovery.ts'
import { type ResolvedTransactionPart, resolveTransactionOutcomes } from './transaction-outcomes.ts'
import { type ScannedTransactions, type TransactionPart, TransactionScanner } from './transaction-scanner.ts'

/** The size of a transaction marker. Compaction adds a few bytes when it sets the delete horizon. */
const MARKER_BYTES_MIN = 78
const MARKER_BYTES_MAX = 96

/** An offset range `[from, to)` whose records are in no segment file. */
interface LostOffsets {
  readonly from: number
  readonly to: number
}

/**
 * The plan for rewriting one segment: intact byte ranges to copy, and lost offset ranges to fill with empty
 * batches.
 */
interface SegmentPlan {
  readonly baseOffset: number
  readonly path: string
  /** The size of the segment file, or null if it is missing. */
  readonly byteLength: number | null
  readonly parts: (ByteRange | LostOffsets)[]
  /** The corrupt byte ranges to remove. They are saved to `.torn` files next to the segment. */
  readonly dropped: ByteRange[]
}

/** A transactional batch to rewrite as non-transactional. Its records are kept only if it was committed. */
interface BatchRewrite extends ByteRange {
  readonly isCommitted: boolean
}

interface LossScanResult {
  readonly transactions: ScannedTransactions
  readonly plans: readonly SegmentPlan[]
  readonly endOffset: number
  readonly isMissing: boolean
}

const isLost = (part: ByteRange | LostOffsets): part is LostOffsets => 'from' in part

/**
 * Repairs a corrupt log that has no other replica by giving up the lost records (`log repair --accept-loss`).
 * Intact batches are kept and empty batches fill the lost ranges, so no offset is reused. The caller
 * must hold the data directory lock.
 */
class LossyRepair {
  readonly lostRanges: readonly LostOffsets[]
  /** The log end offset, including lost ranges. */
  readonly endOffset: number
  /** Whether the partition's directory does not exist. `accept` creates it. */
  readonly isMissing: boolean
  /** The surviving records of transactions whose marker may be lost. */
  readonly resolvedTransactions: readonly ResolvedTransactionPart[]
  /** The records of transactions that are open at the end of the log. */
  readonly openTransactions: readonly TransactionPart[]
  readonly #hasTransactions: boolean
  readonly group: JournalGroup
  readonly #fileSystem: FileSystem
  /** The path of the data directory that contains the partition. */
  readonly directory: string
  readonly #target: PartitionTarget
  readonly #plans: readonly SegmentPlan[]

  constructor(
    fileSystem: FileSystem,
    directory: string,
    target: PartitionTarget,
    group: JournalGroup,
    { plans, endOffset, isMissing, transactions }: LossScanResult,
    resolvedTransactions: readonly ResolvedTransactionPart[],
  ) {
    this.resolvedTransactions = resolvedTransactions
    this.openTransactions = transactions.open
    this.#hasTransactions = transactions.hasTransactions || group.txnIndexCrcs.size > 0
    this.isMissing = isMissing
    this.#fileSystem = fileSystem
    this.directory = directory
    this.#target = target
    this.group = group
    this.endOffset = endOffset
    this.#plans = plans
    this.lostRanges = plans.flatMap(({ parts }) => parts.filter(isLost))
  }

  get topic(): string {
    return this.#target.topic
  }

  get partition(): number {
    return this.#target.partition
  }

  /**
   * Accepts the data loss and durably rewrites the corrupt segments. A crash during the repair loses no
   * further records.
   * @throws StorageError on I/O errors.
   */
  async accept(): Promise<void> {
    if (this.lostRanges.length === 0 && !this.isMissing) return
    await this.#journalLoss()
    await removeHeldEntries(this.#fileSystem, this.directory, this.group.ref)
    if (this.isMissing) {
      await createPartitionDirectory(
        this.#fileSystem,
        this.#target.path,
        this.group.topicId,
        this.group.partition,
      )
      await this.#fileSystem.syncDirectory(this.directory)
    }
    // In offset order: a lost range is filled only after the transactions that it interrupts have been
    // rewritten.
    for (const plan of this.#plans) {
      const rewrites = this.#rewritesIn(plan)
      if (rewrites.length > 0 || plan.parts.some(isLost)) await this.#rewriteSegment(plan, rewrites)
    }
  }

  /**
   * Appends an abort marker for each open transaction, in a Raft term that the caller then starts at
   * `endOffset`. Until then, the markers count as an incomplete write. @throws StorageError
   */
  async abortOpenTransactions(term: number, timestamp: number): Promise<void> {
    const epochs = new Map(
      this.openTransactions.map(({ producerId, producerEpoch }) => [producerId, producerEpoch]),
    )
    if (epochs.size === 0) return
    const markers = [...epochs].map(([producerId, producerEpoch], index) => {
      const fields = { producerId, producerEpoch, timestamp, committed: false, coordinatorEpoch: -1 }
      const marker = encodeEndTransactionMarker(fields)
      stampBatch(marker, 0, this.endOffset + index, term)
      return marker
    })
    const { path, parts } = this.#plans.at(-1)!
    const position = parts.findLast((part): part is ByteRange => !isLost(part))?.end ?? 0
    await withFile(this.#fileSystem, path, 'update', async (file) => {
      await file.truncate(position)
      await writeFully(file, markers, position)
      await file.sync()
    })
  }

  #rewritesIn({ baseOffset }: SegmentPlan): BatchRewrite[] {
    return this.resolvedTransactions
      .filter(({ needsRewrite }) => needsRewrite)
      .flatMap(({ batches, outcome }) =>
        batches
          .filter(({ segment }) => segment === baseOffset)
          .map(({ start, end }) => ({ start, end, isCommitted: outcome === 'committed' })),
      )
      .sort((a, b) => a.start - b.start)
  }

  /**
   * Records in the Raft journal that the log may contain empty batches, and skips terms, because the lost records may have
   * issued fencing tokens or IDs (ADR 33). This must be durable before the log looks intact.
   */
  async #journalLoss(): Promise<void> {
    const journal = await openOfflineJournal(this.#fileSystem, this.directory)
    const { ref, purgedEnd } = this.group
    const endOffset = this.lostRanges.at(-1)?.to ?? 0
    journal.skipTerms(ref)
    journal.append({ type: 'gaps', ref })
    journal.raiseWalEpoch(this.group)
    // Markers or tombstones may be missing, so a follower must not combine its own records with these (ADR
    // 37).
    const mayMissDeletions = this.#hasTransactions || this.group.cleanedEnd !== null
    if (mayMissDeletions && endOffset > purgedEnd) journal.append({ type: 'purged', ref, endOffset })
    await journal.durable(journal.lastLsn)
    await journal.abandon()
  }

  async #rewriteSegment(plan: SegmentPlan, rewrites: readonly BatchRewrite[]): Promise<void> {
    const fileSystem = this.#fileSystem
    const { path: directory } = this.#target
    const original = plan.byteLength === null ? null : await fileSystem.open(plan.path, 'read')
    const tempPath = `${plan.path}${REPAIR_TEMP_SUFFIX}`
    const basePath = plan.path.slice(0, -'.log'.length)
    let byteLength = 0
    try {
      for (const range of plan.dropped)
        await writeFileAndSync(fileSystem, `${basePath}.${range.start}.torn`, async (file) => {
          await copyRange(original!, range, file, 0, true)
        })
      const removed = rewrites.filter(({ isCommitted }) => !isCommitted)
      if (removed.length > 0)
        await writeFileAndSync(fileSystem, `${basePath}.${removed[0]!.start}.aborted`, async (file) => {
          let position = 0
          for (const batch of removed) position += await copyRange(original!, batch, file, position, false)
        })
      await writeFileAndSync(fileSystem, tempPath, async (file) => {
        for (const part of plan.parts) {
          if (isLost(part)) {
            const batches = createEmptyBatches(this.group.marks, part.from, part.to)
            await writeFully(file, batches, byteLength)
            byteLength += batches.reduce((sum, batch) => sum + batch.length, 0)
          } else byteLength += await copyRewritten(original!, plan.path, part, rewrites, file, byteLength)
        }
      })
    } finally {
      await original?.close()
    }
    // The old indexes do not match the new file. Delete them first: startup rebuilds missing indexes.
    for (const suffix of ['.index', '.timeindex']) await unlinkIfExists(fileSystem, `${basePath}${suffix}`)
    // Without snapshots, startup rebuilds the index of aborted transactions. They are evidence, so they are
    // removed last.
    if (this.#hasTransactions && plan.parts.includes(this.lostRanges.at(-1)!))
      await removeSnapshotsAfter(fileSystem, directory, -1)
    await fileSystem.syncDirectory(directory)
    await fileSystem.rename(tempPath, plan.path)
    await fileSystem.syncDirectory(directory)
    await applyRepair(fileSystem, { action: 'rebuild-indexes', path: plan.path, position: byteLength })
  }
}

/**
 * Scans each partition under `path` for lost records and returns its repair plan, without modifying any file.
 * After a crash, `recoverOffline` must have run.
 * @throws StorageError `mismatch` if `path` is neither a data directory nor a partition in one.
 */
export async function planLossyRepairs(fileSystem: FileSystem, path: string): Promise<LossyRepair[]> {
  const { directory, partitions, isDataDirectory } = await resolveInspectionTarget(fileSystem, path)
  if (directory === null || partitions.some(({ onlySegment }) => onlySegment !== null))
    throw new StorageError('mismatch', path, 'not a data directory or a partition directory')
  const groups = groupsByPartitionName(await loadJournal(fileSystem, directory))
  const repairs: LossyRepair[] = []
  const missing = isDataDirectory ? await findMissingPartitions(fileSystem, directory, groups) : []
  for (const target of [...partitions, ...missing]) {
    const group = groups.get(partitionName(target.topic, target.partition))
    if (group === undefined) continue
    let scan = await new LossScanner(fileSystem, target, group).run()
    // Read errors can be transient, so repeat the scan until two consecutive results agree.
    for (let previous = ''; previous !== JSON.stringify(scan); ) {
      previous = JSON.stringify(scan)
      scan = await new LossScanner(fileSystem, target, group).run()
    }
    const { interrupted } = scan.transactions
    const resolved = await resolveTransactionOutcomes(fileSystem, target.path, group, interrupted)
    repairs.push(new LossyRepair(fileSystem, directory, target, group, scan, resolved))
  }
  return repairs
}

/**
 * Returns the partitions whose only replica is in `directory`, but whose directory is missing.
 */
async function findMissingPartitions(
  fileSystem: FileSystem,
  directory: string,
  groups: ReadonlyMap<string, JournalGroup>,
): Promise<PartitionTarget[]> {
  const present = new Set(await fileSystem.list(directory))
  return [...groups].flatMap(([name, group]) => {
    const { topic, partition } = group
    if (present.has(name) || otherVotersOf(group).length > 0) return []
    return { path: `${directory}/${name}`, topic, partition, onlySegment: null }
  })
}

/** Copies valid batches and applies the `rewrites` among them. Resolves to the number of bytes written. */
async function copyRewritten(
  from: OpenFile,
  path: string,
  range: ByteRange,
  rewrites: readonly BatchRewrite[],
  to: OpenFile,
  position: number,
): Promise<number> {
  let { start } = range
  let at = position
  for (const rewrite of rewrites) {
    if (rewrite.start < range.start || rewrite.end > range.end) continue
    at += await copyRange(from, { start, end: rewrite.start }, to, at, false)
    const batch = toNonTransactionalBatch(
      await readExactly(from, path, rewrite.start, rewrite.end),
      rewrite.isCommitted,
    )
    await writeFully(to, [batch], at)
    at += batch.length
    start = rewrite.end
  }
  return at - position + (await copyRange(from, { start, end: range.end }, to, at, false))
}

/**
 * Whether damaged bytes are one batch that covers all the lost offsets, and whose size rules out a
 * transaction marker.
 */
async function isDataBatch(
  file: OpenFile,
  { start, end }: ByteRange,
  { from, to }: LostOffsets,
): Promise<boolean> {
  const header = Buffer.alloc(BATCH_HEADER_BYTES)
  if ((await file.read(header, start).catch(() => 0)) < header.length) return false
  const byteLength = end - start
  if (batchBytes(header, 0) !== byteLength) return false
  if (batchBaseOffset(header, 0) !== from || batchNextOffset(header, 0) !== to) return false
  return to - from > 1 || byteLength < MARKER_BYTES_MIN || byteLength > MARKER_BYTES_MAX
}

/** Scans all segments of a log to find the intact byte ranges and the lost offset ranges. */
class LossScanner {
  readonly #fileSystem: FileSystem
  readonly #target: PartitionTarget
  readonly #group: JournalGroup
  readonly #transactions = new TransactionScanner()
  #nextOffset: number

  constructor(fileSystem: FileSystem, target: PartitionTarget, group: JournalGroup) {
    this.#fileSystem = fileSystem
    this.#target = target
    this.#group = group
    this.#nextOffset = group.startOffset
  }

  async run(): Promise<LossScanResult> {
    const { path } = this.#target
    const isMissing = (await this.#fileSystem.stat(path)) === null
    const segments = isMissing ? [] : await listSegments(this.#fileSystem, this.#target)
    const plans = segments.map((segment): SegmentPlan => ({ ...segment, parts: [], dropped: [] }))
    const claimedEnd = Math.max(this.#group.claim?.offset ?? 0, this.#group.startOffset)
    const firstBase = plans[0]?.baseOffset ?? claimedEnd
    if (firstBase > this.#group.startOffset) {
      const { startOffset } = this.#group
      const parts = [{ from: startOffset, to: firstBase }]
      const missing = `${path}/${formatFileOffset(startOffset)}.log`
      plans.unshift({ baseOffset: startOffset, path: missing, byteLength: null, parts, dropped: [] })
    }
    for (const [index, plan] of plans.entries()) {
      if (plan.byteLength === null) {
        this.#nextOffset = firstBase
        continue
      }
      const nextBase = plans[index + 1]?.baseOffset ?? null
      this.#nextOffset = plan.baseOffset
      await withFile(this.#fileSystem, plan.path, 'read', (file) => this.#scanSegment(file, plan, nextBase))
      this.#addLostRange(plan, nextBase ?? claimedEnd)
    }
    return { plans, endOffset: this.#nextOffset, isMissing, transactions: this.#transactions.finish() }
  }

  #addLostRange({ parts }: SegmentPlan, to: number, mayHoldMarkers = true): void {
    if (to <= this.#nextOffset) return
    if (mayHoldMarkers) this.#transactions.addGap(to)
    parts.push({ from: this.#nextOffset, to })
    this.#nextOffset = to
  }

  async #scanSegment(file: OpenFile, plan: SegmentPlan, nextBase: number | null): Promise<void> {
    const byteLength = plan.byteLength!
    const findNextValid = (from: number) => findValidBatches(file, from, byteLength, this.#nextOffset, true)
    for (let at = 0; at < byteLength; ) {
      let batchPosition = at
      const { position, error } = await scanSegment(file, at, byteLength, {
        expectedOffset: this.#nextOffset,
        allowsGaps: this.#group.hasGaps || this.#group.cleanedEnd !== null,
        endOffset: nextBase ?? undefined,
        isEpochValid: (baseOffset, epoch) =>
          (nextBase === null || baseOffset < nextBase) && this.#group.marks.isValidEpochAt(epoch, baseOffset),
        onValidBatch: (buffer, bufferPosition) => {
          this.#nextOffset = batchNextOffset(buffer, bufferPosition)
          this.#transactions.addBatch(buffer, bufferPosition, plan.baseOffset, batchPosition)
          batchPosition += batchBytes(buffer, bufferPosition)
        },
      })
      if (position > at) plan.parts.push({ start: at, end: position })
      const isPreallocated =
        error === 'zeros' && nextBase === null && (await isZeroFilledFrom(file, position, byteLength))
      if (error === null || isPreallocated) return
      // A batch with an unexpected offset may itself be intact, if the batches before it are missing.
      let nextValid = await findNextValid(error === 'bad-offset' ? position : position + 1)
      while (nextBase !== null && (nextValid.lastValidEndOffset ?? -1) > nextBase)
        nextValid = await findNextValid(nextValid.firstPosition! + 1)
      at = nextValid.firstPosition ?? byteLength
      const damaged = { start: position, end: at }
      if (at > position) plan.dropped.push(damaged)
      const resumeOffset = nextValid.firstOffset ?? nextBase
      if (resumeOffset === null) continue
      const isData = await isDataBatch(file, damaged, { from: this.#nextOffset, to: resumeOffset })
      this.#addLostRange(plan, resumeOffset, !isData)
    }
  }
}
