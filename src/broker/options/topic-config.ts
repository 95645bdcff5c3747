import { assert } from '../../base/assert.ts'
import { type OptionDefinition, type OptionValues, parseOption } from '../../base/options.ts'
import type { Owner } from '../../base/owner.ts'
import type { Compression } from '../../protocol/record-batch.ts'
import {
  type DynamicBrokerConfigs,
  explainTopicOption,
  NO_DYNAMIC_CONFIGS,
  type StaticSettings,
  type TopicOptionName,
} from './explained-option.ts'
import { topicOptions } from './topic-options.ts'

/**
 * The demands that a topic's options make on its batches, since they look into its records, or take some away. Whoever
 * adds such an option says here what it asks of batches, and everybody else goes by that.
 */
interface RecordCare {
  /** Records without a key are refused. */
  readonly requiresKeys: boolean
  /** Each record adds to a counter, and is refused where it does not say how much. */
  readonly isCounted: boolean
  /** The topic to which each record is delivered in its time, which it has to say in a way that can be read; null: it stays where it is. */
  readonly delayedTarget: string | null
  /** Records under a lock are refused where a later holder has written; see Fence. */
  readonly isFenced: boolean
  /** Each record has to be under a lock. */
  readonly requiresFence: boolean
  /** Batches are unpacked again, each in one turn of the event loop: they may come to less than others. */
  readonly unpacksBatches: boolean
  /** Whether only the last record of each key is kept. */
  readonly isCompacted: boolean
  /** Retention takes old segments. */
  readonly deletes: boolean
}

/** The configs of a topic, parsed, as far as a partition needs them. Times in ms; -1 is no bound where the option says so. */
export interface TopicConfig extends RecordCare {
  /** Whether `delayed.target` or `counter.enable` is set or ever was. A service may then still need the records. */
  readonly hasBeenSource: boolean
  readonly segmentBytesMax: number
  readonly segmentMs: number
  readonly segmentJitterMs: number
  readonly segmentIndexBytesMax: number
  readonly indexIntervalBytes: number
  /** -1: for ever. */
  readonly retentionMs: number
  /** -1: no bound. */
  readonly retentionBytes: number
  readonly fileDeleteDelayMs: number
  readonly preallocates: boolean
  readonly messageBytesMax: number
  readonly messageTimestampType: 'CreateTime' | 'LogAppendTime'
  readonly messageTimestampBeforeMaxMs: number
  readonly messageTimestampAfterMaxMs: number
  /** The codec for batches that come compressed otherwise; null: each stays as it came. */
  readonly codec: Compression | null
  /** The levels of codecs that have more than one. */
  readonly compressionLevels: { readonly [Codec in Compression]?: number }
  readonly minInsyncReplicas: number
  /** fsync: a record is acknowledged once it is on disk; cached: once the operating system has it. */
  readonly durability: 'fsync' | 'cached'
  readonly deleteRetentionMs: number
  readonly minCompactionLagMs: number
  readonly maxCompactionLagMs: number
  readonly minCleanableDirtyRatio: number
  /** `PARTITION:BROKER` of the leaders, and of the followers, for which the throttles of replication count; `*`: all. */
  readonly throttledLeaders: readonly string[]
  readonly throttledFollowers: readonly string[]
}

/** The configs of a topic with these overrides. Overrides were checked when they were set; names from a newer release are not looked at. */
export function topicConfigOf(
  overrides: ReadonlyMap<string, string>,
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs = NO_DYNAMIC_CONFIGS,
): TopicConfig {
  const value = <Name extends TopicOptionName>(name: Name): OptionValues<typeof topicOptions>[Name] => {
    const { value: text } = explainTopicOption(name, overrides, options, dynamic)
    const parsed = parseOption(name, topicOptions[name], text ?? '')
    assert('value' in parsed, `stored topic config ${name} must be valid`)
    return parsed.value as OptionValues<typeof topicOptions>[Name]
  }
  return {
    ...recordCareOf(value('cleanup.policy') as readonly CleanupPolicy[], {
      isCounted: value('counter.enable'),
      isFenced: value('fence.enable'),
      requiresFence: value('fence.required'),
      delayedTarget: value('delayed.target').trim(),
    }),
    hasBeenSource: hasBeenSource(overrides),
    segmentBytesMax: value('segment.bytes'),
    segmentMs: value('segment.ms'),
    segmentJitterMs: value('segment.jitter.ms'),
    segmentIndexBytesMax: value('segment.index.bytes'),
    indexIntervalBytes: value('index.interval.bytes'),
    retentionMs: value('retention.ms'),
    retentionBytes: value('retention.bytes'),
    fileDeleteDelayMs: value('file.delete.delay.ms'),
    preallocates: value('preallocate'),
    messageBytesMax: value('max.message.bytes'),
    messageTimestampType: value('message.timestamp.type') as TopicConfig['messageTimestampType'],
    messageTimestampBeforeMaxMs: value('message.timestamp.before.max.ms'),
    messageTimestampAfterMaxMs: value('message.timestamp.after.max.ms'),
    codec: codecOf(value('compression.type') as CompressionType),
    compressionLevels: { gzip: value('compression.gzip.level'), zstd: value('compression.zstd.level') },
    minInsyncReplicas: value('min.insync.replicas'),
    durability: value('durability') as TopicConfig['durability'],
    deleteRetentionMs: value('delete.retention.ms'),
    minCompactionLagMs: value('min.compaction.lag.ms'),
    maxCompactionLagMs: value('max.compaction.lag.ms'),
    minCleanableDirtyRatio: value('min.cleanable.dirty.ratio'),
    throttledLeaders: value('leader.replication.throttled.replicas'),
    throttledFollowers: value('follower.replication.throttled.replicas'),
  }
}

/** The configs that reassignment tools set on every topic that they move. */
export const THROTTLE_CONFIG_NAMES: readonly string[] = [
  'leader.replication.throttled.replicas',
  'follower.replication.throttled.replicas',
]

/** The topic configs that `sourceConfigOf` reads. */
export const SOURCE_CONFIG_NAMES: readonly string[] = ['counter.enable', 'delayed.target']

/** The hidden topic configs that store, as JSON, who last set `counter.enable` and `delayed.target` (ADR 45). */
export const OWNER_CONFIGS = { counter: 'counter.enable.owner', delayed: 'delayed.target.owner' } as const

/** Returns whether `delayed.target` or `counter.enable` is or was set. Their owner configs outlive them. */
export function hasBeenSource(overrides: ReadonlyMap<string, string>): boolean {
  return overrides.has(OWNER_CONFIGS.counter) || overrides.has(OWNER_CONFIGS.delayed)
}

type SourceSettings = Pick<TopicConfig, 'isCounted' | 'delayedTarget'> & {
  readonly counterOwner: Owner | undefined
  readonly delayedOwner: Owner | undefined
}

const sourceConfigs = new WeakMap<ReadonlyMap<string, string>, SourceSettings>()

/** The part of a topic's config that built-in services use. Cached, so `overrides` must not change afterwards. */
export function sourceConfigOf(overrides: ReadonlyMap<string, string>): SourceSettings {
  const cached = sourceConfigs.get(overrides)
  if (cached !== undefined) return cached
  const config = {
    isCounted: isEnabled('counter.enable', overrides),
    delayedTarget: delayedTargetOf(overrides),
    counterOwner: ownerIn(overrides.get(OWNER_CONFIGS.counter)),
    delayedOwner: ownerIn(overrides.get(OWNER_CONFIGS.delayed)),
  }
  sourceConfigs.set(overrides, config)
  return config
}

/** The text can come from a client's request that has not been validated yet. */
function ownerIn(text: string | undefined): Owner | undefined {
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

/** Returns whether a topic has `fence.required`. No broker default sets it. */
export function requiresFence(overrides: ReadonlyMap<string, string>): boolean {
  return isEnabled('fence.required', overrides)
}

/** The target of a waiting room with these overrides; null: it is none. No default of the broker makes one. */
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

function recordCareOf(
  policies: readonly CleanupPolicy[],
  {
    isCounted,
    isFenced,
    requiresFence,
    delayedTarget,
  }: Pick<RecordCare, 'isCounted' | 'isFenced' | 'requiresFence'> & { delayedTarget: string },
): RecordCare {
  // Where the policy is the broker's default and that has changed, what waits is not taken away.
  const isCompacted = policies.includes('compact') && delayedTarget === ''
  return {
    requiresKeys: isCompacted,
    isCounted,
    isFenced: isFenced || requiresFence,
    requiresFence,
    delayedTarget: delayedTarget === '' ? null : delayedTarget,
    unpacksBatches: isCompacted || isFenced || requiresFence,
    isCompacted,
    deletes: policies.includes('delete'),
  }
}

/** The demands of a log that keeps all of its records as they are. */
export const KEEPS_ALL: RecordCare = recordCareOf([], {
  isCounted: false,
  isFenced: false,
  requiresFence: false,
  delayedTarget: '',
})

/** The fault in the configs that topics without overrides would have, each by itself; null when there is none. */
export function topicDefaultsFault(
  options: StaticSettings,
  dynamic: DynamicBrokerConfigs = NO_DYNAMIC_CONFIGS,
): string | null {
  for (const [name, definition] of Object.entries<OptionDefinition>(topicOptions)) {
    const { value, synonyms } = explainTopicOption(name as TopicOptionName, new Map(), options, dynamic)
    const parsed = parseOption(synonyms[0]?.name ?? name, definition, value ?? '')
    if ('fault' in parsed) return parsed.fault
  }
  return null
}
