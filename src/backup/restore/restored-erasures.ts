import { uuidFromString } from '../../base/uuid.ts'
import { type ErasureDefinition, erasureConfigs, erasuresOf } from '../../broker/erasure/stored-erasure.ts'
import { ERASURE_ENTRY_PREFIX } from '../../broker/metadata/erasures.ts'
import type { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { archiveEpochOf } from '../../broker/options/tiered-configs.ts'
import type { Erasure } from '../../model/broker/erasure.ts'
import type { BackupManifest } from '../repository/manifest.ts'
import { partitionRefKey } from '../repository/pack-file-compaction.ts'

/** The owner of the requests that a restore adds. */
const RESTORE_OWNER = 'restore'

/**
 * Adapts the erasure requests in restored metadata. The new cluster reuses the offsets after the backup, so no request may
 * reach beyond it. A restore does not change the archive, so each of the `stored` requests that covers a tiered topic
 * becomes an open request.
 */
export function restoreErasures(
  state: MetadataState,
  backup: BackupManifest,
  stored: readonly Erasure[],
): void {
  const ends = new Map(backup.partitions.map((entry) => [partitionRefKey(entry), entry.endOffset]))
  const put = (definition: ErasureDefinition, owner: string): void => {
    const topics = definition.topics.map((topic) => ({
      ...topic,
      endOffsets: topic.endOffsets.map((end, partition) =>
        Math.min(end, ends.get(partitionRefKey({ topicId: topic.id, partition })) ?? 0),
      ),
    }))
    const name = ERASURE_ENTRY_PREFIX + definition.id
    const marks = [...(state.clusterState.get(name) ?? [])].filter(([config]) => !/^\d+$/.test(config))
    const configs = [...new Map([...marks, ...erasureConfigs({ ...definition, topics }, owner)])]
    state.apply({ kind: 'configs-checkpoint', resource: 'cluster', name, configs })
  }
  for (const { owner, areTombstonesWritten, completion, ...definition } of erasuresOf(state))
    put(definition, owner)
  for (const erasure of stored) {
    const topics = erasure.topics.filter(({ id }) => {
      const topic = state.topicsById.get(uuidFromString(id)!)
      return topic !== undefined && archiveEpochOf(topic.configs) !== null
    })
    if (topics.length > 0 && !state.clusterState.has(ERASURE_ENTRY_PREFIX + erasure.id))
      put({ ...erasure, topics, disks: [] }, RESTORE_OWNER)
  }
}
