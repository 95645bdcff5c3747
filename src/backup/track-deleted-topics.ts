import { uuidFromString } from '../base/uuid.ts'
import { archiveStatesOf } from '../broker/archive/archive-state.ts'
import { archiveEpochOf } from '../broker/options/tiered-configs.ts'
import { validateTopicName } from '../model/formats/topic-name.ts'
import { isStoreError, type ObjectStore } from '../storage/objects/object-store.ts'
import { type BackupManifest, type DeletedTopic, TIME_MS_MAX } from './repository/manifest.ts'
import { metadataEntryOf, readMetadata } from './restore/backup-reader.ts'

type NewBackup = Pick<BackupManifest, 'clusterId' | 'takenAtMs' | 'partitions' | 'packs'>

/** The facts about the cluster's archive that a new backup has found. */
interface ArchiveFacts {
  /** The cluster's `remote.delete.delay.ms`, or null if it has no archive. */
  readonly deleteDelayMs: number | null
  /** False if the new records of the metadata log mention no archive state. */
  readonly mayHaveChanged: boolean
}

/**
 * Returns the `deletedTopics` of a new backup. They are found here, once, so that pruning and recovery need not replay
 * the metadata of every backup.
 * @throws StoreError
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export async function trackDeletedTopics(
  store: ObjectStore,
  previous: BackupManifest | null,
  backup: NewBackup,
  { deleteDelayMs, mayHaveChanged }: ArchiveFacts,
): Promise<DeletedTopic[]> {
  const live = new Set(backup.partitions.map(({ topicId }) => topicId))
  // A rollback of the cluster can bring a topic back.
  const known = (previous?.deletedTopics ?? []).filter(({ topicId }) => !live.has(topicId))
  if (deleteDelayMs === null) return known
  const entries = new Map(known.map((entry) => [entry.topicId, entry]))
  const vanished = new Map(
    previous?.partitions.flatMap(({ topicId, topic }) =>
      live.has(topicId) ? [] : [[topicId, topic] as const],
    ),
  )
  const isLogReset = previous === null || !hasSameMetadataLog(previous, backup)
  if (mayHaveChanged || isLogReset || vanished.size > 0) {
    const archived = new Map<string, string>()
    for (const { id, state } of archiveStatesOf(await readMetadata(store, backup)))
      if (!live.has(id) && state.folders.length > 0 && validateTopicName(state.topic) === null)
        archived.set(id, state.topic)
    const add = (topicId: string, topic: string, lastBackup: number | null) => {
      const noticedMs = Math.floor(backup.takenAtMs)
      entries.set(topicId, { topic, topicId, lastBackup, noticedMs, expiryMs: 0, isArchived: false })
    }
    const wasTiered = vanished.size === 0 ? null : await tieredTopicsOf(store, previous!)
    for (const [id, topic] of vanished)
      if (archived.has(id) || wasTiered!(id)) add(id, topic, previous!.sequence)
    for (const [id, topic] of archived) if (!entries.has(id)) add(id, topic, null)
    for (const [id, entry] of entries) entries.set(id, { ...entry, isArchived: archived.has(id) })
  }
  // The delay can have changed, and then also applies to earlier deletions.
  return Array.from(entries.values(), (entry) => ({
    ...entry,
    expiryMs: Math.min(entry.noticedMs + deleteDelayMs, TIME_MS_MAX),
  })).filter(({ isArchived, expiryMs }) => isArchived || backup.takenAtMs < expiryMs)
}

/** Returns whether one backup has continued the other's metadata log. If so, the cluster was not rolled back between them. */
export function hasSameMetadataLog(a: NewBackup, b: NewBackup): boolean {
  return metadataEntryOf(a).packOrderMin === metadataEntryOf(b).packOrderMin
}

async function tieredTopicsOf(store: ObjectStore, backup: BackupManifest) {
  try {
    const { topicsById } = await readMetadata(store, backup)
    return (id: string) => archiveEpochOf(topicsById.get(uuidFromString(id)!)?.configs ?? new Map()) !== null
  } catch (error) {
    // A damaged older backup must not stop the new one.
    if (isStoreError(error, 'corrupt', 'missing')) return () => true
    throw error
  }
}
