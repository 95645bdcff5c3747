import { DUTY_OPTIONS } from '../../base/broker-duty.ts'
import { parseOption } from '../../base/options.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { uuidFromString } from '../../base/uuid.ts'
import { METADATA_TOPIC } from '../../broker/metadata/internal-topics.ts'
import { type MetadataEvent, metadataEventCodec } from '../../broker/metadata/metadata-event.ts'
import type { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { createdPartition } from '../../broker/metadata/partition-image.ts'
import { CLUSTER_KEY_ENTRY } from '../../broker/metadata/redacted-metadata.ts'
import { ReleaseTooOldError } from '../../broker/metadata/release-too-old-error.ts'
import { topicNameFault } from '../../broker/metadata/topic-name.ts'
import { isTopicOption } from '../../broker/options/explained-option.ts'
import { topicOptions } from '../../broker/options/topic-options.ts'
import { EventBatches, visitBatch } from '../../machine/event-batches.ts'
import { batchIsCompressed, checkBatchCrc } from '../../protocol/record-batch.ts'
import type { BackedPartition } from '../repository/manifest.ts'
import { printable, StoreError } from '../store/object-store.ts'

/** The size of the batches that a broker writes to its metadata log. */
const BATCH_BYTES_MAX = 1024 * 1024

/**
 * Applies a batch of a backed-up metadata log, from an offset on.
 * @throws StoreError `refused` for a record of a newer release, `damaged` for any other that cannot be applied
 */
export function applyBatch(state: MetadataState, batch: Buffer, fromOffset: number): void {
  const visitor = {
    event: (event: MetadataEvent) => void state.apply(event),
    // No transaction ever is in this log.
    eventInTransaction: () => {},
    marker: () => {},
  }
  if (!checkBatchCrc(batch, 0) || batchIsCompressed(batch, 0)) throw damaged('a record batch is invalid')
  try {
    visitBatch(batch, metadataEventCodec, visitor, fromOffset)
  } catch (error) {
    if (error instanceof ReleaseTooOldError) throw new StoreError('refused', printable(error.message))
    // The records are untrusted input, so even a failed assertion is the backup's fault.
    throw damaged('a record is invalid', error)
  }
}

/**
 * Validates the parts of backed-up metadata that become paths and log settings, in the restore or later in the broker.
 * @throws StoreError `damaged`
 */
export function checkMetadata(state: MetadataState, partitions: readonly BackedPartition[]): void {
  for (const { name, configs } of state.topicsById.values()) {
    if (topicNameFault(name) !== null || name === METADATA_TOPIC) throw damaged('a topic name is invalid')
    for (const [option, text] of configs)
      if (isTopicOption(option) && 'fault' in parseOption(option, topicOptions[option], text))
        throw damaged(`topic ${name} has an invalid ${option}`)
  }
  for (const { topic, topicId } of partitions) {
    const { name = topic } = state.topicsById.get(uuidFromString(topicId)!) ?? {}
    if (name !== topic) throw damaged(`topic ${name} is named ${topic} in the manifest`)
  }
}

function damaged(reason: string, cause?: unknown): StoreError {
  return new StoreError('damaged', `the cluster metadata in the backup is corrupt: ${reason}`, { cause })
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
      // The new cluster generates its own cluster key.
      if (isOfBroker || (resource === 'access' && name === CLUSTER_KEY_ENTRY)) return null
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
