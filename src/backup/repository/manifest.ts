import { gunzipSync, gzipSync } from 'node:zlib'
import { StoreError } from '../store/object-store.ts'
import { digestOf, type PackRef, type PartitionRef } from './pack.ts'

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

type Row = [
  partition: number,
  leaderEpoch: number,
  startOffset: number,
  endOffset: number,
  since: number,
  lastEpoch: number,
  isBehind?: 1,
]

/** Where backups are in a store. */
export const BACKUPS = 'backups/'
/** The most bytes of a head, with its end of line. */
export const HEAD_BYTES_MAX = 4096
/** The most bytes of the names in it. */
const NAMED_BYTES_MAX = 2048
const FORMAT = 1
const SEQUENCE_DIGITS = 10

/** The key of a backup in its store: keys are in the order of time, whatever clocks say. */
export function backupKey(sequence: number): string {
  return `${BACKUPS}${String(sequence).padStart(SEQUENCE_DIGITS, '0')}`
}

/** Whether a key is that of a backup, and not of a file that somebody else has put there. */
export function isBackupKey(key: string): boolean {
  return key === backupKey(Number(key.slice(BACKUPS.length)))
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

function headDigestOf(head: BackupHead): string {
  return digestOf(Buffer.from(JSON.stringify(head)))
}

/** Reads the first line of a backup; the position behind it, and the digest of the rest. @throws StoreError `damaged` */
export function decodeHead(
  bytes: Buffer,
  name: string,
): { readonly head: BackupHead; readonly end: number; readonly bodyDigest: string } {
  const end = bytes.indexOf('\n') + 1
  const { format, bodyDigest, headDigest, ...head } = lineOf(bytes.toString('utf8', 0, end), name)
  if (format > FORMAT)
    throw new StoreError(
      'refused',
      `${name} was written by a newer version of Millrace; upgrade to read this backup`,
    )
  if (format !== FORMAT || (headDigest !== undefined && headDigest !== headDigestOf(head)))
    throw new StoreError('damaged', `${name} is corrupt: header checksum mismatch`)
  return { head, end, bodyDigest }
}

/** The first line of a backup. */
interface HeadLine extends BackupHead {
  readonly format: number
  readonly bodyDigest: string
  /** The first backups had none. */
  readonly headDigest?: string
}

function lineOf(text: string, name: string): HeadLine {
  try {
    return { ...JSON.parse(text) }
  } catch (error) {
    throw new StoreError('damaged', `${name} is not a Millrace backup manifest`, { cause: error })
  }
}

/** Reads a backup. @throws StoreError `damaged` */
export function decodeBackup(bytes: Buffer, name: string): Backup {
  const { head, end, bodyDigest } = decodeHead(bytes, name)
  const body = bytes.subarray(end)
  if (digestOf(body) !== bodyDigest) throw new StoreError('damaged', `${name} is corrupt: checksum mismatch`)
  const { topics, packs, sweptAtMs } = JSON.parse(gunzipSync(body).toString()) as {
    readonly topics: [topic: string, topicId: string, rows: Row[]][]
    readonly packs: PackRef[]
    readonly sweptAtMs: number
  }
  const partitions = topics.flatMap(([topic, topicId, rows]) =>
    rows.map(([partition, leaderEpoch, startOffset, endOffset, since, lastEpoch, isBehind]) => ({
      ...{ topic, topicId, partition, leaderEpoch, startOffset, endOffset, since, lastEpoch },
      isBehind: isBehind === 1,
    })),
  )
  return { ...head, partitions, packs, sweptAtMs }
}
