import { type OptionDefinition, type OptionValues, parseOption } from '../../base/options.ts'
import type { MirrorSource } from '../../model/broker/link.ts'
import type { SourceConfig } from '../../model/service-topic-option.ts'
import type { Compression } from '../../protocol/record-batch.ts'
import type { ServiceRecordRules } from '../../protocol/records-validation.ts'
import { mirrorOf } from './mirror-configs.ts'
import {
  type DynamicBrokerConfigs,
  NO_DYNAMIC_CONFIGS,
  parseStored,
  resolveTopicOption,
  type StaticSettings,
  type TopicOptionName,
} from './resolved-option.ts'
import { recordRulesFor } from './service-record-rules.ts'
import {
  enabledSourceOptions,
  type SourceRemoval,
  sourceValuesOf,
  undrainedRemovalsOf,
} from './service-topic-configs.ts'
import { archiveEpochOf } from './tiered-configs.ts'
import { type TopicOption, type TopicOptionFields, topicOptions } from './topic-options.ts'

/**
 * The parsed topic configs that a partition needs. This interface adds the fields that combine several
 * configs. Durations are in milliseconds. For configs that allow it, -1 means unlimited.
 */
export interface TopicConfig extends TopicOptionFields, SourceConfig {
  /** The source of a mirror topic, which only its link can write. Null for an ordinary topic. */
  readonly mirror: MirrorSource | null
  /** How often tiering was turned off for the topic, or null if the topic is not tiered now. */
  readonly archiveEpoch: number | null
  /** The retention limits of the local log. They differ from the topic's only if it is tiered. */
  readonly localRetentionMs: number
  readonly localRetentionBytes: number
  /** Whether records without a key are rejected. */
  readonly requiresKeys: boolean
  /** The rules that built-in services impose on produced records. */
  readonly serviceRules: ServiceRecordRules
  /**
   * Whether a record with a distributed lock's fencing token is rejected once a later lock holder has
   * written. See `FencingTokenValidator`.
   */
  readonly checksFencingTokens: boolean
  /**
   * Whether compaction or lock fencing decompresses batches again, each within one event loop iteration. Such
   * topics have a lower limit on the decompressed batch size.
   */
  readonly decompressesBatches: boolean
  /** Whether compaction retains only the latest record for each key. */
  readonly isCompacted: boolean
  /** Whether retention deletes old segments, that is, cleanup.policy includes `delete`. */
  readonly hasDeletePolicy: boolean
  /** The removed configs of built-in services that may still need the topic's records. */
  readonly undrainedRemovals: readonly SourceRemoval[]
  /**
   * The codec that produced batches are recompressed with if theirs differs, or null to keep the producer's
   * codec.
   */
  readonly codec: Compression | null
  /** The compression level for each codec that supports levels. */
  readonly compressionLevels: { readonly [Codec in Compression]?: number }
}

/**
 * Returns a topic's effective config: `overrides` on top of the broker's defaults. The overrides must have
 * been validated when they were set. Unknown names, such as those from a newer release, are ignored.
 */
export function topicConfigOf(
  overrides: ReadonlyMap<string, string>,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs = NO_DYNAMIC_CONFIGS,
): TopicConfig {
  const value = <Name extends TopicOptionName>(name: Name): OptionValues<typeof topicOptions>[Name] => {
    const { value: text } = resolveTopicOption(name, overrides, options, dynamic)
    return parseStored(name, topicOptions[name], text) as OptionValues<typeof topicOptions>[Name]
  }
  const fields = Object.entries<TopicOption>(topicOptions).flatMap(([name, { field }]) =>
    field === undefined ? [] : [[field, value(name as TopicOptionName)]],
  )
  const sources = enabledSourceOptions(overrides)
  const policies = value('cleanup.policy')
  const isTiered = value('remote.storage.enable')
  const localLimit = (local: number, total: number) => (isTiered && local !== -2 ? local : total)
  // A change to the broker's default policy must not compact a tiered topic, or one whose service forbids it.
  const isCompacted =
    policies.includes('compact') && !isTiered && sources.every((option) => !option.compactionError)
  const checksFencingTokens = value('fence.enable') || value('fence.required')
  return {
    ...(Object.fromEntries(fields) as TopicOptionFields),
    mirror: mirrorOf(overrides),
    archiveEpoch: archiveEpochOf(overrides),
    localRetentionMs: localLimit(value('local.retention.ms'), value('retention.ms')),
    localRetentionBytes: localLimit(value('local.retention.bytes'), value('retention.bytes')),
    sourceValues: sourceValuesOf(overrides),
    serviceRules: recordRulesFor(sources),
    requiresKeys: isCompacted,
    checksFencingTokens,
    decompressesBatches: isCompacted || checksFencingTokens,
    isCompacted,
    hasDeletePolicy: policies.includes('delete'),
    undrainedRemovals: undrainedRemovalsOf(overrides),
    codec: codecOf(value('compression.type') as CompressionType),
    compressionLevels: { gzip: value('compression.gzip.level'), zstd: value('compression.zstd.level') },
  }
}

/** The configs that reassignment tools set on every topic that they move. */
export const THROTTLE_CONFIG_NAMES: readonly string[] = [
  'leader.replication.throttled.replicas',
  'follower.replication.throttled.replicas',
]

/** Returns whether `fence.required` is enabled for a topic. This config has no broker-level default. */
export function requiresFence(overrides: ReadonlyMap<string, string>): boolean {
  return overrides.get('fence.required')?.trim().toLowerCase() === 'true'
}

type CompressionType = Exclude<Compression, 'none'> | 'uncompressed' | 'producer'

function codecOf(type: CompressionType): Compression | null {
  if (type === 'producer') return null
  return type === 'uncompressed' ? 'none' : type
}

/**
 * Validates each topic config default that results from the broker's options, individually. Returns the first
 * error message, or null if all are valid.
 */
export function validateTopicDefaults(
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs = NO_DYNAMIC_CONFIGS,
): string | null {
  for (const [name, definition] of Object.entries<OptionDefinition>(topicOptions)) {
    const { value, synonyms } = resolveTopicOption(name as TopicOptionName, new Map(), options, dynamic)
    const parsed = parseOption(synonyms[0]?.name ?? name, definition, value ?? '')
    if ('error' in parsed) return parsed.error
  }
  return null
}
