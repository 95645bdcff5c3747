import { visitBatch } from '../../machine/event-batches.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { isUnreadable } from '../../storage/files/storage-error.ts'
import { metadataEventCodec } from '../metadata/metadata-event.ts'
import type { Partition } from '../partition/partition.ts'
import type { Member } from './joining.ts'

/**
 * The brokers that the copy of the metadata log here names, committed or not: whoever starts looks for the others there, before it
 * can know what is committed.
 */
export async function knownBrokers({ log }: Partition): Promise<Member[]> {
  const members = new Map<number, Member>()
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
      visitBatch(batch, metadataEventCodec, visitor)
    })
  } catch (error) {
    // A damaged log is repaired only after the leader has been found.
    if (log.damage === null || !isUnreadable(error)) throw error
  }
  return [...members.values()]
}
