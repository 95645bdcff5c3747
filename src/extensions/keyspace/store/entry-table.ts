import { addTo } from '../../../base/collections.ts'
import { type HashSecret, keyHash } from '../../../base/rate/key-hash.ts'
import type { MemoryPool } from '../../../state-machine/service/memory-account.ts'
import type { ByteString } from '../reply.ts'
import {
  type Address,
  type Entry,
  memoryBytesOf,
  NO_ADDRESS,
  NO_DEADLINE,
  RecordSlabs,
} from './record-slabs.ts'

const HASH_END = 2 ** 30
const BUCKETS_MIN = 16
/** The buckets that each insertion or deletion moves during a resize. */
const GROW_STEP_BUCKETS = 2
const SHRINK_STEP_BUCKETS = 16

/**
 * A chained hash table of keys, which charges their memory to their owners. The high bits of a hash select
 * the bucket. One hash value can therefore mark the progress of a scan or a resize, at any table size.
 */
export class EntryTable {
  readonly secret: HashSecret
  keyCount = 0
  expiringCount = 0
  readonly #memory: MemoryPool
  readonly #bytesByOwner = new Map<string, number>()
  readonly #records = new RecordSlabs()
  /** The buckets of the hashes below `#resizedEnd`. The other hashes are still in `#oldBuckets`. */
  #buckets = new Int32Array(BUCKETS_MIN)
  #oldBuckets = this.#buckets
  #resizedEnd = HASH_END
  // The result of the last lookup. Most commands access one key several times.
  #key: ByteString | null = null
  #hash = 0
  #address = NO_ADDRESS
  #entry: Entry | undefined

  constructor(memory: MemoryPool, secret: HashSecret) {
    this.#memory = memory
    this.secret = secret
  }

  /** Returns a key's entry, even if its deadline has passed. */
  get(key: ByteString): Entry | undefined {
    if (key === this.#key) return this.#entry
    const records = this.#records
    const hash = keyHash(key, this.secret) >>> 2
    let address = this.#headOf(hash)
    while (address !== NO_ADDRESS && !(records.hashOf(address) === hash && records.hasKey(address, key)))
      address = records.nextOf(address)
    this.#key = key
    this.#hash = hash
    this.#address = address
    this.#entry = address === NO_ADDRESS ? undefined : records.read(address)
    return this.#entry
  }

  /** Replaces a key's entry, or deletes the key if `entry` is undefined. */
  set(key: ByteString, entry: Entry | undefined): void {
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
      this.#link(this.#address)
      this.keyCount++
      this.#resizeStep()
    }
    this.#records.write(this.#address, key, entry)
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
   * Passes the keys of one bucket to `visit`, starting at the hash `cursor` and including expired keys.
   * Returns the next cursor, or 0 at the end. `visit` must not change the table.
   */
  scanBucket(cursor: number, visit: (key: ByteString, entry: Entry) => void): number {
    if (cursor >= HASH_END) return 0
    const records = this.#records
    for (let address = this.#headOf(cursor); address !== NO_ADDRESS; address = records.nextOf(address))
      if (records.hashOf(address) >= cursor) visit(records.keyOf(address), records.read(address))
    const shift = shiftOf(this.#bucketsOf(cursor))
    return (((cursor >> shift) + 1) << shift) % HASH_END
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
    this.#redirect(address, this.#records.nextOf(address))
    const moved = this.#records.lastOfClass(address)
    if (moved !== address) this.#redirect(moved, address)
    this.#records.free(address)
    this.keyCount--
    this.#resizeStep()
  }

  #link(address: Address): void {
    const hash = this.#records.hashOf(address)
    this.#records.setNext(address, this.#headOf(hash))
    this.#setHead(hash, address)
  }

  /** Changes the link that points to `address`, so that it points to `target`. */
  #redirect(address: Address, target: Address): void {
    const records = this.#records
    const hash = records.hashOf(address)
    let previous = this.#headOf(hash)
    if (previous === address) this.#setHead(hash, target)
    else {
      while (records.nextOf(previous) !== address) previous = records.nextOf(previous)
      records.setNext(previous, target)
    }
  }

  /** Moves an even number of buckets, so that `#resizedEnd` is a bucket boundary at both sizes. */
  #resizeStep(): void {
    const old = this.#oldBuckets
    if (old === this.#buckets) {
      if (this.keyCount > old.length) this.#buckets = new Int32Array(old.length * 2)
      else if (this.keyCount * 8 < old.length && old.length > BUCKETS_MIN)
        this.#buckets = new Int32Array(old.length / 2)
      else return
      this.#resizedEnd = 0
    }
    const start = this.#resizedEnd >> shiftOf(old)
    const end = start + (this.#buckets.length > old.length ? GROW_STEP_BUCKETS : SHRINK_STEP_BUCKETS)
    this.#resizedEnd = end << shiftOf(old)
    for (let bucket = start; bucket < end; bucket++)
      for (let address = old[bucket]!; address !== NO_ADDRESS; ) {
        const next = this.#records.nextOf(address)
        this.#link(address)
        address = next
      }
    if (end === old.length) this.#oldBuckets = this.#buckets
  }

  #bucketsOf(hash: number): Int32Array {
    return hash < this.#resizedEnd ? this.#buckets : this.#oldBuckets
  }

  #headOf(hash: number): Address {
    const buckets = this.#bucketsOf(hash)
    return buckets[hash >> shiftOf(buckets)]!
  }

  #setHead(hash: number, address: Address): void {
    const buckets = this.#bucketsOf(hash)
    buckets[hash >> shiftOf(buckets)] = address
  }
}

/** Returns the right shift that turns a 30-bit hash into a bucket index. */
function shiftOf(buckets: Int32Array): number {
  return Math.clz32(buckets.length) - 1
}
