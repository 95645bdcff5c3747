import { visitBatch } from '../../machine/event-batches.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { wholeBatchesIn } from '../../protocol/record-batch-run.ts'
import { type FileSystem, readWhole } from '../../storage/files/file-system.ts'
import type { BrokerImage } from '../metadata/broker-image.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import { metadataEventCodec } from '../metadata/metadata-event.ts'

/**
 * Returns the brokers that are registered in the metadata log of a data directory. Reads the segment files directly,
 * because opening the log without a journal would import it.
 */
export async function storedBrokers(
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
  for (const name of (await fileSystem.list(path)).filter((one) => one.endsWith('.log')).sort()) {
    const bytes = (await readWhole(fileSystem, `${path}/${name}`))!
    const range = { from: Number.parseInt(name, 10), to: Number.MAX_SAFE_INTEGER, epoch: null }
    const end = wholeBatchesIn(bytes, 0, bytes.length, range).position
    for (let at = 0; at < end; at += batchBytes(bytes, at))
      visitBatch(bytes.subarray(at, at + batchBytes(bytes, at)), metadataEventCodec, visitor)
  }
  return brokers
}
