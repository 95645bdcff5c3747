import type { Environment } from '../../base/environment.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ReplicationQuota, ReplicationThrottleRules } from '../partition/replication-throttle.ts'

/** The rate that means "not throttled". Config values of type long are clamped to this number. */
const UNLIMITED = Number.MAX_SAFE_INTEGER
/** How long the number of leaders that replicate to a follower is cached. */
const LEADER_COUNT_TTL_MS = 1000

/**
 * Creates the rate limits for replication to out-of-sync followers. Kafka's leader and follower throttles
 * apply to the partitions for which they are configured. Other partitions use
 * `replica.copy.bytes.per.second`.
 */
export function createReplicationThrottleRules(
  options: BrokerOptions,
  metadata: MetadataNode,
  registry: Pick<PartitionRegistry, 'getById'>,
  environment: Environment,
): ReplicationThrottleRules {
  const defaultRate = dynamicOption('replica.copy.bytes.per.second', options, metadata)
  const leaderRate = dynamicOption('leader.replication.throttled.rate', options, metadata)
  const leaderCountFor = replicatingLeaderCounter(metadata, environment)
  return {
    concurrencyMax: dynamicOption('replica.copy.partitions.max', options, metadata),
    limitsOf: (replication) => {
      // The metadata log is never throttled.
      const config = registry.getById(replication.topicId, replication.partition)?.config
      if (config === undefined) return null
      const { partition, follower } = replication
      const node = nodeOfReplica(follower)
      const quotas: ReplicationQuota[] = []
      const leaderBytesPerSecond = leaderRate()
      if (
        leaderBytesPerSecond < UNLIMITED &&
        isThrottledReplica(config.throttledLeaders, partition, options.nodeId)
      )
        quotas.push({ name: 'leader', bytesPerSecond: leaderBytesPerSecond })
      const followerBytesPerSecond = followerRateOf(node, metadata)
      if (
        followerBytesPerSecond < UNLIMITED &&
        isThrottledReplica(config.throttledFollowers, partition, node)
      )
        quotas.push({
          name: `follower ${node}`,
          bytesPerSecond: followerBytesPerSecond / leaderCountFor(node),
        })
      return quotas.length > 0
        ? { quotas, isStrict: true }
        : { quotas: [{ name: 'own', bytesPerSecond: defaultRate() }], isStrict: false }
    },
  }
}

function isThrottledReplica(throttledReplicas: readonly string[], partition: number, node: number): boolean {
  return (
    throttledReplicas.length > 0 &&
    (throttledReplicas[0] === '*' || throttledReplicas.includes(`${partition}:${node}`))
  )
}

/**
 * Returns another broker's follower throttle in bytes per second. Uses only dynamic configs, because that
 * broker's static config is not known here.
 */
function followerRateOf(node: number, { image }: MetadataNode): number {
  const name = 'follower.replication.throttled.rate'
  const text = image.brokerConfigs(String(node)).get(name) ?? image.brokerConfigs('').get(name)
  return text === undefined ? UNLIMITED : Math.min(Number(text), UNLIMITED)
}

/**
 * Counts the leaders that replicate to out-of-sync replicas on a broker. These leaders share that broker's
 * follower throttle equally.
 */
function replicatingLeaderCounter(metadata: MetadataNode, environment: Environment) {
  const counts = new Map<number, { readonly count: number; readonly atMs: number }>()
  return (node: number): number => {
    const nowMs = environment.monotonicMs()
    const cached = counts.get(node)
    if (cached !== undefined && nowMs - cached.atMs < LEADER_COUNT_TTL_MS) return cached.count
    const leaders = new Set<number>()
    for (const { partitions } of metadata.image.topics.values())
      for (const { leader, replicas, isr } of partitions)
        if (replicas.includes(node) && !isr.includes(node)) leaders.add(leader)
    const count = Math.max(1, leaders.size)
    counts.set(node, { count, atMs: nowMs })
    return count
  }
}
