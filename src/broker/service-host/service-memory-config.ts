import { sumBy } from '../../base/collections.ts'
import type { MemoryConfig, ReplicaCounts } from '../../state-machine/service/memory-budget.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { countReplicas } from '../metadata/planning/service-partitions.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { resolveBrokerOption } from '../options/resolved-option.ts'
import { parseNumbersByName, SERVICE_WEIGHT_DEFAULT } from '../options/service-options.ts'

/** The default share of a Redis user. The results of one Celery application can need more than half of the budget. */
const KEYSPACE_USER_PERCENT = 75

/** Returns a live view of the `service.memory.*` limits that do not depend on the budget. */
export function createServiceMemoryConfig(
  options: BrokerOptions,
  metadata: MetadataNode,
  service?: string,
): Omit<MemoryConfig, 'totalBytes' | 'fraction'> {
  return {
    storageBytes: dynamicOption('service.storage.bytes', options, metadata),
    ...createUserShareConfig(options, metadata, service),
    resourcePercent: dynamicOption('service.memory.per.resource.percent', options, metadata),
  }
}

/** Returns a live view of the fraction of the budget that `service.memory.weights` gives each service. */
export function watchFractions(
  services: readonly string[],
  options: BrokerOptions,
  metadata: MetadataNode,
): () => ReadonlyMap<string, number> {
  return memoize(dynamicOption('service.memory.weights', options, metadata), (entries) => {
    const weights = parseNumbersByName(entries)
    const weightOf = (name: string) => weights.get(name) ?? SERVICE_WEIGHT_DEFAULT
    return new Map(services.map((name) => [name, weightOf(name) / sumBy(services, weightOf)]))
  })
}

/** Returns a live view of the `service.memory.per.user.*` limits, which also divide the group memory. */
export function createUserShareConfig(
  options: BrokerOptions,
  metadata: MetadataNode,
  service?: string,
): Pick<MemoryConfig, 'userPercent' | 'hasOverride'> {
  const userPercent = memoize(
    () => metadata.image.dynamicConfigs,
    (configs) => {
      const { value, source } = resolveBrokerOption('service.memory.per.user.percent', options, configs)
      return source === 'default' && service === 'keyspace' ? KEYSPACE_USER_PERCENT : Number(value)
    },
  )
  const overrides = memoize(
    dynamicOption('service.memory.per.user.overrides', options, metadata),
    parseNumbersByName,
  )
  // Without an authorizer, any client can delete any state, so a share per user would protect nothing.
  const hasAuthorizer = options.get('authorizer.class.name') !== ''
  return {
    userPercent: (user) => (hasAuthorizer ? (overrides().get(user) ?? userPercent()) : 100),
    hasOverride: (user) => hasAuthorizer && overrides().has(user),
  }
}

/** Returns a live view of how many partitions of a service's topic share a broker and a host. */
export function watchReplicaCounts(
  topic: string,
  plannedCount: number,
  { image }: MetadataNode,
): () => ReplicaCounts {
  return memoize(
    () => image.topics.get(topic),
    (found) =>
      found ? countReplicas(found, image.brokers) : { perBroker: plannedCount, perHost: plannedCount },
  )
}

/** Returns a getter that calls `compute` again only when the result of `source` changes. */
function memoize<Source, Value>(source: () => Source, compute: (source: Source) => Value): () => Value {
  let last: { readonly source: Source; readonly value: Value } | null = null
  return () => {
    const current = source()
    if (last === null || last.source !== current) last = { source: current, value: compute(current) }
    return last.value
  }
}
