import { METADATA_TOPIC } from '../broker/metadata/internal-topics.ts'
import type { SnapshotPartition } from '../model/broker/cluster-snapshot.ts'
import type { BackupDraft } from './backup-draft.ts'
import { type ClusterSource, PartitionReadError } from './cluster-source.ts'
import { lastChecksumOf } from './repository/batch-ranges.ts'
import type { ManifestPartition } from './repository/manifest.ts'

/**
 * Detects a cluster that was rolled back to a copy of its disks. It then issues the same offsets and leader
 * epochs again, so only the content shows the difference. Every start writes to the metadata log, so one
 * fetch suffices unless that log was trimmed since the last backup.
 */
export async function wasRolledBack(
  source: ClusterSource,
  draft: BackupDraft,
  partitions: readonly SnapshotPartition[],
): Promise<boolean> {
  const metadata = partitions.find(({ topic }) => topic === METADATA_TOPIC)
  if (metadata === undefined) return false
  const result = await compareLastBatch(source, metadata, draft.get(metadata))
  if (result !== 'unknown') return result === 'different'
  for (const partition of partitions.filter(({ isCompacted }) => !isCompacted))
    if ((await compareLastBatch(source, partition, draft.get(partition))) === 'different') return true
  return false
}

/** Compares a partition's last stored batch with the batch that its leader has at that offset. */
async function compareLastBatch(
  source: ClusterSource,
  partition: SnapshotPartition,
  stored: ManifestPartition | undefined,
): Promise<'equal' | 'different' | 'unknown'> {
  if (stored === undefined || stored.checksum !== null) return 'unknown'
  const { endOffset, lastChecksum } = stored
  if (endOffset > partition.endOffset) return 'different'
  if (endOffset <= partition.startOffset || lastChecksum === 0) return 'unknown'
  try {
    for await (const { bytes, release } of source.read({ ...partition, endOffset }, endOffset - 1, 0)) {
      const checksum = lastChecksumOf(bytes)
      release?.()
      if (checksum === lastChecksum) return 'equal'
    }
    return 'different'
  } catch (error) {
    if (!(error instanceof PartitionReadError)) throw error
    return 'unknown'
  }
}
