import type { OptionDefinition } from '../base/options.ts'
import type { RecordCheck } from '../protocol/records-validation.ts'
import type { Owner } from './security/owner.ts'
import type { Permission } from './security/permissions.ts'

/**
 * A topic config that makes a built-in service consume the topic, such as `counter.enable`. It is enabled if
 * its value is true or a non-empty string. It has no broker default and cannot be set on internal topics.
 */
export interface SourceOption {
  readonly name: string
  readonly definition: OptionDefinition<'boolean', 'false'> | OptionDefinition<'string', ''>
  /**
   * Returns the permissions required of the user who enables the config, on whose behalf the service acts
   * (ADR 45). `value` is undefined after the config was removed.
   */
  permissions(topic: string, value: string | undefined): readonly Permission[]
  /** Returns an error message if the config cannot have this value on the topic. Must be deterministic. */
  validate?(topic: string, value: string, topics: TopicCatalog): string | null
  /** If set, the topic is never compacted, and `cleanup.policy=compact` is rejected with this message. */
  readonly compactionError?: string
  /** If set, enabling the config on an existing compacted topic is rejected with this message. */
  readonly alreadyCompactedError?: string
  /** Whether the topic's records are not meant for consumers yet, so that regex subscriptions skip the topic. */
  readonly isHiddenFromPatterns?: boolean
  /** The format that produced records must have while the config is enabled. */
  readonly records?: RecordFormat
}

/** The cluster's topics, for validating a service's topic config. */
export interface TopicCatalog {
  /** Returns the config's current value on a topic, including earlier items of the same request. */
  currentValue(topic: string): string | undefined
  /** Returns an error message if `topic` is not a legal topic name. */
  validateName(topic: string): string | null
  /** Whether only brokers can write to the topic. */
  isReserved(topic: string): boolean
  /** Whether the topic has `fence.required`. */
  requiresFence(topic: string): boolean
}

/** A service's rules for produced records. A violation rejects the batch with INVALID_RECORD. */
export interface RecordFormat<Reason extends string = string> {
  readonly check: RecordCheck<Reason>
  /**
   * The batch-level and record-level Produce error messages for each reason to reject a record. Reasons must
   * be unique among all built-in services.
   */
  readonly messages: Readonly<Record<Reason, { readonly batch: string; readonly record: string }>>
  /**
   * Record headers that take effect only on topics that this built-in service consumes. Other topics reject
   * them, unless they have `allow.ignored.headers`.
   */
  readonly headers?: readonly string[]
}

/** The topic configs that determine whether built-in services consume a topic, and on whose behalf. */
export interface SourceConfig {
  /**
   * The value of each enabled topic config that makes a built-in service consume the topic, such as
   * `counter.enable`, by config name.
   */
  readonly sourceValues: Readonly<Record<string, string>>
  /**
   * For each topic config that makes a built-in service consume the topic, the client that last enabled it.
   * That client remains the owner after the config is removed.
   */
  readonly sourceOwners?: Readonly<Record<string, Owner | undefined>>
}
