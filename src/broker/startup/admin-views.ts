import type { LocalGroups } from '../../gateway/admin/admin-backend.ts'
import { assignmentOrEmpty } from '../../kafka-client/admin/group-membership.ts'
import type { Placement } from '../../kafka-client/reassignment/partition-placement.ts'
import type { AdminPorts } from '../api/admin/handler-dependencies.ts'
import { partitionLeaderOf, replicaStatesOf } from '../api/admin/reachable-brokers.ts'
import { belongsToCurrentTopic } from '../coordinator/groups/deleted-topic-offsets.ts'
import type { Group } from '../coordinator/groups/group.ts'
import type { BrokerComponents } from './broker-components.ts'

/** Yields the partitions of topics as DescribeTopicPartitions reports them. */
export function* readPlacements(
  ports: Pick<AdminPorts, 'metadata' | 'partitions'>,
  names: Iterable<string>,
): Iterable<Placement> {
  for (const name of names) {
    const topic = ports.metadata.image.topics.get(name)
    if (topic === undefined) continue
    for (const partition of topic.partitions) {
      const { replicaNodes, isrNodes, offlineReplicas } = replicaStatesOf(ports, topic, partition)
      yield {
        topic: name,
        partition: partition.index,
        internal: topic.internal,
        leaderId: partitionLeaderOf(ports, topic, partition).leaderId,
        replicas: replicaNodes,
        inSync: isrNodes,
        offline: offlineReplicas,
      }
    }
  }
}

/** Returns a view of the group coordinator's memory. */
export function readLocalGroups(components: BrokerComponents): LocalGroups {
  const { coordinator, registry } = components
  return {
    isComplete: [...coordinator.host.rejections()].every((rejection) => rejection === null),
    *[Symbol.iterator]() {
      for (const group of coordinator.groups())
        yield {
          groupId: group.id,
          type: group.type,
          state: group.reportedState,
          nodeId: registry.nodeId,
          readLags: () => readLags(components, group),
        }
    },
  }
}

function readLags({ registry, metadata }: BrokerComponents, group: Group) {
  // Share state and broker-side assignments are read with Kafka requests.
  if (group.type === 'share' || group.heartbeatGroup?.members.size) return null
  const topicIdOf = (topic: string) => metadata.image.topics.get(topic)?.id ?? null
  const lags: { topic: string; lag: number }[] = []
  for (const [topic, offsets] of group.offsets.committed)
    for (const [index, committed] of offsets) {
      if (committed.offset < 0 || !belongsToCurrentTopic(topic, committed, topicIdOf)) continue
      const replica = registry.get(topic, index)?.replica
      if (replica?.isHighWatermarkCurrent !== true) return null
      lags.push({ topic, lag: Math.max(0, replica.highWatermark - committed.offset) })
    }
  if (group.isConsumerGroup)
    for (const { assignment } of group.members.values())
      for (const { topic, partition } of assignmentOrEmpty(assignment))
        if (!group.offsets.committed.get(topic)?.has(partition)) lags.push({ topic, lag: 0 })
  return lags
}
