import { canonicalText, type OptionDefinition, type OptionType } from '../../../base/options.ts'
import { HEALTH_CONFIG, type HealthReport } from '../../../model/broker/health-report.ts'
import {
  type DescribeConfigsResponseResultConfig,
  defaultDescribeConfigsResponseResultConfig,
} from '../../../protocol/generated/index.ts'
import { brokerOptions } from '../../options/broker-option-table.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { clientMetricsOptions } from '../../options/client-metrics-options.ts'
import { groupOptions } from '../../options/group-options.ts'
import { brokerOptionsFor } from '../../options/group-settings.ts'
import { brokerOptionDefinitionOf, parseListenerOptionName } from '../../options/listener-options.ts'
import { MIRROR_CONFIG_NAMES } from '../../options/mirror-configs.ts'
import {
  type ConfigSynonym,
  type DynamicBrokerConfigs,
  resolveBrokerOption,
  resolveTopicOption,
  type TopicOptionName,
} from '../../options/resolved-option.ts'
import { topicOptions } from '../../options/topic-options.ts'

/** Kafka's protocol codes for the source of a config value. */
const CONFIG_SOURCE = {
  /** A config that is set on a topic. */
  override: 1,
  'dynamic-broker': 2,
  'dynamic-cluster': 3,
  static: 4,
  default: 5,
  logger: 6,
  clientMetrics: 7,
  group: 8,
} as const

/** Kafka's protocol codes for config types. */
const CONFIG_TYPE: { readonly [Type in OptionType]: number } = {
  boolean: 1,
  string: 2,
  int: 3,
  short: 4,
  long: 5,
  double: 6,
  list: 7,
  class: 8,
  password: 9,
}

/** One config as returned by DescribeConfigs and CreateTopics. The value of a password is always null. */
export type ConfigEntry = DescribeConfigsResponseResultConfig

/**
 * Builds the config entries of topics. Entries inherited from the broker are computed once and shared by all
 * topics.
 */
export class TopicConfigEntries {
  readonly #options: BrokerOptions
  readonly #dynamic: DynamicBrokerConfigs
  readonly #inherited: readonly ConfigEntry[]

  constructor(options: BrokerOptions, dynamic: DynamicBrokerConfigs) {
    this.#options = options
    this.#dynamic = dynamic
    const names = Object.keys(topicOptions) as TopicOptionName[]
    this.#inherited = names.map((name) => this.#createEntry(name, new Map()))
  }

  withOverrides(overrides: ReadonlyMap<string, string>): readonly ConfigEntry[] {
    if (overrides.size === 0) return this.#inherited
    const entries = this.#inherited.map((inherited) =>
      overrides.has(inherited.name)
        ? this.#createEntry(inherited.name as TopicOptionName, overrides)
        : inherited,
    )
    for (const name of MIRROR_CONFIG_NAMES)
      if (overrides.has(name))
        entries.push(readOnlyEntry(name, overrides.get(name)!, CONFIG_SOURCE.override, CONFIG_TYPE.string))
    return entries
  }

  #createEntry(name: TopicOptionName, overrides: ReadonlyMap<string, string>): ConfigEntry {
    const resolved = resolveTopicOption(name, overrides, this.#options, this.#dynamic)
    return createEntry(name, topicOptions[name], resolved)
  }
}

/**
 * Kafka describes these throttles only while they are set. Cruise Control waits for a removed one to
 * disappear.
 */
const DESCRIBED_ONLY_IF_SET: ReadonlySet<string> = new Set([
  'leader.replication.throttled.rate',
  'follower.replication.throttled.rate',
  'replica.alter.log.dirs.io.max.bytes.per.second',
])

/**
 * Returns the entries for every config of this broker. Unless `default.replication.factor` is set, it is
 * described as `replicationFactor`, the factor that a new topic gets now, because some tools pass the
 * described value to CreateTopics.
 */
export function brokerConfigEntries(
  options: BrokerOptions,
  dynamic: DynamicBrokerConfigs,
  replicationFactor: number,
): ConfigEntry[] {
  const entries = Object.entries<OptionDefinition>(brokerOptions).flatMap(([name, definition]) => {
    let resolved: SourcedValue = resolveBrokerOption(name, options, dynamic)
    if (resolved.source === 'default') {
      if (DESCRIBED_ONLY_IF_SET.has(name)) return []
      if (name === 'default.replication.factor')
        resolved = valueFrom(name, String(replicationFactor), 'default')
    }
    return [createEntry(name, definition, resolved, definition.dynamic !== true)]
  })
  for (const [name, value] of dynamic.broker) {
    const definition = parseListenerOptionName(name) && brokerOptionDefinitionOf(name)
    if (definition !== null)
      entries.push(createEntry(name, definition, valueFrom(name, value, 'dynamic-broker')))
  }
  return entries
}

/** Returns the entries for the cluster-wide dynamic broker configs that are set. */
export function clusterConfigEntries(configs: ReadonlyMap<string, string>): ConfigEntry[] {
  return [...configs].flatMap(([name, value]) => {
    const definition: OptionDefinition | undefined = brokerOptions[name as keyof typeof brokerOptions]
    if (definition === undefined) return []
    return [createEntry(name, definition, valueFrom(name, value, 'dynamic-cluster'))]
  })
}

/**
 * Returns the entries for every config of a group, with `overrides` applied on top of the broker's defaults.
 */
export function groupConfigEntries(
  overrides: ReadonlyMap<string, string>,
  options: BrokerOptions,
  dynamic: DynamicBrokerConfigs,
): ConfigEntry[] {
  return Object.entries<OptionDefinition>(groupOptions).map(([name, definition]) => {
    const brokerName = brokerOptionsFor(name).fallback
    const broker =
      brokerName !== null
        ? resolveBrokerOption(brokerName, options, dynamic)
        : valueFrom(name, definition.default, 'default')
    const override = overrides.get(name)
    if (override === undefined) return createEntry(name, definition, broker)
    return createEntry(name, definition, valueFrom(name, override, 'group', broker.synonyms))
  })
}

/**
 * Returns the entries for every config of a client metrics subscription. As in Kafka, unset configs have no
 * synonyms.
 */
export function clientMetricsConfigEntries(configs: ReadonlyMap<string, string>): ConfigEntry[] {
  return Object.entries<OptionDefinition>(clientMetricsOptions).map(([name, definition]) => {
    const value = configs.get(name)
    if (value === undefined)
      return {
        ...createEntry(name, definition, valueFrom(name, definition.default, 'default')),
        synonyms: [],
      }
    return createEntry(name, definition, valueFrom(name, value, 'clientMetrics'))
  })
}

/**
 * Returns the broker's log levels as config entries. As in Kafka, they have no type, synonyms or
 * documentation.
 */
export function loggerEntries(levels: ReadonlyMap<string, string>): ConfigEntry[] {
  return [...levels].map(([name, value]) => readOnlyEntry(name, value, CONFIG_SOURCE.logger, 0))
}

function documentationOf({ doc, ignoredReason }: OptionDefinition): string {
  return ignoredReason === undefined ? doc : `${doc} Accepted without effect: ${ignoredReason}.`
}

type Source = keyof typeof CONFIG_SOURCE
type Synonym = Omit<ConfigSynonym, 'source'> & { readonly source: Source }
type SourcedValue = Omit<Synonym, 'name'> & { readonly synonyms: readonly Synonym[] }

/** Returns a config value from one source, which takes precedence over the values in `inherited`. */
function valueFrom(name: string, value: string | null, source: Source, inherited: readonly Synonym[] = []) {
  return { value, source, synonyms: [{ name, value, source }, ...inherited] }
}

function createEntry(
  name: string,
  definition: OptionDefinition,
  resolved: SourcedValue,
  readOnly = false,
): ConfigEntry {
  const sensitive = definition.type === 'password'
  const displayValue = (text: string | null) =>
    sensitive || text === null ? null : canonicalText(definition, text)
  return {
    name,
    value: displayValue(resolved.value),
    readOnly,
    configSource: CONFIG_SOURCE[resolved.source],
    isSensitive: sensitive,
    configType: CONFIG_TYPE[definition.type],
    documentation: documentationOf(definition),
    synonyms: resolved.synonyms.map((synonym) => ({
      name: synonym.name,
      value: displayValue(synonym.value),
      source: CONFIG_SOURCE[synonym.source],
    })),
  }
}

/** Returns a broker's health report as a read-only config entry with a JSON value. */
export function healthEntry(report: HealthReport): ConfigEntry {
  return readOnlyEntry(HEALTH_CONFIG, JSON.stringify(report), CONFIG_SOURCE.default, CONFIG_TYPE.string)
}

function readOnlyEntry(name: string, value: string, configSource: number, configType: number): ConfigEntry {
  return {
    ...defaultDescribeConfigsResponseResultConfig(),
    name,
    value,
    readOnly: true,
    configSource,
    configType,
  }
}
