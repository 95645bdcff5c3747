import { alterConfigs, type ConfigChange } from '../admin/config-admin.ts'
import { isKafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { groupByTopic, type TopicPartition } from '../topic-partition.ts'
import { listOngoingReassignments } from './reassignments.ts'

const RATE_CONFIGS = ['leader.replication.throttled.rate', 'follower.replication.throttled.rate'] as const
const LEADER_REPLICAS_CONFIG = 'leader.replication.throttled.replicas'
const FOLLOWER_REPLICAS_CONFIG = 'follower.replication.throttled.replicas'

/** A partition reassignment to throttle, with the current (`before`) and target (`replicas`) broker IDs. */
interface ThrottledReassignment extends TopicPartition {
  readonly before: readonly number[]
  readonly replicas: readonly number[]
}

/**
 * Throttles reassignment traffic on leaders and new replicas, as kafka-reassign-partitions does (KIP-73). The
 * throttle remains until `clearReplicationThrottle`.
 * @throws KafkaError if a config change fails
 */
export async function setReplicationThrottle(
  cluster: Cluster,
  reassignments: readonly ThrottledReassignment[],
  bytesPerSecond: number,
): Promise<void> {
  const rates = new Map(RATE_CONFIGS.map((name) => [name, String(bytesPerSecond)]))
  await alterAllBrokers(cluster, rates)
  for (const [topic, moves] of groupByTopic(reassignments)) {
    const leaders = new Set<string>()
    const followers = new Set<string>()
    for (const { partition, before, replicas } of moves) {
      for (const id of before) leaders.add(`${partition}:${id}`)
      for (const id of replicas) if (!before.includes(id)) followers.add(`${partition}:${id}`)
    }
    const changes = new Map([
      [LEADER_REPLICAS_CONFIG, [...leaders].join(',')],
      [FOLLOWER_REPLICAS_CONFIG, [...followers].join(',')],
    ])
    await alterConfigs(cluster, { kind: 'topic', name: topic }, changes)
  }
}

/**
 * Removes the replication throttle from each of `topics` that is no longer adding replicas. Removes the
 * brokers' rate limits once no topic is.
 * @throws KafkaError if a request fails
 */
export async function clearReplicationThrottle(cluster: Cluster, topics: Iterable<string>): Promise<void> {
  const activeTopics = new Set(
    (await listOngoingReassignments(cluster))
      .filter(({ adding }) => adding.length > 0)
      .map(({ topic }) => topic),
  )
  if (activeTopics.size === 0)
    await alterAllBrokers(cluster, new Map(RATE_CONFIGS.map((name) => [name, null])))
  const deletions = new Map([LEADER_REPLICAS_CONFIG, FOLLOWER_REPLICAS_CONFIG].map((name) => [name, null]))
  for (const topic of new Set(topics))
    if (!activeTopics.has(topic)) await alterConfigs(cluster, { kind: 'topic', name: topic }, deletions)
}

async function alterAllBrokers(cluster: Cluster, changes: ReadonlyMap<string, ConfigChange>): Promise<void> {
  for (const id of cluster.nodeIds) {
    const broker = { kind: 'broker', name: String(id) } as const
    try {
      await alterConfigs(cluster, broker, changes, { viaController: true })
    } catch (error) {
      if (!isKafkaError(error, 'INVALID_REQUEST')) throw error
      await alterConfigs(cluster, broker, changes)
    }
  }
}
