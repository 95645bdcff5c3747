import { assert } from '../../base/assert.ts'
import type { OptionDefinition } from '../../base/options.ts'
import { brokerOptions, isBrokerOption } from './broker-option-table.ts'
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
export type ConfigSource = 'override' | 'dynamic-broker' | 'dynamic-cluster' | 'static' | 'default'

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
export interface ResolvedOption {
  readonly value: string | null
  readonly source: ConfigSource
  readonly synonyms: readonly ConfigSynonym[]
}

interface BrokerSynonym {
  readonly name: string
  /** The factor that converts the broker option's unit to the topic option's unit. */
  readonly multiplier: number
}

const HOUR_MS = 3_600_000
const MINUTE_MS = 60_000

const sameUnit = (name: string): readonly BrokerSynonym[] => [{ name, multiplier: 1 }]

/**
 * The broker options that provide the default for each topic option, by precedence. Unlisted topic options
 * have no broker default.
 */
const BROKER_SYNONYMS: { readonly [Name in TopicOptionName]?: readonly BrokerSynonym[] } = {
  'cleanup.policy': sameUnit('log.cleanup.policy'),
  'compression.gzip.level': sameUnit('compression.gzip.level'),
  'compression.lz4.level': sameUnit('compression.lz4.level'),
  'compression.type': sameUnit('compression.type'),
  'compression.zstd.level': sameUnit('compression.zstd.level'),
  'delete.retention.ms': sameUnit('log.cleaner.delete.retention.ms'),
  'file.delete.delay.ms': sameUnit('log.segment.delete.delay.ms'),
  'flush.messages': sameUnit('log.flush.interval.messages'),
  'flush.ms': [
    { name: 'log.flush.interval.ms', multiplier: 1 },
    { name: 'log.flush.scheduler.interval.ms', multiplier: 1 },
  ],
  'index.interval.bytes': sameUnit('log.index.interval.bytes'),
  'local.retention.bytes': sameUnit('log.local.retention.bytes'),
  'local.retention.ms': sameUnit('log.local.retention.ms'),
  'max.compaction.lag.ms': sameUnit('log.cleaner.max.compaction.lag.ms'),
  'max.message.bytes': sameUnit('message.max.bytes'),
  'message.timestamp.after.max.ms': sameUnit('log.message.timestamp.after.max.ms'),
  'message.timestamp.before.max.ms': sameUnit('log.message.timestamp.before.max.ms'),
  'message.timestamp.type': sameUnit('log.message.timestamp.type'),
  'min.cleanable.dirty.ratio': sameUnit('log.cleaner.min.cleanable.ratio'),
  'min.compaction.lag.ms': sameUnit('log.cleaner.min.compaction.lag.ms'),
  'min.insync.replicas': sameUnit('min.insync.replicas'),
  preallocate: sameUnit('log.preallocate'),
  'retention.bytes': sameUnit('log.retention.bytes'),
  'retention.ms': [
    { name: 'log.retention.ms', multiplier: 1 },
    { name: 'log.retention.minutes', multiplier: MINUTE_MS },
    { name: 'log.retention.hours', multiplier: HOUR_MS },
  ],
  'segment.bytes': sameUnit('log.segment.bytes'),
  'segment.index.bytes': sameUnit('log.index.size.max.bytes'),
  'segment.jitter.ms': [
    { name: 'log.roll.jitter.ms', multiplier: 1 },
    { name: 'log.roll.jitter.hours', multiplier: HOUR_MS },
  ],
  'segment.ms': [
    { name: 'log.roll.ms', multiplier: 1 },
    { name: 'log.roll.hours', multiplier: HOUR_MS },
  ],
  'unclean.leader.election.enable': sameUnit('unclean.leader.election.enable'),
  durability: sameUnit('durability'),
}

/** Returns the names of the broker options that provide the default for a topic option, by precedence. */
export function brokerSynonymNames(name: TopicOptionName): readonly string[] {
  return (BROKER_SYNONYMS[name] ?? []).map((synonym) => synonym.name)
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
  const multipliers = new Map<string, number>()
  const override = overrides.get(name)
  if (override !== undefined) synonyms.push({ name, value: override, source: 'override' })
  for (const [position, { name: fallback, multiplier }] of (BROKER_SYNONYMS[name] ?? []).entries()) {
    multipliers.set(fallback, multiplier)
    synonyms.push(...brokerSynonyms(fallback, options, dynamic, position === 0))
  }
  const first = synonyms[0]
  if (first === undefined) return { value: topicOptions[name].default, source: 'default', synonyms }
  const multiplier = first.source === 'override' ? 1 : (multipliers.get(first.name) ?? 1)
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
  const synonyms = brokerSynonyms(name, options, dynamic, true)
  const first = synonyms[0]
  return first === undefined
    ? { value: null, source: 'default', synonyms }
    : { value: first.value, source: first.source, synonyms }
}

function brokerSynonyms(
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
