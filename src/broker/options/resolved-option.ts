import { assert } from '../../base/assert.ts'
import { type OptionDefinition, parseOption } from '../../base/options.ts'
import {
  type BrokerOptionName,
  type BrokerOptionValues,
  brokerOptions,
  isBrokerOption,
} from './broker-option-table.ts'
import { archiveEpochOf, TIERED_SEGMENT_BYTES } from './tiered-configs.ts'
import { topicOptions } from './topic-options.ts'

export type TopicOptionName = keyof typeof topicOptions

/**
 * The broker's startup configuration. `configuredText` returns an option's text, or null if the default
 * applies.
 */
export interface StaticSettings {
  configuredText(name: string): string | null
}

/**
 * The broker configs that were set at runtime, by name: the per-broker values and the cluster-wide defaults.
 */
export interface DynamicBrokerConfigs {
  readonly broker: ReadonlyMap<string, string>
  readonly cluster: ReadonlyMap<string, string>
}

export const NO_DYNAMIC_CONFIGS: DynamicBrokerConfigs = { broker: new Map(), cluster: new Map() }

/** The sources of a config value, from highest to lowest precedence. */
type ConfigSource = 'override' | 'dynamic-broker' | 'dynamic-cluster' | 'static' | 'default'

/**
 * A candidate value for a config, with the option name and the source that provide it. Kafka calls this a
 * synonym.
 */
export interface ConfigSynonym {
  readonly name: string
  readonly value: string | null
  readonly source: ConfigSource
}

/**
 * An option's effective value and its source. `synonyms` lists all candidate values by precedence, starting
 * with the effective one.
 */
interface ResolvedOption {
  readonly value: string | null
  readonly source: ConfigSource
  readonly synonyms: readonly ConfigSynonym[]
}

/** Returns the names of the broker options that provide the default for a topic option, by precedence. */
export function brokerSynonymNames(name: TopicOptionName): readonly string[] {
  const { brokerOption, brokerSynonyms = {} } = topicOptions[name]
  return brokerOption === undefined ? Object.keys(brokerSynonyms) : [brokerOption]
}

function convertUnit(text: string | null, multiplier: number): string | null {
  if (text === null || multiplier === 1) return text
  const value = Number(text)
  return value < 0 ? '-1' : String(value * multiplier)
}

/** Returns whether `name` is a known topic config. */
export function isTopicOption(name: string): name is TopicOptionName {
  return Object.hasOwn(topicOptions, name)
}

/**
 * Resolves a topic config by precedence: topic override, dynamic broker config, static broker config,
 * default. If several broker options express the value in different units, the synonyms list only the first
 * and those that are set, as in Kafka.
 */
export function resolveTopicOption(
  name: TopicOptionName,
  overrides: ReadonlyMap<string, string>,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs = NO_DYNAMIC_CONFIGS,
): ResolvedOption {
  const synonyms: ConfigSynonym[] = []
  const override = overrides.get(name)
  if (override !== undefined) synonyms.push({ name, value: override, source: 'override' })
  for (const [position, fallback] of brokerSynonymNames(name).entries())
    synonyms.push(...brokerCandidates(fallback, options, dynamic, position === 0))
  const first = synonyms[0]
  if (name === 'segment.bytes' && first?.source === 'default' && archiveEpochOf(overrides) !== null)
    return { value: String(TIERED_SEGMENT_BYTES), source: 'default', synonyms: [] }
  if (first === undefined) return { value: topicOptions[name].default, source: 'default', synonyms }
  const multiplier = topicOptions[name].brokerSynonyms?.[first.name] ?? 1
  return { value: convertUnit(first.value, multiplier), source: first.source, synonyms }
}

/**
 * Resolves a broker option by precedence: dynamic per-broker config, dynamic cluster-wide config, static
 * config, default.
 */
export function resolveBrokerOption(
  name: string,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs = NO_DYNAMIC_CONFIGS,
): ResolvedOption {
  const synonyms = brokerCandidates(name, options, dynamic, true)
  return { value: synonyms[0]?.value ?? null, source: synonyms[0]?.source ?? 'default', synonyms }
}

function brokerCandidates(
  name: string,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
  withDefault: boolean,
): ConfigSynonym[] {
  assert(isBrokerOption(name), `${name} must be a known broker config`)
  const definition: OptionDefinition = brokerOptions[name]
  const candidates: readonly (readonly [string | null | undefined, ConfigSource])[] = [
    [dynamic.broker.get(name), 'dynamic-broker'],
    [dynamic.cluster.get(name), 'dynamic-cluster'],
    [options.configuredText(name), 'static'],
    [withDefault ? definition.default : null, 'default'],
  ]
  return candidates.flatMap(([value, source]) =>
    value === null || value === undefined ? [] : [{ name, value, source }],
  )
}

/** Parses a config value that was validated when it was set. */
export function parseStored(name: string, definition: OptionDefinition, text: string | null): unknown {
  const parsed = parseOption(name, definition, text ?? '')
  assert('value' in parsed, `the stored value of config ${name} must be valid`)
  return parsed.value
}

/** Returns the parsed effective value of a broker option. See `resolveBrokerOption`. */
export function brokerOptionValue<Name extends BrokerOptionName>(
  name: Name,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
): BrokerOptionValues[Name] {
  const { value } = resolveBrokerOption(name, options, dynamic)
  return parseStored(name, brokerOptions[name], value) as BrokerOptionValues[Name]
}
