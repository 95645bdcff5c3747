import { type Uuid, uuidToString } from '../../base/uuid.ts'
import {
  ARCHIVE_STATES,
  type ArchiveFolder,
  type ArchiveState,
  partitionOfState,
} from '../metadata/archive-entry.ts'
import type { ClusterState } from '../metadata/cluster-entry.ts'
import { updateEntry } from '../metadata/cluster-entry-writes.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { ARCHIVE_ENTRY_PREFIX, archiveEpochOf } from '../options/tiered-configs.ts'

export type { ArchiveFolder, ArchiveState }

/** The part of the cluster metadata that describes the archive. A backup has it too. */
export type ArchiveMetadata = ClusterState & Pick<MetadataImage, 'topicsById'>

/** Returns the name of a partition's state. `epoch` counts how often tiering was turned off for the topic. */
export function archiveStateName(topicId: Uuid, epoch: number, partition: number): string {
  return `${ARCHIVE_ENTRY_PREFIX}${uuidToString(topicId)}.${epoch}.${partition}`
}

/**
 * Returns a state by its name, or null if the partition has neither archived nor deleted any records.
 * @throws InvalidEntryError
 */
export function archiveStateOf(metadata: ArchiveMetadata, name: string): ArchiveState | null {
  return ARCHIVE_STATES.read(metadata, name)
}

/** Like `archiveStateOf`, but also returns null for an invalid state. That proves nothing about its partition. */
export function validStateOf(metadata: ArchiveMetadata, name: string): ArchiveState | null {
  return ARCHIVE_STATES.isInvalid(metadata, name) ? null : archiveStateOf(metadata, name)
}

/** Lists the names of all states, including invalid ones and those of deleted topics whose objects still exist. */
export function archiveStateNames(metadata: ArchiveMetadata): string[] {
  return ARCHIVE_STATES.names(metadata)
}

/** Yields the valid states with their partitions. To prove coverage, also check `ARCHIVE_STATES.invalidNames`. */
export function* archiveStatesOf(metadata: ArchiveMetadata) {
  for (const name of archiveStateNames(metadata)) {
    const state = validStateOf(metadata, name)
    if (state !== null) yield { name, state, ...partitionOfState(name)! }
  }
}

/** Yields the partitions of all tiered topics, and the names of their states. */
export function* tieredPartitionsOf({ topicsById }: ArchiveMetadata) {
  for (const topic of topicsById.values()) {
    const epoch = archiveEpochOf(topic.configs)
    if (epoch === null) continue
    for (const { index } of topic.partitions)
      yield { topic, partition: index, name: archiveStateName(topic.id, epoch, index) }
  }
}

/**
 * Returns the identity of the archive that holds the cluster's records, or null if none are archived.
 * @throws InvalidEntryError if only an invalid state can have it, because null would let any bucket become the archive
 */
export function archiveIdOf(metadata: ArchiveMetadata): string | null {
  let invalidName: string | null = null
  for (const { name } of tieredPartitionsOf(metadata)) {
    if (ARCHIVE_STATES.isInvalid(metadata, name)) invalidName = name
    const archiveId = validStateOf(metadata, name)?.archiveId
    if (archiveId) return archiveId
  }
  if (invalidName !== null) throw ARCHIVE_STATES.invalidError(invalidName)
  return null
}

/** Returns the folders from which records are read, oldest first. */
export function readableFolders({ folders }: ArchiveState): ArchiveFolder[] {
  return folders.filter(({ isDraft }) => !isDraft)
}

/** Returns the folders, limited to the offsets below `endOffset`. */
export function closeFolders(folders: readonly ArchiveFolder[], endOffset: number): ArchiveFolder[] {
  return folders.map((folder) => ({
    ...folder,
    endOffset: Math.min(folder.endOffset ?? endOffset, endOffset),
  }))
}

/** Returns the ID of the cluster that wrote a folder. */
export function writerOf({ path }: ArchiveFolder): string {
  return path.slice(0, path.indexOf('/'))
}

/** Replaces a state by compare-and-swap. See `updateEntry`. */
export function updateArchiveState(
  metadata: Pick<MetadataNode, 'image' | 'submit'>,
  name: string,
  change: (state: ArchiveState | null) => ArchiveState | null,
): Promise<void> {
  return updateEntry(ARCHIVE_STATES, metadata, name, change)
}
