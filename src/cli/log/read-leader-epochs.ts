import { METADATA_TOPIC } from '../../broker/metadata/internal-topics.ts'
import { ReportedLeaderEpochs } from '../../broker/metadata/reported-leader-epochs.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { partitionName } from '../../storage/files/file-names.ts'
import { type FileSystem, withFile } from '../../storage/files/file-system.ts'
import { dumpBatches } from '../../storage/inspection/batch-dump.ts'

/**
 * Reads the partitions' leader epochs from the intact batches of the metadata log in a data directory.
 * @throws StorageError if a file cannot be read
 */
export async function readLeaderEpochs(
  fileSystem: FileSystem,
  directory: string,
): Promise<ReportedLeaderEpochs> {
  const epochs = new ReportedLeaderEpochs()
  const path = `${directory}/${partitionName(METADATA_TOPIC, 0)}`
  const names = (await fileSystem.stat(path)) === null ? [] : await fileSystem.list(path)
  for (const name of names.filter((fileName) => fileName.endsWith('.log'))) {
    await withFile(fileSystem, `${path}/${name}`, 'read', async (file) => {
      for await (const { buffer, position, isValid } of dumpBatches(file))
        if (isValid) epochs.add(buffer.subarray(position, position + batchBytes(buffer, position)))
    })
  }
  return epochs
}
