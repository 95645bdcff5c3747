import { tryOrNull } from '../../base/errors.ts'
import { parseOption } from '../../base/options.ts'
import { uuidFromString } from '../../base/uuid.ts'
import { BACKUPS_ENTRY } from '../../broker/metadata/backups-entry.ts'
import { LINEAGE } from '../../broker/metadata/cluster-lineage.ts'
import { ERASURES } from '../../broker/metadata/erasure-entry.ts'
import { METADATA_TOPIC } from '../../broker/metadata/internal-topics.ts'
import { metadataEventCodec } from '../../broker/metadata/metadata-codec.ts'
import type { MetadataEvent } from '../../broker/metadata/metadata-event.ts'
import type { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { ReleaseTooOldError } from '../../broker/metadata/metadata-record-error.ts'
import { createPartitionImage } from '../../broker/metadata/partition-image.ts'
import { CLUSTER_KEY_ENTRY } from '../../broker/metadata/redacted-metadata.ts'
import { WRITE_FENCE_ENTRY } from '../../broker/metadata/write-fence.ts'
import { isTopicOption } from '../../broker/options/resolved-option.ts'
import { topicOptions } from '../../broker/options/topic-options.ts'
import { BROKER_LIST_OPTIONS } from '../../model/broker/broker-state.ts'
import type { Link } from '../../model/broker/link.ts'
import { validateTopicName } from '../../model/formats/topic-name.ts'
import { batchIsCompressed, isBatchCrcValid } from '../../protocol/record-batch.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import { EventBatcher } from '../../state-machine/event-batcher.ts'
import { visitEventBatch } from '../../state-machine/log-replay.ts'
import { StoreError, sanitizeForTerminal } from '../../storage/objects/object-store.ts'
import type { ManifestPartition } from '../repository/manifest.ts'

/** The size of the batches that a broker writes to its metadata log. */
const BATCH_BYTES_MAX = 1024 * 1024

/**
 * Applies a batch of a backed-up metadata log to `state`, skipping records before `fromOffset`.
 * @throws StoreError `rejected` for a record of a newer release, `corrupt` for any other record that cannot
 * be applied
 */
export function applyMetadataBatch(state: MetadataState, batch: Buffer, fromOffset: number): void {
  const visitor = {
    apply: (event: MetadataEvent) => void state.apply(event),
  }
  if (!isBatchCrcValid(batch, 0) || batchIsCompressed(batch, 0))
    throw corruptMetadataError('a record batch is invalid')
  try {
    visitEventBatch(batch, metadataEventCodec, visitor, fromOffset)
  } catch (error) {
    if (error instanceof ReleaseTooOldError)
      throw new StoreError('rejected', sanitizeForTerminal(error.message))
    // The records are untrusted input, so even a failed assertion means that the backup is corrupt.
    throw corruptMetadataError('a record is invalid', error)
  }
}

/**
 * Validates the parts of backed-up metadata that become paths and log settings, in the restore or later in
 * the broker.
 * @throws StoreError `corrupt`
 */
export function validateRestoredMetadata(
  state: MetadataState,
  partitions: readonly ManifestPartition[],
): void {
  // A restore must limit each request to the backup's offsets, and a backup must know which ones are open. An invalid
  // archive state is kept instead: it affects only its partition, and the restored cluster reports it.
  for (const type of [ERASURES, LINEAGE])
    for (const name of type.invalidNames(state)) throw corruptMetadataError(type.invalidError(name).message)
  for (const { name, configs } of state.topicsById.values()) {
    if (validateTopicName(name) !== null || name === METADATA_TOPIC)
      throw corruptMetadataError('a topic name is invalid')
    for (const [option, text] of configs)
      if (isTopicOption(option) && 'error' in parseOption(option, topicOptions[option], text))
        throw corruptMetadataError(`topic ${name} has an invalid ${option}`)
  }
  for (const { topic, topicId } of partitions) {
    const { name = topic } = state.topicsById.get(uuidFromString(topicId)!) ?? {}
    if (name !== topic) throw corruptMetadataError(`topic ${name} is named ${topic} in the manifest`)
  }
}

function corruptMetadataError(reason: string, cause?: unknown): StoreError {
  return new StoreError('corrupt', `the cluster metadata in the backup is corrupt: ${reason}`, { cause })
}

/**
 * Returns the initial batches of a restored cluster's metadata log: the old metadata without brokers, and
 * with `replica` as the only replica of each partition. Topics that were replicated switch to the default
 * replication factor, so they regain replicas as brokers join.
 */
export function encodeRestoredMetadata(
  state: MetadataState,
  replica: ReplicaId,
  wallMs: number,
): readonly Buffer[] {
  const batches = new EventBatcher(metadataEventCodec, BATCH_BYTES_MAX)
  for (const event of [...state.checkpointFeatures(), ...state.checkpoint()]) {
    const adapted = adaptToNewCluster(event, replica)
    if (adapted !== null) batches.add([adapted], wallMs)
  }
  return batches.drain()
}

function adaptToNewCluster(event: MetadataEvent, replica: ReplicaId): MetadataEvent | null {
  switch (event.kind) {
    case 'broker-registered':
      return null
    case 'configs-checkpoint': {
      const { resource, name } = event
      // Per-broker configs are specific to the old host. Cluster-wide broker defaults have an empty name.
      const isPerBroker = resource === 'broker' && name !== ''
      // The new cluster generates its own cluster key.
      if (isPerBroker || (resource === 'access' && name === CLUSTER_KEY_ENTRY)) return null
      // A session may have ended after the backup.
      if (resource === 'access' && name.startsWith('session:')) return null
      if (resource === 'cluster' && name === WRITE_FENCE_ENTRY) return null
      // The old cluster's repositories receive none of the new cluster's writes.
      if (resource === 'cluster' && name === BACKUPS_ENTRY) return null
      if (resource === 'link')
        return { ...event, configs: event.configs.map(([key, json]) => [key, pauseLink(json)]) }
      if (resource !== 'broker') return event
      return { ...event, configs: event.configs.filter(([option]) => !BROKER_LIST_OPTIONS.includes(option)) }
    }
    case 'topic-checkpoint': {
      const wasReplicated = event.partitions.some(({ replicas }) => replicas.length > 1)
      return {
        ...event,
        hasDefaultReplication: event.hasDefaultReplication || wasReplicated,
        partitions: event.partitions.map((_, index) => createPartitionImage(index, [replica])),
      }
    }
    default:
      return event
  }
}

/** Pauses a stored link, so that a restore for a drill does not start to read the link's source. */
function pauseLink(definition: string): string {
  const link = tryOrNull(() => JSON.parse(definition) as Link)
  if (link === null) throw corruptMetadataError('a link is invalid')
  return link.isPaused ? definition : JSON.stringify({ ...link, isPaused: true, pausedByRestore: true })
}
