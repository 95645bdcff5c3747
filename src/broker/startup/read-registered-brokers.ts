import { batchBytes } from '../../protocol/record-batch.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import { visitEventBatch } from '../../state-machine/event-batcher.ts'
import { type FileSystem, readFileIfExists } from '../../storage/files/file-system.ts'
import type { BrokerImage } from '../metadata/broker-image.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import { metadataEventCodec } from '../metadata/metadata-event.ts'

/**
 * Returns the brokers that are registered in the metadata log of a data directory. Reads the segment files
 * directly, because opening the log without a Raft journal would import it as a foreign log.
 */
export async function readRegisteredBrokers(
  fileSystem: FileSystem,
  dataDirectory: string,
): Promise<ReadonlyMap<number, BrokerImage>> {
  const brokers = new Map<number, BrokerImage>()
  const visitor = {
    event: (event: ReturnType<typeof metadataEventCodec.decode>) => {
      if (event?.kind === 'broker-registered') brokers.set(event.broker.id, event.broker)
      if (event?.kind === 'broker-unregistered') brokers.delete(event.brokerId)
    },
    eventInTransaction: () => {},
    marker: () => {},
  }
  const path = `${dataDirectory}/${METADATA_TOPIC}-0`
  for (const name of (await fileSystem.list(path)).filter((fileName) => fileName.endsWith('.log')).sort()) {
    const bytes = (await readFileIfExists(fileSystem, `${path}/${name}`))!
    const range = { from: Number.parseInt(name, 10), to: Number.MAX_SAFE_INTEGER, epoch: null }
    const end = findValidBatchPrefix(bytes, 0, bytes.length, range).position
    for (let position = 0; position < end; position += batchBytes(bytes, position))
      visitEventBatch(
        bytes.subarray(position, position + batchBytes(bytes, position)),
        metadataEventCodec,
        visitor,
      )
  }
  return brokers
}
