import { groupBy } from '../../base/collections.ts'
import { uuidFromString } from '../../base/uuid.ts'
import {
  type ArchiveState,
  archiveStateNames,
  archiveStateOf,
  readableFolders,
  tieredPartitionsOf,
} from '../../broker/archive/archive-state.ts'
import { PartitionIndex } from '../../broker/archive/partition-index.ts'
import { ARCHIVE_STATES, partitionOfState } from '../../broker/metadata/archive-entry.ts'
import { StoreError } from '../../storage/objects/object-store.ts'
import { isArchiveRewritten, REWRITTEN } from '../archive-references.ts'
import type { BackupManifest, ManifestPartition } from '../repository/manifest.ts'
import { mapConcurrently } from '../repository/repository.ts'
import { corruptPartitionError, readMetadata } from '../restore/backup-reader.ts'
import type { ReadOptions, Source } from './source-reader.ts'

/** Limits what forged metadata can make a recovery allocate. */
export const PARTITIONS_MAX = 100_000

/** Stands for an invalid state. It locates no object, so every offset below the backup's own records is a gap. */
const UNKNOWN_STATE: ArchiveState = { topic: '', archiveId: null, startOffset: 0, folders: [], deletions: [] }

/** The archived records that one archive state locates. */
interface ArchivedPart {
  readonly state: ArchiveState
  /** It reaches to the last offset that is known to have existed, even if the last objects are missing. */
  readonly source: Extract<Source, { kind: 'archive' }>
}

/** The sources of a partition that one backup has or locates. */
export interface PartitionView {
  readonly backup: BackupManifest
  /** Null if the topic was deleted before the backup. */
  readonly entry: ManifestPartition | null
  /** Null unless the partition was tiered at the time of the backup. */
  readonly archived: ArchivedPart | null
  /** The objects that wait for their removal, because tiering was turned off or the topic was deleted. Oldest first. */
  readonly abandoned: readonly ArchivedPart[]
}

/** A topic as one backup describes it. */
export interface BackupView {
  /** The topic's config overrides, or null if the topic was deleted before the backup. */
  readonly configs: ReadonlyMap<string, string> | null
  readonly partitions: readonly PartitionView[]
}

/**
 * Reads a backup's metadata, and lists the topic's archived objects. With `includesDeleted`, that includes the objects
 * whose records were deleted before the backup.
 * @throws StoreError, `rejected` if the archive is needed and absent, or is not that of the cluster, and `corrupt` if
 * a needed archive state is invalid
 */
export async function openView(
  options: ReadOptions,
  backup: BackupManifest,
  topicId: string,
  includesDeleted: boolean,
): Promise<BackupView> {
  const metadata = await readMetadata(options.store, backup)
  const topic = metadata.topicsById.get(uuidFromString(topicId)!)
  const entries = backup.partitions.filter((entry) => entry.topicId === topicId)
  entries.sort((a, b) => a.partition - b.partition)
  if (
    entries.length > 0 &&
    (topic?.partitions.length !== entries.length || entries.at(-1)!.partition !== entries.length - 1)
  )
    throw corruptPartitionError(entries[0]!, 'the cluster metadata lists other partitions')
  const liveNames = new Set(Array.from(tieredPartitionsOf(metadata), ({ name }) => name))
  const states = archiveStateNames(metadata)
    .flatMap((name) => {
      const partition = partitionOfState(name)
      if (partition?.id !== topicId || partition.index >= PARTITIONS_MAX) return []
      const state = ARCHIVE_STATES.isInvalid(metadata, name) ? UNKNOWN_STATE : archiveStateOf(metadata, name)!
      return { name, state, index: partition.index }
    })
    .sort((a, b) => a.state.startOffset - b.state.startOffset)
  const statesOf = groupBy(states, ({ index }) => index)
  const count = entries.length || states.reduce((max, { index }) => Math.max(max, index + 1), 0)
  const partitions = await mapConcurrently([...Array(count).keys()], async (partition) => {
    const entry = entries[partition] ?? null
    let archived: ArchivedPart | null = null
    const abandoned: ArchivedPart[] = []
    for (const { name, state } of statesOf.get(partition) ?? []) {
      const open = (localStart: number) =>
        openArchived(options, { backup, partition, state, localStart, includesDeleted })
      if (entry !== null && liveNames.has(name)) archived = await open(entry.startOffset)
      else if (includesDeleted) abandoned.push(await open(state.startOffset))
    }
    return {
      backup,
      entry,
      archived: archived && (await unlessRewritten(options, backup, entry!, archived)),
      abandoned,
    }
  })
  return { configs: topic?.configs ?? null, partitions }
}

/** Turns the archived offsets into a gap if the archive has other records for them. @throws StoreError */
async function unlessRewritten(
  { topic, skipsMissing }: ReadOptions,
  { sequence }: BackupManifest,
  entry: ManifestPartition,
  { state, source }: ArchivedPart,
): Promise<ArchivedPart> {
  const isReferenced = source.from < entry.startOffset
  if (!(isReferenced && source.index && (await isArchiveRewritten(source.index, state))))
    return { state, source }
  if (skipsMissing) return { state, source: { ...source, to: entry.startOffset, index: null } }
  throw new StoreError(
    'missing',
    `backup ${sequence} lacks offsets ${source.from} to ${entry.startOffset - 1} of ${topic} [${entry.partition}]: ${REWRITTEN}; pass the time of another backup with --until, or --skip-missing to continue without these records`,
  )
}

interface ArchivedRequest {
  readonly backup: BackupManifest
  readonly partition: number
  readonly state: ArchiveState
  /** An offset below which every record was archived or deleted. */
  readonly localStart: number
  readonly includesDeleted: boolean
}

async function openArchived(
  { topic, archive, skipsMissing }: ReadOptions,
  { backup, partition, state, localStart, includesDeleted }: ArchivedRequest,
): Promise<ArchivedPart> {
  if (state === UNKNOWN_STATE && !skipsMissing)
    throw new StoreError(
      'corrupt',
      `the archive state of ${topic} [${partition}] in backup ${backup.sequence} is invalid: pass the time of an earlier backup with --until, or --skip-missing to continue without the archived records`,
    )
  const folders = readableFolders(state)
  const last = folders.at(-1)
  if (last !== undefined && archive === null && !skipsMissing)
    throw new StoreError(
      'rejected',
      `topic ${topic} is or was tiered, so backup ${backup.sequence} has only its local records: pass the cluster's remote.storage.url with --archive`,
    )
  const listed = { ...state, startOffset: includesDeleted ? 0 : state.startOffset }
  const index = archive && (await PartitionIndex.load(archive, listed, partition))
  const from = Math.min(
    localStart,
    state.startOffset,
    includesDeleted ? (folders[0]?.startOffset ?? localStart) : localStart,
  )
  const to = Math.max(localStart, index ? listedEndOf(index) : 0, last?.startOffset ?? 0)
  return { state, source: { kind: 'archive', from, to, index } }
}

/** The end of an object with a corrupt header is unknown, but the object has at least one offset. */
export function listedEndOf(index: PartitionIndex): number {
  return index.endOffset + (index.openFolder?.isBroken ? 1 : 0)
}
