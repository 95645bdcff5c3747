import { SHARED_LENGTH_MIN } from '../../../base/bytes.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import type { HashSecret } from '../../../base/rate/key-hash.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { Reader } from '../../../protocol/reader.ts'
import { copyBytes, UNSHARED_LENGTH_MIN, writeByteString } from './byte-strings.ts'
import { EntryTable, PREFETCH_COUNT_MAX } from './entry-table.ts'
import { type EncodedEntry, type Entry, isInline, NO_DEADLINE } from './record-slabs.ts'
import type { Sequence } from './sequence.ts'
import { Hash, List, type ScoredMembers, SortedSet, UnorderedSet, type Value } from './values.ts'

// An event starts with the keyspace clock (float64) and the hash secret (two int32). Operations follow, each
// with a code byte, a key and the fields below. Counts are unsigned varints, strings have such a count as a
// prefix, and other numbers are big-endian. A deadline is the byte 0, or the byte 1 and a float64.
const HEADER_BYTES = 16
/** The key is a user name in UTF-8: the owner for the following operations that have a deadline field. */
const OWNER = 0
/** The key is empty. Deletes the keys of one database. */
const FLUSH = 1
const DELETE = 2
/** Deadline, value. */
const PUT_STRING = 3
/** Deadline. These create an empty collection, which the rest of the event fills. */
const PUT_COLLECTION = { hash: 4, list: 5, zset: 6, set: 14 } as const
/** Deadline. This operation and the following ones do nothing if the key is missing. */
const SET_ATTRIBUTES = 7
/** Count, then a field and a value for each element. */
const SET_FIELDS = 8
/** Field. */
const DELETE_FIELD = 9
/** Start, delete count, count, items. */
const SPLICE_LIST = 10
/** Start, delete count, count, members, float64 scores. */
const SPLICE_SORTED_SET = 11
/** The key is one byte: the database of the following operations. An event starts in database 0. */
const SELECT = 12
/** Starts each event of a checkpoint. The key is one byte: the sum of the `CHECKPOINT_FLAGS` that apply. */
const CHECKPOINT = 13
export const CHECKPOINT_FLAGS = { first: 1, last: 2 } as const
/** Count, members. Does nothing if the key is missing. */
const EDIT_SET = { add: 15, delete: 16 } as const
/** Start, delete count, text. Does nothing if the key is missing. Needs release level 2. */
const SPLICE_STRING = 17
/** Deadline, the `qualifiedKey` of a collection. The key gets that value, or is missing if it is. Needs release level 2. */
const PUT_FROM = 18

function hasDeadlineField(code: number): boolean {
  return (code >= PUT_STRING && code <= SET_ATTRIBUTES) || code === PUT_COLLECTION.set || code === PUT_FROM
}

const BUFFER_BYTES_MIN = 64 * 1024
/** An event of this size keeps the writer's buffer, instead of being copied. */
const HANDED_OVER_BYTES_MIN = 2 * 1024 * 1024

/** Packs changes of the store into one event. */
export class EventWriter {
  /** The database of the next operation. */
  database = 0
  /** The database that a reader has selected at this position, or -1 if that is unknown. */
  #selected = 0
  #buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES_MIN)
  #position = HEADER_BYTES
  #owner: string | null = null

  /** The size of the operations written since the last `take`. */
  get length(): number {
    return this.#position - HEADER_BYTES
  }

  /** Returns to an earlier `length`. */
  truncate(length: number): void {
    this.#position = HEADER_BYTES + length
    this.#owner = null
    this.#selected = length === 0 ? 0 : -1
  }

  /** Returns the event and starts the next one. */
  take(clockMs: number, secret: HashSecret): Buffer {
    const isLarge = this.#position >= HANDED_OVER_BYTES_MIN
    const written = this.#buffer.subarray(0, this.#position)
    const event = isLarge ? written : Buffer.from(written)
    event.writeDoubleBE(clockMs, 0)
    event.writeInt32BE(secret.low, 8)
    event.writeInt32BE(secret.high, 12)
    if (isLarge || this.#buffer.length > 4 * Math.max(BUFFER_BYTES_MIN, event.length))
      this.#buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES_MIN)
    this.truncate(0)
    return event
  }

  /** Call it before the first operation of a checkpoint's event. */
  startCheckpointEvent(): void {
    this.#count(CHECKPOINT)
    this.#string('\0')
  }

  /** Like `take`, for an event that began with `startCheckpointEvent`. */
  takeCheckpointEvent(clockMs: number, secret: HashSecret, flags: number): Buffer {
    this.#buffer[HEADER_BYTES + 2] = flags
    return this.take(clockMs, secret)
  }

  flush(): void {
    this.#start(FLUSH, '')
  }

  delete(key: ByteString): void {
    this.#start(DELETE, key)
  }

  put(key: ByteString, entry: Entry): void {
    const { value } = entry
    this.#startEntry(typeof value === 'string' ? PUT_STRING : PUT_COLLECTION[value.type], key, entry)
    if (typeof value === 'string') this.#string(value)
    else if (value.size === 0) return
    else if (value.type === 'hash') this.setFields(key, value.fieldsAndValues())
    else if (value.type === 'list') this.spliceList(key, 0, 0, value.items)
    else if (value.type === 'set') this.editSet(key, 'add', value.members())
    else this.spliceSortedSet(key, 0, 0, value)
  }

  /** Like `put`, for the value of the `qualifiedKey` `source`, which the next operation must delete. */
  putFrom(key: ByteString, entry: Entry, source: ByteString): void {
    this.#startEntry(PUT_FROM, key, entry)
    this.#string(source)
  }

  /** Like `put`, if the database and the owner are unchanged. Otherwise does nothing and returns false. */
  tryPutEncoded(entry: EncodedEntry): boolean {
    if (entry.owner !== this.#owner || this.database !== this.#selected) return false
    this.#count(PUT_STRING)
    this.#bytes(entry.source, entry.keyStart, entry.keyLength)
    this.#deadline(entry.deadlineMs)
    this.#bytes(entry.source, entry.valueStart, entry.valueLength)
    return true
  }

  /** Writes the deadline and the owner of an entry. */
  setAttributes(key: ByteString, entry: Entry): void {
    this.#startEntry(SET_ATTRIBUTES, key, entry)
  }

  setFields(key: ByteString, fieldsAndValues: readonly ByteString[]): void {
    this.#start(SET_FIELDS, key)
    this.#count(fieldsAndValues.length / 2)
    for (const item of fieldsAndValues) this.#string(item)
  }

  spliceString(key: ByteString, start: number, deleteCount: number, text: ByteString): void {
    this.#start(SPLICE_STRING, key)
    this.#count(start)
    this.#count(deleteCount)
    this.#string(text)
  }

  deleteField(key: ByteString, field: ByteString): void {
    this.#start(DELETE_FIELD, key)
    this.#string(field)
  }

  editSet(key: ByteString, action: keyof typeof EDIT_SET, members: readonly ByteString[]): void {
    this.#start(EDIT_SET[action], key)
    this.#count(members.length)
    for (const member of members) this.#string(member)
  }

  spliceList(key: ByteString, start: number, deleteCount: number, items: Sequence<ByteString>): void {
    this.#start(SPLICE_LIST, key)
    this.#splice(start, deleteCount, items)
  }

  spliceSortedSet(
    key: ByteString,
    start: number,
    deleteCount: number,
    added: ScoredMembers | SortedSet,
  ): void {
    this.#start(SPLICE_SORTED_SET, key)
    this.#splice(start, deleteCount, added.members)
    for (const score of added.scores) this.#float(score)
  }

  #splice(start: number, deleteCount: number, items: Sequence<ByteString>): void {
    this.#count(start)
    this.#count(deleteCount)
    this.#count(items.length)
    for (const item of items) this.#string(item)
  }

  #startEntry(code: number, key: ByteString, { owner, deadlineMs }: Entry): void {
    if (owner !== this.#owner) this.#start(OWNER, Buffer.from(owner).toString('latin1'))
    this.#owner = owner
    this.#start(code, key)
    this.#deadline(deadlineMs)
  }

  #deadline(deadlineMs: number): void {
    this.#count(deadlineMs === NO_DEADLINE ? 0 : 1)
    if (deadlineMs !== NO_DEADLINE) this.#float(deadlineMs)
  }

  #start(code: number, key: ByteString): void {
    if (this.database !== this.#selected) {
      this.#selected = this.database
      this.#start(SELECT, String.fromCharCode(this.database))
    }
    this.#count(code)
    this.#string(key)
  }

  #string(text: ByteString): void {
    this.#count(text.length)
    this.#reserve(text.length)
    writeByteString(this.#buffer, this.#position, text)
    this.#position += text.length
  }

  #bytes(source: Buffer, start: number, length: number): void {
    this.#count(length)
    this.#reserve(length)
    copyBytes(source, start, length, this.#buffer, this.#position)
    this.#position += length
  }

  #count(count: number): void {
    this.#reserve(5)
    let rest = count
    for (; rest > 0x7f; rest >>>= 7) this.#buffer[this.#position++] = rest | 0x80
    this.#buffer[this.#position++] = rest
  }

  #float(value: number): void {
    this.#reserve(8)
    this.#position = this.#buffer.writeDoubleBE(value, this.#position)
  }

  #reserve(bytes: number): void {
    if (this.#position + bytes <= this.#buffer.length) return
    const larger = Buffer.allocUnsafeSlow(2 * (this.#position + bytes))
    this.#buffer.copy(larger, 0, 0, this.#position)
    this.#buffer = larger
  }
}

/** The hashes of the keys that the current `EventReader` has prefetched. */
const hashes = new Int32Array(PREFETCH_COUNT_MAX)

/** Replays one event of an `EventWriter`. Its `EncodedEntry` fields describe the current operation. */
export class EventReader extends Reader implements EncodedEntry {
  readonly clockMs = this.float64()
  readonly secret: HashSecret = { low: this.int32(), high: this.int32() }
  /** Null if the event is not part of a checkpoint. */
  readonly checkpointFlags = this.#checkpointFlags()
  readonly source = this.buffer
  keyStart = 0
  keyLength = 0
  valueStart = 0
  valueLength = 0
  deadlineMs = NO_DEADLINE
  owner = ''
  readonly #text = this.buffer.latin1Slice(0, this.end)

  /** Applies the operations, without checking limits or deadlines. A flush replaces an entry of `tables`. */
  applyTo(tables: EntryTable[], memory: MemoryPool): void {
    let table = tables[0]!
    for (let next = 0, count = 0; this.bytesLeft > 0; next++) {
      if (next >= count) {
        count = this.#prefetch(table)
        next = 0
      }
      const code = this.#readOperation()
      const isInlineString = code === PUT_STRING && isInline(this.keyLength, this.valueLength)
      if (isInlineString && table.trySetEncoded(this, hashes[next]!)) continue
      // The table copies the strings that it retains.
      const key = this.#text.slice(this.keyStart, this.keyStart + this.keyLength)
      // All keys of a user share the name string of the account.
      if (code === OWNER) this.owner = memory.of(Buffer.from(key, 'latin1').toString()).user
      else if (code === SELECT) table = tables[key.charCodeAt(0)]!
      else if (code === FLUSH)
        table = tables[tables.indexOf(table)] = table.replaceWith(new EntryTable(memory, table.secret))
      else if (code === DELETE) table.set(key, undefined)
      else if (code === SPLICE_STRING)
        table.spliceString(key, this.unsignedVarint(), this.unsignedVarint(), this.#string())
      else if (hasDeadlineField(code)) this.#setEntry(tables, table, code, key)
      else this.#editEntry(table, code, key)
    }
  }

  /** Reads an operation into the `EncodedEntry` fields, and returns its code. `#edit` reads the elements, if any. */
  #readOperation(): number {
    const code = this.int8()
    this.keyStart = this.#skipString()
    this.keyLength = this.position - this.keyStart
    if (hasDeadlineField(code)) this.deadlineMs = this.bool() ? this.float64() : NO_DEADLINE
    if (code === PUT_STRING) {
      this.valueStart = this.#skipString()
      this.valueLength = this.position - this.valueStart
    }
    return code
  }

  #setEntry(tables: readonly EntryTable[], table: EntryTable, code: number, key: ByteString): void {
    let value: Value | undefined
    if (code === PUT_FROM) {
      const source = this.#string()
      value = tables[source.charCodeAt(0)]!.get(source.slice(1))?.value
    } else value = code === SET_ATTRIBUTES ? table.get(key)?.value : this.#newValue(code)
    table.set(
      key,
      value === undefined ? undefined : { value, deadlineMs: this.deadlineMs, owner: this.owner },
    )
  }

  /** Changes the elements of a collection, and charges its owner for the difference in memory. */
  #editEntry(table: EntryTable, code: number, key: ByteString): void {
    const entry = table.get(key)
    if (typeof entry?.value !== 'object') {
      this.#edit(code, undefined)
      return
    }
    const bytesBefore = entry.value.memoryBytes
    this.#edit(code, entry.value)
    table.charge(entry.owner, entry.value.memoryBytes - bytesBefore)
  }

  #checkpointFlags(): number | null {
    if (this.buffer[this.position] !== CHECKPOINT) return null
    this.position += 2
    return this.int8()
  }

  /** Hashes and prefetches the keys of the next operations that change no elements. Returns their number. */
  #prefetch(table: EntryTable): number {
    const start = this.position
    let count = 0
    while (count < PREFETCH_COUNT_MAX && this.bytesLeft > 0) {
      const code = this.int8()
      if (code !== PUT_STRING && code !== DELETE && code !== SET_ATTRIBUTES) break
      const keyStart = this.#skipString()
      hashes[count++] = table.hashOf(this.#text, keyStart, this.position - keyStart)
      if (code !== DELETE && this.bool()) this.position += 8
      if (code === PUT_STRING) this.#skipString()
    }
    this.position = start
    if (count > 1) table.prefetch(hashes, count)
    return count
  }

  #newValue(code: number): Value {
    if (code === PUT_STRING && this.valueLength >= UNSHARED_LENGTH_MIN)
      return this.buffer.latin1Slice(this.valueStart, this.position)
    if (code === PUT_STRING) return this.#text.slice(this.valueStart, this.position)
    if (code === PUT_COLLECTION.hash) return new Hash()
    if (code === PUT_COLLECTION.set) return new UnorderedSet()
    return code === PUT_COLLECTION.list ? new List() : new SortedSet()
  }

  /** Moves to the end of a string, and returns its start. */
  #skipString(): number {
    const length = this.unsignedVarint()
    this.position += length
    return this.position - length
  }

  /** Reads the rest of an operation on elements, also if there is no `target` to apply it to. */
  #edit(code: number, target: Value | undefined): void {
    if (code === SET_FIELDS) this.#setFields(target)
    else if (code === DELETE_FIELD) this.#deleteField(target)
    else if (code === SPLICE_LIST || code === SPLICE_SORTED_SET) this.#splice(code, target)
    else if (code === EDIT_SET.add) this.#editSet('add', target)
    else if (code === EDIT_SET.delete) this.#editSet('delete', target)
    else throw new Error(`a keyspace event has the unknown operation ${code}`)
  }

  #setFields(target: Value | undefined): void {
    for (let count = this.unsignedVarint(); count > 0; count--) {
      const field = this.#string()
      const value = this.#string()
      if (target instanceof Hash) target.set(field, value)
    }
  }

  #deleteField(target: Value | undefined): void {
    const field = this.#string()
    if (target instanceof Hash) target.set(field, undefined)
  }

  #splice(code: number, target: Value | undefined): void {
    const start = this.unsignedVarint()
    const deleteCount = this.unsignedVarint()
    const members: ByteString[] = []
    for (let count = this.unsignedVarint(); count > 0; count--) members.push(this.#string())
    const scores = code === SPLICE_LIST ? [] : members.map(() => this.float64())
    if (target instanceof List) target.splice(start, deleteCount, members)
    else if (target instanceof SortedSet) target.splice(start, deleteCount, { members, scores })
  }

  #editSet(action: keyof typeof EDIT_SET, target: Value | undefined): void {
    for (let count = this.unsignedVarint(); count > 0; count--) {
      const member = this.#string()
      if (target instanceof UnorderedSet) target[action](member)
    }
  }

  /** Returns a string that does not keep the event in memory. */
  #string(): ByteString {
    const start = this.#skipString()
    const end = this.position
    return end - start < SHARED_LENGTH_MIN
      ? this.#text.slice(start, end)
      : this.buffer.latin1Slice(start, end)
  }
}
