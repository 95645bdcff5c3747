import { getOrCreate } from '../../../base/collections.ts'
import { addInt64, type Int64 } from '../../../base/int64.ts'
import { type RecordCursor, readRecord } from '../../../protocol/records.ts'
import type { SourceDigest } from '../../../state-machine/service/input/source-digest.ts'
import { type Increment, isCounterName, parseIncrement, tryParseSimpleAmount } from '../counter-increment.ts'
import { counterMachineKey } from '../counter-name.ts'
import { type AggregatedIncrements, type TopicIncrements, UNKNOWN_TIME_S } from './counter-change-batch.ts'
import type { SketchUpdate } from './sketches/sketch-store.ts'

/** The running totals for one counter while topic records are being aggregated. */
interface Entry extends AggregatedIncrements {
  positiveSum: Int64
  negativeSum: Int64
  count: number
  otherSeconds: Int64[]
  sketchUpdates: (readonly SketchUpdate[])[]
}

/**
 * The maximum number of entries when a range of topic records is aggregated per counter. This bounds the
 * result to a few milliseconds of work and a few MB of log.
 */
const ENTRIES_MAX = 4_000
/**
 * The maximum total size of counter names and top-k items in one aggregated range of topic records. Each may
 * be written to the log several times.
 */
const TEXT_BYTES_MAX = 512 * 1024
const NO_SKETCH_UPDATES: readonly SketchUpdate[] = []
/**
 * The shared empty list of extra per-second sums, for counters whose aggregated increments all fall in one
 * second. Allocating a list for each would dominate the cost.
 */
const NO_OTHER_SECONDS: Int64[] = []
const NO_UPDATE_LISTS: (readonly SketchUpdate[])[] = []
/** The size of the hash table: a power of two, about twice `ENTRIES_MAX`. */
const SLOT_COUNT = 8_192
/**
 * The initial size of the buffer for record keys, which are typically tens of bytes each. The buffer grows on
 * demand.
 */
const INITIAL_KEY_BUFFER_BYTES = 4_096

/**
 * Aggregates the records of a source topic into one entry per counter. Entries are looked up by the raw key
 * bytes, so a record for an existing entry allocates no object or string.
 */
export class IncrementDigest implements SourceDigest {
  readonly #topic: string
  readonly #machineOf: (key: string) => number
  readonly #isPerRecord: boolean
  readonly #entries: Entry[] = []
  /** The entries, grouped by the service partition that owns the counter. */
  readonly #entriesByPartition = new Map<number, Entry[]>()
  /**
   * A hash table with linear probing that maps a record key to its 1-based entry number. 0 marks a free slot.
   */
  readonly #slots = new Int16Array(SLOT_COUNT)
  /**
   * Copies of the entries' keys, concatenated, because record buffers are only borrowed. `#keyEnds` holds the
   * end position of each key.
   */
  #keys = Buffer.allocUnsafe(INITIAL_KEY_BUFFER_BYTES)
  readonly #keyEnds: number[] = []
  /** The timestamp of the latest record read, in Unix seconds. */
  #atS = UNKNOWN_TIME_S
  /**
   * The number of extra per-second sums and sketch updates in the entries. These count toward `ENTRIES_MAX`.
   */
  #extraItemCount = 0
  /** An upper bound on the UTF-8 size of the string keys in sketch updates. */
  #sketchTextBytes = 0
  #invalidCount = 0
  readonly #origin: { readonly partition: number; readonly mirroredEnd: number }
  /** The `RecordRange` of the records that were added. */
  readonly #range: [number, number, number, number] = [
    Number.POSITIVE_INFINITY,
    0,
    Number.POSITIVE_INFINITY,
    -1,
  ]

  constructor(
    topic: string,
    machineOf: (key: string) => number,
    isPerRecord: boolean,
    origin = { partition: 0, mirroredEnd: 0 },
  ) {
    this.#origin = origin
    this.#topic = topic
    this.#machineOf = machineOf
    this.#isPerRecord = isPerRecord
  }

  add(record: RecordCursor): boolean {
    if (!this.#aggregate(record)) return false
    const { offset, timestamp } = record
    const range = this.#range
    if (offset < range[0]) range[0] = offset
    range[1] = offset + 1
    if (timestamp < range[2]) range[2] = timestamp
    if (timestamp > range[3]) range[3] = timestamp
    return true
  }

  #aggregate(record: RecordCursor): boolean {
    this.#setTime(record.timestamp)
    let by: Int64 | null = tryParseSimpleAmount(record)
    let sketchUpdates: readonly SketchUpdate[] = NO_SKETCH_UPDATES
    if (by === null) {
      const increment = parseIncrement(readRecord(record))
      if (typeof increment === 'string') return this.#skipInvalid()
      by = increment.by
      sketchUpdates = recordSketchUpdates(increment, this.#atS)
    }
    const { bytes, keyPosition: start, keyLength } = record
    const slot = this.#slotOf(bytes, start, keyLength)
    const entryNumber = this.#isPerRecord ? 0 : this.#slots[slot]!
    if (entryNumber > 0) return this.#addToEntry(this.#entries[entryNumber - 1]!, by, sketchUpdates)
    if (keyLength <= 0 || !isCounterName(bytes, start, start + keyLength)) return this.#skipInvalid()
    if (this.#isFull) return false
    const name = bytes.utf8Slice(start, start + keyLength)
    this.#createEntry(name, by, sketchUpdates, record)
    this.#storeKey(bytes, start, keyLength)
    if (!this.#isPerRecord) this.#slots[slot] = this.#entries.length
    return true
  }

  #createEntry(name: string, by: Int64, sketchUpdates: readonly SketchUpdate[], record: RecordCursor): void {
    const lists = sketchUpdates.length === 0 ? NO_UPDATE_LISTS : [sketchUpdates]
    const entry = {
      name,
      positiveSum: 0,
      negativeSum: 0,
      count: 0,
      atS: this.#atS,
      otherSeconds: NO_OTHER_SECONDS,
      sketchUpdates: lists,
      ...(this.#isPerRecord && { record: [record.offset, record.timestamp] as const }),
    }
    accumulate(entry, by)
    this.#countSketchUpdates(sketchUpdates)
    this.#entries.push(entry)
    const machine = this.#machineOf(counterMachineKey(this.#topic, name))
    getOrCreate(this.#entriesByPartition, machine, () => []).push(entry)
  }

  #storeKey(bytes: Buffer, position: number, length: number): void {
    const start = this.#keyEnds.at(-1) ?? 0
    if (start + length > this.#keys.length) {
      const larger = Buffer.allocUnsafe(2 * (start + length))
      larger.set(this.#keys)
      this.#keys = larger
    }
    for (let index = 0; index < length; index++) this.#keys[start + index] = bytes[position + index]!
    this.#keyEnds.push(start + length)
  }

  get #isFull(): boolean {
    const textBytes = (this.#keyEnds.at(-1) ?? 0) + this.#sketchTextBytes
    return this.#entries.length + this.#extraItemCount >= ENTRIES_MAX || textBytes >= TEXT_BYTES_MAX
  }

  #countSketchUpdates(sketchUpdates: readonly SketchUpdate[]): void {
    this.#extraItemCount += sketchUpdates.length
    for (const { key } of sketchUpdates) if (typeof key === 'string') this.#sketchTextBytes += 3 * key.length
  }

  #skipInvalid(): true {
    this.#invalidCount++
    return true
  }

  #setTime(timestamp: number): void {
    const sinceMs = timestamp - this.#atS * 1_000
    if (timestamp < 0) this.#atS = UNKNOWN_TIME_S
    else if (sinceMs < 0 || sinceMs >= 1_000) this.#atS = Math.floor(timestamp / 1_000)
  }

  /** Returns the hash table slot that holds a record key, or the free slot in which to insert it. */
  #slotOf(bytes: Buffer, position: number, length: number): number {
    let hash = length
    for (let index = 0; index < length; index++) hash = Math.imul(hash ^ bytes[position + index]!, 0x01000193)
    for (let slot = (hash ^ (hash >>> 15)) & (SLOT_COUNT - 1); ; slot = (slot + 1) & (SLOT_COUNT - 1)) {
      const entryNumber = this.#slots[slot]!
      if (entryNumber === 0 || this.#hasKey(entryNumber - 1, bytes, position, length)) return slot
    }
  }

  #hasKey(entry: number, bytes: Buffer, position: number, length: number): boolean {
    const keys = this.#keys
    const start = entry === 0 ? 0 : this.#keyEnds[entry - 1]!
    if (this.#keyEnds[entry]! - start !== length) return false
    for (let index = 0; index < length; index++)
      if (keys[start + index] !== bytes[position + index]) return false
    return true
  }

  /**
   * Adds a topic record's increment to a counter's running totals. Returns false if the sum would overflow,
   * or if the record needs more space and the aggregate is full.
   */
  #addToEntry(entry: Entry, by: Int64, sketchUpdates: readonly SketchUpdate[]): boolean {
    const { otherSeconds } = entry
    const isOtherSecond = entry.atS !== this.#atS
    const needsNewPair = isOtherSecond && otherSeconds.at(-2) !== this.#atS
    if (((needsNewPair || sketchUpdates.length > 0) && this.#isFull) || !accumulate(entry, by)) return false
    if (needsNewPair) this.#extraItemCount++
    this.#countSketchUpdates(sketchUpdates)
    if (needsNewPair && otherSeconds.length === 0) entry.otherSeconds = [this.#atS, by]
    else if (needsNewPair) otherSeconds.push(this.#atS, by)
    else if (isOtherSecond) otherSeconds[otherSeconds.length - 1] = addInt64(otherSeconds.at(-1)!, by)!
    if (sketchUpdates.length > 0 && entry.sketchUpdates.length === 0) entry.sketchUpdates = [sketchUpdates]
    else if (sketchUpdates.length > 0) entry.sketchUpdates.push(sketchUpdates)
    return true
  }

  partOf(partition: number): TopicIncrements {
    // Invalid records belong to no counter, so the first state machine reports them.
    const invalidCount = partition === 0 ? this.#invalidCount : 0
    const increments = this.#entriesByPartition.get(partition) ?? []
    return {
      namespace: this.#topic,
      increments,
      invalidCount,
      origin: { ...this.#origin, range: this.#range },
    }
  }
}

/**
 * Adds `by` to the entry's positive or negative sum. Returns false and changes nothing if that sum would
 * overflow.
 */
function accumulate(entry: Entry, by: Int64): boolean {
  const isNegative = typeof by === 'number' ? by < 0 : by.startsWith('-')
  const sum = addInt64(isNegative ? entry.negativeSum : entry.positiveSum, by)
  if (sum === null) return false
  if (isNegative) entry.negativeSum = sum
  else entry.positiveSum = sum
  entry.count++
  return true
}

/**
 * Returns the sketch updates carried by a source topic record. A top-k item is weighted by the record's
 * increment. `atS` is the record's time in Unix seconds.
 */
export function recordSketchUpdates(
  { name, by, sketchUpdates }: Increment,
  atS: number,
): readonly SketchUpdate[] {
  if (sketchUpdates === undefined) return NO_SKETCH_UPDATES
  return sketchUpdates.map(({ sketch, key }) => {
    return { kind: 'sketch-update', name, sketch, key, by: sketch === 'top' ? Number(by) : 1, atS }
  })
}
