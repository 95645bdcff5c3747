import { type OptionDefinition, parseOption, splitList, unknownName } from '../../base/options.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { brokerOptions, isBrokerOption } from '../options/broker-option-table.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { clientMetricsOptions } from '../options/client-metrics-options.ts'
import { clientQuotaOptions } from '../options/client-quota-options.ts'
import {
  type DynamicBrokerConfigs,
  explainTopicOption,
  isTopicOption,
  type StaticSettings,
} from '../options/explained-option.ts'
import { groupOptions } from '../options/group-options.ts'
import { definitionOf, listenerOptionOf } from '../options/listener-options.ts'
import { JVM } from '../options/reasons.ts'
import { delayedTargetOf, sourceConfigOf, topicDefaultsFault } from '../options/topic-config.ts'
import { topicOptions } from '../options/topic-options.ts'
import { isOwnerConfig, ownerChanges } from './config-owners.ts'
import type { ConfigAlteration, ItemOutcome } from './metadata-command.ts'
import type { ConfigChange, ConfigResource } from './metadata-event.ts'
import { lengthOf, type MetadataImage } from './metadata-image.ts'

/** Configs that one topic, group or broker may carry. */
const CONFIGS_MAX = 200

/** Characters of all their names and values. */
const CONFIGS_LENGTH_MAX = 256 * 1024

/** Texts that one entry of the tables of users, rules and tokens may have, as a topic its rules, and their characters. */
const ACCESS_TEXTS_MAX = 10_000
const ACCESS_LENGTH_MAX = 2 * 1024 * 1024

/** The most characters of the configs of all resources together. */
export const CONFIGS_TOTAL_LENGTH_MAX = 32 * 1024 * 1024

/** A resource that has options. */
type Optioned = Exclude<ConfigResource, 'access'>

/** The options that a resource of this kind has. */
const OPTIONS_OF: {
  readonly [Resource in Optioned]: Readonly<Record<string, OptionDefinition>>
} = {
  topic: topicOptions,
  broker: brokerOptions,
  group: groupOptions,
  'client-metrics': clientMetricsOptions,
  'client-quota': clientQuotaOptions,
}

/** Checks a topic's overrides, each and together. Says what is wrong, or null. */
export function topicConfigsFault(
  overrides: ReadonlyMap<string, string>,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
): string | null {
  const tooMuch = sizeFault(overrides, 'topic')
  if (tooMuch !== null) return tooMuch
  for (const [name, text] of overrides) {
    if (isOwnerConfig(name)) continue
    if (!isTopicOption(name)) return unknownName(name, Object.keys(topicOptions))
    const parsed = parseOption(name, topicOptions[name], text)
    if ('fault' in parsed) return parsed.fault
  }
  const policy = explainTopicOption('cleanup.policy', overrides, options, dynamic).value ?? ''
  if (delayedTargetOf(overrides) !== null && splitList(policy).includes('compact'))
    return 'delayed.target cannot be combined with cleanup.policy=compact: compaction would delete records before they are delivered to the target topic'
  const effective = (name: 'min.compaction.lag.ms' | 'max.compaction.lag.ms'): number =>
    Number(explainTopicOption(name, overrides, options, dynamic).value)
  const least = effective('min.compaction.lag.ms')
  const most = effective('max.compaction.lag.ms')
  if (least > most) return `min.compaction.lag.ms (${least}) exceeds max.compaction.lag.ms (${most})`
  return null
}

/** Why one option may not be given to this resource while the broker runs, or null. */
function nameRefusal(resource: Optioned, target: string, name: string): ItemOutcome | null {
  const definition = optionOf(resource, name)
  if (definition === null)
    return refused(NAME_ERROR[resource], unknownName(name, Object.keys(OPTIONS_OF[resource])))
  if (resource !== 'broker') return null
  const ofListener = listenerOptionOf(name)
  if (OF_ONE_LISTENER.test(name))
    return refused(
      ERROR_CODES.INVALID_REQUEST,
      `${name} must be set per listener, as listener.name.NAME.${name}`,
    )
  if (ofListener !== null && !OF_ONE_LISTENER.test(ofListener.option))
    return refused(ERROR_CODES.INVALID_REQUEST, `${name} can only be set at broker startup`)
  if (definition.dynamic !== true)
    return refused(ERROR_CODES.INVALID_REQUEST, `${name} can only be set at broker startup`)
  if (definition.type === 'password')
    return refused(ERROR_CODES.INVALID_REQUEST, `${name} is a secret and can only be set at broker startup`)
  if (definition.accepted === JVM) return refused(ERROR_CODES.INVALID_REQUEST, `${name}: ${JVM}`)
  if (target === '' && (ofListener !== null || OF_ONE_BROKER.test(name)))
    return refused(ERROR_CODES.INVALID_REQUEST, `${name} is a per-broker config: specify a broker id`)
  if (target !== '' && OF_ALL_BROKERS.test(name))
    return refused(
      ERROR_CODES.INVALID_REQUEST,
      `${name} is a cluster-wide config and cannot be set for a single broker`,
    )
  return null
}

/** Options that name brokers: every broker goes by the same. */
const OF_ALL_BROKERS = /^(maintenance|draining|leaving)\.brokers$/

/** Options that Kafka takes for a single broker and not for all at once. */
const OF_ONE_BROKER = /^(ssl|sasl)\./

/** Options that may be given to a listener while it is open, and not to all at once. */
const OF_ONE_LISTENER = /^ssl\.(keystore|truststore)\.location$/

function optionOf(resource: Optioned, name: string): OptionDefinition | null {
  const options = OPTIONS_OF[resource]
  if (Object.hasOwn(options, name)) return options[name]!
  return resource === 'broker' ? definitionOf(name) : null
}

/** The error code of a wrong value: Kafka tells topics and groups from brokers. */
const VALUE_ERROR: { readonly [Resource in ConfigResource]: number } = {
  topic: ERROR_CODES.INVALID_CONFIG,
  group: ERROR_CODES.INVALID_CONFIG,
  broker: ERROR_CODES.INVALID_REQUEST,
  'client-metrics': ERROR_CODES.INVALID_CONFIG,
  'client-quota': ERROR_CODES.INVALID_REQUEST,
  access: ERROR_CODES.INVALID_REQUEST,
}

/** Of subscriptions Kafka tells a number that is out of its bounds from a text that is none. */
function valueError(resource: ConfigResource, text: string): number {
  return resource === 'client-metrics' && /^-?\d+$/.test(text)
    ? ERROR_CODES.INVALID_REQUEST
    : VALUE_ERROR[resource]
}

/** The error code of a config name that there is none of. */
const NAME_ERROR: { readonly [Resource in Optioned]: number } = {
  topic: ERROR_CODES.INVALID_CONFIG,
  group: ERROR_CODES.INVALID_CONFIG,
  broker: ERROR_CODES.INVALID_CONFIG,
  'client-metrics': ERROR_CODES.INVALID_REQUEST,
  'client-quota': ERROR_CODES.INVALID_REQUEST,
}

function refused(errorCode: number, message: string): ItemOutcome {
  return { errorCode, message }
}

/**
 * The changes that an alteration comes to, given the configs that are there. Taking away what is not there is no change,
 * whatever its name. Values are checked one by one; what they are together is for `configsFault` to say of the result.
 */
export function plannedChanges(
  alteration: ConfigAlteration,
  present: ReadonlyMap<string, string>,
): { readonly changes: readonly ConfigChange[] } | ItemOutcome {
  const { resource } = alteration
  const planned = new Map<string, string | null>()
  const named = new Set<string>()
  for (const { name, operation, value } of alteration.changes) {
    if (named.has(name))
      return refused(ERROR_CODES.INVALID_REQUEST, `Config ${name} appears more than once in the request`)
    named.add(name)
    if (operation === 'delete') {
      planned.set(name, null)
      continue
    }
    if (value === null) return refused(ERROR_CODES.INVALID_REQUEST, `Config ${name} must have a value`)
    if (resource === 'access') {
      planned.set(name, value)
      continue
    }
    const refusal = nameRefusal(resource, alteration.name, name)
    if (refusal !== null) return refusal
    const definition = optionOf(resource, name)!
    if (operation !== 'set' && definition.type !== 'list')
      return refused(
        ERROR_CODES.INVALID_CONFIG,
        `Cannot append to or subtract from config ${name}: it is not a list`,
      )
    const text =
      operation === 'set' ? value.trim() : edited(operation, present.get(name) ?? definition.default, value)
    const parsed = parseOption(name, definition, text)
    if ('fault' in parsed) return refused(valueError(resource, text), parsed.fault)
    planned.set(name, text)
  }
  if (alteration.replace) for (const name of present.keys()) if (!named.has(name)) planned.set(name, null)
  if (resource === 'topic') planOwners(planned, alteration.owner)
  const changes = [...planned].filter(([name, value]) => (present.get(name) ?? null) !== value)
  return { changes }
}

/** Makes the client the owner of the service configs that it sets, and keeps it from deleting an owner. */
function planOwners(planned: Map<string, string | null>, owner: string | undefined): void {
  const given = new Map<string, string>()
  for (const [name, value] of planned)
    if (isOwnerConfig(name)) planned.delete(name)
    else if (value !== null) given.set(name, value)
  for (const [name, value] of ownerChanges(given, owner)) planned.set(name, value)
}

/** Checks what a resource would have after an alteration, taken together. NONE, or why not. */
export function configsRefusal(
  { resource, name }: Pick<ConfigAlteration, 'resource' | 'name'>,
  configs: ReadonlyMap<string, string>,
  image: MetadataImage,
  options: BrokerOptions,
): ItemOutcome | null {
  const fault = sizeFault(configs, resource) ?? togetherFault(resource, name, configs, image, options)
  return fault === null ? null : refused(VALUE_ERROR[resource], fault)
}

function togetherFault(
  resource: ConfigResource,
  name: string,
  configs: ReadonlyMap<string, string>,
  image: MetadataImage,
  options: BrokerOptions,
): string | null {
  const dynamic = image.dynamicConfigs
  switch (resource) {
    case 'topic':
      return (
        topicConfigsFault(configs, options, dynamic) ??
        lateCountingFault(image.topics.get(name)?.configs ?? configs, configs, options, dynamic)
      )
    case 'group':
      return groupConfigsFault(configs, options)
    case 'client-metrics':
    case 'client-quota':
    case 'access':
      return null
    case 'broker': {
      const isOwn = name === String(image.nodeId)
      if (name !== '' && !isOwn) return null
      const after = name === '' ? { ...dynamic, cluster: configs } : { ...dynamic, broker: configs }
      return topicDefaultsFault(options, after) ?? topicConfigsFault(new Map(), options, after)
    }
  }
}

/** Compaction waits for the counter service only once a topic is counted. Before that, it silently drops increments. */
function lateCountingFault(
  before: ReadonlyMap<string, string>,
  after: ReadonlyMap<string, string>,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
): string | null {
  if (sourceConfigOf(before).isCounted || !sourceConfigOf(after).isCounted) return null
  const policy = explainTopicOption('cleanup.policy', before, options, dynamic).value ?? ''
  return splitList(policy).includes('compact')
    ? 'counter.enable cannot be turned on for an existing compacted topic, because compaction may have removed increments: set it when you create the topic, or set cleanup.policy=delete first to count the records that remain'
    : null
}

function sizeFault(configs: ReadonlyMap<string, string>, resource: ConfigResource): string | null {
  const isAccess = resource === 'access'
  const countMax = isAccess ? ACCESS_TEXTS_MAX : CONFIGS_MAX
  const lengthMax = isAccess ? ACCESS_LENGTH_MAX : CONFIGS_LENGTH_MAX
  const what = isAccess ? 'access control entries' : 'configs'
  if (configs.size > countMax) return `A resource can have at most ${countMax} ${what}`
  return lengthOf(configs) > lengthMax
    ? `The ${what} of a resource can total at most ${lengthMax} characters`
    : null
}

/** The broker bounds what groups may have: group.share.min.session.timeout.ms that of share.session.timeout.ms. */
function groupConfigsFault(configs: ReadonlyMap<string, string>, options: BrokerOptions): string | null {
  for (const [name, text] of configs) {
    const dot = name.indexOf('.')
    const [kind, rest] = [name.slice(0, dot), name.slice(dot + 1).replace(/^num\./, '')]
    for (const side of ['min', 'max'] as const) {
      const boundName = `group.${kind}.${side}.${rest}`
      const bound = isBrokerOption(boundName) ? Number(options.get(boundName)) : Number.NaN
      if (side === 'min' ? Number(text) < bound : Number(text) > bound)
        return `${name} is ${text}, which is outside the limit set by ${boundName} (${bound})`
    }
  }
  return null
}

function edited(operation: 'append' | 'subtract', present: string | null, value: string): string {
  const elements = new Set(splitList(present ?? ''))
  for (const element of splitList(value)) {
    if (operation === 'append') elements.add(element)
    else elements.delete(element)
  }
  return [...elements].join(',')
}
