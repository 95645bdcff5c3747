import { isKafkaError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { alterConfigs, type ConfigChange } from './config-admin.ts'
import type { TopicPartition } from './position.ts'
import { movesUnderWay } from './reassignments.ts'

const RATES = ['leader.replication.throttled.rate', 'follower.replication.throttled.rate'] as const
const LEADERS = 'leader.replication.throttled.replicas'
const FOLLOWERS = 'follower.replication.throttled.replicas'

/** A partition that moves from some brokers to others. */
interface ThrottledMove extends TopicPartition {
  readonly before: readonly number[]
  readonly replicas: readonly number[]
}

/**
 * Bounds what the leaders of these partitions send to their new replicas, and what each of the new brokers gets, as kafka-reassign-partitions
 * does it (KIP-73). It stays until `unthrottle`. Throws KafkaError.
 */
export async function throttle(
  cluster: Cluster,
  moves: readonly ThrottledMove[],
  bytesPerSecond: number,
): Promise<void> {
  const pairs = new Map<string, { readonly leaders: Set<string>; readonly followers: Set<string> }>()
  for (const { topic, partition, before, replicas } of moves) {
    const ofTopic = pairs.get(topic) ?? { leaders: new Set(), followers: new Set() }
    pairs.set(topic, ofTopic)
    for (const id of before) ofTopic.leaders.add(`${partition}:${id}`)
    for (const id of replicas) if (!before.includes(id)) ofTopic.followers.add(`${partition}:${id}`)
  }
  const rates = new Map(RATES.map((name) => [name, String(bytesPerSecond)]))
  await onBrokers(cluster, rates)
  for (const [topic, { leaders, followers }] of pairs) {
    const changes = new Map([
      [LEADERS, [...leaders].join(',')],
      [FOLLOWERS, [...followers].join(',')],
    ])
    await alterConfigs(cluster, { kind: 'topic', name: topic }, changes)
  }
}

/** Takes the throttles of these topics back, and those of all brokers, but for what is still being copied. Throws KafkaError. */
export async function unthrottle(cluster: Cluster, topics: Iterable<string>): Promise<void> {
  const copied = new Set(
    (await movesUnderWay(cluster)).filter(({ adding }) => adding.length > 0).map(({ topic }) => topic),
  )
  if (copied.size === 0) await onBrokers(cluster, new Map(RATES.map((name) => [name, null])))
  const none = new Map([LEADERS, FOLLOWERS].map((name) => [name, null]))
  for (const topic of new Set(topics))
    if (!copied.has(topic)) await alterConfigs(cluster, { kind: 'topic', name: topic }, none)
}

async function onBrokers(cluster: Cluster, changes: ReadonlyMap<string, ConfigChange>): Promise<void> {
  for (const id of cluster.nodeIds) {
    const broker = { kind: 'broker', name: String(id) } as const
    try {
      await alterConfigs(cluster, broker, changes, { throughController: true })
    } catch (error) {
      if (!isKafkaError(error, 'INVALID_REQUEST')) throw error
      await alterConfigs(cluster, broker, changes)
    }
  }
}
