import { gzipSync } from 'node:zlib'
import { topicNameFault } from '../../broker/metadata/topic-name.ts'
import { StoreError } from '../store/object-store.ts'
import { digestOf, PACK_NAME, type PackRef, type PartitionRef } from './pack.ts'
import {
  DIGEST,
  DOCUMENT_BYTES_MAX,
  OFFSET_MAX,
  PARTITION_MAX,
  TOPIC_ID,
  UntrustedJson,
} from './untrusted.ts'

/** A partition as it is in a backup: its records from `startOffset` to before `endOffset`. */
export interface BackedPartition extends PartitionRef {
  readonly topic: string
  readonly leaderEpoch: number
  readonly startOffset: number
  readonly endOffset: number
  /** Packs of a smaller order have nothing that still counts for it: it was read anew since, or begun anew. */
  readonly since: number
  /** The leader epoch of its last record; -1: it has none. */
  readonly lastEpoch: number
  /** It could not be read when the backup was taken, and is as far as it was read before: there may have been more. */
  readonly isBehind: boolean
}

/** The facts of a backup that can be told without reading all of it. */
export interface BackupHead {
  /** Counts up by one with every backup in a repository. */
  readonly sequence: number
  readonly clusterId: string
  /** The moment at which the cluster was as it is in here. */
  readonly takenAtMs: number
  readonly partitionCount: number
  /** Bytes of records in the packs that it needs. */
  readonly byteLength: number
  /** Bytes of records that were read from the cluster for it. */
  readonly newBytes: number
  /** How many partitions are behind, and the first of them as commands name them: `orders:3`. */
  readonly behindCount: number
  readonly behind: readonly string[]
}

/** A backup: the cut through the cluster, and the packs with all that lies before it. Needs no other backup. */
export interface Backup extends BackupHead {
  readonly partitions: readonly BackedPartition[]
  /** By their order. */
  readonly packs: readonly PackRef[]
  /** When all packs were last looked through for those that nothing is needed of. */
  readonly sweptAtMs: number
}

/** Where backups are in a store. */
export const BACKUPS = 'backups/'
/** The most bytes of a head, with its end of line. */
export const HEAD_BYTES_MAX = 4096
/** The most bytes of the names in it. */
const NAMED_BYTES_MAX = 2048
const FORMAT = 1
const SEQUENCE_DIGITS = 10
const BACKUP_KEY = new RegExp(`^${BACKUPS}\\d{${SEQUENCE_DIGITS}}$`)
/** Text that is safe to print: no control characters. */
const PRINTABLE = /^\P{C}{1,300}$/u
/** The last time that a Date can hold. */
const TIME_MS_MAX = 8.64e15
/** Leaves space in an int32 for the terms that a restore skips. */
export const EPOCH_MAX = 2 ** 31 - 1_000_000
/** The most offsets in one partition. A restore writes an empty batch for every 2^31 offsets that have no records. */
const OFFSET_COUNT_MAX = 2 ** 46

/** The key of a backup in its store: keys are in the order of time, whatever clocks say. */
export function backupKey(sequence: number): string {
  return `${BACKUPS}${String(sequence).padStart(SEQUENCE_DIGITS, '0')}`
}

/** Whether a key is that of a backup, and not of a file that somebody else has put there. */
export function isBackupKey(key: string): boolean {
  return BACKUP_KEY.test(key)
}

/** The part of a head that tells of partitions which are behind. */
export function behindOf(partitions: readonly BackedPartition[]): Pick<BackupHead, 'behindCount' | 'behind'> {
  const names = partitions
    .filter(({ isBehind }) => isBehind)
    .map(({ topic, partition }) => `${topic}:${partition}`)
  const behind: string[] = []
  let byteLength = 0
  for (const name of names) {
    byteLength += name.length + 3
    if (byteLength <= NAMED_BYTES_MAX) behind.push(name)
  }
  return { behindCount: names.length, behind }
}

/**
 * A backup as bytes: a line of JSON with its head, then the rest as JSON in gzip. In that a topic's partitions stand together:
 * `[topic, id, [[partition, leaderEpoch, startOffset, endOffset, since, lastEpoch], …]]`, with a 1 at the end where one is behind.
 */
export function encodeBackup({ partitions, packs, sweptAtMs, ...head }: Backup): Buffer {
  const topics = new Map<string, [topic: string, topicId: string, rows: number[][]]>()
  for (const { topic, topicId, partition, leaderEpoch, startOffset, endOffset, ...rest } of partitions) {
    const known = topics.get(topicId) ?? [topic, topicId, []]
    topics.set(topicId, known)
    known[2].push([
      ...[partition, leaderEpoch, startOffset, endOffset, rest.since, rest.lastEpoch],
      ...(rest.isBehind ? [1] : []),
    ])
  }
  const body = gzipSync(JSON.stringify({ topics: [...topics.values()], packs, sweptAtMs }))
  const line = JSON.stringify({
    format: FORMAT,
    ...head,
    bodyDigest: digestOf(body),
    headDigest: headDigestOf(head),
  })
  return Buffer.concat([Buffer.from(`${line}\n`), body])
}

function headDigestOf(head: object): string {
  return digestOf(Buffer.from(JSON.stringify(head)))
}

/**
 * Reads and validates the first line of the manifest that is stored as `key` in the repository at `url`. Also returns the
 * position and the digest of the rest. @throws StoreError `damaged`
 */
export function decodeHead(
  bytes: Buffer,
  url: string,
  key: string,
): { readonly head: BackupHead; readonly end: number; readonly bodyDigest: unknown } {
  const name = `${url}/${key}`
  const end = bytes.subarray(0, HEAD_BYTES_MAX).indexOf('\n') + 1
  const { format, bodyDigest, headDigest, ...line } = lineOf(bytes.toString('utf8', 0, end), name)
  if (typeof format === 'number' && format > FORMAT)
    throw new StoreError(
      'refused',
      `${name} was written by a newer version of Millrace; upgrade to read this backup`,
    )
  // The first backups had no header digest.
  if (format !== FORMAT || (headDigest !== undefined && headDigest !== headDigestOf(line)))
    throw new StoreError('damaged', `${name} is corrupt: header checksum mismatch`)
  const json = new UntrustedJson(name)
  const { sequence, clusterId, takenAtMs, partitionCount, byteLength, newBytes, behindCount, behind } = line
  const head = {
    sequence: json.integer(sequence, 'backup number', 1, 10 ** SEQUENCE_DIGITS - 1),
    clusterId: json.string(clusterId, 'cluster ID', PRINTABLE),
    takenAtMs: json.integer(takenAtMs, 'creation time', 0, TIME_MS_MAX),
    partitionCount: json.integer(partitionCount, 'partition count'),
    byteLength: json.integer(byteLength, 'size'),
    newBytes: json.integer(newBytes, 'size'),
    behindCount: json.integer(behindCount, 'partition count'),
    behind: json.array(behind, 'partition list').map((one) => json.string(one, 'partition name', PRINTABLE)),
  }
  // Pruning deletes by this number, so a copied manifest must not stand for another backup.
  if (backupKey(head.sequence) !== key) throw json.invalid('backup number')
  return { head, end, bodyDigest }
}

function lineOf(text: string, name: string): Readonly<Record<string, unknown>> {
  try {
    return { ...JSON.parse(text) }
  } catch (error) {
    throw new StoreError('damaged', `${name} is not a Millrace backup manifest`, { cause: error })
  }
}

/** Reads and validates the manifest that is stored as `key` in the repository at `url`. @throws StoreError `damaged` */
export function decodeBackup(bytes: Buffer, url: string, key: string): Backup {
  const name = `${url}/${key}`
  const { head, end, bodyDigest } = decodeHead(bytes, url, key)
  const body = bytes.subarray(end)
  if (digestOf(body) !== bodyDigest) throw new StoreError('damaged', `${name} is corrupt: checksum mismatch`)
  const json = new UntrustedJson(name)
  const { topics, packs: refs, sweptAtMs } = json.object(json.parse(body), 'content')
  const partitions = json.array(topics, 'topic list').flatMap((topic) => partitionsOf(json, topic))
  const packs = json.array(refs, 'pack list').map((pack) => packOf(json, pack))
  if (new Set(partitions.map(({ topicId, partition }) => `${topicId}-${partition}`)).size < partitions.length)
    throw json.invalid('partition list')
  if (new Set(packs.map((pack) => pack.name)).size < packs.length) throw json.invalid('pack list')
  return { ...head, partitions, packs, sweptAtMs: json.integer(sweptAtMs, 'sweep time', 0, TIME_MS_MAX) }
}

function partitionsOf(json: UntrustedJson, entry: unknown): BackedPartition[] {
  const [topic, id, rows] = json.array(entry, 'topic')
  if (typeof topic !== 'string' || topicNameFault(topic) !== null) throw json.invalid('topic name')
  const topicId = json.string(id, 'topic ID', TOPIC_ID)
  return json.array(rows, 'partition list').map((row) => {
    const [partition, leaderEpoch, start, end, since, lastEpoch, isBehind] = json.array(row, 'partition')
    const startOffset = json.integer(start, 'start offset', 0, OFFSET_MAX)
    const endOffsetMax = Math.min(OFFSET_MAX, startOffset + OFFSET_COUNT_MAX)
    return {
      topic,
      topicId,
      partition: json.integer(partition, 'partition number', 0, PARTITION_MAX),
      leaderEpoch: json.integer(leaderEpoch, 'leader epoch', 0, EPOCH_MAX),
      startOffset,
      endOffset: json.integer(end, 'end offset', startOffset, endOffsetMax),
      since: json.integer(since, 'pack order'),
      lastEpoch: json.integer(lastEpoch, 'leader epoch', -1, EPOCH_MAX),
      isBehind: isBehind === 1,
    }
  })
}

function packOf(json: UntrustedJson, entry: unknown): PackRef {
  const { name, order, level, byteLength, indexLength, indexDigest } = json.object(entry, 'pack')
  return {
    name: json.string(name, 'pack name', PACK_NAME),
    order: json.integer(order, 'pack order'),
    level: json.integer(level, 'pack level'),
    byteLength: json.integer(byteLength, 'pack size', 0, OFFSET_MAX),
    indexLength: json.integer(indexLength, 'pack index size', 1, DOCUMENT_BYTES_MAX),
    indexDigest: json.string(indexDigest, 'pack checksum', DIGEST),
  }
}
