import { createHash } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { type ObjectStore, StoreError } from '../store/object-store.ts'
import { ByteChannel } from './byte-channel.ts'
import { DIGEST, OFFSET_MAX, PARTITION_MAX, TOPIC_ID, UntrustedJson } from './untrusted.ts'

/** The partition that bytes are of. */
export interface PartitionRef {
  /** In Kafka's printed form. */
  readonly topicId: string
  readonly partition: number
}

/** Batches of one partition that lie behind each other in a pack: those from offset `from` to before `to`, as the broker has them. */
export interface Extent extends PartitionRef {
  readonly from: number
  readonly to: number
  readonly position: number
  readonly byteLength: number
  /** SHA-256 in hexadecimal digits. */
  readonly digest: string
}

/** Whether a key is that of a pack, and not of a file that somebody else has put there. */
export function isPackKey(key: string): boolean {
  return key.startsWith(PACKS) && PACK_NAME.test(key.slice(PACKS.length))
}

/** A pack as a backup names it. */
export interface PackRef {
  readonly name: string
  /** Of two packs with records of a partition, the one with the smaller number has the earlier ones. */
  readonly order: number
  /** How often its records have been put together with others. */
  readonly level: number
  /** Bytes of records; the list of its extents lies behind them. */
  readonly byteLength: number
  readonly indexLength: number
  /** SHA-256 of that list. */
  readonly indexDigest: string
}

/** Where packs are in a store. */
export const PACKS = 'packs/'
const NAME_BYTES = 12
/** Pack names are random, so they reveal nothing about the content. */
export const PACK_NAME = new RegExp(`^[0-9a-f]{${2 * NAME_BYTES}}$`)

/** The order of partitions in a pack. */
export function comparePartitions(one: PartitionRef, other: PartitionRef): number {
  if (one.topicId !== other.topicId) return one.topicId < other.topicId ? -1 : 1
  return one.partition - other.partition
}

type Row = readonly [
  topicId: string,
  partition: number,
  from: number,
  to: number,
  position: number,
  byteLength: number,
  digest: string,
]

/**
 * A pack that is being written: the records of many partitions, one partition behind the other in their order, then the list of them (JSON,
 * gzip). It is in the store once `finish` has resolved.
 */
export class PackWriter {
  readonly #name: string
  readonly #channel = new ByteChannel()
  readonly #stored: Promise<void>
  readonly #rows: Row[] = []
  readonly #order: number
  readonly #level: number
  #byteLength = 0
  #open: {
    readonly ref: PartitionRef
    from: number
    position: number
    hash: ReturnType<typeof createHash>
  } | null = null

  constructor(store: ObjectStore, randomBytes: (count: number) => Buffer, order: number, level = 0) {
    this.#name = randomBytes(NAME_BYTES).toString('hex')
    this.#order = order
    this.#level = level
    this.#stored = store.put(`${PACKS}${this.#name}`, this.#channel)
    // Whoever writes or finishes hears of it.
    this.#stored.catch((error: unknown) => this.#channel.fail(error))
  }

  get byteLength(): number {
    return this.#byteLength
  }

  /** Begins an extent, which goes on until `end`. */
  begin(ref: PartitionRef, from: number): void {
    this.#open = { ref, from, position: this.#byteLength, hash: createHash('sha256') }
  }

  /** Adds bytes to the extent, which must not change until `release` is called. Resolves when more are welcome. */
  async write(bytes: Buffer, release?: () => void): Promise<void> {
    this.#open!.hash.update(bytes)
    this.#byteLength += bytes.length
    await this.#channel.write(bytes, release)
  }

  /** Ends the extent before the offset `to`. */
  end(to: number): void {
    const { ref, from, position, hash } = this.#open!
    const byteLength = this.#byteLength - position
    this.#rows.push([ref.topicId, ref.partition, from, to, position, byteLength, hash.digest('hex')])
    this.#open = null
  }

  async finish(): Promise<PackRef> {
    const index = gzipSync(JSON.stringify(this.#rows))
    await this.#channel.write(index)
    this.#channel.end()
    await this.#stored
    return {
      name: this.#name,
      order: this.#order,
      level: this.#level,
      byteLength: this.#byteLength,
      indexLength: index.length,
      indexDigest: digestOf(index),
    }
  }

  /** Gives the pack up: nothing of it is to stay. */
  async abandon(): Promise<void> {
    this.#channel.fail(new StoreError('unavailable', 'the backup was aborted'))
    await this.#stored.catch(() => {})
  }
}

/** The extents of a pack, in their order. @throws StoreError `damaged` where they are not what was written */
export async function readExtents(store: ObjectStore, pack: PackRef): Promise<Extent[]> {
  const index = await store.get(`${PACKS}${pack.name}`, pack.byteLength, pack.indexLength)
  if (digestOf(index) !== pack.indexDigest) throw damaged(store, pack, 'its index')
  const json = new UntrustedJson(`${store.url}/${PACKS}${pack.name}`)
  let end = 0
  return json.array(json.parse(index), 'index').map((row) => {
    const [topicId, partition, from, to, position, byteLength, digest] = json.array(row, 'extent')
    // Extents must not overlap, or a small pack could expand without limit.
    const start = json.integer(position, 'extent position', end, pack.byteLength)
    end = start + json.integer(byteLength, 'extent size', 0, pack.byteLength - start)
    return {
      topicId: json.string(topicId, 'topic ID', TOPIC_ID),
      partition: json.integer(partition, 'partition number', 0, PARTITION_MAX),
      from: json.integer(from, 'offset', 0, OFFSET_MAX),
      to: json.integer(to, 'offset', 0, OFFSET_MAX),
      position: start,
      byteLength: end - start,
      digest: json.string(digest, 'extent checksum', DIGEST),
    }
  })
}

/** The error for a part of a pack that is not what was written. */
export function damaged(store: ObjectStore, pack: PackRef, what: string): StoreError {
  return new StoreError(
    'damaged',
    `${store.url}/${PACKS}${pack.name} is corrupt: checksum mismatch in ${what}`,
  )
}

export function digestOf(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex')
}
