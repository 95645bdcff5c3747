import { hash } from 'node:crypto'
import type { HashSecret } from '../../../base/rate/key-hash.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import type { WorkMeter } from '../limit-error.ts'
import { ScanIndex } from './scan-index.ts'

/** Characters that no byte string contains. */
const INDEX_PREFIX = '\u0100'
const DIGEST_PREFIX = '\u0101'
const HASHED_LENGTH_MAX = 16_383
/** In a map of up to this size, no chain can get long. */
const SMALL_SIZE_MAX = 256
const TOMBSTONE_BYTES = 64
/** With short keys, the map is copied when it has one tombstone for every four entries. */
const TOMBSTONE_BYTES_PER_ENTRY_MAX = 16

/**
 * A Map for keys that a client chooses. It prevents three causes of long hash chains in V8:
 * - A string that is an array index is hashed without the random seed. Such keys get a prefix.
 * - A very long string is hashed by its length alone. Such keys are replaced by a digest.
 * - A deleted entry stays in its chain until the Map is resized, so deleting and adding one key repeatedly
 *   extends the chain. A large map keeps a tombstone instead, which the key reuses.
 */
export class ElementMap<Value> {
  size = 0
  /** A tombstone has the value undefined. */
  #values = new Map<string, Value | undefined>()
  /** The keys that were replaced by a digest. */
  #longKeys: Map<string, ByteString> | undefined
  /** An upper bound of the memory of the tombstones. */
  #tombstoneBytes = 0
  /** Built by the first scan, so that other maps do not pay for it. */
  #scanIndex: ScanIndex | undefined

  get(key: ByteString): Value | undefined {
    return this.#values.get(mapKeyOf(key))
  }

  /** Adds a key, which must be missing. */
  add(key: ByteString, value: Value): void {
    const mapKey = mapKeyOf(key)
    this.#values.set(mapKey, value)
    this.size++
    if (this.#scanIndex?.suits(this.size)) this.#scanIndex.edit('add', mapKey)
    else this.#scanIndex = undefined
    if (key.length <= HASHED_LENGTH_MAX) return
    this.#longKeys ??= new Map()
    this.#longKeys.set(mapKey, key)
  }

  /** Changes the value of a key, which must exist. */
  replace(key: ByteString, value: Value): void {
    this.#values.set(mapKeyOf(key), value)
  }

  /** Deletes keys, which must exist. */
  delete(keys: readonly ByteString[]): void {
    const keepsTombstones = this.size > SMALL_SIZE_MAX
    this.size -= keys.length
    if (!this.#scanIndex?.suits(this.size)) this.#scanIndex = undefined
    if (this.size === 0) {
      this.#values.clear()
      this.#longKeys = undefined
      this.#tombstoneBytes = 0
      return
    }
    for (const key of keys) {
      const mapKey = mapKeyOf(key)
      this.#longKeys?.delete(mapKey)
      this.#scanIndex?.edit('delete', mapKey)
      if (keepsTombstones) {
        this.#values.set(mapKey, undefined)
        this.#tombstoneBytes += TOMBSTONE_BYTES + mapKey.length
      } else this.#values.delete(mapKey)
    }
    if (this.#tombstoneBytes > this.size * TOMBSTONE_BYTES_PER_ENTRY_MAX) this.#dropTombstones()
  }

  /** Visits the entries. They are in insertion order if the map has always been small. */
  forEach(visit: (key: ByteString, value: Value) => void): void {
    this.#values.forEach((value, mapKey) => {
      if (value !== undefined) visit(this.#keyOf(mapKey), value)
    })
  }

  /** See `ScanIndex.scan`. `secret` must be the same in every call. */
  scan(cursor: number, count: number, secret: HashSecret, meter: WorkMeter) {
    if (this.#scanIndex === undefined) {
      const index = new ScanIndex(this.size, secret)
      this.#values.forEach((value, mapKey) => {
        meter.spend(1 / 4 + mapKey.length / 256)
        if (value !== undefined) index.edit('add', mapKey)
      })
      this.#scanIndex = index
    }
    const page = this.#scanIndex.scan(cursor, count)
    return { cursor: page.cursor, names: page.names.map((mapKey) => this.#keyOf(mapKey)) }
  }

  #keyOf(mapKey: string): ByteString {
    if (mapKey[0] === DIGEST_PREFIX) return this.#longKeys!.get(mapKey)!
    return mapKey[0] === INDEX_PREFIX ? mapKey.slice(1) : mapKey
  }

  #dropTombstones(): void {
    const values = new Map<string, Value>()
    this.#values.forEach((value, key) => {
      if (value !== undefined) values.set(key, value)
    })
    this.#values = values
    this.#tombstoneBytes = 0
  }
}

function mapKeyOf(text: ByteString): string {
  if (text.length > HASHED_LENGTH_MAX) return DIGEST_PREFIX + hash('sha256', Buffer.from(text, 'latin1'))
  const first = text.charCodeAt(0)
  return text.length <= 10 && first >= 0x30 && first <= 0x39 ? INDEX_PREFIX + text : text
}
