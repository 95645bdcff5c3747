import { batchBytes } from '../../protocol/record-batch.ts'
import { visitEventBatch } from '../../state-machine/event-batcher.ts'
import { isCorruptOrUnreadable } from '../../storage/files/storage-error.ts'
import { metadataEventCodec } from '../metadata/metadata-event.ts'
import type { Partition } from '../partition/partition.ts'
import type { PeerBroker } from './cluster-join.ts'

/**
 * Reads the brokers and their peer addresses from the local metadata log, including uncommitted records. A
 * starting broker must contact its peers before it can know the commit offset.
 */
export async function readStoredPeerAddresses({ log }: Partition): Promise<PeerBroker[]> {
  const members = new Map<number, PeerBroker>()
  const visitor = {
    event: (event: ReturnType<typeof metadataEventCodec.decode>) => {
      if (event?.kind === 'broker-unregistered') members.delete(event.brokerId)
      if (event?.kind !== 'broker-registered') return
      const { id, peerAddress } = event.broker
      if (peerAddress !== null) members.set(id, { id, ...peerAddress })
    },
    eventInTransaction: () => {},
    marker: () => {},
  }
  try {
    await log.forEachBatchFrom(log.startOffset, (buffer, position) => {
      const batch = buffer.subarray(position, position + batchBytes(buffer, position))
      visitEventBatch(batch, metadataEventCodec, visitor)
    })
  } catch (error) {
    // A damaged log is repaired only after the leader has been found.
    if (log.damage === null || !isCorruptOrUnreadable(error)) throw error
  }
  return [...members.values()]
}
