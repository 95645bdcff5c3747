import { type OptionDefinition, parseOption, splitList, unknownOptionMessage } from '../../../base/options.ts'
import { BROKER_LIST_OPTIONS } from '../../../model/broker/broker-state.ts'
import type { MirrorSource } from '../../../model/broker/link.ts'
import { validateTopicName } from '../../../model/formats/topic-name.ts'
import { DERIVED_CREDENTIAL_TABLES } from '../../../model/security/credential-changes.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import { brokerOptions } from '../../options/broker-option-table.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { clientMetricsOptions } from '../../options/client-metrics-options.ts'
import { clientQuotaOptions } from '../../options/client-quota-options.ts'
import {
  DEAD_LETTER_NAME_CONFIG,
  DEAD_LETTER_OWNER_CONFIG,
  isDeadLetterConfig,
} from '../../options/dead-letter-options.ts'
import { groupOptions } from '../../options/group-options.ts'
import { GroupConfigValues } from '../../options/group-settings.ts'
import { NO_JVM } from '../../options/ignored-option-reasons.ts'
import { brokerOptionDefinitionOf, parseListenerOptionName } from '../../options/listener-options.ts'
import { isSameMirror, MIRROR_CONFIG_NAMES, mirrorConfigsOf, mirrorOf } from '../../options/mirror-configs.ts'
import {
  type DynamicBrokerConfigs,
  isTopicOption,
  resolveTopicOption,
  type StaticSettings,
} from '../../options/resolved-option.ts'
import {
  enabledSourceOptions,
  isHiddenTopicConfig,
  ownerChanges,
  removalChanges,
  sourceValueOf,
} from '../../options/service-topic-configs.ts'
import {
  ARCHIVE_ENTRY_PREFIX,
  ARCHIVE_EPOCH_CONFIG,
  archiveEpochOf,
  isEnabled,
} from '../../options/tiered-configs.ts'
import { validateTopicDefaults } from '../../options/topic-config.ts'
import { topicOptions } from '../../options/topic-options.ts'
import { validateClusterEntry } from '../cluster-entry-types.ts'
import { ERASURE_ENTRY_PREFIX, validateErasureLimits } from '../erasures.ts'
import { validateStoredLink } from '../links.ts'
import { type ConfigAlteration, type ItemOutcome, reject } from '../metadata-command.ts'
import type { ConfigChange, ConfigResource } from '../metadata-event.ts'
import { configsLengthOf, type MetadataImage } from '../metadata-image.ts'
import { validateReplacements } from './broker-replacement.ts'

/** The maximum number of configs on one topic, group or broker. */
const CONFIGS_MAX = 200

/** The maximum total characters in the config names and values of one resource. */
const CONFIGS_LENGTH_MAX = 256 * 1024

/**
 * The maximum number of values in one entry of the user, ACL and token tables, for example the ACLs of one
 * topic.
 */
const ACCESS_VALUES_MAX = 10_000
const ACCESS_LENGTH_MAX = 2 * 1024 * 1024

/** The maximum total characters in the configs of all resources. */
export const CONFIGS_TOTAL_LENGTH_MAX = 32 * 1024 * 1024
const RESERVE_LENGTH = 8 * 1024 * 1024

/**
 * Returns how far a change may exceed `CONFIGS_TOTAL_LENGTH_MAX`. Topic and group configs must not block sign-ins,
 * and neither they nor API keys may block the ACL or quota with which an operator stops their user.
 */
export function reservedLengthFor({ resource, name }: ConfigAlteration): number {
  if (resource === 'topic' || resource === 'group') return 0
  if (
    resource === 'cluster' &&
    [ARCHIVE_ENTRY_PREFIX, ERASURE_ENTRY_PREFIX].some((prefix) => name.startsWith(prefix))
  )
    return RESERVE_LENGTH / 2
  const isSelfService = DERIVED_CREDENTIAL_TABLES.some((table) => name.startsWith(`${table}:`))
  return isSelfService ? RESERVE_LENGTH : 2 * RESERVE_LENGTH
}

/** A config resource type whose configs have option definitions. */
type ResourceWithOptions = Exclude<ConfigResource, 'access' | 'cluster' | 'link'>

/** The option definitions of each resource type. */
const OPTIONS_BY_RESOURCE: {
  readonly [Resource in ResourceWithOptions]: Readonly<Record<string, OptionDefinition>>
} = {
  topic: topicOptions,
  broker: brokerOptions,
  group: groupOptions,
  'client-metrics': clientMetricsOptions,
  'client-quota': clientQuotaOptions,
}

/**
 * Validates a topic's config overrides, individually and in combination. Returns an error message, or null if
 * they are valid.
 */
export function validateTopicConfigs(
  overrides: ReadonlyMap<string, string>,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
): string | null {
  const sizeError = validateSize(overrides, 'topic')
  if (sizeError !== null) return sizeError
  for (const [name, text] of overrides) {
    if (isHiddenTopicConfig(name)) continue
    if (!isTopicOption(name)) return unknownOptionMessage(name, Object.keys(topicOptions))
    const parsed = parseOption(name, topicOptions[name], text)
    if ('error' in parsed) return parsed.error
  }
  for (const { compactionError } of enabledSourceOptions(overrides))
    if (compactionError !== undefined && hasCompactPolicy(overrides, options, dynamic)) return compactionError
  const effective = (name: 'min.compaction.lag.ms' | 'max.compaction.lag.ms'): number =>
    Number(resolveTopicOption(name, overrides, options, dynamic).value)
  const lagMsMin = effective('min.compaction.lag.ms')
  const lagMsMax = effective('max.compaction.lag.ms')
  if (lagMsMin > lagMsMax)
    return `min.compaction.lag.ms (${lagMsMin}) exceeds max.compaction.lag.ms (${lagMsMax})`
  return archiveEpochOf(overrides) === null ? null : validateTiering(overrides, options, dynamic)
}

/** Applies Kafka's rules for the configs of a tiered topic (KIP-405, KIP-950). */
function validateTiering(
  overrides: ReadonlyMap<string, string>,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
): string | null {
  if (hasCompactPolicy(overrides, options, dynamic))
    return 'A tiered topic cannot be compacted: remove compact from cleanup.policy, or remote.storage.enable'
  for (const unit of ['ms', 'bytes'] as const) {
    const [local, total] = ([`local.retention.${unit}`, `retention.${unit}`] as const).map((name) =>
      Number(resolveTopicOption(name, overrides, options, dynamic).value),
    ) as [number, number]
    if (local === -2 || local === total) continue
    if (total >= 0 && (local === -1 || local > total))
      return `local.retention.${unit} (${local}) must not exceed retention.${unit} (${total})`
    if (isEnabled(overrides, 'remote.log.copy.disable'))
      return `With remote.log.copy.disable, local.retention.${unit} must be -2 or equal retention.${unit}`
  }
  return null
}

/** Returns an error message if tiering cannot be turned on or off for a topic, otherwise null. */
export function validateTieringChange(
  before: ReadonlyMap<string, string>,
  after: ReadonlyMap<string, string>,
  options: StaticSettings,
): string | null {
  const [wasTiered, isTiered] = [before, after].map((configs) => archiveEpochOf(configs) !== null)
  if (isTiered && !wasTiered && options.configuredText('remote.storage.url') === null)
    return 'remote.storage.enable needs an archive: start all brokers with remote.storage.url'
  return wasTiered && !isTiered && !isEnabled(after, 'remote.log.delete.on.disable')
    ? 'Turning off remote.storage.enable deletes the archived records: confirm that with remote.log.delete.on.disable=true, or keep them with remote.log.copy.disable=true'
    : null
}

/**
 * Returns a rejection if the config is unknown or cannot be set dynamically on this resource, otherwise null.
 */
function validateConfigName(resource: ResourceWithOptions, target: string, name: string): ItemOutcome | null {
  const definition = optionOf(resource, name)
  if (definition === null)
    return reject(
      ERRORS[resource].name,
      unknownOptionMessage(name, Object.keys(OPTIONS_BY_RESOURCE[resource])),
    )
  if (resource !== 'broker') return null
  const listenerOption = parseListenerOptionName(name)
  if (PER_LISTENER_OPTIONS.test(name))
    return reject('INVALID_REQUEST', `${name} must be set per listener, as listener.name.NAME.${name}`)
  if (definition.dynamic !== true || (listenerOption !== null && !PER_LISTENER_OPTIONS.test(listenerOption)))
    return reject('INVALID_REQUEST', `${name} can only be set at broker startup`)
  if (definition.type === 'password')
    return reject('INVALID_REQUEST', `${name} is a secret and can only be set at broker startup`)
  if (definition.ignoredReason === NO_JVM) return reject('INVALID_REQUEST', `${name}: ${NO_JVM}`)
  if (target === '' && (listenerOption !== null || PER_BROKER_OPTIONS.test(name)))
    return reject('INVALID_REQUEST', `${name} is a per-broker config: specify a broker id`)
  if (target !== '' && BROKER_LIST_OPTIONS.includes(name))
    return reject('INVALID_REQUEST', `${name} is a cluster-wide config and cannot be set for a single broker`)
  return null
}

/** Options that Kafka accepts per broker, but not as a cluster-wide default. */
const PER_BROKER_OPTIONS = /^(ssl|sasl)\./

/** Options that can be changed dynamically for one listener, but not for all listeners at once. */
const PER_LISTENER_OPTIONS = /^ssl\.(keystore|truststore)\.(location|type)$/

function optionOf(resource: ResourceWithOptions, name: string): OptionDefinition | null {
  const options = OPTIONS_BY_RESOURCE[resource]
  if (Object.hasOwn(options, name)) return options[name]!
  return resource === 'broker' ? brokerOptionDefinitionOf(name) : null
}

/** The errors for an unknown config name and for an invalid value. In Kafka, they differ by resource type. */
const ERRORS: Readonly<Record<ConfigResource, { readonly name: ErrorName; readonly value: ErrorName }>> = {
  topic: { name: 'INVALID_CONFIG', value: 'INVALID_CONFIG' },
  group: { name: 'INVALID_CONFIG', value: 'INVALID_CONFIG' },
  broker: { name: 'INVALID_CONFIG', value: 'INVALID_REQUEST' },
  'client-metrics': { name: 'INVALID_REQUEST', value: 'INVALID_CONFIG' },
  'client-quota': { name: 'INVALID_REQUEST', value: 'INVALID_REQUEST' },
  access: { name: 'INVALID_REQUEST', value: 'INVALID_REQUEST' },
  cluster: { name: 'INVALID_REQUEST', value: 'INVALID_REQUEST' },
  link: { name: 'INVALID_REQUEST', value: 'INVALID_REQUEST' },
}

/**
 * Returns the error code for an invalid value. For client metrics subscriptions, Kafka distinguishes an
 * out-of-range number from a non-numeric value.
 */
function valueErrorCode(resource: ConfigResource, text: string): ErrorName {
  return resource === 'client-metrics' && /^-?\d+$/.test(text) ? 'INVALID_REQUEST' : ERRORS[resource].value
}

/**
 * Returns the effective changes of an alteration to the `current` configs, or a rejection. Deleting a config
 * that is not set is a no-op, even if the name is unknown. Values are validated individually;
 * `validateResourceConfigs` checks the combined result.
 */
export function planConfigChanges(
  alteration: ConfigAlteration,
  current: ReadonlyMap<string, string>,
): { readonly changes: readonly ConfigChange[] } | ItemOutcome {
  const { resource, owner, mirror } = alteration
  const planned = planListedChanges(alteration, current)
  if (!(planned instanceof Map)) return planned
  if (alteration.replace) {
    const listed = new Set(alteration.changes.map(({ name }) => name))
    for (const name of current.keys()) if (!listed.has(name)) planned.set(name, null)
  }
  if (resource === 'topic') {
    planOwners(planned, owner)
    for (const [name, value] of removalChanges(current, planned)) planned.set(name, value)
    planArchiveEpoch(planned, current)
    if (mirror && !planMirror(planned, mirrorOf(current), mirror))
      return reject('INVALID_REQUEST', `The link of topic ${alteration.name} has changed in the meantime`)
  }
  if (resource === 'group') planDeadLetterOwner(planned, current, owner)
  const changes = [...planned].filter(([name, value]) => (current.get(name) ?? null) !== value)
  return { changes }
}

/** Returns the new value of each config that an alteration lists, with null for a deletion, or the first rejection. */
function planListedChanges(
  alteration: ConfigAlteration,
  current: ReadonlyMap<string, string>,
): Map<string, string | null> | ItemOutcome {
  const planned = new Map<string, string | null>()
  const seenNames = new Set<string>()
  for (const change of alteration.changes) {
    const { name, value, expected } = change
    const currentValue = current.get(name) ?? null
    if (expected !== undefined && expected !== currentValue)
      return reject('INVALID_REQUEST', `Config ${name} has changed in the meantime`)
    if (seenNames.has(name))
      return reject('INVALID_REQUEST', `Config ${name} appears more than once in the request`)
    seenNames.add(name)
    if (alteration.resource === 'topic' && MIRROR_CONFIG_NAMES.includes(name)) {
      // A tool may write back the configs that it has read.
      if (value === currentValue) continue
      return reject('INVALID_CONFIG', `${name} is read-only: use 'millrace link' to change a mirror`)
    }
    const result = planValue(alteration, change, currentValue)
    if (!('newValue' in result)) return result
    planned.set(name, result.newValue)
  }
  return planned
}

/** Returns the validated value of one config after a change, with null for a deletion, or a rejection. */
function planValue(
  { resource, name: target }: ConfigAlteration,
  { name, operation, value }: ConfigAlteration['changes'][number],
  currentValue: string | null,
): { readonly newValue: string | null } | ItemOutcome {
  if (operation === 'delete') return { newValue: null }
  if (value === null) return reject('INVALID_REQUEST', `Config ${name} must have a value`)
  if (resource === 'access' || resource === 'cluster' || resource === 'link') return { newValue: value }
  const rejection = validateConfigName(resource, target, name)
  if (rejection !== null) return rejection
  const definition = optionOf(resource, name)!
  if (operation !== 'set' && definition.type !== 'list')
    return reject('INVALID_CONFIG', `Cannot append to or subtract from config ${name}: it is not a list`)
  const text =
    operation === 'set'
      ? value.trim()
      : applyListOperation(operation, currentValue ?? definition.default, value)
  const parsed = parseOption(name, definition, text)
  return 'error' in parsed ? reject(valueErrorCode(resource, text), parsed.error) : { newValue: text }
}

/** Raises a topic's archive epoch in `planned` if the changes turn tiering off. */
function planArchiveEpoch(planned: Map<string, string | null>, current: ReadonlyMap<string, string>): void {
  const epoch = archiveEpochOf(current)
  if (epoch !== null && archiveEpochOf(new Map([...current, ...planned])) === null)
    planned.set(ARCHIVE_EPOCH_CONFIG, String(epoch + 1))
}

/** Adds a change of a topic's link to `planned`. Returns false if the change does not apply to `current`. */
function planMirror(
  planned: Map<string, string | null>,
  current: MirrorSource | null,
  { from, to }: NonNullable<ConfigAlteration['mirror']>,
): boolean {
  if (to === null) for (const name of MIRROR_CONFIG_NAMES) planned.set(name, null)
  else for (const [name, value] of mirrorConfigsOf(to)) planned.set(name, value)
  return isSameMirror(current, from) || isSameMirror(current, to)
}

/**
 * Records the client in `planned` as the owner of the topic configs that it sets for built-in services. Drops
 * the client's direct changes to hidden configs, so that it cannot delete an owner.
 */
function planOwners(planned: Map<string, string | null>, owner: string | undefined): void {
  const newValues = new Map<string, string>()
  for (const [name, value] of planned)
    if (isHiddenTopicConfig(name)) planned.delete(name)
    else if (value !== null) newValues.set(name, value)
  for (const [name, value] of ownerChanges(newValues, owner)) planned.set(name, value)
}

/**
 * Records the client in `planned` as the owner of a group's dead letters if it sets one of their configs. The
 * owner is deleted only together with the topic name.
 */
function planDeadLetterOwner(
  planned: Map<string, string | null>,
  current: ReadonlyMap<string, string>,
  owner: string | undefined,
): void {
  planned.delete(DEAD_LETTER_OWNER_CONFIG)
  const topic = (planned.has(DEAD_LETTER_NAME_CONFIG) ? planned : current).get(DEAD_LETTER_NAME_CONFIG)
  if (!topic) planned.set(DEAD_LETTER_OWNER_CONFIG, null)
  else if ([...planned].some(([name, value]) => value !== null && isDeadLetterConfig(name)))
    planned.set(DEAD_LETTER_OWNER_CONFIG, owner ?? null)
}

/**
 * Validates the complete configs that a resource would have after an alteration. Returns a rejection, or null
 * if they are valid.
 */
export function validateResourceConfigs(
  { resource, name }: Pick<ConfigAlteration, 'resource' | 'name'>,
  configs: ReadonlyMap<string, string>,
  image: MetadataImage,
  options: BrokerOptions,
): ItemOutcome | null {
  const error =
    validateSize(configs, resource) ?? validateCombination(resource, name, configs, image, options)
  return error === null ? null : reject(ERRORS[resource].value, error)
}

function validateCombination(
  resource: ConfigResource,
  name: string,
  configs: ReadonlyMap<string, string>,
  image: MetadataImage,
  options: BrokerOptions,
): string | null {
  const dynamic = image.dynamicConfigs
  switch (resource) {
    case 'topic': {
      const before = image.topics.get(name)?.configs ?? configs
      const error =
        validateTopicConfigs(configs, options, dynamic) ?? validateTieringChange(before, configs, options)
      if (error !== null || !hasCompactPolicy(before, options, dynamic)) return error
      const added = enabledSourceOptions(configs).filter((option) => !sourceValueOf(option, before))
      return added.find((option) => option.alreadyCompactedError)?.alreadyCompactedError ?? null
    }
    case 'group': {
      const values = new GroupConfigValues(configs, options, dynamic)
      return values.validate() ?? validateDeadLetterTopic(values, name, image)
    }
    case 'client-metrics':
    case 'client-quota':
    case 'access':
      return null
    case 'link':
      return validateStoredLink(name, configs)
    case 'cluster':
      return validateClusterEntry(name, configs) ?? validateErasureLimits(name, configs, image)
    case 'broker': {
      const isLocalBroker = name === String(image.nodeId)
      if (name !== '' && !isLocalBroker) return null
      const replacementError = validateReplacements(configs, image)
      if (replacementError !== null) return replacementError
      const after = name === '' ? { ...dynamic, cluster: configs } : { ...dynamic, broker: configs }
      const groupError = new GroupConfigValues(new Map(), options, after).validate()
      // A default that a restart has put out of bounds is clamped, and must not block other changes.
      if (groupError !== null && groupError !== new GroupConfigValues(new Map(), options, dynamic).validate())
        return groupError
      return validateTopicDefaults(options, after) ?? validateTopicConfigs(new Map(), options, after)
    }
  }
}

function hasCompactPolicy(
  configs: ReadonlyMap<string, string>,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs,
): boolean {
  const { value } = resolveTopicOption('cleanup.policy', configs, options, dynamic)
  return splitList(value ?? '').includes('compact')
}

function validateSize(configs: ReadonlyMap<string, string>, resource: ConfigResource): string | null {
  const isAccess = resource === 'access'
  const countMax = isAccess ? ACCESS_VALUES_MAX : CONFIGS_MAX
  const lengthMax = isAccess || resource === 'cluster' ? ACCESS_LENGTH_MAX : CONFIGS_LENGTH_MAX
  const label = isAccess ? 'access control entries' : 'configs'
  if (configs.size > countMax) return `A resource can have at most ${countMax} ${label}`
  return configsLengthOf(configs) > lengthMax
    ? `The ${label} of a resource can total at most ${lengthMax} characters`
    : null
}

/** Validates a group's dead-letter topic if it changes (KIP-1191). The topic need not exist yet. */
function validateDeadLetterTopic(
  values: GroupConfigValues,
  groupId: string,
  image: MetadataImage,
): string | null {
  const topic = values.get(DEAD_LETTER_NAME_CONFIG)
  if (topic === '' || topic === image.groupConfigs(groupId).get(DEAD_LETTER_NAME_CONFIG)) return null
  if (topic.startsWith('__')) return `${DEAD_LETTER_NAME_CONFIG} must not start with __`
  const prefix = values.broker('errors.deadletterqueue.topic.name.prefix')
  return topic.startsWith(prefix)
    ? validateTopicName(topic)
    : `${DEAD_LETTER_NAME_CONFIG} must start with '${prefix}' (errors.deadletterqueue.topic.name.prefix)`
}

function applyListOperation(operation: 'append' | 'subtract', current: string | null, value: string): string {
  const elements = new Set(splitList(current ?? ''))
  for (const element of splitList(value)) {
    if (operation === 'append') elements.add(element)
    else elements.delete(element)
  }
  return [...elements].join(',')
}
