import { rethrowAssertion } from '../../base/assert.ts'
import type { Timer } from '../../base/environment.ts'
import { errorFields, type Logger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { FIRST_GENERATION, type ReplicaId, replicaIdOf } from '../../raft/model/replica-id.ts'
import { ClockFile } from '../../storage/directory/clock-file.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import { isCorruptOrUnreadable, StorageError } from '../../storage/files/storage-error.ts'
import { readUnsafeRecoveries } from '../../storage/inspection/unsafe-recovery-history.ts'
import type { Log } from '../../storage/log/log.ts'
import { PeerControllerClient } from '../cluster/peer-controller-client.ts'
import type { BrokerImage } from '../metadata/broker-image.ts'
import { decodeMetadataBatches } from '../metadata/decode-metadata-batches.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import {
  KAFKA_METADATA_TOPIC,
  METADATA_TOPIC,
  METADATA_TOPIC_ID,
  OFFSETS_TOPIC,
} from '../metadata/internal-topics.ts'
import type { DiscoveredTopic } from '../metadata/metadata-command.ts'
import { applyConfigChanges } from '../metadata/metadata-image.ts'
import { MetadataNode } from '../metadata/metadata-node.ts'
import { checkProtections, PROTECTIONS_ENTRY } from '../options/protections.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import { LeaderlessRepair } from '../partition/leaderless-repair.ts'
import { isDamagedSoleReplica } from '../partition/replica.ts'
import { StateMachinePartition } from '../partition/state-machine-partition.ts'
import type { BrokerComponents, ResolvedSettings } from './broker-components.ts'

/**
 * The segment size of the metadata log. It bounds how much obsolete data remains after each periodic
 * snapshot.
 */
const SEGMENT_BYTES = 64 * 1024

const LEVEL_RETRY_MS = 10_000

const LOG_CONFIG = {
  requiresKeys: false,
  decompressesBatches: false,
  isCompacted: false,
  hasDeletePolicy: false,
  retentionMs: -1,
  retentionBytes: -1,
  segmentBytesMax: SEGMENT_BYTES,
  durability: 'fsync',
  minInsyncReplicas: 1,
} as const satisfies Partial<TopicConfig>

/**
 * Thrown after the files of the metadata log were repaired during startup. The caller must start the broker
 * again, because that log cannot be reopened by itself.
 */
export class MetadataLogRepairedError extends Error {
  override readonly name = 'MetadataLogRepairedError'
}

/**
 * Opens the metadata log, an ordinary partition that is hidden from clients, and registers this broker in the
 * cluster.
 */
export async function openMetadata(
  settings: ResolvedSettings,
  components: Pick<BrokerComponents, 'directory' | 'registry' | 'member' | 'identity'>,
  defaults: TopicConfig,
): Promise<MetadataNode> {
  const { options, environment, clock } = settings
  const { directory, registry, member } = components
  const { clusterId, directoryId, ignoresCase } = directory
  const { hasJoined } = components.identity
  const self = localReplicaId(directory)
  await verifyMetadataLog(directory)
  const partition = await registry.openPrivate({
    name: METADATA_TOPIC,
    id: METADATA_TOPIC_ID,
    replicas: [{ index: 0, self, voters: hasJoined ? null : [self], isPreferred: !hasJoined }],
    internal: true,
    config: { ...defaults, ...LOG_CONFIG },
  })
  const controllerClient =
    member && new PeerControllerClient(member.peers, environment, partition.replica.consensus)
  const incarnation = member?.peers.context.identity.incarnation
  const getTerm = () => partition.replica.leaderEpoch
  const hasReplicas = [...directory.logs.values()].some((log) => log !== partition.log && wasRegistered(log))
  const storedLevel = hasReplicas ? directory.featureLevel : undefined
  const local = { clusterId, directoryId, ignoresCase, storedLevel, incarnation, getTerm }
  const metadata = new MetadataNode({ ...settings, ...local, controllerClient })
  // If the disk fails while startup is waiting for other brokers, stop waiting and fail.
  directory.health.onFailure(() => metadata.close())
  try {
    // A single broker leads the log and loads the image immediately. Other brokers receive the image from
    // the leader.
    if (partition.replica.isReadyLeader)
      await metadata.becomeController(new StateMachinePartition(partition, registry))
    if (controllerClient !== null) {
      const { brokers, protections } = await readStoredMetadata(partition.log)
      // Without its security settings, the broker may never reach a controller and load the image.
      checkProtections(options, protections)
      await member!.discoverPeers(brokers)
      member!.attachMetadata(partition, metadata, controllerClient)
      settings.supervision?.onPeerListening(options.nodeId, member!.address)
    }
    const registered = metadata.register(
      { endpoints: [], peerAddress: member?.address ?? null },
      member?.logRegistrationWait,
    )
    await (member === null
      ? registered
      : repairWhileWaiting(settings, components, Promise.race([registered, member.membershipEnded])))
    const isFenced = (id: number) => metadata.image.brokers.get(id)?.isFenced === true
    const holdMsMax = dynamicOption('clock.hold.ms', options, metadata)
    await clock.open(new ClockFile(settings.fileSystem, directory.path), holdMsMax)
    await clock.trackBrokers(() => member?.brokersOfOtherHosts() ?? [], isFenced)
    // After a disk failure the image may be arbitrarily stale, so it must not be used to open or delete logs.
    if (directory.health.failure !== null) throw directory.health.failure
    member?.removeUnregisteredPeers()
  } catch (error) {
    metadata.close()
    throw error
  }
  await followFeatureLevel(metadata, directory, settings)
  return metadata
}

/** Stores the cluster's feature level in the data directory, now and whenever a new level is finalized. */
export function followFeatureLevel(
  metadata: MetadataNode,
  directory: Pick<DataDirectory, 'raiseFeatureLevel'>,
  { environment, logger }: Pick<ResolvedSettings, 'environment' | 'logger'>,
): Promise<void> {
  let retry: Timer | undefined
  let isClosed = false
  // Until the write succeeds, the directory keeps its older formats.
  const store = (): Promise<void> =>
    directory.raiseFeatureLevel(releaseLevelOf(metadata.image)).catch((error: unknown) => {
      rethrowAssertion(error)
      if (isClosed) return
      logger.warn('failed to store the feature level in the data directory; retrying', errorFields(error))
      retry?.cancel()
      retry = environment.setTimer(LEVEL_RETRY_MS, store)
    })
  const unsubscribe = metadata.subscribe(({ kind }) => {
    if (kind === 'features-finalized') void store()
  })
  metadata.onClose(() => {
    isClosed = true
    unsubscribe()
    retry?.cancel()
  })
  return store()
}

/**
 * Waits for this broker's registration, and meanwhile repairs a damaged metadata log from the other voters. If
 * a majority is damaged, there may be no controller to register with until then.
 * @throws MetadataLogRepairedError
 */
function repairWhileWaiting(
  { environment, logger }: ResolvedSettings,
  { registry, member }: Pick<BrokerComponents, 'registry' | 'member'>,
  registered: Promise<void>,
): Promise<void> {
  let repair: LeaderlessRepair
  const repaired = new Promise<never>((_resolve, reject) => {
    repair = new LeaderlessRepair({
      environment,
      logger,
      registry,
      sourcesOf: (partition) => member!.repairSourcesOf(partition, false).map(({ read }) => read),
      rebuild(partition, patch) {
        registry.detach(partition)
        const patched = patch()
        patched.then(() => reject(new MetadataLogRepairedError()), reject)
        return patched.then(() => true)
      },
    })
  })
  return Promise.race([registered, repaired]).finally(() => repair.close())
}

/**
 * Reads what a starting broker needs before it contacts its peers from the local metadata log. That includes
 * uncommitted records, because the commit offset is not known yet.
 */
async function readStoredMetadata(log: Log) {
  const brokers = new Map<number, BrokerImage>()
  let protections: ReadonlyMap<string, string> = new Map()
  try {
    await log.forEachBatchFrom(log.startOffset, (buffer, position) => {
      const batch = buffer.subarray(position, position + batchBytes(buffer, position))
      for (const event of decodeMetadataBatches(batch))
        if (event.kind === 'broker-registered') brokers.set(event.broker.id, event.broker)
        else if (event.kind === 'broker-unregistered') brokers.delete(event.brokerId)
        else if ('resource' in event && event.resource === 'access' && event.name === PROTECTIONS_ENTRY)
          protections = applyConfigChanges(protections, 'changes' in event ? event.changes : event.configs)
    })
  } catch (error) {
    // A damaged log is repaired only after the leader has been found.
    if (log.damage === null || !isCorruptOrUnreadable(error)) throw error
  }
  return { brokers, protections }
}

/**
 * Reads the whole metadata log before anything is derived from it. A corrupt log that has other replicas is
 * marked as damaged, so that it is replicated again. @throws StorageError `corrupt` if the log is damaged and
 * has no other replica
 */
export async function verifyMetadataLog(directory: DataDirectory): Promise<void> {
  const log = directory.get(METADATA_TOPIC, 0)
  if (log === undefined) return
  try {
    await log.forEachBatchFrom(log.startOffset, () => {})
  } catch (error) {
    if (!isCorruptOrUnreadable(error)) throw error
    log.replica.markDamaged(error)
  }
  if (log.damage !== null && isDamagedSoleReplica(log, localReplicaId(directory)))
    throw new StorageError(
      'corrupt',
      log.path,
      `the only copy of the metadata log is damaged: ${log.damage.message}`,
    )
}

/**
 * Returns the replica ID of the local metadata log. The controller derives the ID of a non-voter from its
 * directory ID, so an imported log gets that ID too.
 */
function localReplicaId({ nodeId, directoryId }: DataDirectory): ReplicaId {
  return replicaIdOf(nodeId, directoryId, FIRST_GENERATION)
}

/**
 * Reconciles the data directory with the metadata at startup, and imports topics that were copied into it,
 * for example from Kafka.
 *
 * Returns the IDs of the topics that the cluster has or once had. Broker registration has acted as a read
 * barrier, so any of these topics that is missing from the metadata image was deleted.
 */
export async function reconcileLogs(
  { fileSystem, logger }: ResolvedSettings,
  directory: DataDirectory,
  metadata: MetadataNode,
): Promise<ReadonlySet<Uuid>> {
  const deletions = metadata.takeDeletions()
  const unknownLogs = [...directory.logs.values()].filter(
    ({ topic, topicId }) =>
      topic !== METADATA_TOPIC && topic !== KAFKA_METADATA_TOPIC && !metadata.image.topicsById.has(topicId),
  )
  const clusterTopicIds = new Set(metadata.image.topicsById.keys())
  if (unknownLogs.length === 0) return clusterTopicIds
  // After an unsafe recovery, topics that were never deleted may be missing from the metadata.
  const recoveries = await readUnsafeRecoveries(fileSystem, directory.path)
  const mayHaveMissedDeletions = !deletions.isComplete && recoveries.every(({ isReported }) => isReported)
  const importedLogs = new Set<Log | undefined>()
  for (const { topic, partition, outcome } of directory.recoveryReports)
    if (outcome === 'adopted') importedLogs.add(directory.get(topic, partition))
  const topicsToImport = new Map<string, DiscoveredTopic>()
  for (const log of unknownLogs) {
    const { topic: name, topicId: id, partition } = log
    const wasDeleted = deletions.names.has(id) || (mayHaveMissedDeletions && wasRegistered(log))
    const partitionCount = Math.max(topicsToImport.get(name)?.partitionCount ?? 0, partition + 1)
    if (wasDeleted && !importedLogs.has(log)) clusterTopicIds.add(id)
    else topicsToImport.set(name, { name, id: topicsToImport.get(name)?.id ?? id, partitionCount })
  }
  await importTopics([...topicsToImport.values()], metadata, logger)
  return clusterTopicIds
}

/**
 * Returns whether the log's topic has ever been in this cluster's metadata. A log copied from elsewhere has
 * no replica ID or voters until it is imported.
 */
function wasRegistered({ replica }: Log): boolean {
  return replica.id !== '' || replica.marks.last().voters.length > 0
}

async function importTopics(
  topics: readonly DiscoveredTopic[],
  metadata: MetadataNode,
  logger: Logger,
): Promise<void> {
  if (topics.length === 0) return
  const outcomes = await metadata.adoptTopics(topics)
  if (topics.some(({ name }) => name === OFFSETS_TOPIC))
    logger.warn(
      'imported topics and groups without their configs, ACLs and quotas; set these again before you start the clients',
    )
  for (const [index, { name, partitionCount }] of topics.entries())
    logger.info('importing a topic found in the data directory', {
      topic: name,
      partitions: partitionCount,
      outcome: 'rejected' in outcomes ? outcomes.rejected : outcomes[index],
    })
}
