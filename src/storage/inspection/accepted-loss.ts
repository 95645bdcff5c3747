import { systemEnvironment } from '../../base/environment.ts'
import { encodeEndTransactionMarker } from '../../protocol/control-record.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchNextOffset,
  stampBatch,
} from '../../protocol/record-batch.ts'
import { makePartitionDirectory } from '../directory/partition-directories.ts'
import { DirectoryHealth } from '../files/directory-health.ts'
import { isDeletedName, offsetName, offsetOfName, partitionName } from '../files/file-names.ts'
import { type FileSystem, type OpenFile, writeFully } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { Journal } from '../journal/journal.ts'
import { loadJournal } from '../journal/journal-loader.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { readExactly } from '../log/batch-walk.ts'
import { emptyBatches } from '../log/empty-batches.ts'
import { removeSnapshotsBeyond } from '../log/snapshot-files.ts'
import { withoutTransaction } from '../log/without-transaction.ts'
import { isRoomFrom, scanSegment, searchBeyond } from '../recovery/log-scan.ts'
import { inspectionTarget, type PartitionTarget } from './inspection-target.ts'
import { applyRemedy } from './log-repair.ts'
import { othersOf } from './only-copy.ts'
import { type DecidedPart, decideOutcomes } from './transaction-outcomes.ts'
import { type ScannedTransactions, type TransactionPart, TransactionScan } from './transaction-scan.ts'

const COPY_BYTES = 1048576
const MENDED_SUFFIX = '.mended.tmp'
/** The size of a transaction marker. Compaction adds a few bytes when it sets the delete horizon. */
const MARKER_BYTES_MIN = 78
const MARKER_BYTES_MAX = 96

/** Offsets from `from` to before `to`, whose records no file of the log has any more. */
interface LostOffsets {
  readonly from: number
  readonly to: number
}

/** Bytes of a file from `start` to before `end`. */
interface Stretch {
  readonly start: number
  readonly end: number
}

/** A file of the log that is to be written anew: what of it is whole, and batches without records for the rest. */
interface SegmentPlan {
  readonly baseOffset: number
  readonly path: string
  /** null: there is no such file. */
  readonly byteLength: number | null
  readonly parts: (Stretch | LostOffsets)[]
  /** The bytes that are dropped: they are kept beside the log. */
  readonly dropped: Stretch[]
}

/** A batch that is taken out of its transaction. */
interface Rewrite extends Stretch {
  readonly isCommitted: boolean
}

interface Found {
  readonly transactions: ScannedTransactions
  readonly plans: readonly SegmentPlan[]
  readonly endOffset: number
  readonly isMissing: boolean
}

const isLost = (part: Stretch | LostOffsets): part is LostOffsets => 'from' in part

/**
 * The loss that somebody may accept who has no other copy of a damaged log: the log goes on with what is whole of it, and batches without
 * records stand where others were. No offset is ever given to another record. Whoever calls holds the directory's lock.
 */
class AcceptedLoss {
  readonly lost: readonly LostOffsets[]
  /** Where the log ends, with what is lost. */
  readonly endOffset: number
  /** Whether the partition's directory does not exist. `accept` creates it. */
  readonly isMissing: boolean
  /** The surviving records of transactions whose marker may be lost. */
  readonly decided: readonly DecidedPart[]
  /** The records of transactions that are open at the end of the log. */
  readonly open: readonly TransactionPart[]
  readonly #hasTransactions: boolean
  readonly group: JournalGroup
  readonly #fileSystem: FileSystem
  /** The data directory around it. */
  readonly directory: string
  readonly #target: PartitionTarget
  readonly #plans: readonly SegmentPlan[]

  private constructor(
    fileSystem: FileSystem,
    directory: string,
    target: PartitionTarget,
    group: JournalGroup,
    { plans, endOffset, isMissing, transactions }: Found,
    decided: readonly DecidedPart[],
  ) {
    this.decided = decided
    this.open = transactions.open
    this.#hasTransactions = transactions.hasTransactions || group.txnIndexCrcs.size > 0
    this.isMissing = isMissing
    this.#fileSystem = fileSystem
    this.directory = directory
    this.#target = target
    this.group = group
    this.endOffset = endOffset
    this.#plans = plans
    this.lost = plans.flatMap(({ parts }) => parts.filter(isLost))
  }

  get topic(): string {
    return this.#target.topic
  }

  get partition(): number {
    return this.#target.partition
  }

  /** Looks what is missing of a partition, and changes nothing. `directory` is the data directory around it. @throws StorageError */
  static async of(
    fileSystem: FileSystem,
    directory: string,
    target: PartitionTarget,
    group: JournalGroup,
  ): Promise<AcceptedLoss> {
    let found = await new Search(fileSystem, target, group).run()
    // What the disk does not give once it may give another time: nothing is given up that two searches in a row do not miss.
    for (let before = ''; before !== JSON.stringify(found); ) {
      before = JSON.stringify(found)
      found = await new Search(fileSystem, target, group).run()
    }
    const decided = await decideOutcomes(fileSystem, target.path, group, found.transactions.interrupted)
    return new AcceptedLoss(fileSystem, directory, target, group, found, decided)
  }

  /** Writes the damaged files anew, durably. A crash on the way leaves a log of which the same is missing. @throws StorageError */
  async accept(): Promise<void> {
    if (this.isMissing) {
      await makePartitionDirectory(this.#fileSystem, this.#target.path, this.group.topicId)
      await this.#fileSystem.syncDirectory(this.directory)
    }
    if (this.lost.length === 0) return
    await this.#allowGaps()
    // In offset order: a lost range is filled only after the transactions that it interrupts have been rewritten.
    for (const plan of this.#plans) {
      const rewrites = this.#rewritesIn(plan)
      if (rewrites.length > 0 || plan.parts.some(isLost)) await this.#write(plan, rewrites)
    }
  }

  /**
   * Appends an abort marker for each open transaction, in a Raft term that the caller then starts at `endOffset`. Until
   * then, the markers count as an incomplete write. @throws StorageError
   */
  async abortOpenTransactions(term: number, timestamp: number): Promise<void> {
    const epochs = new Map(this.open.map(({ producerId, producerEpoch }) => [producerId, producerEpoch]))
    if (epochs.size === 0) return
    const markers = [...epochs].map(([producerId, producerEpoch], index) => {
      const fields = { producerId, producerEpoch, timestamp, committed: false, coordinatorEpoch: -1 }
      const marker = encodeEndTransactionMarker(fields)
      stampBatch(marker, 0, this.endOffset + index, term)
      return marker
    })
    const { path, parts } = this.#plans.at(-1)!
    let position = parts.findLast((part): part is Stretch => !isLost(part))?.end ?? 0
    const file = await this.#fileSystem.open(path, 'update')
    try {
      await file.truncate(position)
      for (const marker of markers) {
        await writeFully(file, [marker], position)
        position += marker.length
      }
      await file.sync()
    } finally {
      await file.close()
    }
  }

  #rewritesIn({ baseOffset }: SegmentPlan): Rewrite[] {
    return this.decided
      .filter(({ isRewritten }) => isRewritten)
      .flatMap(({ batches, outcome }) =>
        batches
          .filter(({ segment }) => segment === baseOffset)
          .map(({ start, end }) => ({ start, end, isCommitted: outcome === 'committed' })),
      )
      .sort((a, b) => a.start - b.start)
  }

  /** The journal says that the log may have batches without records, before it has any. */
  async #allowGaps(): Promise<void> {
    const journal = await Journal.open({
      fileSystem: this.#fileSystem,
      environment: systemEnvironment,
      health: new DirectoryHealth(),
      directory: this.directory,
    })
    const { ref, purgedEnd } = this.group
    const endOffset = this.lost.at(-1)!.to
    journal.append({ type: 'gaps', ref })
    // Markers or tombstones may be missing, so a follower must not combine its own records with these (ADR 37).
    const mayLackDeletions = this.#hasTransactions || this.group.cleanedEnd !== null
    if (mayLackDeletions && endOffset > purgedEnd) journal.append({ type: 'purged', ref, endOffset })
    await journal.durable(journal.lastLsn)
    await journal.abandon()
  }

  async #write(plan: SegmentPlan, rewrites: readonly Rewrite[]): Promise<void> {
    const fileSystem = this.#fileSystem
    const { path: directory } = this.#target
    const old = plan.byteLength === null ? null : await fileSystem.open(plan.path, 'read')
    const fresh = `${plan.path}${MENDED_SUFFIX}`
    let byteLength = 0
    try {
      for (const stretch of plan.dropped) {
        const kept = `${plan.path.slice(0, -'.log'.length)}.${stretch.start}.torn`
        await this.#writeFile(kept, (file) => copy(old!, stretch, file, 0, true))
      }
      const removed = rewrites.filter(({ isCommitted }) => !isCommitted)
      if (removed.length > 0)
        await this.#writeFile(
          `${plan.path.slice(0, -'.log'.length)}.${removed[0]!.start}.aborted`,
          async (file) => {
            let position = 0
            for (const batch of removed) position += await copy(old!, batch, file, position, false)
            return position
          },
        )
      await this.#writeFile(fresh, async (file) => {
        for (const part of plan.parts) {
          if (isLost(part)) {
            const batches = emptyBatches(this.group.marks, part.from, part.to)
            await writeFully(file, batches, byteLength)
            byteLength += batches.reduce((sum, batch) => sum + batch.length, 0)
          } else byteLength += await copyRewritten(old!, plan.path, part, rewrites, file, byteLength)
        }
        return byteLength
      })
    } finally {
      await old?.close()
    }
    // Indexes of the old file must not be taken for those of the new one: where there are none a start makes them.
    for (const suffix of ['.index', '.timeindex']) {
      const index = `${plan.path.slice(0, -'.log'.length)}${suffix}`
      if ((await fileSystem.stat(index)) !== null) await fileSystem.unlink(index)
    }
    // Without snapshots, startup rebuilds the index of aborted transactions. They are evidence, so they are removed last.
    if (this.#hasTransactions && plan.parts.includes(this.lost.at(-1)!))
      await removeSnapshotsBeyond(fileSystem, directory, -1)
    await fileSystem.syncDirectory(directory)
    await fileSystem.rename(fresh, plan.path)
    await fileSystem.syncDirectory(directory)
    await applyRemedy(fileSystem, { action: 'rebuild-indexes', path: plan.path, position: byteLength })
  }

  async #writeFile(path: string, write: (file: OpenFile) => Promise<number>): Promise<void> {
    const file = await this.#fileSystem.open(path, 'append-or-create')
    try {
      await file.truncate(0)
      await write(file)
      await file.sync()
    } finally {
      await file.close()
    }
  }
}

/** Finds what is missing of each partition under a path. @throws StorageError `mismatch`: nothing says how far the logs went */
export async function lossesOf(fileSystem: FileSystem, path: string): Promise<AcceptedLoss[]> {
  const { directory, partitions, isWholeDirectory } = await inspectionTarget(fileSystem, path)
  if (directory === null || partitions.some(({ onlySegment }) => onlySegment !== null))
    throw new StorageError('mismatch', path, 'not a data directory or a partition directory')
  const { groups } = await loadJournal(fileSystem, directory)
  const losses: AcceptedLoss[] = []
  const missing = isWholeDirectory ? await missingPartitions(fileSystem, directory, groups.values()) : []
  for (const target of [...partitions, ...missing]) {
    const { topic, partition } = target
    const group = [...groups.values()].find((one) => one.topic === topic && one.partition === partition)
    if (group === undefined) continue
    if (group.isResetting || group.cutOffset !== null)
      throw new StorageError(
        'mismatch',
        target.path,
        'a log truncation is unfinished: start the broker once to complete it',
      )
    losses.push(await AcceptedLoss.of(fileSystem, directory, target, group))
  }
  return losses
}

/** The partitions whose only replica is in `directory`, but whose directory is missing and was not being deleted. */
async function missingPartitions(
  fileSystem: FileSystem,
  directory: string,
  groups: Iterable<JournalGroup>,
): Promise<PartitionTarget[]> {
  const names = await fileSystem.list(directory)
  const present = new Set(names)
  return [...groups]
    .filter(
      (group) => !present.has(partitionName(group.topic, group.partition)) && othersOf(group).length === 0,
    )
    .filter(({ topic, partition }) => !names.some((name) => isDeletedName(name, topic, partition)))
    .map(({ topic, partition }) => ({
      path: `${directory}/${partitionName(topic, partition)}`,
      topic,
      partition,
      onlySegment: null,
    }))
}

/** Copies a stretch of a file. Resolves to its length. What the disk does not give is zeros, where that `isBroken` anyway. */
async function copy(
  from: OpenFile,
  { start, end }: Stretch,
  to: OpenFile,
  position: number,
  isBroken: boolean,
): Promise<number> {
  const chunk = Buffer.allocUnsafe(Math.min(COPY_BYTES, end - start))
  for (let at = start; at < end; ) {
    const bytes = chunk.subarray(0, Math.min(chunk.length, end - at))
    if (isBroken) await from.read(bytes.fill(0), at).catch(() => {})
    else if ((await from.read(bytes, at)) < bytes.length)
      throw new Error('a file was truncated while it was being read')
    await writeFully(to, [bytes], position + at - start)
    at += bytes.length
  }
  return end - start
}

/** Copies valid batches and applies the `rewrites` among them. Resolves to the number of bytes written. */
async function copyRewritten(
  from: OpenFile,
  path: string,
  stretch: Stretch,
  rewrites: readonly Rewrite[],
  to: OpenFile,
  position: number,
): Promise<number> {
  let { start } = stretch
  let at = position
  for (const rewrite of rewrites) {
    if (rewrite.start < stretch.start || rewrite.end > stretch.end) continue
    at += await copy(from, { start, end: rewrite.start }, to, at, false)
    const batch = withoutTransaction(
      await readExactly(from, path, rewrite.start, rewrite.end),
      rewrite.isCommitted,
    )
    await writeFully(to, [batch], at)
    at += batch.length
    start = rewrite.end
  }
  return at - position + (await copy(from, { start, end: stretch.end }, to, at, false))
}

/** Whether damaged bytes are one batch that covers all the lost offsets, and whose size rules out a transaction marker. */
async function isDataBatch(
  file: OpenFile,
  { start, end }: Stretch,
  { from, to }: LostOffsets,
): Promise<boolean> {
  const header = Buffer.alloc(BATCH_HEADER_BYTES)
  if ((await file.read(header, start).catch(() => 0)) < header.length) return false
  const byteLength = end - start
  if (batchBytes(header, 0) !== byteLength) return false
  if (batchBaseOffset(header, 0) !== from || batchNextOffset(header, 0) !== to) return false
  return to - from > 1 || byteLength < MARKER_BYTES_MIN || byteLength > MARKER_BYTES_MAX
}

/** The search for what is whole of a log, file after file, and for what is not there. */
class Search {
  readonly #fileSystem: FileSystem
  readonly #target: PartitionTarget
  readonly #group: JournalGroup
  readonly #transactions = new TransactionScan()
  #nextOffset: number

  constructor(fileSystem: FileSystem, target: PartitionTarget, group: JournalGroup) {
    this.#fileSystem = fileSystem
    this.#target = target
    this.#group = group
    this.#nextOffset = group.startOffset
  }

  async run(): Promise<Found> {
    const { path } = this.#target
    const isMissing = (await this.#fileSystem.stat(path)) === null
    const all = isMissing ? [] : await this.#fileSystem.list(path)
    const names = all.filter((name) => offsetOfName(name, '.log') !== null)
    const plans: SegmentPlan[] = []
    for (const name of names.sort()) {
      const { byteLength } = (await this.#fileSystem.stat(`${path}/${name}`))!
      plans.push({
        ...{ baseOffset: offsetOfName(name, '.log')!, path: `${path}/${name}`, byteLength },
        ...{ parts: [], dropped: [] },
      })
    }
    const claimedEnd = Math.max(this.#group.claim?.offset ?? 0, this.#group.startOffset)
    const firstBase = plans[0]?.baseOffset ?? claimedEnd
    if (firstBase > this.#group.startOffset) {
      const { startOffset } = this.#group
      const parts = [{ from: startOffset, to: firstBase }]
      const missing = `${path}/${offsetName(startOffset)}.log`
      plans.unshift({ baseOffset: startOffset, path: missing, byteLength: null, parts, dropped: [] })
    }
    for (const [index, plan] of plans.entries()) {
      if (plan.byteLength === null) {
        this.#nextOffset = firstBase
        continue
      }
      const next = plans[index + 1]
      this.#nextOffset = plan.baseOffset
      await this.#search(plan, next?.baseOffset ?? null)
      this.#lose(plan, next?.baseOffset ?? claimedEnd)
    }
    return { plans, endOffset: this.#nextOffset, isMissing, transactions: this.#transactions.finish() }
  }

  #lose({ parts }: SegmentPlan, to: number, mayHoldMarkers = true): void {
    if (to <= this.#nextOffset) return
    if (mayHoldMarkers) this.#transactions.addGap(to)
    parts.push({ from: this.#nextOffset, to })
    this.#nextOffset = to
  }

  async #search(plan: SegmentPlan, nextBase: number | null): Promise<void> {
    const file = await this.#fileSystem.open(plan.path, 'read')
    const byteLength = plan.byteLength!
    try {
      for (let at = 0; at < byteLength; ) {
        let batchPosition = at
        const { position, fault } = await scanSegment(file, at, byteLength, {
          expectedOffset: this.#nextOffset,
          allowsGaps: this.#group.hasGaps || this.#group.cleanedEnd !== null,
          endOffset: nextBase ?? undefined,
          epochFits: (baseOffset, epoch) =>
            (nextBase === null || baseOffset < nextBase) && this.#group.marks.allows(epoch, baseOffset),
          rewrites: false,
          accept: (buffer, place) => {
            this.#nextOffset = batchNextOffset(buffer, place)
            this.#transactions.addBatch(buffer, place, plan.baseOffset, batchPosition)
            batchPosition += batchBytes(buffer, place)
          },
        })
        if (position > at) plan.parts.push({ start: at, end: position })
        const isRoom =
          fault === 'zeros' && nextBase === null && (await isRoomFrom(file, position, byteLength))
        if (fault === null || isRoom) return
        // A batch with another offset than the next may be whole: what is before it is missing.
        const from = fault === 'bad-offset' ? position : position + 1
        let beyond = await searchBeyond(file, from, byteLength, this.#nextOffset, true)
        while (nextBase !== null && beyond.validBeyond !== null && beyond.validBeyond > nextBase)
          beyond = await searchBeyond(file, beyond.firstPosition! + 1, byteLength, this.#nextOffset, true)
        at = beyond.firstPosition ?? byteLength
        if (at > position) plan.dropped.push({ start: position, end: at })
        const resumed = beyond.firstOffset ?? nextBase
        if (resumed === null) continue
        const isData = await isDataBatch(
          file,
          { start: position, end: at },
          { from: this.#nextOffset, to: resumed },
        )
        this.#lose(plan, resumed, !isData)
      }
    } finally {
      await file.close()
    }
  }
}
