import { uuidToString } from '../base/uuid.ts'
import { nullIfDamaged, readHeader } from '../broker/archive/archive-object.ts'
import { type ArchiveState, archiveStateOf, tieredPartitionsOf } from '../broker/archive/archive-state.ts'
import type { ArchiveStore } from '../broker/archive/archive-store.ts'
import { type ArchiveDamage, checkArchive } from '../broker/archive/check-archive.ts'
import { PartitionIndex } from '../broker/archive/partition-index.ts'
import type { TopicImage } from '../broker/metadata/metadata-image.ts'
import { nullIfObjectMissing } from '../storage/objects/object-store.ts'
import type { ManifestHeader } from './repository/manifest.ts'
import { partitionRefKey } from './repository/pack-file-compaction.ts'
import type { Repository } from './repository/repository.ts'
import { readMetadata } from './restore/backup-reader.ts'

/** The cause of the damage that `isArchiveRewritten` finds. */
export const REWRITTEN = 'the archive has other records at these offsets, as after a rollback of the archive'

/** The records that backups need from the archive of tiered storage. */
export interface ArchiveReferences {
  /** The topics that have archived records in the newest of the backups. */
  readonly topics: readonly string[]
  /** The offsets that the archive lacks, each with the newest backup that needs them. Null if it was not checked. */
  readonly damage: readonly (ArchiveDamage & { readonly backup: number })[] | null
}

/**
 * Finds the archived records that the backups refer to, and checks the headers of their objects if `archive` is
 * given. `headers` are oldest first. Damage that affects several backups is listed once.
 * @throws StoreError
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export async function checkArchiveReferences(
  repository: Repository,
  headers: readonly ManifestHeader[],
  archive: ArchiveStore | null,
): Promise<ArchiveReferences> {
  const topics = new Set<string>()
  const damage: (ArchiveDamage & { backup: number })[] = []
  const add = ({ sequence }: ManifestHeader, range: ArchiveDamage): void => {
    if (!damage.some((listed) => includes(listed, range))) damage.push({ ...range, backup: sequence })
  }
  // By the path of the newest folder, because another folder can have other objects for the same offsets.
  const checked = new Map<string | undefined, { from: number; to: number }>()
  const indexes = new Map<string, PartitionIndex>()
  for (const header of headers.toReversed()) {
    // A prune may have deleted the backup meanwhile.
    const [backup] = (await repository.read([header]).catch(nullIfObjectMissing)) ?? []
    const metadata = backup && (await readMetadata(repository.store, backup).catch(nullIfObjectMissing))
    if (!backup || !metadata) continue
    const entries = new Map(backup.partitions.map((entry) => [partitionRefKey(entry), entry]))
    const keyOf = ({ id }: TopicImage, partition: number) =>
      partitionRefKey({ topicId: uuidToString(id), partition })
    const endOffsets = new Map<string, number>()
    for (const { topic, partition, name } of tieredPartitionsOf(metadata)) {
      const state = archiveStateOf(metadata, name)
      if (!state?.archiveId) continue
      if (header === headers.at(-1)) topics.add(topic.name)
      const localStart = entries.get(keyOf(topic, partition))?.startOffset ?? 0
      if (archive !== null && state.lastVerified !== undefined && state.startOffset < localStart) {
        const folders = JSON.stringify(state.folders)
        if (!indexes.has(folders))
          indexes.set(folders, await PartitionIndex.load(archive, { ...state, startOffset: 0 }, partition))
        const offsets = { startOffset: state.startOffset, endOffset: localStart }
        if (await isArchiveRewritten(indexes.get(folders)!, state))
          add(header, { kind: 'missing', topic: topic.name, partition, ...offsets, message: REWRITTEN })
      }
      const path = state.folders.at(-1)?.path
      const newer = checked.get(path)
      const isChecked = newer !== undefined && localStart <= newer.to
      endOffsets.set(keyOf(topic, partition), isChecked ? Math.min(localStart, newer.from) : localStart)
      if (path !== undefined) checked.set(path, { from: state.startOffset, to: localStart })
    }
    if (archive === null) break
    const endOffsetOf = (topic: TopicImage, partition: number) =>
      endOffsets.get(keyOf(topic, partition)) ?? null
    for await (const range of checkArchive(archive, metadata, { endOffsetOf })) add(header, range)
  }
  return { topics: [...topics], damage: archive && damage }
}

/**
 * Resolves to whether another object has taken the place of the last one that a backup refers to. The first such object is
 * unknown, so none of the partition's objects can be trusted. A missing or corrupt object is left to the other checks.
 * @throws StoreError
 */
export async function isArchiveRewritten(
  index: PartitionIndex,
  { lastVerified }: ArchiveState,
): Promise<boolean> {
  if (lastVerified === undefined) return false
  const object = index.findObject(lastVerified.endOffset - 1)
  const header = object && (await readHeader(index.store, object).catch(nullIfDamaged))
  return (
    header !== null &&
    header.endOffset >= lastVerified.endOffset &&
    header.timestampMs !== lastVerified.timestampMs
  )
}

function includes(outer: ArchiveDamage, inner: ArchiveDamage): boolean {
  const isSamePlace =
    outer.message === inner.message && outer.topic === inner.topic && outer.partition === inner.partition
  return isSamePlace && outer.startOffset <= inner.startOffset && inner.endOffset <= outer.endOffset
}
