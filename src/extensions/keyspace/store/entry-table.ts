import { unsharedCopy } from '../../../base/bytes.ts'
import { addTo } from '../../../base/collections.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import { type HashSecret, keyHash } from '../../../base/rate/key-hash.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { HashIndex } from './hash-index.ts'
import {
  type Address,
  type EncodedEntry,
  type Entry,
  memoryBytesOf,
  NO_ADDRESS,
  NO_DEADLINE,
  RecordSlabs,
  stringMemoryBytes,
} from './record-slabs.ts'

/** More keys would leave the cache again before they are used. */
export const PREFETCH_COUNT_MAX = 32
/** Scratch space for `prefetch`. */
const addresses: Address[] = []

/** A hash table of keys, which charges their memory to their owners. */
export class EntryTable {
  readonly secret: HashSecret
  keyCount = 0
  expiringCount = 0
  readonly #memory: MemoryPool
  readonly #bytesByOwner = new Map<string, number>()
  readonly #records = new RecordSlabs()
  readonly #index: HashIndex
  // The result of the last lookup. Most commands access one key several times.
  #key: ByteString | null = null
  #hash = 0
  #address = NO_ADDRESS
  #entry: Entry | undefined
  // The arguments of `expectLookups`, the hashes of the current group, and the position of the next one.
  #expectedKeys: readonly ByteString[] = []
  readonly #expectedHashes = new Int32Array(PREFETCH_COUNT_MAX)
  #expectedAt = 0

  constructor(memory: MemoryPool, secret: HashSecret) {
    this.#memory = memory
    this.secret = secret
    // The text is not a byte string, so SCAN cannot reveal its hash.
    this.#index = new HashIndex(keyHash('\u0100', secret))
  }

  isOnlyOwner(user: string): boolean {
    for (const [owner, bytes] of this.#bytesByOwner) if (bytes > 0 && owner !== user) return false
    return true
  }

  /** Returns the hash of the key that is a part of `text`. */
  hashOf(text: ByteString, start: number, length: number): number {
    return keyHash(text, this.secret, start, length) >>> 2
  }

  /**
   * Brings the keys with the first `count` hashes into the CPU's cache. A lookup waits for two cache misses, but
   * the reads of these loops are independent and overlap.
   */
  prefetch(hashes: Int32Array, count: number): void {
    const index = this.#index
    let foundCount = 0
    index.prefetch(hashes, count)
    for (let at = 0; at < count; at++) {
      const address = index.findHash(hashes[at]!)
      if (address !== NO_ADDRESS) addresses[foundCount++] = address
    }
    this.#records.prefetch(addresses, foundCount)
  }

  /** Announces the keys that `get` will probably receive next, so that it can prefetch them. */
  expectLookups(keys: readonly ByteString[]): void {
    this.#key = null
    this.#expectedKeys = keys
    this.#expectedAt = 0
  }

  /** Returns the hash of a key. Expected keys are hashed and prefetched in groups. */
  #hashOfLookup(key: ByteString): number {
    const keys = this.#expectedKeys
    const next = this.#expectedAt
    if (next === keys.length || key !== keys[next]) return this.hashOf(key, 0, key.length)
    const hashes = this.#expectedHashes
    if (next % PREFETCH_COUNT_MAX === 0) {
      const count = Math.min(PREFETCH_COUNT_MAX, keys.length - next)
      for (let at = 0; at < count; at++)
        hashes[at] = this.hashOf(keys[next + at]!, 0, keys[next + at]!.length)
      this.prefetch(hashes, count)
    }
    this.#expectedAt++
    return hashes[next % PREFETCH_COUNT_MAX]!
  }

  /** Like `set`, for a new key or one whose record can stay in place. Otherwise does nothing and returns false. */
  trySetEncoded(entry: EncodedEntry, hash: number): boolean {
    const records = this.#records
    let address = this.#index.findHash(hash)
    let addedBytes = stringMemoryBytes(entry.keyLength, entry.valueLength)
    if (address === NO_ADDRESS) {
      address = records.allocateEncoded(entry, hash)
      this.#index.add(hash, address)
      this.keyCount++
    } else {
      const previousLength = records.matchEncoded(address, entry)
      if (previousLength < 0) return false
      addedBytes -= stringMemoryBytes(entry.keyLength, previousLength)
      if (records.deadlineOf(address) !== NO_DEADLINE) this.expiringCount--
    }
    if (entry.deadlineMs !== NO_DEADLINE) this.expiringCount++
    records.writeEncoded(address, entry)
    this.charge(entry.owner, addedBytes)
    this.#key = null
    return true
  }

  /** Returns a key's entry, even if its deadline has passed. */
  get(key: ByteString): Entry | undefined {
    if (key === this.#key) return this.#entry
    const records = this.#records
    const hash = this.#hashOfLookup(key)
    const address = this.#index.find(hash, key, records)
    this.#key = key
    this.#hash = hash
    this.#address = address
    this.#entry = address === NO_ADDRESS ? undefined : records.read(address)
    return this.#entry
  }

  /** Replaces a key's entry, or deletes the key if `entry` is undefined. See `RecordSlabs.write`. */
  set(key: ByteString, entry: Entry | undefined, isUnshared = false): void {
    const previous = this.get(key)
    this.#count(key, previous, entry)
    if (
      previous !== undefined &&
      (entry === undefined || !this.#records.fits(this.#address, key, entry.value))
    ) {
      this.#remove(this.#address)
      this.#address = NO_ADDRESS
    }
    this.#entry = entry
    if (entry === undefined) return
    if (this.#address === NO_ADDRESS) {
      this.#address = this.#records.allocate(key, this.#hash, entry.value)
      this.#index.add(this.#hash, this.#address)
      this.keyCount++
    }
    this.#records.write(this.#address, key, entry, isUnshared)
  }

  /** Replaces a range of a string, and returns the function that reverts this. Does nothing if the key is missing. */
  spliceString(key: ByteString, start: number, deleteCount: number, text: ByteString): () => void {
    if (typeof this.get(key)?.value !== 'string') return () => {}
    // The cached entry can hold a slice of a larger string.
    const entry = this.#records.read(this.#address) as Entry<ByteString>
    const { value, deadlineMs, owner } = entry
    if (start === value.length) {
      this.set(key, { value: value + unsharedCopy(text), deadlineMs, owner }, true)
      return () => this.set(key, entry, true)
    }
    const end = start + deleteCount
    this.set(
      key,
      { value: unsharedCopy(value.slice(0, start) + text + value.slice(end)), deadlineMs, owner },
      true,
    )
    return this.spliceString.bind(this, key, start, text.length, unsharedCopy(value.slice(start, end)))
  }

  /** Returns an object that is replaced whenever the key's value is. Short strings have none. */
  versionOf(key: ByteString): object | undefined {
    return this.get(key) && this.#records.versionOf(this.#address)
  }

  /** Charges memory, or releases it if `bytes` is negative. Call it after a collection changes in place. */
  charge(owner: string, bytes: number): void {
    if (bytes === 0) return
    addTo(this.#bytesByOwner, owner, bytes)
    this.#memory.of(owner).add(bytes)
  }

  /** Releases the memory of this table and charges that of `next`. Returns `next`. */
  replaceWith(next: EntryTable): EntryTable {
    for (const [owner, bytes] of this.#bytesByOwner) this.#memory.of(owner).add(-bytes)
    for (const [owner, bytes] of next.#bytesByOwner) this.#memory.of(owner).add(bytes)
    return next
  }

  /**
   * Passes the keys of whole buckets to `visit`, including expired keys. Starts at `cursor`, and ends with the bucket
   * that reaches `count` keys. Returns the next cursor, or 0 at the end. `visit` must not change the table.
   * @param tryVisitEncoded Receives an inline record first. If it returns true, `visit` skips that record.
   */
  scanBuckets(
    cursor: number,
    count: number,
    visit: (key: ByteString, entry: Entry) => void,
    tryVisitEncoded?: (entry: EncodedEntry) => boolean,
  ): number {
    const records = this.#records
    const found: Address[] = []
    let next = cursor
    do next = this.#index.scanSlot(next, found)
    while (next !== 0 && found.length < count)
    records.prefetch(found, found.length)
    for (const address of found) {
      const encoded = tryVisitEncoded && records.readEncoded(address)
      if (!encoded || !tryVisitEncoded(encoded)) visit(records.keyOf(address), records.read(address))
    }
    return next
  }

  /** See `RecordSlabs.searchPrefix`. */
  searchPrefix(...search: Parameters<RecordSlabs['searchPrefix']>): void {
    this.#records.searchPrefix(...search)
  }

  /** See `RecordSlabs.expiredKeys`. */
  expiredKeys(nowMs: number): Iterable<ByteString | null> {
    return this.#records.expiredKeys(nowMs)
  }

  #count(key: ByteString, previous: Entry | undefined, entry: Entry | undefined): void {
    let addedBytes = entry === undefined ? 0 : memoryBytesOf(key, entry.value)
    if (previous !== undefined) {
      if (previous.deadlineMs !== NO_DEADLINE) this.expiringCount--
      if (previous.owner === entry?.owner) addedBytes -= memoryBytesOf(key, previous.value)
      else this.charge(previous.owner, -memoryBytesOf(key, previous.value))
    }
    if (entry === undefined) return
    if (entry.deadlineMs !== NO_DEADLINE) this.expiringCount++
    this.charge(entry.owner, addedBytes)
  }

  #remove(address: Address): void {
    const records = this.#records
    this.#index.remove(records.hashOf(address), address)
    const moved = records.lastOfClass(address)
    if (moved !== address) this.#index.move(records.hashOf(moved), moved, address)
    records.free(address)
    this.keyCount--
  }
}
