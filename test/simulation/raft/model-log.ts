import type { BatchesEntry, RaftEntry } from '../../../src/raft/messages.ts'
import { comparePositions, type LogPosition } from '../../../src/raft/model/log-position.ts'
import type { ReplicaId } from '../../../src/raft/model/replica-id.ts'
import { type Mark, Marks } from '../../../src/raft/model/term-marks.ts'
import type { HardState } from '../../../src/raft/raft-group.ts'
import { endPosition, type LogChange, type ReplicatedLog } from '../../../src/raft/replicated-log.ts'

/**
 * How many Raft terms without records the simulated log keeps. Far fewer than a broker keeps, so that
 * replicas often differ in which ones they have dropped.
 */
const EMPTY_TERMS_MAX = 2

/** A model batch: one value, and the term in which it was written. */
export interface Batch {
  readonly value: number
  readonly term: number
  readonly baseOffset: number
  readonly endOffset: number
}

type JournalRecord =
  | { readonly type: 'hard-state'; readonly state: HardState }
  | { readonly type: 'marks'; readonly keep: LogPosition; readonly marks: readonly Mark[] }
  | { readonly type: 'next-mark'; readonly mark: Mark }
  | { readonly type: 'reset'; readonly mark: Mark; readonly startOffset: number }
  | { readonly type: 'start'; readonly startOffset: number }

/** An unsynced write to the batch file, which has one slot per batch. A crash may keep any subset of them. */
type Write =
  | { readonly type: 'batch'; readonly slot: number; readonly batch: Batch }
  | { readonly type: 'length'; readonly length: number }

interface JournalState {
  readonly hardState: HardState
  readonly marks: readonly Mark[]
  readonly startOffset: number
}

/** The content of a log at the start of a run. */
export interface InitialLog {
  readonly marks: readonly Mark[]
  readonly batches?: readonly Batch[]
  /** The replica's initial Raft term and vote. Default: it has not voted since the last term in the log. */
  readonly vote?: HardState
  /**
   * The highest log position that the replica may have acknowledged as durable. Default: the log end, so the
   * replica has lost nothing.
   */
  readonly claim?: LogPosition
}

/** An in-memory model of a replica's Raft journal and batch file, which tracks what is durable. */
export class ModelLog implements ReplicatedLog {
  marks: Marks
  startOffset = 0
  claim: LogPosition | null = null
  readonly isRejecting = false
  readonly isYieldingLeadership = false
  hasUnreadableEntries = false
  hardState: HardState
  batches: Batch[] = []
  readonly #self: ReplicaId
  readonly #randomInt: (bound: number) => number
  /** The journal state at the last start. `#records` holds the later changes. */
  #base: JournalState
  #records: JournalRecord[] = []
  #durableRecords = 0
  /** For each term mark, the number of journal records that must be durable before it is acknowledged. */
  #markRecords: number[]
  /** A sole voter's replaced term mark, which stays in effect until its replacement is durable. */
  #replaced: { readonly mark: Mark; readonly requiredRecords: number } | null = null
  /** Batches by slot. Slots freed by retention are never reused. */
  #file: (Batch | undefined)[] = []
  #firstSlot = 0
  #writes: Write[] = []
  #flushedEnd = 0
  #flush: { readonly writes: number; readonly endOffset: number } | null = null
  /** The truncation in progress. The file is truncated once `requiredRecords` journal records are durable. */
  #truncation: { readonly requiredRecords: number; readonly isReset: boolean; hasBegun: boolean } | null =
    null

  /** Creates a fully durable log. `randomInt` returns an integer in [0, bound). */
  constructor(self: ReplicaId, start: InitialLog, randomInt: (bound: number) => number) {
    this.#self = self
    const { marks, batches = [], vote } = start
    this.marks = new Marks(marks)
    this.hardState = vote ?? { term: Math.max(0, this.marks.last().term), votedFor: null }
    this.batches = [...batches]
    this.#randomInt = randomInt
    this.#base = { hardState: this.hardState, marks, startOffset: 0 }
    this.#markRecords = marks.map(() => 0)
    this.#file = [...batches]
    this.#flushedEnd = this.endOffset
    this.claim = start.claim ?? endPosition(this)
  }

  get endOffset(): number {
    return this.batches.at(-1)?.endOffset ?? this.startOffset
  }

  get isTruncating(): boolean {
    return this.#truncation !== null
  }

  durablePosition(): LogPosition {
    const replaced = this.#replaced
    if (replaced !== null && replaced.requiredRecords > this.#durableRecords) {
      const { term, minor, startOffset } = replaced.mark
      if (startOffset <= this.#flushedEnd) return { term, minor, offset: startOffset }
    }
    let index = this.marks.count - 1
    while (
      index > 0 &&
      (this.#markRecords[index]! > this.#durableRecords ||
        this.marks.at(index).startOffset > this.#flushedEnd)
    )
      index--
    const { term, minor } = this.marks.at(index)
    return { term, minor, offset: Math.min(this.#flushedEnd, this.marks.endOffsetOf(index, this.endOffset)) }
  }

  /** The number of journal records since the last start. */
  get recordCount(): number {
    return this.#records.length
  }

  saveHardState(state: HardState): void {
    this.hardState = state
    this.#records.push({ type: 'hard-state', state })
  }

  change(change: LogChange): void {
    switch (change.type) {
      case 'mark':
        if (this.#isReplacedBy(change.mark)) this.#replaceLast(change.mark)
        else this.#addMarks(endPosition(this), [change.mark])
        return
      case 'append':
        for (const entry of change.entries) this.#add(entry, change.from)
        return
      case 'truncate':
        this.#truncateTo(change.keep, change.marks)
        return
      case 'reset':
        this.#reset(change.mark, change.startOffset)
        return
      case 'claim':
        this.#raiseClaim(change.position)
    }
  }

  append(batch: Batch): void {
    this.#writes.push({ type: 'batch', slot: this.#endSlot, batch })
    this.batches.push(batch)
    this.#writes.push({ type: 'length', length: this.#endSlot })
  }

  /** Returns up to `count` entries after `position`, or more if the last would be an empty term. */
  entriesAfter(position: LogPosition, count: number): RaftEntry[] {
    const entries: RaftEntry[] = []
    let index = this.marks.find(position.term, position.minor)
    let { offset } = position
    while (entries.length < count || (entries.at(-1)?.type === 'mark' && this.marks.isEmptyTerm(index))) {
      if (offset < this.marks.endOffsetOf(index, this.endOffset)) {
        const batch = this.batches.find(({ endOffset }) => endOffset > offset)!
        entries.push({ type: 'batches', from: offset, to: batch.endOffset, bytes: bytesOf(batch) })
        offset = batch.endOffset
      } else if (index + 1 < this.marks.count) entries.push({ type: 'mark', mark: this.marks.at(++index) })
      else break
    }
    return entries
  }

  /** Makes all journal records durable. */
  syncJournal(): void {
    this.#durableRecords = this.#records.length
    this.#raiseClaim(this.durablePosition())
    const truncation = this.#truncation
    if (truncation === null || truncation.hasBegun || this.#durableRecords < truncation.requiredRecords)
      return
    truncation.hasBegun = true
    this.#writes.push({ type: 'length', length: this.#endSlot })
  }

  /** Starts a sync of the file, or completes the one in progress. */
  syncFile(): void {
    if (this.#flush === null) {
      if (this.#writes.length > 0) this.#flush = { writes: this.#writes.length, endOffset: this.endOffset }
      return
    }
    const { writes, endOffset } = this.#flush
    this.#flush = null
    for (const write of this.#writes.splice(0, writes)) this.#write(write)
    this.#flushedEnd = Math.max(this.#flushedEnd, Math.min(endOffset, this.endOffset))
    if (this.#truncation?.hasBegun === true && this.#writes.length === 0)
      this.#finishTruncation(this.#truncation.isReset)
    this.#raiseClaim(this.durablePosition())
  }

  /** Applies retention: deletes the committed, durable batches before `offset`. */
  startAt(offset: number): void {
    if (this.isTruncating || offset <= this.startOffset || offset > this.#flushedEnd) return
    this.#records.push({ type: 'start', startOffset: offset })
    // Files are deleted only after the journal record is durable.
    this.#durableRecords = this.#records.length
    this.startOffset = offset
    const deletedCount = this.batches.filter((batch) => batch.endOffset <= offset).length
    this.batches.splice(0, deletedCount)
    this.#firstSlot += deletedCount
    const { count } = this.marks
    this.marks.trimBelow(offset)
    this.#markRecords.splice(0, count - this.marks.count)
  }

  /**
   * Simulates a process crash or a power loss. The disk keeps all synced and some unsynced data, then loses
   * `lostFraction` of the batches.
   */
  crash(isPowerLoss: boolean, lostFraction: number): void {
    const more = this.#randomInt(this.#records.length - this.#durableRecords + 1)
    this.#records.length = this.#durableRecords + more
    const lengths = [this.#file.length]
    for (const write of this.#writes) {
      if (write.type === 'length') lengths.push(write.length)
      else if (!isPowerLoss || this.#randomInt(5) < 3) this.#file[write.slot] = write.batch
    }
    this.#file.length = isPowerLoss ? lengths[this.#randomInt(lengths.length)]! : lengths.at(-1)!
    if (lostFraction > 0) this.#file.length = Math.floor(this.#file.length * (1 - lostFraction))
  }

  /** Replays the journal and the file, truncates incomplete writes, and syncs the rest. */
  recover(): void {
    const { hardState, marks, startOffset, isResetting } = this.#replay()
    this.marks = marks
    this.startOffset = startOffset
    this.batches = []
    for (const batch of isResetting ? [] : this.#file) {
      if (this.batches.length === 0 && batch !== undefined && batch.endOffset <= startOffset) continue
      if (batch?.baseOffset !== this.endOffset || batch.term !== marks.termAt(batch.baseOffset)) break
      this.batches.push(batch)
    }
    marks.truncateTo(marks.positionAt(Math.max(this.endOffset, marks.first().startOffset)))
    const { term } = marks.last()
    this.hardState = hardState.term >= term ? hardState : { term, votedFor: null }
    this.#base = { hardState: this.hardState, marks: [...marks.list()], startOffset }
    this.#records = []
    this.#durableRecords = 0
    this.#markRecords = marks.list().map(() => 0)
    this.#replaced = null
    this.#truncation = null
    this.#flush = null
    this.#writes = []
    this.#file = [...this.batches]
    this.#firstSlot = 0
    this.#flushedEnd = this.endOffset
  }

  #replay(): Omit<JournalState, 'marks'> & { readonly marks: Marks; readonly isResetting: boolean } {
    let { hardState, startOffset } = this.#base
    const marks = new Marks(this.#base.marks)
    let isResetting = false
    for (const record of this.#records) {
      if (record.type === 'hard-state') hardState = record.state
      else if (record.type === 'start') {
        startOffset = record.startOffset
        marks.trimBelow(startOffset)
        isResetting = false
      } else if (record.type === 'reset') {
        startOffset = record.startOffset
        marks.resetTo(record.mark)
        isResetting = true
      } else if (record.type === 'next-mark') marks.replaceLast(record.mark)
      else {
        marks.truncateTo(record.keep)
        for (const mark of record.marks) marks.append(mark)
      }
    }
    return { hardState, marks, startOffset, isResetting }
  }

  get #endSlot(): number {
    return this.#firstSlot + this.batches.length
  }

  #write(write: Write): void {
    if (write.type === 'batch') this.#file[write.slot] = write.batch
    else this.#file.length = write.length
  }

  /**
   * Whether a new term mark (the entry that starts a Raft term) replaces the last one. The last must be
   * durable, have no records and have this replica as sole voter, so only learners can also have it.
   */
  #isReplacedBy({ startOffset, voters, oldVoters }: Mark): boolean {
    const last = this.marks.last()
    const isSoleVoter = [last.voters, voters].every((one) => one.length === 1 && one[0] === this.#self)
    const isDurable = this.#markRecords.every((requiredRecords) => requiredRecords <= this.#durableRecords)
    return (
      isSoleVoter &&
      last.oldVoters === null &&
      oldVoters === null &&
      last.startOffset === startOffset &&
      isDurable
    )
  }

  #replaceLast(mark: Mark): void {
    this.#records.push({ type: 'next-mark', mark })
    this.#replaced = { mark: this.marks.last(), requiredRecords: this.#records.length }
    this.marks.replaceLast(mark)
    this.#markRecords[this.marks.count - 1] = this.#records.length
  }

  #addMarks(keep: LogPosition, marks: readonly Mark[]): void {
    const kept = this.marks.find(keep.term, keep.minor) + 1
    if (kept < this.marks.count) this.#replaced = null
    this.marks.truncateTo(keep)
    this.#markRecords.length = kept
    this.#records.push({ type: 'marks', keep, marks })
    for (const mark of marks) {
      this.marks.append(mark)
      this.#markRecords.push(this.#records.length)
    }
    const before = [...this.marks.list()]
    this.marks.dropEmptyTerms(0, EMPTY_TERMS_MAX)
    this.#markRecords = this.#markRecords.filter((_, index) => this.marks.list().includes(before[index]!))
  }

  #add(entry: RaftEntry, from: number): void {
    if (entry.type === 'mark') this.#addMarks(endPosition(this), [entry.mark])
    else
      for (const batch of batchesOf(entry))
        if (batch.endOffset > from) this.append({ ...batch, baseOffset: this.endOffset })
  }

  #truncateTo(keep: LogPosition, marks: readonly Mark[]): void {
    this.#addMarks(keep, marks)
    this.batches = this.batches
      .filter(({ baseOffset }) => baseOffset < keep.offset)
      .map((batch) => (batch.endOffset <= keep.offset ? batch : { ...batch, endOffset: keep.offset }))
    if (this.claim !== null && comparePositions(keep, this.claim) < 0) this.claim = keep
    this.#flushedEnd = Math.min(this.#flushedEnd, keep.offset)
    this.#startTruncation(false)
  }

  #reset(mark: Mark, startOffset: number): void {
    const isIntact = this.claim === null || comparePositions(endPosition(this), this.claim) >= 0
    this.marks.resetTo(mark)
    this.#records.push({ type: 'reset', mark, startOffset })
    this.#markRecords = [this.#records.length]
    this.#replaced = null
    this.startOffset = startOffset
    this.#firstSlot = 0
    this.batches = []
    const position = { term: mark.term, minor: mark.minor, offset: startOffset }
    if (isIntact || comparePositions(position, this.claim!) > 0) this.claim = position
    this.#flushedEnd = startOffset
    this.#startTruncation(true)
  }

  /**
   * Starts truncating the simulated log. Discards any sync in progress, because it covers the log as it was
   * before the truncation.
   */
  #startTruncation(isReset: boolean): void {
    this.#flush = null
    this.#truncation = { requiredRecords: this.#records.length, isReset, hasBegun: false }
  }

  /**
   * Completes a truncation of the simulated log. After a reset, recovery ignores the batch file until the
   * Raft journal records that the old files are deleted.
   */
  #finishTruncation(isReset: boolean): void {
    this.#truncation = null
    if (!isReset) return
    this.#records.push({ type: 'start', startOffset: this.startOffset })
    this.#markRecords = [this.#records.length]
  }

  #raiseClaim(position: LogPosition): void {
    if (this.claim === null || comparePositions(position, this.claim) > 0) this.claim = position
  }
}

const BATCH_BYTES = 16

function bytesOf({ value, term, baseOffset, endOffset }: Batch): Buffer {
  const bytes = Buffer.allocUnsafe(BATCH_BYTES)
  bytes.writeInt32LE(value, 0)
  bytes.writeInt32LE(term, 4)
  bytes.writeInt32LE(baseOffset, 8)
  bytes.writeInt32LE(endOffset, 12)
  return bytes
}

function batchesOf({ bytes }: BatchesEntry): Batch[] {
  const batches: Batch[] = []
  for (let at = 0; at < bytes.length; at += BATCH_BYTES)
    batches.push({
      value: bytes.readInt32LE(at),
      term: bytes.readInt32LE(at + 4),
      baseOffset: bytes.readInt32LE(at + 8),
      endOffset: bytes.readInt32LE(at + 12),
    })
  return batches
}
