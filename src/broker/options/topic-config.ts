import { assert } from '../../base/assert.ts'
import { type OptionDefinition, type OptionValues, parseOption } from '../../base/options.ts'
import type { Compression } from '../../protocol/record-batch.ts'
import type { Owner } from '../../security/model/owner.ts'
import {
  type DynamicBrokerConfigs,
  NO_DYNAMIC_CONFIGS,
  resolveTopicOption,
  type StaticSettings,
  type TopicOptionName,
} from './resolved-option.ts'
import { type TopicOption, type TopicOptionFields, topicOptions } from './topic-options.ts'

/**
 * The rules for validating and removing a topic's records, derived from its configs. A new config that
 * inspects or removes records must declare its requirements here, because other code reads only these fields.
 */
interface RecordPolicy {
  /** Whether records without a key are rejected. */
  readonly requiresKeys: boolean
  /**
   * Whether each record increments a built-in counter (`counter.enable`). Records without a valid amount are
   * rejected.
   */
  readonly isCounted: boolean
  /**
   * The topic to which this delay topic delivers records when they are due, or null for a regular topic.
   * Records of a delay topic must specify a valid delivery time.
   */
  readonly delayedTarget: string | null
  /**
   * Whether a record with a distributed lock's fencing token is rejected once a later lock holder has
   * written. See `FencingTokenValidator`.
   */
  readonly isFenced: boolean
  /** Whether every record must carry the fencing token of a distributed lock. */
  readonly requiresFence: boolean
  /**
   * Whether compaction or lock fencing decompresses batches again, each within one event loop iteration. Such
   * topics have a lower limit on the decompressed batch size.
   */
  readonly decompressesBatches: boolean
  /** Whether compaction retains only the latest record for each key. */
  readonly isCompacted: boolean
  /** Whether retention deletes old segments, that is, cleanup.policy includes `delete`. */
  readonly hasDeletePolicy: boolean
}

/**
 * The parsed topic configs that a partition needs. Durations are in milliseconds. For configs that allow it,
 * -1 means unlimited.
 */
export interface TopicConfig extends RecordPolicy, TopicOptionFields {
  /**
   * Whether `delayed.target` or `counter.enable` is set or ever was. A built-in service may then still need
   * the records.
   */
  readonly hasBeenSource: boolean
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
    const parsed = parseOption(name, topicOptions[name], text ?? '')
    assert('value' in parsed, `stored topic config ${name} must be valid`)
    return parsed.value as OptionValues<typeof topicOptions>[Name]
  }
  const fields = Object.entries<TopicOption>(topicOptions).flatMap(([name, { field }]) =>
    field === undefined ? [] : [[field, value(name as TopicOptionName)]],
  )
  return {
    ...(Object.fromEntries(fields) as TopicOptionFields),
    ...recordPolicyOf(value('cleanup.policy') as readonly CleanupPolicy[], {
      isCounted: value('counter.enable'),
      isFenced: value('fence.enable'),
      requiresFence: value('fence.required'),
      delayedTarget: value('delayed.target').trim(),
    }),
    hasBeenSource: hasBeenSource(overrides),
    codec: codecOf(value('compression.type') as CompressionType),
    compressionLevels: { gzip: value('compression.gzip.level'), zstd: value('compression.zstd.level') },
  }
}

/** The configs that reassignment tools set on every topic that they move. */
export const THROTTLE_CONFIG_NAMES: readonly string[] = [
  'leader.replication.throttled.replicas',
  'follower.replication.throttled.replicas',
]

/** The topic configs that `sourceConfigOf` reads. */
export const SOURCE_CONFIG_NAMES: readonly string[] = ['counter.enable', 'delayed.target']

/**
 * The hidden topic configs that store, as JSON, who last set `counter.enable` and `delayed.target` (ADR 45).
 */
export const OWNER_CONFIGS = { counter: 'counter.enable.owner', delayed: 'delayed.target.owner' } as const

/**
 * Returns whether `delayed.target` or `counter.enable` is or was set on a topic. The hidden owner configs
 * remain after those are removed.
 */
export function hasBeenSource(overrides: ReadonlyMap<string, string>): boolean {
  return overrides.has(OWNER_CONFIGS.counter) || overrides.has(OWNER_CONFIGS.delayed)
}

type SourceTopicConfig = Pick<TopicConfig, 'isCounted' | 'delayedTarget'> & {
  readonly counterOwner: Owner | undefined
  readonly delayedOwner: Owner | undefined
}

const sourceConfigCache = new WeakMap<ReadonlyMap<string, string>, SourceTopicConfig>()

/**
 * Returns the part of a topic's config that built-in services use. The result is cached, so `overrides` must
 * not change afterwards.
 */
export function sourceConfigOf(overrides: ReadonlyMap<string, string>): SourceTopicConfig {
  const cached = sourceConfigCache.get(overrides)
  if (cached !== undefined) return cached
  const config = {
    isCounted: isEnabled('counter.enable', overrides),
    delayedTarget: delayedTargetOf(overrides),
    counterOwner: parseOwner(overrides.get(OWNER_CONFIGS.counter)),
    delayedOwner: parseOwner(overrides.get(OWNER_CONFIGS.delayed)),
  }
  sourceConfigCache.set(overrides, config)
  return config
}

/**
 * Parses an owner config, or returns undefined if it is missing or invalid JSON. The text can come from an
 * unvalidated client request.
 */
function parseOwner(text: string | undefined): Owner | undefined {
  try {
    return text === undefined ? undefined : (JSON.parse(text) as Owner)
  } catch {
    return undefined
  }
}

function isEnabled(
  name: 'counter.enable' | 'fence.required',
  overrides: ReadonlyMap<string, string>,
): boolean {
  const text = overrides.get(name)
  if (text === undefined) return false
  const parsed = parseOption(name, topicOptions[name], text)
  return 'value' in parsed && parsed.value
}

/** Returns whether `fence.required` is enabled for a topic. This config has no broker-level default. */
export function requiresFence(overrides: ReadonlyMap<string, string>): boolean {
  return isEnabled('fence.required', overrides)
}

/**
 * Returns a delay topic's `delayed.target`, or null for a regular topic. This config has no broker-level
 * default.
 */
export function delayedTargetOf(overrides: ReadonlyMap<string, string>): string | null {
  const target = overrides.get('delayed.target')?.trim() ?? ''
  return target === '' ? null : target
}

type CompressionType = Exclude<Compression, 'none'> | 'uncompressed' | 'producer'

function codecOf(type: CompressionType): Compression | null {
  if (type === 'producer') return null
  return type === 'uncompressed' ? 'none' : type
}

type CleanupPolicy = 'compact' | 'delete'

function recordPolicyOf(
  policies: readonly CleanupPolicy[],
  {
    isCounted,
    isFenced,
    requiresFence,
    delayedTarget,
  }: Pick<RecordPolicy, 'isCounted' | 'isFenced' | 'requiresFence'> & { delayedTarget: string },
): RecordPolicy {
  // A delay topic is never compacted, so that a change to the broker's default policy cannot remove
  // undelivered records.
  const isCompacted = policies.includes('compact') && delayedTarget === ''
  return {
    requiresKeys: isCompacted,
    isCounted,
    isFenced: isFenced || requiresFence,
    requiresFence,
    delayedTarget: delayedTarget === '' ? null : delayedTarget,
    decompressesBatches: isCompacted || isFenced || requiresFence,
    isCompacted,
    hasDeletePolicy: policies.includes('delete'),
  }
}

/** The policy of a log that has no record requirements and never deletes or compacts records. */
export const RETAIN_ALL_POLICY: RecordPolicy = recordPolicyOf([], {
  isCounted: false,
  isFenced: false,
  requiresFence: false,
  delayedTarget: '',
})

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
