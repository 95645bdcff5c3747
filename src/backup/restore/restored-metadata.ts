import { DUTY_OPTIONS } from '../../base/broker-duty.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { type MetadataEvent, metadataEventCodec } from '../../broker/metadata/metadata-event.ts'
import type { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { createdPartition } from '../../broker/metadata/partition-image.ts'
import { EventBatches, visitBatch } from '../../machine/event-batches.ts'

/** The size of the batches that a broker writes to its metadata log. */
const BATCH_BYTES_MAX = 1024 * 1024
/** The secret that the brokers of a cluster share; the first that needs one makes it. */
const CLUSTER_KEY = 'cluster-key:key'

/** Applies a batch of a metadata log, from an offset on. @throws MetadataRecordError for one of a newer release */
export function applyBatch(state: MetadataState, batch: Buffer, fromOffset: number): void {
  const visitor = {
    event: (event: MetadataEvent) => void state.apply(event),
    // No transaction ever is in this log.
    eventInTransaction: () => {},
    marker: () => {},
  }
  visitBatch(batch, metadataEventCodec, visitor, fromOffset)
}

/**
 * The batches with which the metadata log of a new cluster begins: all that the old one's said, but that there are no brokers yet and each partition has
 * one replica, of this name. Topics that had more get more again when there are brokers for them, as if nobody had chosen how many.
 */
export function newMetadata(state: MetadataState, replica: ReplicaId, wallMs: number): readonly Buffer[] {
  const batches = new EventBatches(metadataEventCodec, BATCH_BYTES_MAX)
  for (const event of [...state.finalised(), ...state.checkpoint()]) {
    const renewed = renewedEvent(event, replica)
    if (renewed !== null) batches.add([renewed], wallMs)
  }
  return batches.take()
}

function renewedEvent(event: MetadataEvent, replica: ReplicaId): MetadataEvent | null {
  switch (event.kind) {
    case 'broker-registered':
      return null
    case 'configs-known': {
      const { resource, name } = event
      // A broker's own are about its machine; those of every broker have no name.
      const isOfBroker = resource === 'broker' && name !== ''
      if (isOfBroker || (resource === 'access' && name === CLUSTER_KEY)) return null
      if (resource !== 'broker') return event
      return { ...event, configs: event.configs.filter(([option]) => !(option in DUTY_OPTIONS)) }
    }
    case 'topic-known': {
      const hadMore = event.partitions.some(({ replicas }) => replicas.length > 1)
      return {
        ...event,
        hasDefaultReplication: event.hasDefaultReplication || hadMore,
        partitions: event.partitions.map((_, index) => createdPartition(index, [replica])),
      }
    }
    default:
      return event
  }
}
