import { getOrCreate, groupBy, sumBy } from '../../base/collections.ts'
import {
  coveredEndOffset,
  type Erasure,
  type ErasureTopic,
  KEY_HASH_BYTES,
  type KeyErasure,
} from '../../model/broker/erasure.ts'
import { originOf } from '../../model/formats/record-origin.ts'
import type { RecordCursor } from '../../protocol/record-cursor.ts'
import { readRecord } from '../../protocol/records.ts'
import type { ErasedRecords } from '../compaction/compaction-filter.ts'
import { SipHash128 } from '../compaction/sip-hash.ts'

const HASH_WORDS = KEY_HASH_BYTES / 4

/** Returns the `hashes` of an erasure request: SipHash-2-4 with the salt as its secret, truncated to 96 bits. */
export function hashKeys(salt: string, keys: readonly Buffer[]): string {
  const hash = new SipHash128(Buffer.from(salt, 'base64'))
  const hashes = Buffer.alloc(keys.length * KEY_HASH_BYTES)
  let at = 0
  for (const key of keys) {
    hash.hash(key, 0, key.length)
    for (const word of [hash.a, hash.b, hash.c]) at = hashes.writeInt32LE(word, at)
  }
  return hashes.toString('base64')
}

/** Matches records against any number of erasure requests, with one hash and one lookup per record and salt. */
export class ErasureFilter {
  readonly #tables: readonly KeyTable[]
  readonly #erasures: readonly Erasure[]
  /** For each topic ID, the index of each request that covers the topic, and its entry for the topic. */
  readonly #topics = new Map<string, (readonly [request: number, topic: ErasureTopic])[]>()

  constructor(erasures: readonly Erasure[]) {
    this.#erasures = erasures
    const keyed = erasures.flatMap((erasure, request) =>
      erasure.kind === 'keys' ? [[request, erasure] as const] : [],
    )
    this.#tables = Array.from(
      groupBy(keyed, ([, { salt }]) => salt),
      ([salt, group]) => new KeyTable(salt, group),
    )
    for (const [request, { topics }] of erasures.entries())
      for (const topic of topics) getOrCreate(this.#topics, topic.id, () => []).push([request, topic])
  }

  /**
   * Returns the erased records of a partition, or null if it has none. `topicId` is in Kafka's text form.
   * @param only The requests to apply, from those of the constructor. Default: all.
   * @param discardedFrom Returns the offset from which the records belong to a history that was discarded before a
   * request. The request covers those too, although they can lie beyond its end offset. Null, the default, means none.
   * @param builtMs The `builtMs` of the archived object that has the records. A request that started later covers them all.
   */
  recordsOf(
    topicId: string,
    partition: number,
    only?: readonly Erasure[],
    discardedFrom: (erasure: Erasure) => number | null = () => null,
    builtMs: number | null = null,
  ): ErasedRecords | null {
    const ends = new Float64Array(this.#erasures.length)
    let endOffset = 0
    let keylessEnd = 0
    const conditions: Conditions = []
    for (const [request, topic] of this.#topics.get(topicId) ?? []) {
      const erasure = this.#erasures[request]!
      if (only?.includes(erasure) === false) continue
      const end = coveredEndOffset(topic, partition) ?? 0
      const condition = conditionOf(topic, partition)
      const isBuiltBefore = erasure.kind === 'keys' && builtMs !== null && builtMs < (erasure.startedMs ?? 0)
      // A follow-up names single records, which exist only in its own history.
      const isWhole = condition === undefined && erasure.kind === 'keys'
      const from = isWhole ? (isBuiltBefore ? 0 : discardedFrom(erasure)) : null
      ends[request] = from === null ? end : Number.MAX_SAFE_INTEGER
      conditions[request] = from === null ? condition : ({ offset }) => offset < end || offset >= from
      endOffset = Math.max(endOffset, ends[request])
      if (erasure.kind === 'services') keylessEnd = Math.max(keylessEnd, end)
    }
    if (endOffset === 0) return null
    const tables = this.#tables.filter(({ requests }) => requests.some((request) => ends[request]! > 0))
    const isErased = (record: RecordCursor): boolean => {
      if (record.offset < keylessEnd) return true
      if (record.keyLength < 0 || record.offset >= endOffset) return false
      for (let index = 0; index < tables.length; index++)
        if (tables[index]!.matches(record, ends, conditions)) return true
      return false
    }
    return { endOffset, cost: Math.max(1, tables.length), isErased }
  }
}

/** Returns a function that tests whether a record has one of a request's keys, in any topic and at any offset. */
export function keyMatcherOf(erasure: KeyErasure): (record: RecordCursor) => boolean {
  const table = new KeyTable(erasure.salt, [[0, erasure]])
  const ends = Float64Array.of(Number.POSITIVE_INFINITY)
  const conditions: Conditions = []
  return (record) => record.keyLength >= 0 && table.matches(record, ends, conditions)
}

/** By request, the further test for a record that has one of its keys. */
type Conditions = (((record: RecordCursor) => boolean) | undefined)[]

function conditionOf(topic: ErasureTopic, partition: number): Conditions[number] {
  const { offsets, origins, timestampMsMin = -Infinity, timestampMsMax = Infinity } = topic
  if (timestampMsMin > -Infinity || timestampMsMax < Infinity) {
    const other = conditionOf({ ...topic, timestampMsMin: undefined, timestampMsMax: undefined }, partition)
    return (record) =>
      record.timestamp >= timestampMsMin && record.timestamp <= timestampMsMax && other?.(record) !== false
  }
  if (offsets !== undefined) {
    const covered = new Set(offsets[partition])
    return ({ offset }) => covered.has(offset)
  }
  if (origins === undefined) return undefined
  return (record) => {
    const origin = originOf(readRecord(record).headers)
    if (origin === null) return false
    const { topic, partition, offset } = origin
    return origins.some(
      ({ id, endOffsets, offsets }) =>
        id === topic &&
        offset < (endOffsets[partition] ?? 0) &&
        (offsets?.[partition]?.includes(offset) ?? true),
    )
  }
}

/** A chained hash table of the keys of the requests that share one salt. */
class KeyTable {
  readonly requests: readonly number[]
  readonly #hash: SipHash128
  /** The first entry of each bucket, and the entry that follows each entry. -1 ends a chain. */
  readonly #heads: Int32Array
  readonly #next: Int32Array
  readonly #words: Int32Array
  readonly #requestOf: Int32Array
  /** Mixes a hash into its bucket. It depends on the random IDs, so a user who knows the salt cannot choose keys that collide. */
  readonly #multiplier: number
  readonly #shift: number

  constructor(salt: string, erasures: readonly (readonly [request: number, KeyErasure])[]) {
    this.requests = erasures.map(([request]) => request)
    this.#hash = new SipHash128(Buffer.from(salt, 'base64'))
    const lists = erasures.map(([, { hashes }]) => Buffer.from(hashes, 'base64'))
    const count = sumBy(lists, ({ length }) => length) / KEY_HASH_BYTES
    this.#heads = new Int32Array(2 ** Math.ceil(Math.log2(2 * count))).fill(-1)
    this.#shift = Math.clz32(this.#heads.length - 1)
    const ids = Buffer.from(erasures.map(([, { id }]) => id).join())
    this.#hash.hash(ids, 0, ids.length)
    this.#multiplier = this.#hash.a | 1
    this.#next = new Int32Array(count)
    this.#words = new Int32Array(count * HASH_WORDS)
    this.#requestOf = new Int32Array(count)
    let entry = 0
    for (const [index, list] of lists.entries()) {
      this.#requestOf.fill(this.requests[index]!, entry, entry + list.length / KEY_HASH_BYTES)
      entry = this.#insert(new DataView(list.buffer, list.byteOffset, list.length), entry)
    }
  }

  /** Inserts hashes as the entries from `first` on, and returns the next entry. */
  #insert(hashes: DataView, first: number): number {
    const words = this.#words
    const heads = this.#heads
    const next = this.#next
    const end = first + hashes.byteLength / KEY_HASH_BYTES
    for (let at = 0, word = first * HASH_WORDS; word < end * HASH_WORDS; at += 4)
      words[word++] = hashes.getInt32(at, true)
    for (let entry = first; entry < end; entry++) {
      const bucket = Math.imul(words[entry * HASH_WORDS]!, this.#multiplier) >>> this.#shift
      next[entry] = heads[bucket]!
      heads[bucket] = entry
    }
    return end
  }

  /** Returns whether a request has the record's key, and an entry in `ends` above the record's offset. */
  matches(record: RecordCursor, ends: Float64Array, conditions: Conditions): boolean {
    const { bytes, keyPosition, keyLength, offset } = record
    const hash = this.#hash
    const words = this.#words
    hash.hash(bytes, keyPosition, keyLength)
    for (
      let entry = this.#heads[Math.imul(hash.a, this.#multiplier) >>> this.#shift]!;
      entry >= 0;
      entry = this.#next[entry]!
    ) {
      const at = entry * HASH_WORDS
      const isSame = words[at] === hash.a && words[at + 1] === hash.b && words[at + 2] === hash.c
      const request = this.#requestOf[entry]!
      if (isSame && offset < ends[request]! && conditions[request]?.(record) !== false) return true
    }
    return false
  }
}
