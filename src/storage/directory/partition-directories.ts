import type { Uuid } from '../../base/uuid.ts'
import { hasOtherVoters } from '../../raft/model/term-marks.ts'
import { isDeletedPartitionName, PARTITION_METADATA_NAME } from '../files/file-names.ts'
import { type FileSystem, replaceFileAtomically } from '../files/file-system.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import type { LogContext } from '../log/log-context.ts'
import { removeHeldEntries } from '../wal/held-entries.ts'
import { formatPartitionMetadata } from './checkpoint-files.ts'

/**
 * Creates a partition directory with Kafka's `partition.metadata` file. The caller must fsync the parent
 * directory.
 */
export async function createPartitionDirectory(
  fileSystem: FileSystem,
  path: string,
  topicId: Uuid,
  partition: number,
): Promise<void> {
  await fileSystem.makeDirectory(path)
  const content = Buffer.from(formatPartitionMetadata(topicId, partition))
  await replaceFileAtomically(fileSystem, path, PARTITION_METADATA_NAME, content)
}

/**
 * Handles the partitions that the Raft journal lists but whose directories are missing. An interrupted
 * deletion is completed. A partition with other replicas is `recreated` empty, to catch up from its leader.
 * Any other partition goes `offline`: its directory is not created, so that the operator can move the
 * original back.
 */
export async function handleMissingPartitions(
  { fileSystem, journal, logger }: LogContext,
  path: string,
  missing: ReadonlyMap<string, JournalGroup>,
  deleted: readonly string[],
  mayRecreate: boolean,
): Promise<{ recreated: string[]; offline: Set<string> }> {
  const recreated: string[] = []
  const offline = new Set<string>()
  for (const [name, group] of missing) {
    const { ref, topic, partition, topicId } = group
    const directory = `${path}/${name}`
    if (deleted.some((deletedName) => isDeletedPartitionName(deletedName, topic, partition))) {
      await removeHeldEntries(fileSystem, path, ref)
      journal.append({ type: 'delete', ref })
      continue
    }
    if (!mayRecreate || !hasOtherVoters(group.marks.last(), group.replicaId)) {
      offline.add(name)
      continue
    }
    logger.error('partition directory is missing; its records will be fetched from other replicas', {
      path: directory,
    })
    await createPartitionDirectory(fileSystem, directory, topicId, partition)
    recreated.push(name)
  }
  if (recreated.length > 0) await fileSystem.syncDirectory(path)
  return { recreated, offline }
}
