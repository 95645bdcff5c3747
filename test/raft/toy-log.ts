import { comparePositions, type LogPosition } from '../../src/base/log-position.ts'
import { type Mark, Marks } from '../../src/base/marks.ts'
import type { ReplicaId } from '../../src/base/replica-id.ts'
import type { HardState } from '../../src/raft/group-options.ts'
import type { BatchesEntry, Entry } from '../../src/raft/messages.ts'
import { endPosition, type LogChange, type ReplicatedLog } from '../../src/raft/replicated-log.ts'

/** Far fewer than a broker keeps, so that replicas often differ in which empty terms they have dropped. */
const EMPTY_TERMS_KEPT = 2

/** A batch without bytes: what was written, and by the leader of which term. */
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

/** A change of the file that holds the batches, a slot each, which a crash may lose, or keep without those before it. */
type Write =
  | { readonly type: 'batch'; readonly slot: number; readonly batch: Batch }
  | { readonly type: 'length'; readonly length: number }

interface Known {
  readonly hardState: HardState
  readonly marks: readonly Mark[]
  readonly startOffset: number
}

/** The content of a log when a world begins. */
export interface LogStart {
  readonly marks: readonly Mark[]
  readonly batches?: readonly Batch[]
  /** Without it the replica has not voted since the last term in the log. */
  readonly vote?: HardState
  /** Without it the replica has all that it ever held. */
  readonly claim?: LogPosition
}

/** The log of one replica, its journal and its file, and what of them is on stable storage. */
export class ToyLog implements ReplicatedLog {
  marks: Marks
  startOffset = 0
  claim: LogPosition | null = null
  readonly isRefusing = false
  readonly isYielding = false
  isStuck = false
  hardState: HardState
  batches: Batch[] = []
  readonly #self: ReplicaId
  readonly #below: (bound: number) => number
  /** The journal at the last start, and what it was told since. */
  #base: Known
  #records: JournalRecord[] = []
  #durableRecords = 0
  /** Records that must be durable before the marks that they brought count: a number for each mark. */
  #markRecords: number[]
  /** The mark of a lone voter whose next one took its place, and the record that must be durable before that counts. */
  #replaced: { readonly mark: Mark; readonly behind: number } | null = null
  /** By slot. A slot that retention has freed is never used again. */
  #file: (Batch | undefined)[] = []
  #firstSlot = 0
  #writes: Write[] = []
  #flushedEnd = 0
  #flush: { readonly writes: number; readonly endOffset: number } | null = null
  /** The cut that is under way: the records behind which the file may follow. */
  #cut: { readonly behind: number; readonly isReset: boolean; hasBegun: boolean } | null = null

  /** A log that is on stable storage as it is. `below` picks a number from 0 to before its argument. */
  constructor(self: ReplicaId, start: LogStart, below: (bound: number) => number) {
    this.#self = self
    const { marks, batches = [], vote } = start
    this.marks = new Marks(marks)
    this.hardState = vote ?? { term: Math.max(0, this.marks.last().term), votedFor: null }
    this.batches = [...batches]
    this.#below = below
    this.#base = { hardState: this.hardState, marks, startOffset: 0 }
    this.#markRecords = marks.map(() => 0)
    this.#file = [...batches]
    this.#flushedEnd = this.endOffset
    this.claim = start.claim ?? endPosition(this)
  }

  get endOffset(): number {
    return this.batches.at(-1)?.endOffset ?? this.startOffset
  }

  get isCutting(): boolean {
    return this.#cut !== null
  }

  held(): LogPosition {
    const replaced = this.#replaced
    if (replaced !== null && replaced.behind > this.#durableRecords) {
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
    return { term, minor, offset: Math.min(this.#flushedEnd, this.marks.spanEnd(index, this.endOffset)) }
  }

  /** Records that a state must wait for. */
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
      case 'cut':
        this.#cutTo(change.keep, change.marks)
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

  /** The entries behind `position`, in `count` entries at most, unless the last one would be an empty term. */
  entriesBehind(position: LogPosition, count: number): Entry[] {
    const entries: Entry[] = []
    let index = this.marks.find(position.term, position.minor)
    let { offset } = position
    while (entries.length < count || (entries.at(-1)?.type === 'mark' && this.marks.isEmptyTerm(index))) {
      if (offset < this.marks.spanEnd(index, this.endOffset)) {
        const batch = this.batches.find(({ endOffset }) => endOffset > offset)!
        entries.push({ type: 'batches', from: offset, to: batch.endOffset, bytes: bytesOf(batch) })
        offset = batch.endOffset
      } else if (index + 1 < this.marks.count) entries.push({ type: 'mark', mark: this.marks.at(++index) })
      else break
    }
    return entries
  }

  /** The disk has all of the journal. */
  syncJournal(): void {
    this.#durableRecords = this.#records.length
    this.#raiseClaim(this.held())
    const cut = this.#cut
    if (cut === null || cut.hasBegun || this.#durableRecords < cut.behind) return
    cut.hasBegun = true
    this.#writes.push({ type: 'length', length: this.#endSlot })
  }

  /** Begins a sync of the file, or ends the one that was begun. */
  syncFile(): void {
    if (this.#flush === null) {
      if (this.#writes.length > 0) this.#flush = { writes: this.#writes.length, endOffset: this.endOffset }
      return
    }
    const { writes, endOffset } = this.#flush
    this.#flush = null
    for (const write of this.#writes.splice(0, writes)) this.#write(write)
    this.#flushedEnd = Math.max(this.#flushedEnd, Math.min(endOffset, this.endOffset))
    if (this.#cut?.hasBegun === true && this.#writes.length === 0) this.#endCut(this.#cut.isReset)
    this.#raiseClaim(this.held())
  }

  /** Retention: what lies before `offset`, which is committed and on stable storage, goes. */
  startAt(offset: number): void {
    if (this.isCutting || offset <= this.startOffset || offset > this.#flushedEnd) return
    this.#records.push({ type: 'start', startOffset: offset })
    // The files go when the journal has it.
    this.#durableRecords = this.#records.length
    this.startOffset = offset
    const gone = this.batches.filter((batch) => batch.endOffset <= offset).length
    this.batches.splice(0, gone)
    this.#firstSlot += gone
    const { count } = this.marks
    this.marks.trimBelow(offset)
    this.#markRecords.splice(0, count - this.marks.count)
  }

  /** The process ends, or all power does: the disk has what was synced, and some of the rest. Loses a `lost` share of the batches. */
  crash(isPowerCut: boolean, lost: number): void {
    const more = this.#below(this.#records.length - this.#durableRecords + 1)
    this.#records.length = this.#durableRecords + more
    const lengths = [this.#file.length]
    for (const write of this.#writes) {
      if (write.type === 'length') lengths.push(write.length)
      else if (!isPowerCut || this.#below(5) < 3) this.#file[write.slot] = write.batch
    }
    this.#file.length = isPowerCut ? lengths[this.#below(lengths.length)]! : lengths.at(-1)!
    if (lost > 0) this.#file.length = Math.floor(this.#file.length * (1 - lost))
  }

  /** Reads journal and file, cuts off what was not written whole, and syncs the rest. */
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
    marks.dropBeyond(this.endOffset)
    const { term } = marks.last()
    this.hardState = hardState.term >= term ? hardState : { term, votedFor: null }
    this.#base = { hardState: this.hardState, marks: [...marks.list()], startOffset }
    this.#records = []
    this.#durableRecords = 0
    this.#markRecords = marks.list().map(() => 0)
    this.#replaced = null
    this.#cut = null
    this.#flush = null
    this.#writes = []
    this.#file = [...this.batches]
    this.#firstSlot = 0
    this.#flushedEnd = this.endOffset
  }

  #replay(): Omit<Known, 'marks'> & { readonly marks: Marks; readonly isResetting: boolean } {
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
        marks.restart(record.mark)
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

  /** Whether the last mark is durable, has no batches, and is of this lone voter: nobody but those that it fed can have it. */
  #isReplacedBy({ startOffset, voters, oldVoters }: Mark): boolean {
    const last = this.marks.last()
    const areLone = [last.voters, voters].every((one) => one.length === 1 && one[0] === this.#self)
    const isDurable = this.#markRecords.every((behind) => behind <= this.#durableRecords)
    return (
      areLone &&
      last.oldVoters === null &&
      oldVoters === null &&
      last.startOffset === startOffset &&
      isDurable
    )
  }

  #replaceLast(mark: Mark): void {
    this.#records.push({ type: 'next-mark', mark })
    this.#replaced = { mark: this.marks.last(), behind: this.#records.length }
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
    this.marks.dropEmptyTerms(0, EMPTY_TERMS_KEPT)
    this.#markRecords = this.#markRecords.filter((_, index) => this.marks.list().includes(before[index]!))
  }

  #add(entry: Entry, from: number): void {
    if (entry.type === 'mark') this.#addMarks(endPosition(this), [entry.mark])
    else
      for (const batch of batchesOf(entry))
        if (batch.endOffset > from) this.append({ ...batch, baseOffset: this.endOffset })
  }

  #cutTo(keep: LogPosition, marks: readonly Mark[]): void {
    this.#addMarks(keep, marks)
    this.batches = this.batches
      .filter(({ baseOffset }) => baseOffset < keep.offset)
      .map((batch) => (batch.endOffset <= keep.offset ? batch : { ...batch, endOffset: keep.offset }))
    if (this.claim !== null && comparePositions(keep, this.claim) < 0) this.claim = keep
    this.#flushedEnd = Math.min(this.#flushedEnd, keep.offset)
    this.#beginCut(false)
  }

  #reset(mark: Mark, startOffset: number): void {
    const isWhole = this.claim === null || comparePositions(endPosition(this), this.claim) >= 0
    this.marks.restart(mark)
    this.#records.push({ type: 'reset', mark, startOffset })
    this.#markRecords = [this.#records.length]
    this.#replaced = null
    this.startOffset = startOffset
    this.#firstSlot = 0
    this.batches = []
    const position = { term: mark.term, minor: mark.minor, offset: startOffset }
    if (isWhole || comparePositions(position, this.claim!) > 0) this.claim = position
    this.#flushedEnd = startOffset
    this.#beginCut(true)
  }

  /** Begins a cut. A sync that is under way is of another log: it says nothing about this one. */
  #beginCut(isReset: boolean): void {
    this.#flush = null
    this.#cut = { behind: this.#records.length, isReset, hasBegun: false }
  }

  /** Until the journal has it that the old files are gone, nothing in them counts. */
  #endCut(isReset: boolean): void {
    this.#cut = null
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
