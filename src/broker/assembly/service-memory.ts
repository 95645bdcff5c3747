import type { MemoryConfig } from '../../machine/system/memory-budget.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { numbersByName, WEIGHT_DEFAULT } from '../options/service-options.ts'
import { dynamicNumber, dynamicOption } from './dynamic-number.ts'

/** Returns the live `service.memory.*` configs of one of the hosted `services`. */
export function memoryConfigOf(
  service: string,
  services: readonly string[],
  options: BrokerOptions,
  metadata: MetadataNode,
): MemoryConfig {
  const userPercent = dynamicNumber('service.memory.per.user.percent', options, metadata)
  const overrides = derived(
    dynamicOption('service.memory.per.user.overrides', options, metadata),
    numbersByName,
  )
  // Without an authorizer, any client can delete any state, so a share per user would protect nothing.
  const hasUsers = options.get('authorizer.class.name') !== ''
  return {
    totalBytes: dynamicNumber('service.memory.bytes', options, metadata),
    fraction: derived(dynamicOption('service.memory.weights', options, metadata), (entries) => {
      const weights = numbersByName(entries)
      const weightOf = (name: string) => weights.get(name) ?? WEIGHT_DEFAULT
      return weightOf(service) / services.reduce((sum, name) => sum + weightOf(name), 0)
    }),
    userPercent: (user) => (hasUsers ? (overrides().get(user) ?? userPercent()) : 100),
    hasOverride: (user) => hasUsers && overrides().has(user),
    resourcePercent: dynamicNumber('service.memory.per.resource.percent', options, metadata),
  }
}

/** Recomputes a value only when its source changes. */
function derived<Source, Value>(source: () => Source, compute: (source: Source) => Value): () => Value {
  let last: { readonly source: Source; readonly value: Value } | null = null
  return () => {
    const current = source()
    if (last === null || last.source !== current) last = { source: current, value: compute(current) }
    return last.value
  }
}
