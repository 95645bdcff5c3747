import { canonicalText, type OptionDefinition, type OptionType } from '../../../base/options.ts'
import { HEALTH_CONFIG, type HealthReport } from '../../model/health-report.ts'
import { brokerOptions, isBrokerOption } from '../../options/broker-option-table.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { clientMetricsOptions } from '../../options/client-metrics-options.ts'
import { groupOptions } from '../../options/group-options.ts'
import { brokerOptionDefinitionOf, parseListenerOptionName } from '../../options/listener-options.ts'
import {
  type ConfigSource,
  type ConfigSynonym,
  type DynamicBrokerConfigs,
  type ResolvedOption,
  resolveBrokerOption,
  resolveTopicOption,
  type TopicOptionName,
} from '../../options/resolved-option.ts'
import { topicOptions } from '../../options/topic-options.ts'

/** Kafka's protocol codes for the source of a config value. */
const CONFIG_SOURCE = {
  topic: 1,
  dynamicBroker: 2,
  dynamicCluster: 3,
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
export interface ConfigEntry {
  readonly name: string
  readonly value: string | null
  readonly readOnly: boolean
  readonly source: number
  readonly sensitive: boolean
  readonly type: number
  readonly doc: string
  readonly synonyms: {
    readonly name: string
    readonly value: string | null
    readonly source: number
  }[]
}

const SOURCE_CODES: { readonly [Source in ConfigSource]: number } = {
  override: CONFIG_SOURCE.topic,
  'dynamic-broker': CONFIG_SOURCE.dynamicBroker,
  'dynamic-cluster': CONFIG_SOURCE.dynamicCluster,
  static: CONFIG_SOURCE.static,
  default: CONFIG_SOURCE.default,
}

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
    return this.#inherited.map((inherited) =>
      overrides.has(inherited.name)
        ? this.#createEntry(inherited.name as TopicOptionName, overrides)
        : inherited,
    )
  }

  #createEntry(name: TopicOptionName, overrides: ReadonlyMap<string, string>): ConfigEntry {
    const resolved = resolveTopicOption(name, overrides, this.#options, this.#dynamic)
    return createEntry(name, topicOptions[name], resolved, false)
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
    let resolved = resolveBrokerOption(name, options, dynamic)
    if (resolved.source === 'default') {
      if (DESCRIBED_ONLY_IF_SET.has(name)) return []
      if (name === 'default.replication.factor')
        resolved = resolveDefault(name, { ...definition, default: String(replicationFactor) })
    }
    return [createEntry(name, definition, resolved, definition.dynamic !== true)]
  })
  for (const [name, value] of dynamic.broker) {
    const definition = parseListenerOptionName(name) && brokerOptionDefinitionOf(name)
    const source = 'dynamic-broker'
    if (definition !== null)
      entries.push(
        createEntry(name, definition, { value, source, synonyms: [{ name, value, source }] }, false),
      )
  }
  return entries
}

/** Returns the entries for the cluster-wide dynamic broker configs that are set. */
export function clusterConfigEntries(configs: ReadonlyMap<string, string>): ConfigEntry[] {
  return [...configs].flatMap(([name, value]) => {
    const definition: OptionDefinition | undefined = brokerOptions[name as keyof typeof brokerOptions]
    if (definition === undefined) return []
    const source = 'dynamic-cluster'
    return [createEntry(name, definition, { value, source, synonyms: [{ name, value, source }] }, false)]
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
    const brokerName = `group.${name}`
    const broker = isBrokerOption(brokerName)
      ? resolveBrokerOption(brokerName, options, dynamic)
      : resolveDefault(name, definition)
    const override = overrides.get(name)
    if (override === undefined) return createEntry(name, definition, broker, false)
    const overrideSynonym: ConfigSynonym = { name, value: override, source: 'override' }
    const overridden = createEntry(
      name,
      definition,
      { ...overrideSynonym, synonyms: [overrideSynonym, ...broker.synonyms] },
      false,
    )
    const [first, ...rest] = overridden.synonyms
    return {
      ...overridden,
      source: CONFIG_SOURCE.group,
      synonyms: [{ ...first!, source: CONFIG_SOURCE.group }, ...rest],
    }
  })
}

/**
 * Returns the entries for every config of a client metrics subscription. As in Kafka, unset configs have no
 * synonyms.
 */
export function clientMetricsConfigEntries(configs: ReadonlyMap<string, string>): ConfigEntry[] {
  return Object.entries<OptionDefinition>(clientMetricsOptions).map(([name, definition]) => {
    const value = configs.get(name)
    const source = CONFIG_SOURCE.clientMetrics
    if (value === undefined)
      return { ...createEntry(name, definition, resolveDefault(name, definition), false), synonyms: [] }
    const overridden = createEntry(name, definition, { value, source: 'override', synonyms: [] }, false)
    return { ...overridden, source, synonyms: [{ name, value: overridden.value, source }] }
  })
}

/**
 * Returns the broker's log levels as config entries. As in Kafka, they have no type, synonyms or
 * documentation.
 */
export function loggerEntries(levels: ReadonlyMap<string, string>): ConfigEntry[] {
  return [...levels].map(([name, value]) => ({
    name,
    value,
    readOnly: true,
    source: CONFIG_SOURCE.logger,
    sensitive: false,
    type: 0,
    doc: '',
    synonyms: [],
  }))
}

function documentationOf({ doc, ignoredReason }: OptionDefinition): string {
  return ignoredReason === undefined ? doc : `${doc} Accepted without effect: ${ignoredReason}.`
}

function resolveDefault(name: string, definition: OptionDefinition): ResolvedOption {
  const value = definition.default
  const source = 'default'
  return { value, source, synonyms: [{ name, value, source }] }
}

function createEntry(
  name: string,
  definition: OptionDefinition,
  resolved: ResolvedOption,
  readOnly: boolean,
): ConfigEntry {
  const sensitive = definition.type === 'password'
  const displayValue = (text: string | null) =>
    sensitive || text === null ? null : canonicalText(definition, text)
  return {
    name,
    value: displayValue(resolved.value),
    readOnly,
    source: SOURCE_CODES[resolved.source],
    sensitive,
    type: CONFIG_TYPE[definition.type],
    doc: documentationOf(definition),
    synonyms: resolved.synonyms.map((synonym) => ({
      name: synonym.name,
      value: displayValue(synonym.value),
      source: SOURCE_CODES[synonym.source],
    })),
  }
}

/** Returns a broker's health report as a read-only config entry with a JSON value. */
export function healthEntry(report: HealthReport): ConfigEntry {
  const value = JSON.stringify(report)
  const [source, type] = [CONFIG_SOURCE.default, CONFIG_TYPE.string]
  return { name: HEALTH_CONFIG, value, readOnly: true, source, sensitive: false, type, doc: '', synonyms: [] }
}
