import { METADATA_TOPIC } from '../src/broker/metadata/internal-topics.ts'
import { ReportedEpochs } from '../src/broker/metadata/reported-epochs.ts'
import { batchBytes } from '../src/protocol/record-batch.ts'
import { partitionName } from '../src/storage/files/file-names.ts'
import type { FileSystem } from '../src/storage/files/file-system.ts'
import { batchesOf } from '../src/storage/inspection/batch-dump.ts'

/** The leader epochs of partitions by the copy of the metadata in a data directory, as far as that is whole. @throws StorageError */
export async function reportedEpochsIn(fileSystem: FileSystem, directory: string): Promise<ReportedEpochs> {
  const epochs = new ReportedEpochs()
  const path = `${directory}/${partitionName(METADATA_TOPIC, 0)}`
  const names = (await fileSystem.stat(path)) === null ? [] : await fileSystem.list(path)
  for (const name of names.filter((one) => one.endsWith('.log'))) {
    const file = await fileSystem.open(`${path}/${name}`, 'read')
    try {
      for await (const { buffer, position, isValid } of batchesOf(file))
        if (isValid) epochs.add(buffer.subarray(position, position + batchBytes(buffer, position)))
    } finally {
      await file.close()
    }
  }
  return epochs
}
