import type { BrokerOptionName, BrokerOptionValues } from '../options/broker-option-table.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { brokerOptionValue, NO_DYNAMIC_CONFIGS } from '../options/resolved-option.ts'
import type { MetadataNode } from './metadata-node.ts'

/** Returns a getter for the current value of a broker config that can change at runtime. */
export function dynamicOption<Name extends BrokerOptionName>(
  name: Name,
  options: BrokerOptions,
  metadata: MetadataNode,
): () => BrokerOptionValues[Name] {
  let cachedConfigs = NO_DYNAMIC_CONFIGS
  let value = options.get(name)
  return () => {
    const dynamic = metadata.image.dynamicConfigs
    if (dynamic.broker === cachedConfigs.broker && dynamic.cluster === cachedConfigs.cluster) return value
    value = brokerOptionValue(name, options, dynamic)
    cachedConfigs = dynamic
    return value
  }
}
