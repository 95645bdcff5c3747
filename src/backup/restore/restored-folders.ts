import { uuidToString } from '../../base/uuid.ts'
import { archiveStateOf, closeFolders, tieredPartitionsOf } from '../../broker/archive/archive-state.ts'
import { entryConfigs } from '../../broker/metadata/cluster-entry.ts'
import type { MetadataState } from '../../broker/metadata/metadata-image.ts'
import type { BackupManifest } from '../repository/manifest.ts'
import { partitionRefKey } from '../repository/pack-file-compaction.ts'

/**
 * Ends the archive's folders in restored metadata where the restored local logs start. The original cluster may have
 * continued them with records that the restored one never had.
 */
export function closeRestoredFolders(metadata: MetadataState, { partitions }: BackupManifest): void {
  const localStarts = new Map(partitions.map((entry) => [partitionRefKey(entry), entry.startOffset]))
  for (const { topic, partition, name } of [...tieredPartitionsOf(metadata)]) {
    const state = archiveStateOf(metadata, name)
    if (state === null) continue
    const localStart = localStarts.get(partitionRefKey({ topicId: uuidToString(topic.id), partition })) ?? 0
    const configs = entryConfigs({
      ...state,
      localStartMax: localStart,
      folders: closeFolders(state.folders, localStart),
    })
    metadata.apply({ kind: 'configs-checkpoint', resource: 'cluster', name, configs })
  }
}
