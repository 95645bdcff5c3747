import { readLatin1, unsharedCopy } from '../../../base/bytes.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { copyBytes, storedCopy, writeByteString } from './byte-strings.ts'
import type { Value } from './values.ts'

/** The deadline of a key without a TTL. */
export const NO_DEADLINE = Number.POSITIVE_INFINITY

/** The state of one key. */
export interface Entry<Type extends Value = Value> {
  readonly value: Type
  /** The last millisecond of the keyspace clock in which the key exists. */
  readonly deadlineMs: number
  /** The user whose memory share is charged for the key. */
  readonly owner: string
}

/** A key with a string for which `isInline` holds, as byte ranges. Replays and checkpoints then create no strings. */
export interface EncodedEntry {
  readonly source: Buffer
  readonly keyStart: number
  readonly keyLength: number
  readonly valueStart: number
  readonly valueLength: number
  readonly deadlineMs: number
  readonly owner: string
}

/** The location of a record: `slot << 5 | size class`. The records of class N have 8 * N bytes. */
export type Address = number
export const NO_ADDRESS: Address = 0

// The layout of a record:
//   0  float64  deadline
//   8  int32    hash of the key
//  12  uint8    key length
//  13  uint8    value length
//  14           key, value, and padding to a multiple of 8 bytes
// A record of HEAP_CLASS ends at byte 16, and its key and value are on the JavaScript heap.
const HASH = 8
const KEY_LENGTH = 12
const VALUE_LENGTH = 13
const KEY = 14
const HEAP_CLASS = 2
const CLASS_BITS = 5
const CLASS_MASK = 2 ** CLASS_BITS - 1
const INLINE_BYTES_MAX = 8 * CLASS_MASK - KEY
/** With smaller pages, the page objects of a full keyspace do not fit in the CPU's cache. */
const PAGE_BITS = 10
const PAGE_SLOTS = 2 ** PAGE_BITS
/** On average, an append copies this much of a string. The nodes of a rope then add at most a tenth to its memory. */
const BYTES_PER_APPEND = 512
const INT64_LENGTH_MAX = 20
/** The cost of comparing one key with a prefix, in µs. */
const SEARCH_WORK = { inlineRecord: 1 / 64, heapRecord: 1 / 16, prefixByte: 1 / 512 }

/** Estimates the memory of a key. All integers count the same, so INCR works in a full keyspace. */
export function memoryBytesOf(key: ByteString, value: Value): number {
  return typeof value === 'string'
    ? stringMemoryBytes(key.length, value.length)
    : key.length + value.memoryBytes + 112
}

/** Like `memoryBytesOf`, for a string of which only the lengths are known. */
export function stringMemoryBytes(keyLength: number, valueLength: number): number {
  const bytes = keyLength + Math.max(INT64_LENGTH_MAX, valueLength)
  return bytes + (bytes <= INLINE_BYTES_MAX ? 32 : 112)
}

/** Returns whether a key and its string are stored outside the JavaScript heap. */
export function isInline(keyLength: number, valueLength: number): boolean {
  return keyLength + valueLength <= INLINE_BYTES_MAX
}

interface HeapPart {
  readonly key: ByteString
  readonly value: Value
  /** The appends since the string was copied. V8 keeps each as a node of a rope, which takes about 50 bytes. */
  readonly appendCount: number
}

class Page {
  readonly bytes: Buffer
  readonly view: DataView
  readonly heapParts: (HeapPart | undefined)[] = []
  /** A lower bound of the deadlines in the page, so that the search for expired keys can skip it. */
  deadlineMsMin = NO_DEADLINE
  /** The owner of all records, until they differ. This saves memory and a cache miss for each access. */
  #owners: string | string[] | null = null

  constructor(sizeClass: number) {
    this.bytes = Buffer.alloc(PAGE_SLOTS * sizeClass * 8)
    this.view = new DataView(this.bytes.buffer)
  }

  valueAt(address: Address): Value {
    const { bytes } = this
    if (isOnHeap(address)) return this.heapParts[indexOf(address)]!.value
    const position = positionOf(address)
    const start = position + KEY + bytes[position + KEY_LENGTH]!
    return readLatin1(bytes, start, start + bytes[position + VALUE_LENGTH]!)
  }

  ownerAt(index: number): string {
    return typeof this.#owners === 'string' ? this.#owners : this.#owners![index]!
  }

  setAttributes(address: Address, deadlineMs: number, owner: string): void {
    this.view.setFloat64(positionOf(address), deadlineMs, true)
    if (deadlineMs < this.deadlineMsMin) this.deadlineMsMin = deadlineMs
    this.setOwner(indexOf(address), owner)
  }

  setOwner(index: number, owner: string): void {
    this.#owners ??= owner
    if (this.#owners === owner) return
    if (typeof this.#owners === 'string') this.#owners = new Array<string>(PAGE_SLOTS).fill(this.#owners)
    this.#owners[index] = owner
  }
}

/**
 * A slab allocator that keeps small keys outside the JavaScript heap. Each size class is a paged array
 * without gaps, so growth copies nothing and deletion causes no fragmentation.
 */
export class RecordSlabs {
  /** Keeps the reads of `prefetch` from being optimized away. */
  prefetched = 0
  readonly #pages = Array.from({ length: CLASS_MASK + 1 }, (): Page[] => [])
  readonly #counts = new Int32Array(CLASS_MASK + 1)

  /** Allocates a record with space for the key and value. Call `write` to complete it. */
  allocate(key: ByteString, hash: number, value: Value): Address {
    const address = this.#allocate(sizeClassOf(key, value), hash)
    if (!isOnHeap(address)) {
      const { bytes } = this.#pageOf(address)
      bytes[positionOf(address) + KEY_LENGTH] = key.length
      writeByteString(bytes, positionOf(address) + KEY, key)
    }
    return address
  }

  /** Like `allocate`. Call `writeEncoded` to complete the record. */
  allocateEncoded({ source, keyStart, keyLength, valueLength }: EncodedEntry, hash: number): Address {
    const address = this.#allocate(inlineClassOf(keyLength + valueLength), hash)
    const { bytes } = this.#pageOf(address)
    const position = positionOf(address)
    bytes[position + KEY_LENGTH] = keyLength
    copyBytes(source, keyStart, keyLength, bytes, position + KEY)
    return address
  }

  #allocate(sizeClass: number, hash: number): Address {
    const slot = this.#counts[sizeClass]!++
    this.#pages[sizeClass]![slot >> PAGE_BITS] ??= new Page(sizeClass)
    const address = (slot << CLASS_BITS) | sizeClass
    this.#pageOf(address).view.setInt32(positionOf(address) + HASH, hash, true)
    return address
  }

  /** Returns the value length of a record that has the entry's key, owner and size class, or else -1. */
  matchEncoded(address: Address, { source, keyStart, keyLength, valueLength, owner }: EncodedEntry): number {
    if ((address & CLASS_MASK) !== inlineClassOf(keyLength + valueLength)) return -1
    const page = this.#pageOf(address)
    const { bytes } = page
    const position = positionOf(address)
    if (bytes[position + KEY_LENGTH] !== keyLength || page.ownerAt(indexOf(address)) !== owner) return -1
    for (let index = 0; index < keyLength; index++)
      if (bytes[position + KEY + index] !== source[keyStart + index]) return -1
    return bytes[position + VALUE_LENGTH]!
  }

  writeEncoded(
    address: Address,
    { source, keyLength, valueStart, valueLength, deadlineMs, owner }: EncodedEntry,
  ): void {
    const page = this.#pageOf(address)
    const { bytes } = page
    const position = positionOf(address)
    page.setAttributes(address, deadlineMs, owner)
    bytes[position + VALUE_LENGTH] = valueLength
    copyBytes(source, valueStart, valueLength, bytes, position + KEY + keyLength)
  }

  /** Reads both ends of the first `count` records, and their parts on the heap, to bring them into the CPU's cache. */
  prefetch(addresses: readonly Address[], count: number): void {
    let sum = 0
    for (let at = 0; at < count; at++) {
      const address = addresses[at]!
      const { bytes, heapParts } = this.#pageOf(address)
      const position = positionOf(address)
      sum ^= bytes[position]! ^ bytes[position + (address & CLASS_MASK) * 8 - 1]!
      if (!isOnHeap(address)) continue
      const { key, value } = heapParts[indexOf(address)]!
      sum ^= key.length ^ (typeof value === 'string' ? value.length : value.size)
    }
    this.prefetched = sum & 0xff
  }

  /** Returns the record that `free(address)` would move to `address`. */
  lastOfClass(address: Address): Address {
    const sizeClass = address & CLASS_MASK
    return ((this.#counts[sizeClass]! - 1) << CLASS_BITS) | sizeClass
  }

  /** Deletes a record by overwriting it with the last record of its size class. */
  free(address: Address): void {
    const sizeClass = address & CLASS_MASK
    const last = this.lastOfClass(address)
    const source = this.#pageOf(last)
    const target = this.#pageOf(address)
    for (let at = 0; at < sizeClass * 8; at += 4)
      target.view.setInt32(positionOf(address) + at, source.view.getInt32(positionOf(last) + at, true), true)
    target.setOwner(indexOf(address), source.ownerAt(indexOf(last)))
    target.deadlineMsMin = Math.min(target.deadlineMsMin, this.deadlineOf(address))
    if (sizeClass === HEAP_CLASS) {
      target.heapParts[indexOf(address)] = source.heapParts[indexOf(last)]
      source.heapParts[indexOf(last)] = undefined
    }
    // A spare page avoids repeated allocation when the count moves around a page boundary.
    const pages = this.#pages[sizeClass]!
    if (pages.length > (--this.#counts[sizeClass]! >> PAGE_BITS) + 2) pages.pop()
  }

  /** Returns whether `write` can store the value in the existing record. */
  fits(address: Address, key: ByteString, value: Value): boolean {
    return (address & CLASS_MASK) === sizeClassOf(key, value)
  }

  /** Copies a string, unless `isUnshared` states that it keeps no other data in memory. */
  write(address: Address, key: ByteString, { value, deadlineMs, owner }: Entry, isUnshared: boolean): void {
    const page = this.#pageOf(address)
    const position = positionOf(address)
    const index = indexOf(address)
    page.setAttributes(address, deadlineMs, owner)
    if (typeof value === 'string' && !isOnHeap(address)) {
      page.bytes[position + VALUE_LENGTH] = value.length
      writeByteString(page.bytes, position + KEY + key.length, value)
    } else if (page.heapParts[index]?.value !== value) {
      const previous = page.heapParts[index]
      const isRope =
        isUnshared && previous && previous.appendCount * BYTES_PER_APPEND < (value as string).length
      page.heapParts[index] = {
        key: previous?.key ?? unsharedCopy(key),
        value: typeof value === 'string' && !isRope ? (isUnshared ? unsharedCopy : storedCopy)(value) : value,
        appendCount: isRope ? previous.appendCount + 1 : 0,
      }
    }
  }

  versionOf(address: Address): object | undefined {
    return this.#pageOf(address).heapParts[indexOf(address)]
  }

  read(address: Address): Entry {
    const page = this.#pageOf(address)
    const deadlineMs = page.view.getFloat64(positionOf(address), true)
    return { value: page.valueAt(address), deadlineMs, owner: page.ownerAt(indexOf(address)) }
  }

  /** Returns a view that is valid until the next change of any record, or null if the record is not inline. */
  readEncoded(address: Address): EncodedEntry | null {
    if (isOnHeap(address)) return null
    const page = this.#pageOf(address)
    const position = positionOf(address)
    const keyLength = page.bytes[position + KEY_LENGTH]!
    return {
      source: page.bytes,
      keyStart: position + KEY,
      keyLength,
      valueStart: position + KEY + keyLength,
      valueLength: page.bytes[position + VALUE_LENGTH]!,
      deadlineMs: this.deadlineOf(address),
      owner: page.ownerAt(indexOf(address)),
    }
  }

  keyOf(address: Address): ByteString {
    const { bytes, heapParts } = this.#pageOf(address)
    if (isOnHeap(address)) return heapParts[indexOf(address)]!.key
    const position = positionOf(address)
    return bytes.latin1Slice(position + KEY, position + KEY + bytes[position + KEY_LENGTH]!)
  }

  /** Compares a record's key without creating a string. */
  hasKey(address: Address, key: ByteString): boolean {
    if (isOnHeap(address)) return this.keyOf(address) === key
    const { bytes } = this.#pageOf(address)
    const position = positionOf(address)
    if (bytes[position + KEY_LENGTH] !== key.length) return false
    for (let index = 0; index < key.length; index++)
      if (bytes[position + KEY + index] !== key.charCodeAt(index)) return false
    return true
  }

  hashOf(address: Address): number {
    return this.#pageOf(address).view.getInt32(positionOf(address) + HASH, true)
  }

  /**
   * Yields each key whose deadline is before `nowMs`, and null after each page that was searched. The caller
   * must delete the key, and change nothing else, before it continues.
   */
  *expiredKeys(nowMs: number): Generator<ByteString | null, void, undefined> {
    // The search runs backwards, so that a deletion moves only a record that has been checked.
    for (const [sizeClass, pages] of this.#pages.entries())
      for (let end = this.#counts[sizeClass]!, start = 0; end > 0; end = start) {
        start = (end - 1) & -PAGE_SLOTS
        const page = pages[start >> PAGE_BITS]!
        if (page.deadlineMsMin >= nowMs) continue
        let deadlineMsMin = NO_DEADLINE
        for (let slot = end - 1; slot >= start; slot--) {
          const address = (slot << CLASS_BITS) | sizeClass
          if (this.deadlineOf(address) < nowMs) yield this.keyOf(address)
          if (slot < this.#counts[sizeClass]!)
            deadlineMsMin = Math.min(deadlineMsMin, this.deadlineOf(address))
        }
        page.deadlineMsMin = deadlineMsMin
        yield null
      }
  }

  /**
   * Visits the keys that start with `prefix`, including expired ones, without decoding the others. The work
   * passed to `spend` does not depend on how closely a key matches. `visit` must not change the records.
   */
  searchPrefix(prefix: ByteString, spend: (work: number) => void, visit: (key: ByteString) => void): void {
    const expected = Buffer.from(prefix, 'latin1')
    for (let sizeClass = HEAP_CLASS; sizeClass <= CLASS_MASK; sizeClass++) {
      const count = this.#counts[sizeClass]!
      const recordWork = sizeClass === HEAP_CLASS ? SEARCH_WORK.heapRecord : SEARCH_WORK.inlineRecord
      spend(count * (recordWork + prefix.length * SEARCH_WORK.prefixByte))
      for (let slot = 0; slot < count; slot++) {
        const address = (slot << CLASS_BITS) | sizeClass
        if (this.#hasPrefix(address, expected)) visit(this.keyOf(address))
      }
    }
  }

  #hasPrefix(address: Address, prefix: Buffer): boolean {
    let index = prefix.length - 1
    if (isOnHeap(address)) {
      const key = this.keyOf(address)
      if (index < key.length) while (index >= 0 && key.charCodeAt(index) === prefix[index]) index--
    } else {
      const { bytes } = this.#pageOf(address)
      const position = positionOf(address)
      if (index < bytes[position + KEY_LENGTH]!)
        while (index >= 0 && bytes[position + KEY + index] === prefix[index]) index--
    }
    return index < 0
  }

  deadlineOf(address: Address): number {
    return this.#pageOf(address).view.getFloat64(positionOf(address), true)
  }

  #pageOf(address: Address): Page {
    return this.#pages[address & CLASS_MASK]![address >> (CLASS_BITS + PAGE_BITS)]!
  }
}

function sizeClassOf(key: ByteString, value: Value): number {
  if (typeof value !== 'string' || !isInline(key.length, value.length)) return HEAP_CLASS
  return inlineClassOf(key.length + value.length)
}

function inlineClassOf(bytes: number): number {
  return Math.max(HEAP_CLASS + 1, (KEY + bytes + 7) >> 3)
}

function isOnHeap(address: Address): boolean {
  return (address & CLASS_MASK) === HEAP_CLASS
}

function indexOf(address: Address): number {
  return (address >> CLASS_BITS) & (PAGE_SLOTS - 1)
}

function positionOf(address: Address): number {
  return indexOf(address) * (address & CLASS_MASK) * 8
}
