import { LogThrottle } from '../../../base/log-throttle.ts'
import { withTimeout } from '../../../base/timing.ts'
import { DEAD_LETTER_NAME_CONFIG } from '../../options/dead-letter-options.ts'
import { groupSettingsLookup } from '../../options/group-settings.ts'
import type { Partition } from '../../partition/partition.ts'
import type { ShareStateDependencies, ShareStateLinks } from './share-state-dependencies.ts'

/** Without a limit, any reader of a topic could turn off its retention. */
const HOLD_MS_MAX = 7 * 86_400_000
const QUERY_MS_MAX = 2_000
const QUERY_BACKOFF_MS = 10_000
const NONE_NEEDED = Number.POSITIVE_INFINITY

/** Keeps retention and compaction from removing records that share groups have yet to copy to dead letters. */
export class DeadLetterRetention {
  readonly #dependencies: ShareStateDependencies
  readonly #links: ShareStateLinks
  readonly #copiesRecords: (groupId: string) => boolean
  readonly #log: LogThrottle
  /** Until when the records below `endOffset` may be kept. */
  readonly #holds = new WeakMap<Partition, { readonly endOffset: number; readonly untilMs: number }>()
  /** The offset below which a hold has expired. Those records no longer count, so later ones can be kept. */
  readonly #releasedOffsets = new WeakMap<Partition, number>()
  #routing = { metadataOffset: -1, keys: [] as string[] }
  #backoffUntilMs = 0

  constructor(dependencies: ShareStateDependencies, links: ShareStateLinks) {
    const settingsOf = groupSettingsLookup(dependencies.options, dependencies.metadata.image)
    this.#dependencies = dependencies
    this.#links = links
    this.#copiesRecords = (groupId) => settingsOf(groupId).share.deadLetter?.copiesRecord === true
    this.#log = new LogThrottle(dependencies.logger, dependencies.environment)
  }

  /** Resolves to the first offset to keep, or to infinity. Keeps nothing while disk space is low. */
  async firstNeededOffset(partition: Partition): Promise<number> {
    const { topic, index, log, isRetentionUrgent } = partition
    const fromOffset = Math.max(partition.startOffset, this.#releasedOffsets.get(partition) ?? 0)
    const offsets = await Promise.all(
      this.#routingKeys().map((key) => this.#query(key, partition, fromOffset)),
    )
    const offset = Math.min(...offsets)
    const nowMs = this.#dependencies.environment.monotonicMs()
    if (offset === NONE_NEEDED) {
      this.#holds.delete(partition)
      return NONE_NEEDED
    }
    if (offset >= (this.#holds.get(partition)?.endOffset ?? 0))
      this.#holds.set(partition, { endOffset: log.endOffset, untilMs: nowMs + HOLD_MS_MAX })
    const hold = this.#holds.get(partition)!
    if (!isRetentionUrgent && nowMs < hold.untilMs) return offset
    this.#log.log('warn', 'stopped keeping records for the pending dead letters of share groups', {
      topic,
      partition: index,
      reason: isRetentionUrgent ? 'disk space is low' : 'the dead letters have waited for 7 days',
    })
    if (isRetentionUrgent) return NONE_NEEDED
    this.#releasedOffsets.set(partition, hold.endOffset)
    return hold.endOffset
  }

  /** Returns one group ID for each partition of the share state that has groups with a dead-letter topic. */
  #routingKeys(): readonly string[] {
    const { image, appliedEndOffset: metadataOffset } = this.#dependencies.metadata
    if (this.#routing.metadataOffset !== metadataOffset) {
      const keys = new Map<number | null, string>()
      for (const [groupId, configs] of image.configuredGroups)
        if (configs.get(DEAD_LETTER_NAME_CONFIG)) keys.set(this.#links.statePartitionOf(groupId), groupId)
      this.#routing = { metadataOffset, keys: [...keys.values()] }
    }
    return this.#routing.keys
  }

  /** Resolves to `fromOffset` if the share state is unavailable. */
  async #query(
    groupId: string,
    { topicId, index: partition }: Partition,
    fromOffset: number,
  ): Promise<number> {
    const { environment } = this.#dependencies
    if (environment.monotonicMs() < this.#backoffUntilMs) return fromOffset
    const query = this.#links.port.query(groupId, {
      kind: 'dead-letters',
      groupId,
      topicId,
      partition,
      fromOffset,
    })
    const reply = await withTimeout(environment, QUERY_MS_MAX, query, null)
    if (reply === null || !('waiting' in reply)) {
      this.#backoffUntilMs = environment.monotonicMs() + QUERY_BACKOFF_MS
      return fromOffset
    }
    return reply.waiting
      .filter((letter) => this.#copiesRecords(letter.groupId))
      .reduce((lowest, { offset }) => Math.min(lowest, offset), NONE_NEEDED)
  }
}
