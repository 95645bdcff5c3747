import type { Logger } from '../../base/logger.ts'
import { FIRST_GENERATION, type ReplicaId, replicaIdOf } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { isUnreadable, StorageError } from '../../storage/files/storage-error.ts'
import { readRecoveries } from '../../storage/inspection/unsafe-recovery.ts'
import type { Log } from '../../storage/log/log.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import { knownBrokers } from '../cluster/known-brokers.ts'
import { KAFKA_METADATA_TOPIC, METADATA_TOPIC, METADATA_TOPIC_ID } from '../metadata/internal-topics.ts'
import { LevelDuties } from '../metadata/level-duties.ts'
import type { FoundTopic } from '../metadata/metadata-command.ts'
import { MetadataNode } from '../metadata/metadata-node.ts'
import { KEEPS_ALL, type TopicConfig } from '../options/topic-config.ts'
import { MachinePartition } from '../partition/machine-partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { isRemnant } from '../partition/replica.ts'
import type { BrokerSettings, ClockedSettings } from './broker-settings.ts'
import { dynamicOption } from './dynamic-number.ts'

/** The segment size of the metadata log, which begins anew from time to time: at most so much is left of what it doesn't need. */
const SEGMENT_BYTES = 64 * 1024

/** Opens the metadata log: a partition like any other, which no client sees. */
export async function openMetadata(
  { options, environment, logger, clock }: ClockedSettings,
  directory: DataDirectory,
  registry: PartitionRegistry,
  defaults: TopicConfig,
  cluster: { readonly member: ClusterMember | null; readonly hasJoined: boolean },
): Promise<MetadataNode> {
  const { clusterId, directoryId } = directory
  const { member, hasJoined } = cluster
  const self = selfIn(directory, options.nodeId)
  await verifyMetadataLog(directory)
  const partition = await registry.openPrivate({
    name: METADATA_TOPIC,
    id: METADATA_TOPIC_ID,
    replicas: [{ index: 0, self, voters: hasJoined ? null : [self], isPreferred: !hasJoined }],
    internal: true,
    config: {
      ...defaults,
      ...KEEPS_ALL,
      retentionMs: -1,
      retentionBytes: -1,
      segmentBytesMax: SEGMENT_BYTES,
      durability: 'fsync',
      minInsyncReplicas: 1,
    },
  })
  const elsewhere = member?.metadataElsewhere(partition) ?? null
  const metadata = new MetadataNode({
    clusterId,
    directoryId,
    options,
    environment,
    logger,
    elsewhere,
  })
  // A start that waits for others waits no longer, and fails.
  directory.health.onFailure(() => metadata.close())
  // Who is alone has the image at once; others have it from whoever leads.
  if (partition.replica.isLed) await metadata.lead(new MachinePartition(partition))
  if (elsewhere !== null) {
    member!.look(await knownBrokers(partition))
    member!.follow(partition, metadata, elsewhere, registry)
  }
  try {
    const registered = metadata.register({ endpoints: [], peerAddress: member?.address ?? null })
    await (member === null ? registered : Promise.race([registered, member.membershipEnded]))
    const others = () => [...metadata.image.brokers.keys()].filter((id) => id !== options.nodeId)
    const isFenced = (id: number) => metadata.image.brokers.get(id)?.isFenced === true
    await clock.follow(member === null ? () => [] : others, isFenced)
    // The image may be any old one then, by which nothing may be opened or deleted.
    if (directory.health.failure !== null) throw directory.health.failure
    member?.forgetUnregistered()
  } catch (error) {
    metadata.close()
    throw error
  }
  const duties = new LevelDuties({
    metadata,
    environment,
    logger,
    isAutomatic: dynamicOption('features.auto.activation', options, metadata),
    delayMs: dynamicOption('features.auto.activation.delay.ms', options, metadata),
  })
  metadata.onClose(() => duties.close())
  return metadata
}

/**
 * Reads the whole metadata log before anything is derived from it. A corrupt log that has other replicas is marked as
 * damaged, so that it is replicated again. @throws StorageError `corrupt` if the log is damaged and has no other replica
 */
async function verifyMetadataLog(directory: DataDirectory): Promise<void> {
  const log = directory.get(METADATA_TOPIC, 0)
  if (log === undefined) return
  try {
    await log.forEachBatchFrom(log.startOffset, () => {})
  } catch (error) {
    if (!isUnreadable(error)) throw error
    log.replica.foundDamaged(error)
  }
  if (log.damage !== null && isRemnant(log, selfIn(directory, directory.nodeId)))
    throw new StorageError(
      'corrupt',
      log.path,
      `the only copy of the metadata log is damaged: ${log.damage.message}`,
    )
}

/**
 * The replica ID of the local metadata log. The controller derives the ID of a non-voter from its directory ID, so an
 * imported log gets that ID too. Only a log that already uses the node ID alone keeps it.
 */
function selfIn(directory: DataDirectory, nodeId: number): ReplicaId {
  const replica = directory.get(METADATA_TOPIC, 0)?.replica
  const legacyId = replicaIdOf(nodeId, null, FIRST_GENERATION)
  const isLegacy =
    replica?.id === '' ? replica.marks.last().voters.includes(legacyId) : replica?.id === legacyId
  return isLegacy ? legacyId : replicaIdOf(nodeId, directory.directoryId, FIRST_GENERATION)
}

/**
 * Reconciles the data directory with the metadata at startup. Imports topics that were copied here, such as from Kafka,
 * and returns the IDs of the topics that the cluster has or once had. Registration has acted as a read barrier, so
 * any of them that the image lacks was deleted.
 */
export async function reconcileLogs(
  { fileSystem = nodeFileSystem, logger }: BrokerSettings,
  directory: DataDirectory,
  metadata: MetadataNode,
): Promise<ReadonlySet<Uuid>> {
  const deletions = metadata.takeDeletions()
  const unknown = [...directory.logs.values()].filter(
    ({ topic, topicId }) =>
      topic !== METADATA_TOPIC && topic !== KAFKA_METADATA_TOPIC && !metadata.image.topicsById.has(topicId),
  )
  const owned = new Set(metadata.image.topicsById.keys())
  if (unknown.length === 0) return owned
  // After an unsafe recovery, the metadata may lack topics that were never deleted.
  const recoveries = await readRecoveries(fileSystem, directory.path)
  const mayHaveMissedDeletions = !deletions.isComplete && recoveries.every(({ isTold }) => isTold)
  const copied = new Set<Log | undefined>()
  for (const { topic, partition, outcome } of directory.reports)
    if (outcome === 'adopted') copied.add(directory.get(topic, partition))
  const found = new Map<string, FoundTopic>()
  for (const log of unknown) {
    const { topic: name, topicId: id, partition } = log
    const wasDeleted = deletions.names.has(id) || (mayHaveMissedDeletions && wasRegistered(log))
    const partitionCount = Math.max(found.get(name)?.partitionCount ?? 0, partition + 1)
    if (wasDeleted && !copied.has(log)) owned.add(id)
    else found.set(name, { name, id: found.get(name)?.id ?? id, partitionCount })
  }
  await importTopics([...found.values()], metadata, logger)
  return owned
}

/** Returns whether the log's topic has been in this cluster's metadata. A copied log names no replica until it is imported. */
function wasRegistered({ replica }: Log): boolean {
  return replica.id !== '' || replica.marks.last().voters.length > 0
}

async function importTopics(
  topics: readonly FoundTopic[],
  metadata: MetadataNode,
  logger: Logger,
): Promise<void> {
  if (topics.length === 0) return
  const outcomes = await metadata.adoptTopics(topics)
  for (const [index, { name, partitionCount }] of topics.entries())
    logger.info('importing a topic found in the data directory', {
      topic: name,
      partitions: partitionCount,
      outcome: 'refused' in outcomes ? outcomes.refused : outcomes[index],
    })
}
