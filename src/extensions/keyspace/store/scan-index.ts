import { type HashSecret, keyHash } from '../../../base/rate/key-hash.ts'

const HASH_BITS = 30
/** The average length of a new bucket is between this and twice as much. */
const BUCKET_LENGTH_MIN = 4

/**
 * Orders the names of a collection's elements by hash, for HSCAN, SSCAN and ZSCAN. A cursor is the lowest hash that
 * has not been returned. It therefore stays valid after any edit or rollback, and in the index of another leader.
 */
export class ScanIndex {
  readonly #secret: HashSecret
  readonly #shift: number
  /** The buckets are replaced on each edit, because `push` would more than double their memory. */
  readonly #buckets: (readonly string[])[]

  constructor(size: number, secret: HashSecret) {
    const bits = Math.floor(Math.log2(Math.max(1, size / BUCKET_LENGTH_MIN)))
    this.#secret = secret
    this.#shift = HASH_BITS - bits
    this.#buckets = new Array(2 ** bits).fill([])
  }

  /** Returns whether the number of buckets still suits a collection of this size. */
  suits(size: number): boolean {
    return size >= 2 * this.#buckets.length && size <= 4 * BUCKET_LENGTH_MIN * this.#buckets.length
  }

  edit(action: 'add' | 'delete', name: string): void {
    const index = (keyHash(name, this.#secret) >>> (32 - HASH_BITS)) >> this.#shift
    const bucket = this.#buckets[index]!
    this.#buckets[index] =
      action === 'add' ? bucket.toSpliced(0, 0, name) : bucket.toSpliced(bucket.indexOf(name), 1)
  }

  /** Returns at least `count` names if that many remain. A cursor of 0 starts and ends an iteration. */
  scan(cursor: number, count: number): { cursor: number; names: string[] } {
    const names: string[] = []
    let index = Math.floor(cursor / 2 ** this.#shift)
    while (index < this.#buckets.length && names.length < count) names.push(...this.#buckets[index++]!)
    return { cursor: index < this.#buckets.length ? index << this.#shift : 0, names }
  }
}
