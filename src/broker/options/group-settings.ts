import type { OptionValues } from '../../base/options.ts'
import type { Owner } from '../../model/security/owner.ts'
import { type BrokerOptionName, type BrokerOptionValues, isBrokerOption } from './broker-option-table.ts'
import { DEAD_LETTER_NAME_CONFIG, DEAD_LETTER_OWNER_CONFIG } from './dead-letter-options.ts'
import { type GroupOptionName, groupOptions } from './group-options.ts'
import {
  brokerOptionValue,
  type DynamicBrokerConfigs,
  NO_DYNAMIC_CONFIGS,
  parseStored,
  type StaticSettings,
} from './resolved-option.ts'
import { parseOwner } from './service-topic-configs.ts'
import { type OffsetReset, parseOffsetReset } from './validators.ts'

type Overrides = ReadonlyMap<string, string>
type GroupOptionValues = OptionValues<typeof groupOptions>

const GROUP_TYPES = ['consumer', 'share', 'streams'] as const

/** The settings that consumer, share and streams groups have in common. */
export interface MembershipSettings {
  readonly sessionTimeoutMs: number
  readonly heartbeatIntervalMs: number
  /** The minimum time between two computations of the target assignment. */
  readonly assignmentIntervalMs: number
  readonly membersMax: number
}

/** The settings of a consumer group (KIP-848). */
interface ConsumerGroupSettings extends MembershipSettings {
  /** The names of the enabled assignors. The first is the default. */
  readonly assignors: readonly string[]
  /** Whether a classic group with members may become a consumer group. */
  readonly allowsUpgrade: boolean
  /** Whether a consumer group with only classic members becomes a classic group. */
  readonly allowsDowngrade: boolean
}

/** The settings of a share group (KIP-932). */
export interface ShareGroupSettings extends MembershipSettings {
  readonly offsetReset: OffsetReset
  readonly deliveryCountMax: number
  readonly isReadCommitted: boolean
  /** The maximum span of a share-partition's window, in offsets. */
  readonly recordLocksMax: number
  readonly lockDurationMs: number
  readonly isRenewEnabled: boolean
  /** The delay before the second delivery of a record. It doubles with each delivery. 0 disables it. */
  readonly redeliveryBackoffMs: number
  readonly redeliveryBackoffMsMax: number
  /** Null if the group has no dead-letter topic. */
  readonly deadLetter: DeadLetterSettings | null
}

/** The destination of the records that a share group rejected or failed to process (KIP-1191). */
interface DeadLetterSettings {
  readonly topic: string
  /** False if the broker's required prefix has changed since the topic was set. Dead letters then wait. */
  readonly hasPrefix: boolean
  /** The user with whose permissions the broker reads the records and writes the dead letters (ADR 45). */
  readonly owner: Owner | undefined
  /** Whether a dead letter has the key and value of the original record. */
  readonly copiesRecord: boolean
  /** Whether the broker creates the topic if it is missing. */
  readonly createsTopic: boolean
}

/** The settings of a streams group (KIP-1071). */
interface StreamsGroupSettings extends MembershipSettings {
  readonly initialRebalanceDelayMs: number
  readonly standbyReplicas: number
}

/** The effective settings of a group ID, for each type that the group can have. */
interface GroupSettings {
  readonly consumer: ConsumerGroupSettings
  readonly share: ShareGroupSettings
  readonly streams: StreamsGroupSettings
}

/** Returns the current settings of a group, which need not exist. Cheap enough to call for each request. */
export type GroupSettingsLookup = (groupId: string) => GroupSettings

/** The stored configs that group settings depend on. A change must replace the affected map. */
interface StoredConfigs {
  readonly dynamicConfigs: DynamicBrokerConfigs
  groupConfigs(groupId: string): Overrides
}

/** Creates a lookup that parses a group's configs on first use and after each change. */
export function groupSettingsLookup(options: StaticSettings, stored: StoredConfigs): GroupSettingsLookup {
  let cachedFor = NO_DYNAMIC_CONFIGS
  let cache = new WeakMap<Overrides, GroupSettings>()
  return (groupId) => {
    const dynamic = stored.dynamicConfigs
    if (dynamic.broker !== cachedFor.broker || dynamic.cluster !== cachedFor.cluster) {
      cachedFor = dynamic
      cache = new WeakMap()
    }
    const overrides = stored.groupConfigs(groupId)
    let settings = cache.get(overrides)
    if (settings === undefined) {
      settings = settingsOf(new GroupConfigValues(overrides, options, dynamic))
      cache.set(overrides, settings)
    }
    return settings
  }
}

/** Creates a lookup that returns the same settings for every group, from fixed broker and group configs. */
export function staticGroupSettings(
  broker: Readonly<Record<string, string>> = {},
  group: Readonly<Record<string, string>> = {},
): GroupSettingsLookup {
  const overrides = new Map(Object.entries(group))
  return groupSettingsLookup(
    { configuredText: (name) => broker[name] ?? null },
    { dynamicConfigs: NO_DYNAMIC_CONFIGS, groupConfigs: () => overrides },
  )
}

/** Returns the broker options that provide the default and the bounds of a group config, if it has them. */
export function brokerOptionsFor(name: string) {
  const known = (option: string) => (isBrokerOption(option) ? option : null)
  const bound = (side: string) => known(`group.${name.replace(/\.(num\.)?/, `.${side}.`)}`)
  return { fallback: known(`group.${name}`), min: bound('min'), max: bound('max') }
}

/** The configs of one group on top of the broker's defaults. Each value must be valid individually. */
export class GroupConfigValues {
  readonly overrides: Overrides
  readonly #options: StaticSettings
  readonly #dynamic: DynamicBrokerConfigs

  constructor(overrides: Overrides, options: StaticSettings, dynamic = NO_DYNAMIC_CONFIGS) {
    this.overrides = overrides
    this.#options = options
    this.#dynamic = dynamic
  }

  broker<Name extends BrokerOptionName>(name: Name): BrokerOptionValues[Name] {
    return brokerOptionValue(name, this.#options, this.#dynamic)
  }

  /** Returns a config's effective value. A number is clamped, because the bounds can change at a restart. */
  get<Name extends GroupOptionName>(name: Name): GroupOptionValues[Name] {
    const bound = this.#exceededBound(name)
    return (bound === null ? this.#configured(name) : this.broker(bound)) as GroupOptionValues[Name]
  }

  /** Returns an error message if a value is out of the broker's bounds or conflicts with another, or null. */
  validate(): string | null {
    const describe = (name: GroupOptionName) =>
      `${this.overrides.has(name) ? name : `group.${name}`} (${this.#configured(name)})`
    for (const name of Object.keys(groupOptions) as GroupOptionName[]) {
      const bound = this.#exceededBound(name)
      if (bound !== null)
        return `${describe(name)} is outside the limit set by ${bound} (${this.broker(bound)})`
    }
    for (const type of GROUP_TYPES) {
      const [session, heartbeat] = [`${type}.session.timeout.ms`, `${type}.heartbeat.interval.ms`] as const
      if (this.get(session) <= this.get(heartbeat))
        return `${describe(session)} must be greater than ${describe(heartbeat)}`
    }
    return null
  }

  #configured(name: GroupOptionName): unknown {
    const { fallback } = brokerOptionsFor(name)
    if (fallback !== null && !this.overrides.has(name)) return this.broker(fallback)
    return parseStored(name, groupOptions[name], this.overrides.get(name) ?? groupOptions[name].default)
  }

  #exceededBound(name: GroupOptionName): BrokerOptionName | null {
    const { min, max } = brokerOptionsFor(name)
    if (max === null) return null
    const value = Number(this.#configured(name))
    if (min !== null && value < Number(this.broker(min))) return min
    return value > Number(this.broker(max)) ? max : null
  }
}

function settingsOf(values: GroupConfigValues): GroupSettings {
  const timing = (type: keyof GroupSettings) => ({
    sessionTimeoutMs: values.get(`${type}.session.timeout.ms`),
    heartbeatIntervalMs: values.get(`${type}.heartbeat.interval.ms`),
    assignmentIntervalMs: values.get(`${type}.assignment.interval.ms`),
  })
  const policy = values.broker('group.consumer.migration.policy').toLowerCase()
  const redeliveryBackoffMs = values.get('share.redelivery.backoff.ms')
  return {
    consumer: {
      ...timing('consumer'),
      membersMax: values.broker('group.consumer.max.size'),
      assignors: values.broker('group.consumer.assignors'),
      allowsUpgrade: policy === 'bidirectional' || policy === 'upgrade',
      allowsDowngrade: policy === 'bidirectional' || policy === 'downgrade',
    },
    share: {
      ...timing('share'),
      membersMax: values.broker('group.share.max.size'),
      offsetReset: parseOffsetReset(values.get('share.auto.offset.reset'))!,
      deliveryCountMax: values.get('share.delivery.count.limit'),
      isReadCommitted: values.get('share.isolation.level') === 'read_committed',
      recordLocksMax: values.get('share.partition.max.record.locks'),
      lockDurationMs: values.get('share.record.lock.duration.ms'),
      isRenewEnabled: values.get('share.renew.acknowledge.enable'),
      redeliveryBackoffMs,
      redeliveryBackoffMsMax: Math.max(redeliveryBackoffMs, values.get('share.redelivery.backoff.max.ms')),
      deadLetter: deadLetterOf(values),
    },
    streams: {
      ...timing('streams'),
      membersMax: values.broker('group.streams.max.size'),
      initialRebalanceDelayMs: values.get('streams.initial.rebalance.delay.ms'),
      standbyReplicas: values.get('streams.num.standby.replicas'),
    },
  }
}

function deadLetterOf(values: GroupConfigValues): DeadLetterSettings | null {
  const topic = values.get(DEAD_LETTER_NAME_CONFIG)
  if (topic === '') return null
  return {
    topic,
    owner: parseOwner(values.overrides.get(DEAD_LETTER_OWNER_CONFIG)),
    hasPrefix: topic.startsWith(values.broker('errors.deadletterqueue.topic.name.prefix')),
    copiesRecord: values.get('errors.deadletterqueue.copy.record.enable'),
    createsTopic: values.broker('errors.deadletterqueue.auto.create.topics.enable'),
  }
}
