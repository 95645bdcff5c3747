import type { Logger } from '../../base/logger.ts'
import { FIRST_GENERATION, type ReplicaId, replicaIdOf } from '../../base/replica-id.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import type { Log } from '../../storage/log/log.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import { knownBrokers } from '../cluster/known-brokers.ts'
import { KAFKA_METADATA_TOPIC, METADATA_TOPIC, METADATA_TOPIC_ID } from '../metadata/internal-topics.ts'
import { LevelDuties } from '../metadata/level-duties.ts'
import { MetadataNode } from '../metadata/metadata-node.ts'
import { KEEPS_ALL, type TopicConfig } from '../options/topic-config.ts'
import { MachinePartition } from '../partition/machine-partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import type { ClockedSettings } from './broker-settings.ts'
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
    await clock.follow(member === null ? () => [] : others)
    // The image may be any old one then, by which nothing may be opened or deleted.
    if (directory.health.failure !== null) throw directory.health.failure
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

/** The name of the replica of the metadata log here: there is one in each directory. */
function selfIn(directory: DataDirectory, nodeId: number): ReplicaId {
  const log = directory.get(METADATA_TOPIC, 0)
  const isOfBefore = log !== undefined && log.replica.id === ''
  return replicaIdOf(nodeId, isOfBefore ? null : directory.directoryId, FIRST_GENERATION)
}

/**
 * Adopts topics whose logs were put into the directory from elsewhere (a copy of Kafka's): those that the metadata know
 * nothing of, nor that they were deleted. Not only what this start has found: one before may have been killed in between.
 */
export async function adoptFound(
  directory: DataDirectory,
  metadata: MetadataNode,
  logger: Logger,
): Promise<void> {
  const found = new Map<string, { name: string; id: Log['topicId']; partitionCount: number }>()
  const isNew = new Set<string>()
  for (const { topic, partition, outcome } of directory.reports)
    if (outcome === 'adopted') isNew.add(`${topic}-${partition}`)
  for (const [name, { topic, partition, topicId }] of directory.logs) {
    if (topic === METADATA_TOPIC || topic === KAFKA_METADATA_TOPIC) continue
    if (metadata.image.topicsById.has(topicId) || (metadata.wasDeleted(topicId) && !isNew.has(name))) continue
    const known = found.get(topic) ?? { name: topic, id: topicId, partitionCount: 0 }
    known.partitionCount = Math.max(known.partitionCount, partition + 1)
    found.set(topic, known)
  }
  if (found.size === 0) return
  const topics = [...found.values()]
  const outcomes = await metadata.adoptTopics(topics)
  for (const [index, { name, partitionCount }] of topics.entries())
    logger.info('importing a topic found in the data directory', {
      topic: name,
      partitions: partitionCount,
      outcome: 'refused' in outcomes ? outcomes.refused : outcomes[index],
    })
}
