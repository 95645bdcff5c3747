import { assert } from '../../base/assert.ts'
import { parseOption } from '../../base/options.ts'
import {
  type BrokerOptionName,
  type BrokerOptionValues,
  brokerOptions,
} from '../options/broker-option-table.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import {
  type DynamicBrokerConfigs,
  NO_DYNAMIC_CONFIGS,
  resolveBrokerOption,
} from '../options/resolved-option.ts'
import type { MetadataNode } from './metadata-node.ts'

/** Returns a getter for the current value of a broker config that can change at runtime. */
export function dynamicOption<Name extends BrokerOptionName>(
  name: Name,
  options: BrokerOptions,
  metadata: MetadataNode,
): () => BrokerOptionValues[Name] {
  let cachedConfigs: DynamicBrokerConfigs = NO_DYNAMIC_CONFIGS
  let value = options.get(name)
  return () => {
    const dynamic = metadata.image.dynamicConfigs
    if (dynamic.broker === cachedConfigs.broker && dynamic.cluster === cachedConfigs.cluster) return value
    const text = resolveBrokerOption(name, options, dynamic).value ?? ''
    const parsed = parseOption(name, brokerOptions[name], text)
    assert('value' in parsed, `the stored value of config ${name} must be valid`)
    cachedConfigs = dynamic
    value = parsed.value as BrokerOptionValues[Name]
    return value
  }
}
