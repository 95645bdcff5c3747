import type { Logger } from '../../base/logger.ts'
import { hasOtherVoters } from '../../base/marks.ts'
import type { Uuid } from '../../base/uuid.ts'
import { isDeletedName } from '../files/file-names.ts'
import { type FileSystem, replaceFile } from '../files/file-system.ts'
import type { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { formatPartitionMetadata } from './checkpoint-files.ts'

const PARTITION_METADATA_NAME = 'partition.metadata'

/** Makes the directory of a partition, with what Kafka's tools look for. Its own name is not durable yet. */
export async function makePartitionDirectory(
  fileSystem: FileSystem,
  path: string,
  topicId: Uuid,
): Promise<void> {
  await fileSystem.makeDirectory(path)
  await replaceFile(fileSystem, path, PARTITION_METADATA_NAME, Buffer.from(formatPartitionMetadata(topicId)))
}

/**
 * Handles the logs that the journal lists but whose directories are missing. An interrupted deletion is completed. A log
 * with other replicas is `recreated` empty, to be filled by its leader. The only copy of a log is `offline`: its directory
 * is not created, so that the operator can move the original back.
 */
export async function settleMissing(
  missing: ReadonlyMap<string, JournalGroup>,
  deleted: readonly string[],
  { path, fileSystem, journal, logger }: MissingFrom,
): Promise<{ recreated: string[]; offline: Set<string> }> {
  const recreated: string[] = []
  const offline = new Set<string>()
  for (const [name, group] of missing) {
    const { ref, topic, partition, topicId } = group
    const directory = `${path}/${name}`
    if (deleted.some((other) => isDeletedName(other, topic, partition))) {
      journal.append({ type: 'delete', ref })
      continue
    }
    if (!hasOtherVoters(group.marks.last(), group.replicaId)) {
      offline.add(name)
      continue
    }
    logger.error('partition directory is missing; its records will be fetched from other replicas', {
      path: directory,
    })
    await makePartitionDirectory(fileSystem, directory, topicId)
    recreated.push(name)
  }
  if (recreated.length > 0) await fileSystem.syncDirectory(path)
  return { recreated, offline }
}

interface MissingFrom {
  readonly path: string
  readonly fileSystem: FileSystem
  readonly journal: Journal
  readonly logger: Logger
}
