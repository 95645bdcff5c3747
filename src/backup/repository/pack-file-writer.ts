import { createHash, type Hash } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { type ObjectStore, StoreError } from '../store/object-store.ts'
import { ByteChannel } from './byte-channel.ts'
import {
  BACKUP_OFFSET_MAX,
  integer,
  invalidFieldError,
  list,
  PARTITION_INDEX_SCHEMA,
  parseDocument,
  SHA256_SCHEMA,
  TOPIC_ID_SCHEMA,
  tuple,
} from './json-document.ts'

/** Identifies a partition by topic ID and partition number. */
export interface PartitionRef {
  /** The topic ID in Kafka's base64url form. */
  readonly topicId: string
  readonly partition: number
}

/**
 * A contiguous range of a backup pack file that holds one partition's unmodified batches for the offsets
 * [`from`, `to`).
 */
export interface Extent extends PartitionRef {
  readonly from: number
  readonly to: number
  readonly position: number
  readonly byteLength: number
  /** Hex SHA-256 of this range of a backup pack file. */
  readonly digest: string
}

/** Returns whether an object key names a pack file rather than an unrelated file. */
export function isPackKey(key: string): boolean {
  return key.startsWith(PACKS_PREFIX) && PACK_NAME.test(key.slice(PACKS_PREFIX.length))
}

/** A backup manifest's reference to a pack file. */
export interface PackRef {
  readonly name: string
  /** Sequence number of the pack. For any partition, a pack with a lower order holds earlier records. */
  readonly order: number
  /** Number of merges that the records in this backup pack file have been through. */
  readonly level: number
  /** Size of the record data in a backup pack file. The file's index starts at this position. */
  readonly byteLength: number
  readonly indexLength: number
  /** Hex SHA-256 of the pack's index. */
  readonly indexDigest: string
}

/** Key prefix of the pack files in an object store. */
export const PACKS_PREFIX = 'packs/'
const NAME_BYTES = 12
/** Matches the name of a backup pack file. Names are random, so they reveal nothing about the content. */
export const PACK_NAME = new RegExp(`^[0-9a-f]{${2 * NAME_BYTES}}$`)

/** Orders partitions as they are laid out in a pack file: by topic ID, then by partition number. */
export function comparePartitionRefs(a: PartitionRef, b: PartitionRef): number {
  if (a.topicId !== b.topicId) return a.topicId < b.topicId ? -1 : 1
  return a.partition - b.partition
}

type IndexRow = readonly [
  topicId: string,
  partition: number,
  from: number,
  to: number,
  position: number,
  byteLength: number,
  digest: string,
]

const OFFSET_SCHEMA = integer('offset', 0, BACKUP_OFFSET_MAX)
const INDEX_SCHEMA = list(
  'index',
  tuple('extent', [
    TOPIC_ID_SCHEMA,
    PARTITION_INDEX_SCHEMA,
    OFFSET_SCHEMA,
    OFFSET_SCHEMA,
    integer('extent position'),
    integer('extent size'),
    SHA256_SCHEMA,
  ]),
)

/**
 * Streams a backup pack file to an object store. A pack holds the batches of many partitions, sorted by
 * partition, followed by a gzipped JSON index. The object exists once `finish` has resolved.
 */
export class PackWriter {
  readonly #name: string
  readonly #channel = new ByteChannel()
  readonly #upload: Promise<void>
  readonly #rows: IndexRow[] = []
  readonly #order: number
  readonly #level: number
  #byteLength = 0
  #openExtent: { ref: PartitionRef; from: number; position: number; hash: Hash } | null = null

  constructor(store: ObjectStore, randomBytes: (count: number) => Buffer, order: number, level = 0) {
    this.#name = randomBytes(NAME_BYTES).toString('hex')
    this.#order = order
    this.#level = level
    this.#upload = store.put(`${PACKS_PREFIX}${this.#name}`, this.#channel)
    // An upload error surfaces in `write` or `finish`.
    this.#upload.catch((error: unknown) => this.#channel.fail(error))
  }

  get byteLength(): number {
    return this.#byteLength
  }

  /**
   * Starts an extent: the range of a backup pack file that holds one partition's records from offset `from`.
   * Close it with `endExtent`.
   */
  beginExtent(ref: PartitionRef, from: number): void {
    this.#openExtent = { ref, from, position: this.#byteLength, hash: createHash('sha256') }
  }

  /**
   * Appends `bytes` to the current partition's range of the backup pack file. The buffer must not be modified
   * until `release` is called. Resolves when the upload can accept more.
   */
  async write(bytes: Buffer, release?: () => void): Promise<void> {
    this.#openExtent!.hash.update(bytes)
    this.#byteLength += bytes.length
    await this.#channel.write(bytes, release)
  }

  /** Ends the current partition's range of the backup pack file. `to` is its exclusive end offset. */
  endExtent(to: number): void {
    const { ref, from, position, hash } = this.#openExtent!
    const byteLength = this.#byteLength - position
    this.#rows.push([ref.topicId, ref.partition, from, to, position, byteLength, hash.digest('hex')])
    this.#openExtent = null
  }

  async finish(): Promise<PackRef> {
    const index = gzipSync(JSON.stringify(this.#rows))
    await this.#channel.write(index)
    this.#channel.end()
    await this.#upload
    return {
      name: this.#name,
      order: this.#order,
      level: this.#level,
      byteLength: this.#byteLength,
      indexLength: index.length,
      indexDigest: sha256Hex(index),
    }
  }

  /** Aborts the upload, so that no object is stored. */
  async abort(): Promise<void> {
    this.#channel.fail(new StoreError('unavailable', 'the backup was aborted'))
    await this.#upload.catch(() => {})
  }
}

/**
 * Reads a pack file's index and returns its extents in file order.
 * @throws StoreError `corrupt` if the index is invalid or fails its checksum
 */
export async function readExtents(store: ObjectStore, pack: PackRef): Promise<Extent[]> {
  const index = await store.get(`${PACKS_PREFIX}${pack.name}`, pack.byteLength, pack.indexLength)
  if (sha256Hex(index) !== pack.indexDigest) throw corruptPackError(store, pack, 'its index')
  const name = `${store.url}/${PACKS_PREFIX}${pack.name}`
  let end = 0
  return parseDocument<IndexRow[]>(name, INDEX_SCHEMA, index).map((row) => {
    const [topicId, partition, from, to, position, byteLength, digest] = row
    // Extents must not overlap, or a small pack could expand without limit.
    if (position < end) throw invalidFieldError(name, 'extent position')
    end = position + byteLength
    if (end > pack.byteLength) throw invalidFieldError(name, 'extent size')
    return { topicId, partition, from, to, position, byteLength, digest }
  })
}

/** Returns the error for a checksum mismatch in `part` of a pack file. */
export function corruptPackError(store: ObjectStore, pack: PackRef, part: string): StoreError {
  return new StoreError(
    'corrupt',
    `${store.url}/${PACKS_PREFIX}${pack.name} is corrupt: checksum mismatch in ${part}`,
  )
}

export function sha256Hex(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex')
}
