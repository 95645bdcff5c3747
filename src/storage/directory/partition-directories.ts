import type { Logger } from '../../base/logger.ts'
import { hasOtherVoters } from '../../base/marks.ts'
import type { Uuid } from '../../base/uuid.ts'
import { isDeletedName } from '../files/file-names.ts'
import { type FileSystem, replaceFile } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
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
 * Settles what became of logs that the journal knows and whose directories are not there. A deletion that a crash has ended is noted. One
 * that other replicas have too is made again, empty: it is opened as damaged, and filled by its leader. Returns the names of those.
 * @throws StorageError `corrupt` for one that was the only copy
 */
export async function settleMissing(
  missing: ReadonlyMap<string, JournalGroup>,
  deleted: readonly string[],
  { path, fileSystem, journal, logger }: MissingFrom,
): Promise<string[]> {
  const remade: string[] = []
  for (const [name, group] of missing) {
    const { ref, topic, partition, topicId } = group
    const directory = `${path}/${name}`
    if (deleted.some((other) => isDeletedName(other, topic, partition))) {
      journal.append({ type: 'delete', ref })
      continue
    }
    if (!hasOtherVoters(group.marks.last(), group.replicaId))
      throw new StorageError(
        'corrupt',
        directory,
        'the partition is listed in the journal (Raft state file), but its directory is missing',
      )
    logger.error('partition directory is missing; its records will be fetched from other replicas', {
      path: directory,
    })
    await makePartitionDirectory(fileSystem, directory, topicId)
    remade.push(name)
  }
  if (remade.length > 0) await fileSystem.syncDirectory(path)
  return remade
}

interface MissingFrom {
  readonly path: string
  readonly fileSystem: FileSystem
  readonly journal: Journal
  readonly logger: Logger
}
