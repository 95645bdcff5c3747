import { assert } from '../../../base/assert.ts'
import type { Environment } from '../../../base/environment.ts'
import type { SerialQueue } from '../../../base/serial-queue.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { OffsetRange } from '../../../model/broker/link.ts'
import {
  type AbortedTransaction,
  AbortedTransactionFilter,
} from '../../../protocol/aborted-transaction-filter.ts'
import { DECOMPRESSION_LIMITS, loadCodecIfNeeded } from '../../../protocol/compression.ts'
import {
  batchBaseOffset,
  batchCompression,
  batchNextOffset,
  batchRecordCount,
} from '../../../protocol/record-batch.ts'
import { RecordCursor } from '../../../protocol/record-cursor.ts'
import { decompressBatchAsync, needsAsyncDecompression } from '../../../protocol/records-body.ts'
import { OffsetMap } from '../../../storage/compaction/offset-map.ts'
import { SIP_KEY_BYTES, SipHash128 } from '../../../storage/compaction/sip-hash.ts'
import { addRange } from './accepted-gaps.ts'
import { batchAt, invalidBatchError } from './source-batches.ts'

/** Holds 2.5 million keys. */
const TABLE_BYTES_MAX = 64 * 1024 * 1024
/** The first pass finds the doubtful keys, and the second decides them. A cleaner that runs meanwhile can mislead one pass. */
const PASSES_MAX = 3
/** The position in a batch that follows its base offset, length and leader epoch. */
const AFTER_LEADER_EPOCH = 16

/** One side of a comparison. Both logs keep growing, and each is compacted by its own cluster. */
export interface ComparedLog {
  /** Reads at least one committed batch from `offset` on. Returns nothing if that is below `Comparison.startOffset`. */
  read(
    offset: number,
  ): Promise<{ readonly bytes: Buffer; readonly aborted: readonly AbortedTransaction[] | null }>
}

/** The input of `compareLogs`. */
export interface Comparison {
  readonly source: ComparedLog
  readonly mirror: ComparedLog
  readonly environment: Environment
  /** Lets only one of the comparisons that share it continue per event loop iteration. */
  readonly turns: SerialQueue
  /** If false, the mirror must have every record of the source, and not only the latest of each key. */
  readonly isCompacted: boolean
  /** Returns the higher of the two log start offsets. */
  startOffset(): number
  /** Resolves to a stable offset of the mirror, below which are all the records that either log has shown so far. */
  catchUp(): Promise<number>
  /** Returns whether one log may lack a record, because it is erased or an operator has accepted that. */
  isExcepted(record: RecordCursor): boolean
  /** Only after a promotion: returns the last stable offsets. Beyond the switch, each log has its own records. */
  ends?(): { readonly source: number; readonly mirror: number }
  /** Default: 64 MiB. */
  readonly tableBytesMax?: number
}

/** How a mirror differs from its source. */
export interface Difference {
  readonly reason: string
  /** The offsets of the records that one log lacks, or null if both have a record at one offset and those differ. */
  readonly gaps: readonly OffsetRange[] | null
  /** Set if tombstones that were written after a promotion, and purged since, can explain the difference. */
  readonly isExcused?: true
}

/** The gaps that the shares of a comparison have found. */
interface Findings {
  readonly gaps: OffsetRange[]
  /** The first record that compaction cannot explain. */
  reason: string | null
  keyCount: number
  /** The logs that lack a record of a key that differs, and those that have lost records beyond the switch. */
  readonly lacking: Set<ComparedLog>
  readonly compactedSince: Set<ComparedLog>
}

type Side = 'source' | 'mirror'

/** A share ends early if both logs have a record at one offset and those differ, or if it has too many keys. */
type ShareResult = Difference | null | typeof TABLE_FULL

/** The latest record of a key in one log: one that both logs have, a tombstone or nothing, or a value of its own. */
const SHARED = 0
const DELETED = 1
const OWN = 2
/** The log had no value, and lacks an excepted one. It equals a log that keeps that value, and one that deletes it. */
const EXCEPTED = 3
/** A key's state is `pass * 16 + mirror * 4 + source`. */
const stateOf = (pass: number, mirror: number, source: number) => pass * 16 + mirror * 4 + source
const mirrorOf = (state: number) => (state >> 2) % 4
const sourceOf = (state: number) => state % 4
function isEqual(state: number): boolean {
  const mirror = mirrorOf(state)
  const source = sourceOf(state)
  return mirror !== OWN && source !== OWN && (mirror === source || mirror === EXCEPTED || source === EXCEPTED)
}
/** Returns the latest record of a key in a log that lacks an excepted record. */
const afterExcepted = (before: number, latest: number) =>
  latest === SHARED && (before === DELETED || before === EXCEPTED) ? EXCEPTED : latest
/** Returns a key's state after a record. `absentFrom` is the log that lacks the record, or null if both have it. */
function stateAfter(state: number, record: RecordCursor, absentFrom: Side | null, isShared: boolean): number {
  const pass = state >> 4
  const latest = record.valueLength < 0 ? DELETED : isShared ? SHARED : OWN
  if (absentFrom === null) return stateOf(pass, latest, latest)
  const before = absentFrom === 'mirror' ? mirrorOf(state) : sourceOf(state)
  const without = isShared ? afterExcepted(before, latest) : before
  return absentFrom === 'mirror' ? stateOf(pass, without, latest) : stateOf(pass, latest, without)
}
const TABLE_FULL = Symbol('the table is full')

/**
 * Compares what a `read_committed` consumer gets from a mirror and from its source. Resolves to the
 * difference, or to null if every key has the same latest value in both.
 *
 * It merges both logs by offset, and remembers only the keys of the records that one of them lacks. Compaction explains such
 * a record if a later one replaces it. If the keys do not fit into the table, it compares one share of them at a time.
 * @throws Error if a log cannot be read
 */
export async function compareLogs(comparison: Comparison): Promise<Difference | null> {
  const secret = comparison.environment.randomBytes(SIP_KEY_BYTES)
  const findings: Findings = {
    gaps: [],
    reason: null,
    keyCount: 0,
    lacking: new Set(),
    compactedSince: new Set(),
  }
  // Each share is the keys whose hash has this remainder. A share that is too large becomes two.
  for (const shares = [{ divisor: 1, remainder: 0 }]; shares.length > 0; ) {
    const { divisor, remainder } = shares.pop()!
    const result = await new ShareComparison(comparison, findings, secret, divisor, remainder).run()
    if (result === TABLE_FULL)
      shares.push(
        { divisor: 2 * divisor, remainder },
        { divisor: 2 * divisor, remainder: remainder + divisor },
      )
    else if (result !== null) return result
  }
  const { gaps, reason, keyCount, lacking, compactedSince } = findings
  if (reason !== null) return { reason, gaps }
  if (keyCount === 0) return null
  const keys = `${keyCount} ${keyCount === 1 ? 'key has' : 'keys have'} another latest value than at the source`
  return compactedSince.size > 0 && [...lacking].every((log) => compactedSince.has(log))
    ? { reason: `${keys}, which compaction since the switch can explain`, gaps, isExcused: true }
    : { reason: `${keys}, because one log lacks records from offset ${gaps[0]?.[0]} on`, gaps }
}

class ShareComparison {
  readonly #comparison: Comparison
  readonly #findings: Findings
  readonly #secret: Buffer
  readonly #hash: SipHash128
  readonly #timeSlice: TimeSlice
  readonly #divisor: number
  readonly #remainder: number
  /** Maps the doubtful keys to their states. It is created for the first one. */
  #states: OffsetMap | null = null
  #endOffset = 0
  #pass = 0
  /** The keys whose latest records differ, as far as this pass has come. */
  #unequalCount = 0

  constructor(
    comparison: Comparison,
    findings: Findings,
    secret: Buffer,
    divisor: number,
    remainder: number,
  ) {
    this.#comparison = comparison
    this.#findings = findings
    this.#secret = secret
    this.#hash = new SipHash128(secret)
    this.#timeSlice = new TimeSlice(comparison.environment)
    this.#divisor = divisor
    this.#remainder = remainder
  }

  async run(): Promise<ShareResult> {
    for (; this.#pass < PASSES_MAX; this.#pass++) {
      const source = new RecordStream(this.#comparison.source, this.#comparison)
      const mirror = new RecordStream(this.#comparison.mirror, this.#comparison)
      this.#unequalCount = 0
      do {
        this.#endOffset = await this.#comparison.catchUp()
        source.hasSeenGap = mirror.hasSeenGap = false
        const result = await this.#merge(source, mirror)
        if (result !== null) return result
        // The record that has replaced a removed one can lie beyond the end.
      } while (this.#unequalCount > 0 && (source.hasSeenGap || mirror.hasSeenGap))
      const ends = this.#comparison.isCompacted ? this.#comparison.ends?.() : undefined
      if (ends) await this.#settleByLaterRecords(mirror, ends.mirror)
      if (ends) await this.#settleByLaterRecords(source, ends.source)
      if (this.#unequalCount === 0) return null
    }
    this.#findings.keyCount += this.#unequalCount
    return null
  }

  /** A key that a cluster has written after the switch may have lost its earlier records there. */
  async #settleByLaterRecords(stream: RecordStream, endOffset: number): Promise<void> {
    const settled = stateOf(this.#pass, SHARED, SHARED)
    while (this.#unequalCount > 0) {
      if (this.#timeSlice.isExpired) await this.#yield()
      if (stream.record === null) {
        if (stream.offset >= endOffset) break
        await stream.step()
        continue
      }
      const { bytes, keyPosition, keyLength } = stream.record
      const state = keyLength < 0 ? -1 : this.#states!.offsetOf(bytes, keyPosition, keyLength)
      if (state >> 4 === this.#pass && !isEqual(state)) {
        this.#states!.put(bytes, keyPosition, keyLength, settled)
        this.#unequalCount--
      }
      stream.advance()
    }
    if (stream.gapEndOffset > this.#endOffset) this.#findings.compactedSince.add(stream.log)
  }

  #yield(): Promise<void> {
    return this.#comparison.turns.run(() => this.#timeSlice.next())
  }

  /** The comparison continues after a gap, so that an operator can accept all gaps at once. */
  #recordGap(reason: string | null, offset: number): null {
    this.#findings.reason ??= reason && `${reason} at offset ${offset}`
    addRange(this.#findings.gaps, [offset, offset + 1])
    return null
  }

  /** Visits the records below `#endOffset` in order. */
  async #merge(source: RecordStream, mirror: RecordStream): Promise<ShareResult> {
    const end = this.#endOffset
    for (;;) {
      if (this.#timeSlice.isExpired) await this.#yield()
      // Equal batches need no decompression, unless they could settle a doubtful key.
      if (this.#states === null && isSameBytes(source.batch, mirror.batch)) {
        source.batch = mirror.batch = null
        continue
      }
      const unready = nextToStep(source, mirror, end)
      if (unready !== null) {
        await unready.step()
        continue
      }
      const offset = Math.min(source.offset, mirror.offset)
      if (offset >= end) return null
      const result = this.#visitOffset(offset, source, mirror)
      if (result !== null) return result
    }
  }

  /** Compares what the logs have at the lowest offset that either has a record for, and moves beyond it. */
  #visitOffset(offset: number, source: RecordStream, mirror: RecordStream): ShareResult {
    const theirs = source.offset === offset ? source.record : null
    const ours = mirror.offset === offset ? mirror.record : null
    const isRetained = offset >= Math.max(source.startOffset, mirror.startOffset)
    const result = isRetained ? this.#visit(theirs, ours) : null
    if (result !== null) return result
    if (theirs !== null) source.advance()
    if (ours !== null) mirror.advance()
    return null
  }

  /** Compares the source's record at an offset with the mirror's. At most one of them is null. */
  #visit(theirs: RecordCursor | null, ours: RecordCursor | null): ShareResult {
    if (theirs === null) return this.#visitLoneRecord(ours!, 'source')
    if (ours === null) return this.#visitLoneRecord(theirs, 'mirror')
    if (!isSameRecord(theirs, ours))
      return { reason: `the source has another record at offset ${theirs.offset}`, gaps: null }
    return this.#updateKey(theirs, null, true)
  }

  /** Visits a record that one log lacks. If compaction can explain that, the later records of its key decide. */
  #visitLoneRecord(record: RecordCursor, absentFrom: Side): ShareResult {
    const { isCompacted, ends, isExcepted } = this.#comparison
    // After the switch, the link no longer learns what the source erases.
    const isErasedSince = absentFrom === 'source' && ends !== undefined && !isCompacted
    // An excepted record counts as if both logs had it.
    const isShared = isErasedSince || isExcepted(record)
    if (!isShared && !isCompacted) {
      if (absentFrom === 'mirror') return this.#recordGap('the mirror lacks the record', record.offset)
      if (record.keyLength < 0) return this.#recordGap('the source has no record', record.offset)
    }
    return this.#updateKey(record, absentFrom, isShared)
  }

  /** Applies a record to the state of its key, if that is doubtful or becomes so. */
  #updateKey(record: RecordCursor, absentFrom: Side | null, isShared: boolean): ShareResult {
    if (isShared && this.#states === null) return null
    const { bytes, keyPosition, keyLength } = record
    if (keyLength < 0 || !this.#isInShare(record)) return null
    this.#states ??= new OffsetMap({
      baseOffset: 0,
      // The logs can grow, but only by dense records.
      recordsMax: this.#endOffset - record.offset,
      bytesMax: this.#comparison.tableBytesMax ?? TABLE_BYTES_MAX,
      secret: this.#secret,
    })
    const state = this.#stateBefore(this.#states.offsetOf(bytes, keyPosition, keyLength), isShared)
    if (state === null) return null
    // The last pass visits only the keys that the others have found to differ.
    if (this.#pass === PASSES_MAX - 1 && !isShared) {
      this.#recordGap(null, record.offset)
      this.#findings.lacking.add(this.#comparison[absentFrom!])
    }
    const next = stateAfter(state, record, absentFrom, isShared)
    this.#unequalCount += Number(isEqual(state)) - Number(isEqual(next))
    assert(this.#unequalCount >= 0, 'a key must be unequal before it becomes equal')
    return this.#states.put(bytes, keyPosition, keyLength, next) ? null : TABLE_FULL
  }

  #isInShare({ bytes, keyPosition, keyLength }: RecordCursor): boolean {
    if (this.#divisor === 1) return true
    this.#hash.hash(bytes, keyPosition, keyLength)
    // The table places a key by another word of the hash.
    return (this.#hash.b >>> 0) % this.#divisor === this.#remainder
  }

  /** Returns the state of a key before a record, or null if this pass ignores the key. `stored` is -1 for a new key. */
  #stateBefore(stored: number, isShared: boolean): number | null {
    if (stored >> 4 === this.#pass) return stored
    // The first pass does not know whether the earlier records of a new key end with a value or a tombstone.
    if (this.#pass === 0) return isShared ? null : stateOf(0, SHARED, SHARED)
    return stored >> 4 === this.#pass - 1 && !isEqual(stored) ? stateOf(this.#pass, DELETED, DELETED) : null
  }
}

/**
 * Returns the stream that needs a step before the next record is known, or null. Both streams load a batch before either
 * opens one, so that equal batches can be skipped.
 */
function nextToStep(source: RecordStream, mirror: RecordStream, endOffset: number): RecordStream | null {
  if (source.needsBatch(endOffset)) return source
  if (mirror.needsBatch(endOffset)) return mirror
  if (source.batch !== null) return source
  return mirror.batch !== null ? mirror : null
}

/** Compares two batches, except for their leader epochs. */
function isSameBytes(a: Buffer | null, b: Buffer | null): boolean {
  if (a === null || b === null || batchBaseOffset(a, 0) !== batchBaseOffset(b, 0)) return false
  return a.compare(b, AFTER_LEADER_EPOCH, b.length, AFTER_LEADER_EPOCH) === 0
}

/** Compares the timestamp, key, value and headers. */
function isSameRecord(a: RecordCursor, b: RecordCursor): boolean {
  return (
    a.timestamp === b.timestamp &&
    a.keyLength === b.keyLength &&
    a.bytes.compare(b.bytes, b.keyPosition, b.recordEnd, a.keyPosition, a.recordEnd) === 0
  )
}

/** The committed records of one log, in order. */
class RecordStream {
  /** The next batch that a consumer gets, until it is decompressed. */
  batch: Buffer | null = null
  /** The next record, or null if another step is needed. */
  record: RecordCursor | null = null
  /** The start of the comparison at the latest read. Retention has deleted the records below it in one of the logs. */
  startOffset = 0
  /** Set when a batch shows that records were removed. */
  hasSeenGap = false
  /** No record that the batches have shown to be removed is at this offset or beyond. */
  gapEndOffset = 0
  readonly log: ComparedLog
  readonly #comparison: Comparison
  #bytes: Buffer = Buffer.alloc(0)
  #position = 0
  #filter = new AbortedTransactionFilter(null)
  /** The end of the batches that were loaded. */
  #loadedEnd = 0
  /** The same before `batch`, which can start below it. */
  #batchFrom = 0

  constructor(log: ComparedLog, comparison: Comparison) {
    this.log = log
    this.#comparison = comparison
  }

  /** The lowest offset that the next record can have. */
  get offset(): number {
    return this.record?.offset ?? (this.batch === null ? this.#loadedEnd : this.#batchFrom)
  }

  /** Returns whether the stream has neither a batch nor a record, although there can be one below `endOffset`. */
  needsBatch(endOffset: number): boolean {
    return this.record === null && this.batch === null && this.#loadedEnd < endOffset
  }

  advance(): void {
    const record = this.record!
    if (record.next()) return
    if (record.error !== null)
      throw invalidBatchError(this.#loadedEnd - 1, `its records are malformed (${record.error})`)
    this.record = null
  }

  /** Decompresses the next batch, or takes it from the bytes that were read, or reads more. */
  async step(): Promise<void> {
    if (this.batch !== null) return this.#open(this.batch)
    const batch = batchAt(this.#bytes, this.#position, this.#loadedEnd)
    if (batch === null) {
      const { bytes, aborted } = await this.log.read(this.#loadedEnd)
      this.startOffset = this.#comparison.startOffset()
      this.#loadedEnd = Math.max(this.#loadedEnd, this.startOffset)
      this.#bytes = bytes
      this.#position = 0
      this.#filter = new AbortedTransactionFilter(aborted)
      return
    }
    this.#position += batch.length
    const from = this.#loadedEnd
    this.#loadedEnd = Math.max(from, batchNextOffset(batch, 0))
    const baseOffset = batchBaseOffset(batch, 0)
    const isSparse = this.#loadedEnd - baseOffset > batchRecordCount(batch, 0)
    if (isSparse || baseOffset > from) {
      this.hasSeenGap = true
      this.gapEndOffset = isSparse ? this.#loadedEnd : baseOffset
    }
    if (!this.#filter.accepts(batch, 0) || this.#loadedEnd === from) return
    // An emptied batch can keep its codec, and has nothing to decompress.
    if (batchRecordCount(batch, 0) > 0) this.batch = batch
    this.#batchFrom = from
  }

  async #open(batch: Buffer): Promise<void> {
    this.batch = null
    await loadCodecIfNeeded(batchCompression(batch, 0))
    const plain = needsAsyncDecompression(batch)
      ? await decompressBatchAsync(batch, 0, DECOMPRESSION_LIMITS)
      : batch
    if (!Buffer.isBuffer(plain)) throw plain
    this.record = new RecordCursor(plain)
    do this.advance()
    while (this.record !== null && this.record.offset < this.#batchFrom)
  }
}
