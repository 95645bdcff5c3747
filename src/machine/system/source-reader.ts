import { AssertionError } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { faultFields, type Logger } from '../../base/logger.ts'
import { Turn } from '../../base/turn.ts'
import { uuidToString } from '../../base/uuid.ts'
import type { RecordCursor } from '../../protocol/records.ts'
import type { Refused } from '../answers.ts'
import type { SourcePosition, SourceSlice } from './inbox.ts'
import type { SourceDigest } from './source-digest.ts'
import type { SourceLog } from './source-log.ts'
import { readRecords } from './source-records.ts'
import type { PartitionId, SourceRecord } from './system-machine.ts'

/**
 * The machines that take a source, by partition of their topic. A machine forgets a topic that is gone: whoever brings slices from other
 * brokers refuses those of topics that the committed metadata do not have.
 */
export interface SourceTakers {
  readonly partitionCount: number
  /** null: it has taken nothing of it yet. */
  positionOf(partition: number, source: PartitionId): Promise<SourcePosition | null | Refused>
  /** Resolves, when what came of it is committed, to how far it is then. */
  take(partition: number, slice: SourceSlice): Promise<Taken | Refused>
}

/** The position of a machine behind a slice; too-coarse: it asks for a finer digest. */
export type Taken = SourcePosition | 'too-coarse' | null

/** The way in which the machines are told of records: each the ones that concern it, or its part of a digest of them. */
export type Telling =
  /** Partition of the system's topic whose machine a record is for, always the same for the same record; null: for none. */
  | { readonly concerns: (record: SourceRecord) => number | null }
  | { readonly beginDigest: (isFine: boolean) => SourceDigest }

/** A slice of the source, before it is told to the machines. */
interface Cut {
  readonly endOffset: number
  partOf(partition: number): Pick<SourceSlice, 'records' | 'digest'>
}

/** A taker, and what is known of it. */
interface Taker {
  readonly partition: number
  /** null: it is to be asked. */
  offset: number | null
  /** The last offset that it has reported. Kept while it is unavailable. */
  takenOffset: number
  /** After a refusal it is left alone until then; monotonic, ms. */
  awayUntilMs: number
  /** The time for which it is left alone where it has no room. */
  fullMs: number
}

/** The most visits for one digest: some MB, and some ten ms. */
const VISITS_MAX = 16
const AWAY_MS = 200
/** A machine may have no room for months, and each time a slice is read for it in vain. */
const FULL_MS_MAX = 5_000
const STUCK_MS = 30_000

/**
 * The reader of one source, which hands it to the machines of a system, each record to the one that it concerns. It keeps
 * nothing of its own: a machine knows how far it is, ignores what it has had, and is asked again after every refusal.
 * Where one is away, the others go on.
 */
export class SourceReader {
  readonly #source: SourceLog
  readonly #takers: SourceTakers
  readonly #telling: Telling
  readonly #startsAt: 'earliest' | 'latest'
  readonly #isPaused: () => boolean
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #all: Taker[] = []
  #unsubscribe: () => void = () => {}
  #isReading = false
  /** Whether there may be more than what the reading that is under way has seen. */
  #hasMore = false
  #retry: Timer | null = null
  /** The reason why it could not be read, as it was said; null: it can. */
  #toldReason: string | null = null
  #isClosed = false
  /** Whether the next digest is to be a fine one. */
  #needsFine = false
  /** See `readUntil`. */
  #untilOffset = Number.POSITIVE_INFINITY
  #isDone: () => void = () => {}

  constructor(options: {
    source: SourceLog
    takers: SourceTakers
    telling: Telling
    /** The place at which a machine begins that has taken nothing of the source yet. */
    startsAt: 'earliest' | 'latest'
    /** Polled. While it returns true, no record is handed to a machine. */
    isPaused?: () => boolean
    environment: Environment
    logger: Logger
  }) {
    this.#source = options.source
    this.#takers = options.takers
    this.#telling = options.telling
    this.#startsAt = options.startsAt
    this.#isPaused = options.isPaused ?? (() => false)
    this.#environment = options.environment
    this.#logger = options.logger
    for (let partition = 0; partition < options.takers.partitionCount; partition++)
      this.#all.push({ partition, offset: null, takenOffset: 0, awayUntilMs: 0, fullMs: AWAY_MS })
  }

  start(): void {
    if (this.#isClosed) return
    this.#unsubscribe = this.#source.onMore(() => void this.#read())
    void this.#read()
  }

  close(): void {
    this.#isClosed = true
    this.#unsubscribe()
    this.#retry?.cancel()
  }

  /** Has it hand out what lies before an offset and nothing else, and calls back when all machines have that. Infinity: it goes on for good. */
  readUntil(offset: number, isDone: () => void): void {
    this.#untilOffset = offset
    this.#isDone = isDone
    void this.#read()
  }

  /** The first offset that some machine may not have processed yet. */
  get unreadFrom(): number {
    return Math.min(...this.#all.map(({ takenOffset }) => takenOffset))
  }

  /** The offset from which on nothing is handed out. What was deleted is told all the same. */
  get #endMax(): number {
    return Math.max(this.#untilOffset, this.#source.startOffset)
  }

  async #read(): Promise<void> {
    this.#hasMore = true
    if (this.#isReading || this.#isClosed) return
    this.#isReading = true
    // Where nothing comes of the records, and they lie in memory, no disk is waited for in between.
    const turn = new Turn(this.#environment)
    try {
      while (this.#hasMore && !this.#isClosed) {
        this.#hasMore = false
        while (!this.#isClosed && (await this.#readNext())) {
          this.#toldReason = null
          if (turn.isOver) await turn.next()
        }
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#tell(error)
      this.#readLater()
    }
    this.#isReading = false
  }

  /** Says once why the source is at a standstill: what lies behind is not to be passed over. */
  #tell(error: unknown): void {
    const fault = faultFields(error)
    if (this.#isClosed || fault.reason === this.#toldReason) return
    this.#toldReason = fault.reason
    const { topicId, partition } = this.#source.id
    this.#logger.error(
      'a built-in service (such as counters or delayed records) failed to read a topic partition that it consumes; retrying',
      {
        topicId: uuidToString(topicId),
        partition,
        ...fault,
      },
    )
  }

  /** Reads and hands out what the taker needs that is furthest behind. False: there is nothing to do now. */
  async #readNext(): Promise<boolean> {
    const present = await this.#present()
    const { id, startOffset, lastStableOffset } = this.#source
    const behind = present.filter(({ offset }) => offset! < Math.min(lastStableOffset, this.#endMax))
    if (this.#isClosed) return false
    if (behind.length === 0) {
      if (present.length === this.#all.length && lastStableOffset >= this.#endMax) this.#isDone()
      return false
    }
    if (this.#isPaused()) {
      this.#readLater()
      return false
    }
    const fromOffset = Math.max(startOffset, Math.min(...behind.map(({ offset }) => offset!)))
    const turn = new Turn(this.#environment)
    const cut = await ('concerns' in this.#telling
      ? this.#cutRecords(fromOffset, this.#telling.concerns)
      : this.#cutDigest(fromOffset, this.#telling.beginDigest, behind, turn))
    const endOffset = Math.min(cut.endOffset, this.#endMax)
    // Where all that is left was taken, there may still be those who have to hear what they have missed.
    const takers = behind.filter(({ offset }) => offset! < endOffset)
    if (takers.length === 0 || this.#isClosed) return false
    const slice = { source: id, fromOffset, endOffset, startOffset }
    const handed: Promise<void>[] = []
    for (const taker of takers) {
      if (turn.isOver) await turn.next()
      handed.push(this.#hand(taker, { ...slice, ...cut.partOf(taker.partition) }))
    }
    await Promise.all(handed)
    return true
  }

  async #cutRecords(fromOffset: number, concerns: (record: SourceRecord) => number | null): Promise<Cut> {
    const { endOffset, records } = await readRecords(this.#source, fromOffset)
    const recordsOf = new Map<number, SourceRecord[]>()
    for (const record of records) {
      const partition = record.offset < this.#endMax ? concerns(record) : null
      if (partition === null) continue
      const known = recordsOf.get(partition)
      if (known === undefined) recordsOf.set(partition, [record])
      else known.push(record)
    }
    return { endOffset, partOf: (partition) => ({ records: recordsOf.get(partition) ?? [] }) }
  }

  /** A digest is taken whole or not at all, so it ends where another machine is that is further on. */
  async #cutDigest(
    fromOffset: number,
    begin: (isFine: boolean) => SourceDigest,
    behind: readonly Taker[],
    turn: Turn,
  ): Promise<Cut> {
    const further = behind.map(({ offset }) => offset!).filter((offset) => offset > fromOffset)
    const endMax = Math.min(...further)
    const digest = begin(this.#needsFine)
    let isOver = false
    const take = (record: RecordCursor): boolean => {
      isOver = record.offset >= Math.min(endMax, this.#endMax) || !digest.add(record)
      return !isOver
    }
    let endOffset = await this.#source.visit(fromOffset, take)
    // The more there is to read, the more records a commit is for.
    for (let visits = 1; visits < VISITS_MAX && !isOver && !this.#isClosed; visits++) {
      if (endOffset >= Math.min(endMax, this.#source.lastStableOffset)) break
      if (turn.isOver) await turn.next()
      endOffset = await this.#source.visit(endOffset, take)
    }
    this.#needsFine = false
    const partOf = (partition: number) => ({ records: [], digest: digest.partOf(partition) })
    return { endOffset: Math.min(endOffset, endMax), partOf }
  }

  async #hand(taker: Taker, slice: SourceSlice): Promise<void> {
    const taken = await this.#takers.take(taker.partition, slice)
    if (taken === 'too-coarse') this.#needsFine = true
    else if (taken === null) this.#leave(taker)
    else if ('refused' in taken) {
      if (taken.refused !== 'overloaded') return this.#leave(taker)
      this.#leave(taker, taker.fullMs)
      taker.fullMs = Math.min(FULL_MS_MAX, 2 * taker.fullMs)
    }
    // It goes no further, for a record that it can't take.
    else if (taken.offset === taker.offset) this.#leave(taker, STUCK_MS)
    else {
      taker.offset = taker.takenOffset = taken.offset
      taker.fullMs = AWAY_MS
    }
  }

  /** The takers that can be handed something, with their offsets. */
  async #present(): Promise<Taker[]> {
    const nowMs = this.#environment.monotonicMs()
    const here = this.#all.filter(({ awayUntilMs }) => awayUntilMs <= nowMs)
    if (here.length < this.#all.length) this.#readLater()
    await Promise.all(here.map((taker) => (taker.offset === null ? this.#ask(taker) : null)))
    return here.filter(({ offset }) => offset !== null)
  }

  async #ask(taker: Taker): Promise<void> {
    const { id, startOffset, lastStableOffset } = this.#source
    let position: Taken | Refused = await this.#takers.positionOf(taker.partition, id)
    if (position === null) {
      // Where it begins is said and kept, so that it does not begin elsewhere next time.
      const offset = this.#startsAt === 'earliest' ? startOffset : lastStableOffset
      const slice = { source: id, fromOffset: offset, endOffset: offset, startOffset, records: [] }
      position = await this.#takers.take(taker.partition, slice)
    }
    if (position === null || position === 'too-coarse' || 'refused' in position) this.#leave(taker)
    else taker.offset = taker.takenOffset = position.offset
  }

  #leave(taker: Taker, forMs = AWAY_MS): void {
    taker.offset = null
    taker.awayUntilMs = this.#environment.monotonicMs() + forMs
    this.#readLater()
  }

  #readLater(): void {
    this.#retry ??= this.#environment.setTimer(AWAY_MS, () => {
      this.#retry = null
      void this.#read()
    })
  }
}
