import { createHash, type Hash } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { addChecksums } from '../../storage/log/range-checksum.ts'
import { type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import { type BatchRange, checksumOf } from './batch-ranges.ts'
import { ByteChannel } from './byte-channel.ts'
import {
  BACKUP_OFFSET_MAX,
  CHECKSUM_SCHEMA,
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
  /** The checksum of the batches, which is comparable with that of the partition's leader. */
  readonly checksum: number
}

/**
 * The kinds of partitions that never share a pack file, so that frequent deletions from one kind do not
 * rewrite the records of another. `internal` and `plain` logs lose records only at their start.
 */
export const PACK_KINDS = ['internal', 'compacted', 'plain'] as const
export type PackKind = (typeof PACK_KINDS)[number]

/** Returns the size at which a new pack file is started. The packs that are rewritten most are smaller. */
export function packBytesMax(kind: PackKind): number {
  return (kind === 'plain' ? 256 : 32) * 1024 * 1024
}

/** The size up to which adjacent ranges form one extent. A changed extent is copied again as a whole. */
const EXTENT_BYTES_MAX = 2 * 1024 * 1024

/** Returns whether an object key names a pack file rather than an unrelated file. */
export function isPackKey(key: string): boolean {
  return key.startsWith(PACKS_PREFIX) && PACK_NAME.test(key.slice(PACKS_PREFIX.length))
}

/** A backup manifest's reference to a pack file. */
export interface PackRef {
  readonly name: string
  readonly kind: PackKind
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

type PackPlacement = Pick<PackRef, 'kind' | 'order' | 'level'>

type IndexRow = readonly [
  topicId: string,
  partition: number,
  from: number,
  to: number,
  position: number,
  byteLength: number,
  digest: string,
  checksum: number,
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
    CHECKSUM_SCHEMA,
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
  readonly #placement: PackPlacement
  #byteLength = 0
  #openExtent: {
    ref: PartitionRef
    from: number
    to: number
    position: number
    hash: Hash
    checksum: number
  } | null = null

  constructor(
    store: ObjectStore,
    randomBytes: (count: number) => Buffer,
    placement: PackPlacement,
    signal?: AbortSignal,
  ) {
    this.#name = randomBytes(NAME_BYTES).toString('hex')
    this.#placement = placement
    this.#upload = store.put(`${PACKS_PREFIX}${this.#name}`, this.#channel, signal)
    // An upload error surfaces in `write` or `finish`.
    this.#upload.catch((error: unknown) => this.#channel.fail(error))
  }

  get byteLength(): number {
    return this.#byteLength
  }

  /**
   * Appends a range of a partition, even one without batches. Its buffer must not be modified until its
   * `release` is called. Resolves when the upload can accept more.
   */
  async append(ref: PartitionRef, { bytes, from, to, release }: BatchRange): Promise<void> {
    const open = this.#openExtent
    const continues = open?.to === from && comparePartitionRefs(open.ref, ref) === 0
    if (!continues || this.#byteLength + bytes.length - open.position > EXTENT_BYTES_MAX) this.#endExtent()
    this.#openExtent ??= {
      ref,
      from,
      to,
      position: this.#byteLength,
      hash: createHash('sha256'),
      checksum: 0,
    }
    const extent = this.#openExtent
    extent.to = to
    extent.hash.update(bytes)
    extent.checksum = addChecksums(extent.checksum, checksumOf(bytes))
    this.#byteLength += bytes.length
    if (bytes.length > 0) await this.#channel.write(bytes, release)
  }

  #endExtent(): void {
    if (this.#openExtent === null) return
    const { ref, from, to, position, hash, checksum } = this.#openExtent
    const byteLength = this.#byteLength - position
    this.#rows.push([
      ref.topicId,
      ref.partition,
      from,
      to,
      position,
      byteLength,
      hash.digest('hex'),
      checksum,
    ])
    this.#openExtent = null
  }

  async finish(): Promise<PackRef> {
    this.#endExtent()
    const index = gzipSync(JSON.stringify(this.#rows))
    await this.#channel.write(index)
    this.#channel.end()
    await this.#upload
    return {
      name: this.#name,
      ...this.#placement,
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
    const [topicId, partition, from, to, position, byteLength, digest, checksum] = row
    // Extents must not overlap, or a small pack could expand without limit.
    if (position < end) throw invalidFieldError(name, 'extent position')
    end = position + byteLength
    if (end > pack.byteLength) throw invalidFieldError(name, 'extent size')
    return { topicId, partition, from, to, position, byteLength, digest, checksum }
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
