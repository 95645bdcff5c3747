import { uuidToString } from '../base/uuid.ts'
import { archiveStateOf, tieredPartitionsOf } from '../broker/archive/archive-state.ts'
import type { ArchiveStore } from '../broker/archive/archive-store.ts'
import { type ArchiveDamage, checkArchive } from '../broker/archive/check-archive.ts'
import type { TopicImage } from '../broker/metadata/metadata-image.ts'
import { nullIfObjectMissing } from '../storage/objects/object-store.ts'
import type { ManifestHeader } from './repository/manifest.ts'
import { partitionRefKey } from './repository/pack-file-compaction.ts'
import type { Repository } from './repository/repository.ts'
import { readMetadata } from './restore/backup-reader.ts'

/** The records that backups need from the archive of tiered storage. */
export interface ArchiveReferences {
  /** The topics that have archived records in the newest of the backups. */
  readonly topics: readonly string[]
  /** The offsets that the archive lacks, each with the newest backup that needs them. Null if it was not checked. */
  readonly damage: readonly (ArchiveDamage & { readonly backup: number })[] | null
}

/**
 * Finds the archived records that the backups refer to, and checks the headers of their objects if `archive` is
 * given. `headers` are oldest first. An offset that several backups need is checked once.
 * @throws StoreError
 */
export async function checkArchiveReferences(
  repository: Repository,
  headers: readonly ManifestHeader[],
  archive: ArchiveStore | null,
): Promise<ArchiveReferences> {
  const topics = new Set<string>()
  const damage: (ArchiveDamage & { backup: number })[] = []
  const checkedFrom = new Map<string, number>()
  for (const header of headers.toReversed()) {
    // A prune may have deleted the backup meanwhile.
    const [backup] = (await repository.read([header]).catch(nullIfObjectMissing)) ?? []
    const metadata = backup && (await readMetadata(repository.store, backup).catch(nullIfObjectMissing))
    if (!backup || !metadata) continue
    const localStarts = new Map(backup.partitions.map((entry) => [partitionRefKey(entry), entry.startOffset]))
    const keyOf = ({ id }: TopicImage, partition: number) =>
      partitionRefKey({ topicId: uuidToString(id), partition })
    const endOffsets = new Map<string, number>()
    for (const { topic, partition, name } of tieredPartitionsOf(metadata)) {
      const state = archiveStateOf(metadata, name)
      if (!state?.archiveId) continue
      if (header === headers.at(-1)) topics.add(topic.name)
      const localStart = localStarts.get(keyOf(topic, partition)) ?? 0
      endOffsets.set(keyOf(topic, partition), Math.min(localStart, checkedFrom.get(name) ?? localStart))
      checkedFrom.set(name, state.startOffset)
    }
    if (archive === null) break
    const endOffsetOf = (topic: TopicImage, partition: number) =>
      endOffsets.get(keyOf(topic, partition)) ?? null
    for await (const range of checkArchive(archive, metadata, { endOffsetOf }))
      damage.push({ ...range, backup: header.sequence })
  }
  return { topics: [...topics], damage: archive && damage }
}
