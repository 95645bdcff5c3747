import { gzipSync } from 'node:zlib'
import { getOrCreate } from '../../base/collections.ts'
import {
  FORMAT_VERSION,
  MIGRATED_FORMAT_VERSION,
  RELEASE_LEVEL_MAX,
  unsupportedFormatMessage,
  unsupportedLevelMessage,
} from '../../base/format-version.ts'
import { isReservedTopic } from '../../broker/metadata/internal-topics.ts'
import { exactObject } from '../../endpoint/json-schemas.ts'
import { validateTopicName } from '../../model/formats/topic-name.ts'
import { needsUpgrade } from '../../storage/migration/upgrade-batch.ts'
import { StoreError } from '../../storage/objects/object-store.ts'
import {
  BACKUP_OFFSET_MAX,
  CHECKSUM_SCHEMA,
  DOCUMENT_BYTES_MAX,
  integer,
  invalidFieldError,
  list,
  matching,
  PARTITION_INDEX_SCHEMA,
  parseDocument,
  SHA256_SCHEMA,
  TOPIC_ID_SCHEMA,
  tuple,
  validateDocument,
} from './json-document.ts'
import {
  PACK_KINDS,
  PACK_NAME,
  type PackKind,
  type PackRef,
  type PartitionRef,
  sha256Hex,
} from './pack-file-writer.ts'

/** A partition's entry in a backup manifest. The backup has the records in [`startOffset`, `endOffset`). */
export interface ManifestPartition extends PartitionRef {
  readonly topic: string
  readonly leaderEpoch: number
  readonly startOffset: number
  readonly endOffset: number
  /**
   * The lowest sequence number (`order`) of a backup pack file with valid records of this partition. Earlier
   * records are obsolete, because the partition was reread from the start or reset.
   */
  readonly packOrderMin: number
  /** The leader epoch of the last backed-up record, or -1 if there is no record. */
  readonly lastEpoch: number
  /**
   * True if the partition was unreadable during the backup. The backup has only the records copied earlier
   * and may miss newer records.
   */
  readonly isBehind: boolean
  /**
   * The checksum of a compacted partition's batches, which its leader has confirmed unless `isBehind` is set.
   * Null for a partition that has a record at every offset.
   */
  readonly checksum: number | null
  /** The checksum of the last batch when it was copied, or 0 if there is none. */
  readonly lastChecksum: number
  /** The offset below which records come from another cluster. See `Mark.mirroredEnd`. */
  readonly mirroredEnd?: number | undefined
  /** Set if the batches have format 12. A reader must convert them, and no later backup can build on them. */
  readonly needsUpgrade?: true
}

/** Summary of a backup, stored in the first line of its manifest so that backups can be listed cheaply. */
export interface ManifestHeader {
  /** The backup's number, which increases by one with each backup in a repository. */
  readonly sequence: number
  readonly clusterId: string
  /** Random, and equal in all backups that build on each other. A standby follows only one such series. */
  readonly repositoryId: string
  /** Wall-clock time of the cluster snapshot that the backup contains. */
  readonly takenAtMs: number
  /**
   * The level of `millrace.version` that a release needs to read the backup. The manifest and its pack files may use
   * the formats of this level.
   */
  readonly featureLevel: number
  readonly partitionCount: number
  /** Total size of the record data in all pack files that the backup references. */
  readonly byteLength: number
  /** Size of the record data that this backup read from the cluster. */
  readonly newBytes: number
  /**
   * Number of partitions whose newest records could not be copied. `behind` lists the first of them in the
   * CLI's notation, such as `orders:3`.
   */
  readonly behindCount: number
  readonly behind: readonly string[]
}

/**
 * Describes one backup: the offset range of each partition, and the pack files that hold those records. A
 * manifest does not depend on any other manifest.
 */
export interface BackupManifest extends ManifestHeader {
  readonly partitions: readonly ManifestPartition[]
  /** The referenced pack files, sorted by `order`. */
  readonly packs: readonly PackRef[]
  readonly sweep: SweepState
  /** The erasure requests that the cluster or the repository had. Absent if there were none. */
  readonly erasures?: readonly ErasureEntry[] | undefined
  /** The deleted tiered topics that can still be recovered, oldest first. Absent if there are none. */
  readonly deletedTopics?: readonly DeletedTopic[] | undefined
}

/** A deleted tiered topic. Each backup lists it until `expiryMs`, and after that while it has archived objects. */
export interface DeletedTopic {
  readonly topic: string
  readonly topicId: string
  /** The number of the last backup that has the topic, or null if it was created and deleted between two backups. */
  readonly lastBackup: number | null
  /** The time of the first backup after the deletion. */
  readonly noticedMs: number
  /** `noticedMs` plus the cluster's `remote.delete.delay.ms`. Pruning keeps `lastBackup` until then. */
  readonly expiryMs: number
  /** Whether this backup's metadata locates archived objects of the topic. */
  readonly isArchived: boolean
}

/** An erasure request, and the first backup whose pack files have none of its records. Null if there is none yet. */
export type ErasureEntry = readonly [id: string, cleanFrom: number | null]

/** Limits the work that backups spend on erasing deleted records from pack files. */
interface SweepState {
  /** Wall-clock time at which all pack files were last scanned for deleted records. */
  readonly atMs: number
  /** The bytes read since then to erase records, for each of `PACK_KINDS`. */
  readonly spentBytes: readonly number[]
}

/** Returns the kind of the pack files that hold a partition's records. */
export function packKindOf({ topic, checksum }: ManifestPartition): PackKind {
  if (checksum !== null) return 'compacted'
  return isReservedTopic(topic) ? 'internal' : 'plain'
}

/** Key prefix of the backup manifests in an object store. */
export const MANIFESTS_PREFIX = 'backups/'
/** Maximum size of a manifest's header line, including the newline. */
export const MANIFEST_HEADER_BYTES_MAX = 4096
/** Maximum total size of the partition names in `ManifestHeader.behind`. */
const BEHIND_NAMES_BYTES_MAX = 2048
const SEQUENCE_DIGITS = 10
const MANIFEST_KEY = new RegExp(`^${MANIFESTS_PREFIX}\\d{${SEQUENCE_DIGITS}}$`)
/** Text that is safe to print: no control characters. */
const PRINTABLE = /^\P{C}{1,300}$/u
/** The last time that a Date can hold. */
export const TIME_MS_MAX = 8.64e15
/**
 * The highest leader epoch that a backup may contain. Leaves space in an int32 for the epochs that a restore
 * skips.
 */
export const BACKUP_EPOCH_MAX = 2 ** 31 - 1_000_000
/**
 * Maximum number of offsets in one partition. A restore writes an empty batch for every 2^31 offsets that
 * have no records.
 */
const OFFSET_COUNT_MAX = 2 ** 46

const HEADER_SCHEMA = exactObject('header', {
  properties: {
    sequence: integer('backup number', 1, 10 ** SEQUENCE_DIGITS - 1),
    clusterId: matching('cluster ID', PRINTABLE),
    repositoryId: matching('repository ID', PRINTABLE),
    takenAtMs: integer('creation time', 0, TIME_MS_MAX),
    featureLevel: integer('feature level', 1),
    partitionCount: integer('partition count'),
    byteLength: integer('size'),
    newBytes: integer('size'),
    behindCount: integer('partition count'),
    behind: list('partition list', matching('partition name', PRINTABLE)),
  },
})

const PARTITION_FIELDS = [
  PARTITION_INDEX_SCHEMA,
  integer('leader epoch', 0, BACKUP_EPOCH_MAX),
  integer('start offset', 0, BACKUP_OFFSET_MAX),
  integer('end offset', 0, BACKUP_OFFSET_MAX),
  integer('pack order'),
  integer('leader epoch', -1, BACKUP_EPOCH_MAX),
  integer('partition state', 0, 1),
  { ...CHECKSUM_SCHEMA, nullable: true },
  CHECKSUM_SCHEMA,
  { ...integer('end of the mirrored records', 0, Number.MAX_SAFE_INTEGER), nullable: true },
]
const PACK_SCHEMA = exactObject('pack', {
  properties: {
    name: matching('pack name', PACK_NAME),
    kind: { title: 'pack kind', enum: PACK_KINDS },
    order: integer('pack order'),
    level: integer('pack level'),
    byteLength: integer('pack size', 0, BACKUP_OFFSET_MAX),
    indexLength: integer('pack index size', 1, DOCUMENT_BYTES_MAX),
    indexDigest: SHA256_SCHEMA,
  },
})
const ERASURE_SCHEMA = tuple('erasure request', [
  matching('erasure request', /^[0-9a-f]{24}$/),
  { ...integer('backup number', 1), nullable: true },
])
const DELETED_TOPIC_SCHEMA = exactObject('deleted topic', {
  properties: {
    topic: matching('topic name', PRINTABLE),
    topicId: TOPIC_ID_SCHEMA,
    lastBackup: { ...integer('backup number', 1), nullable: true },
    noticedMs: integer('deletion time', 0, TIME_MS_MAX),
    expiryMs: integer('expiry time', 0, TIME_MS_MAX),
    isArchived: { title: 'archive state', type: 'boolean' },
  },
})
const bodySchema = (partitionFields: typeof PARTITION_FIELDS) =>
  exactObject('content', {
    required: ['topics', 'packs', 'sweep'],
    properties: {
      erasures: list('erasure list', ERASURE_SCHEMA),
      deletedTopics: list('list of deleted topics', DELETED_TOPIC_SCHEMA),
      topics: list(
        'topic list',
        tuple('topic', [
          matching('topic name', PRINTABLE),
          TOPIC_ID_SCHEMA,
          list('partition list', tuple('partition', partitionFields)),
        ]),
      ),
      packs: list('pack list', PACK_SCHEMA),
      sweep: exactObject('sweep', {
        properties: {
          atMs: integer('sweep time', 0, TIME_MS_MAX),
          spentBytes: tuple(
            'sweep',
            PACK_KINDS.map(() => integer('size')),
          ),
        },
      }),
    },
  })
const BODY_SCHEMA = bodySchema(PARTITION_FIELDS)
/** A partition of format 12 has one more field, which is not used. */
const OLD_BODY_SCHEMA = bodySchema([
  ...PARTITION_FIELDS,
  { ...integer('timestamp of the archived records', 0, Number.MAX_SAFE_INTEGER), nullable: true },
])

type PartitionRow = [
  number,
  number,
  number,
  number,
  number,
  number,
  number,
  number | null,
  number,
  number | null,
]
type TopicEntry = [topic: string, topicId: string, rows: PartitionRow[]]
type ManifestBody = Pick<BackupManifest, 'packs' | 'sweep' | 'erasures' | 'deletedTopics'> & {
  readonly topics: readonly TopicEntry[]
}

/** Returns the object key of a backup's manifest. Keys sort in creation order, independently of any clock. */
export function manifestKey(sequence: number): string {
  return `${MANIFESTS_PREFIX}${String(sequence).padStart(SEQUENCE_DIGITS, '0')}`
}

/** Returns whether an object key names a backup manifest rather than an unrelated file. */
export function isManifestKey(key: string): boolean {
  return MANIFEST_KEY.test(key)
}

/** Returns the manifest header fields that count and list the partitions that could not be fully copied. */
export function summarizeBehindPartitions(
  partitions: readonly ManifestPartition[],
): Pick<ManifestHeader, 'behindCount' | 'behind'> {
  const names = partitions
    .filter(({ isBehind }) => isBehind)
    .map(({ topic, partition }) => `${topic}:${partition}`)
  const behind: string[] = []
  let byteLength = 0
  for (const name of names) {
    byteLength += name.length + 3
    if (byteLength <= BEHIND_NAMES_BYTES_MAX) behind.push(name)
  }
  return { behindCount: names.length, behind }
}

/**
 * Encodes a manifest as one JSON header line followed by a gzipped JSON body. The body groups partitions by
 * topic: `[topic, id, [[partition, leaderEpoch, startOffset, endOffset, packOrderMin, lastEpoch, isBehind,
 * checksum, lastChecksum, mirroredEnd], …]]`. `isBehind` is 0 or 1.
 */
export function encodeManifest(backup: BackupManifest): Buffer {
  const { partitions, packs, sweep, erasures, deletedTopics } = backup
  const header = headerOf(backup)
  const topics = new Map<string, TopicEntry>()
  for (const { topic, topicId, partition, leaderEpoch, startOffset, endOffset, ...rest } of partitions) {
    const entry = getOrCreate(topics, topicId, (): TopicEntry => [topic, topicId, []])
    const { packOrderMin, lastEpoch, isBehind, checksum, lastChecksum, mirroredEnd = null } = rest
    entry[2].push([
      partition,
      leaderEpoch,
      startOffset,
      endOffset,
      packOrderMin,
      lastEpoch,
      Number(isBehind),
      checksum,
      lastChecksum,
      mirroredEnd,
    ])
  }
  const body = gzipSync(
    JSON.stringify({ topics: [...topics.values()], packs, sweep, erasures, deletedTopics }),
  )
  const line = JSON.stringify({
    format: FORMAT_VERSION,
    ...header,
    bodyDigest: sha256Hex(body),
    headDigest: headerDigestOf(header),
  })
  return Buffer.concat([Buffer.from(`${line}\n`), body])
}

/** Returns a manifest without its body. */
export function headerOf({
  partitions,
  packs,
  sweep,
  erasures,
  deletedTopics,
  ...header
}: BackupManifest): ManifestHeader {
  return header
}

function headerDigestOf(header: object): string {
  return sha256Hex(Buffer.from(JSON.stringify(header)))
}

/**
 * Decodes and validates the header line of the manifest stored as `key` in the repository at `url`. Also
 * returns the position and the checksum of the body.
 * @throws StoreError `corrupt`, or `rejected` for another format version
 */
export function decodeManifestHeader(
  bytes: Buffer,
  url: string,
  key: string,
): {
  readonly header: ManifestHeader
  readonly end: number
  readonly bodyDigest: unknown
  readonly isOld: boolean
} {
  const name = `${url}/${key}`
  const end = bytes.subarray(0, MANIFEST_HEADER_BYTES_MAX).indexOf('\n') + 1
  const { format, bodyDigest, headDigest, ...line } = parseHeaderLine(bytes.toString('utf8', 0, end), name)
  const isOld = format === MIGRATED_FORMAT_VERSION
  const isSupported = isOld || format === FORMAT_VERSION
  // Not `corrupt`: callers skip a corrupt manifest, or advise the operator to delete it.
  if (typeof format === 'number' && format >= 1 && !isSupported)
    throw new StoreError(
      'rejected',
      unsupportedFormatMessage(
        `backup ${name}`,
        format,
        'use that version for this repository, and a new repository for new backups',
      ),
    )
  if (!isSupported || headDigest !== headerDigestOf(line))
    throw new StoreError('corrupt', `${name} is corrupt: header checksum mismatch`)
  // A newer release may have added fields. After a rollback, this release must still find its own backups.
  const isNewer = Number(line['featureLevel']) > RELEASE_LEVEL_MAX
  const fields = Object.entries(isOld ? { ...line, featureLevel: 1 } : line).filter(
    ([field]) => !isNewer || Object.hasOwn(HEADER_SCHEMA.properties, field),
  )
  const header = validateDocument<ManifestHeader>(name, HEADER_SCHEMA, Object.fromEntries(fields))
  // Pruning deletes by this number, so a copied manifest must not stand for another backup.
  if (manifestKey(header.sequence) !== key) throw invalidFieldError(name, 'backup number')
  return { header, end, bodyDigest, isOld }
}

function parseHeaderLine(text: string, name: string): Readonly<Record<string, unknown>> {
  try {
    return { ...JSON.parse(text) }
  } catch (error) {
    throw new StoreError('corrupt', `${name} is not a Millrace backup manifest`, { cause: error })
  }
}

/**
 * Decodes and validates the manifest stored as `key` in the repository at `url`.
 * @throws StoreError `corrupt`, or `rejected` for another format version or a newer feature level
 */
export function decodeManifest(bytes: Buffer, url: string, key: string): BackupManifest {
  const name = `${url}/${key}`
  const { header, end, bodyDigest, isOld } = decodeManifestHeader(bytes, url, key)
  if (header.featureLevel > RELEASE_LEVEL_MAX) {
    const advice =
      'upgrade Millrace on this machine, or restore a backup from before the upgrade with --until'
    throw new StoreError('rejected', unsupportedLevelMessage(`backup ${name}`, header.featureLevel, advice))
  }
  const body = bytes.subarray(end)
  if (sha256Hex(body) !== bodyDigest) throw new StoreError('corrupt', `${name} is corrupt: checksum mismatch`)
  const { topics, packs, sweep, erasures, deletedTopics } = parseDocument<ManifestBody>(
    name,
    isOld ? OLD_BODY_SCHEMA : BODY_SCHEMA,
    body,
  )
  const partitions = topics.flatMap((topic) => partitionsOf(name, topic, isOld))
  if (new Set(partitions.map(({ topicId, partition }) => `${topicId}-${partition}`)).size < partitions.length)
    throw invalidFieldError(name, 'partition list')
  if (partitions.length !== header.partitionCount) throw invalidFieldError(name, 'partition count')
  if (new Set(packs.map((pack) => pack.name)).size < packs.length) throw invalidFieldError(name, 'pack list')
  return {
    ...header,
    partitions,
    packs,
    sweep,
    ...(erasures && { erasures }),
    ...(deletedTopics && { deletedTopics }),
  }
}

function partitionsOf(name: string, [topic, topicId, rows]: TopicEntry, isOld: boolean): ManifestPartition[] {
  if (validateTopicName(topic) !== null) throw invalidFieldError(name, 'topic name')
  return rows.map(
    ([
      partition,
      leaderEpoch,
      startOffset,
      endOffset,
      packOrderMin,
      lastEpoch,
      state,
      checksum,
      lastChecksum,
      mirroredEnd,
    ]) => {
      if (endOffset < startOffset || endOffset > startOffset + OFFSET_COUNT_MAX)
        throw invalidFieldError(name, 'end offset')
      const isBehind = state === 1
      return {
        topic,
        topicId,
        partition,
        leaderEpoch,
        startOffset,
        endOffset,
        packOrderMin,
        lastEpoch,
        isBehind,
        checksum,
        lastChecksum,
        ...(mirroredEnd !== null && { mirroredEnd }),
        ...(isOld && needsUpgrade(topic) && { needsUpgrade: true }),
      }
    },
  )
}
