import type { Uuid } from '../../base/uuid.ts'
import type { MemoryPool } from './memory-account.ts'
import { type Outbox, partitionKey } from './outbox.ts'
import type { PartitionId } from './system-machine.ts'

/** A target that acknowledges nothing for this long no longer holds up the other targets. */
const STALLED_MS = 1_000
/** The part of the outbox that a target can always use, however many others are blocked. */
const TARGET_SHARE_MIN = 1 / 64
/** Below this part of the outbox's capacity, every target is within its share. */
const BUSY_SHARE = 1 / 8
/** The multiple of the capacity that one user's targets may hold together, so that the hard limit is left for other users. */
const USER_CAPACITIES = 2
/** Above these parts of the capacity for both its user and its target, a client's request is rejected. */
const REQUEST_USER_SHARE = 1 / 4
const REQUEST_TARGET_SHARE = 1 / 256

/**
 * Divides an outbox between its targets. A target may hold half of what the other targets leave free. Above that share, a target that
 * still acknowledges records pauses the machine's timers until it catches up, which keeps their order. A target that has stalled is
 * blocked instead: the machine postpones the work for that target and continues with the rest.
 *
 * Each partition has a minimum share, so a topic with many partitions is also limited as a whole, to the outbox's capacity. For the same
 * reason, a user with many topics is limited as a whole.
 */
export class OutboxShares {
  readonly #outbox: Outbox
  readonly #memory: MemoryPool
  /** For each target, the monotonic time since which it has had pending records and acknowledged none. */
  readonly #waitingSinceMs = new Map<string, number>()
  /** The result of `#survey`, which is reused for the records of one decision. */
  readonly #largeTopics = new Map<Uuid, boolean>()
  #surveyedMs = Number.NaN

  constructor(outbox: Outbox, memory: MemoryPool) {
    this.#outbox = outbox
    this.#memory = memory
  }

  /** Whether acknowledged records should be released at once, and not with the next periodic commit. */
  get isBusy(): boolean {
    return this.#outbox.byteLength > this.#memory.limits.capacityBytes() * BUSY_SHARE
  }

  acknowledged(target: PartitionId): void {
    this.#waitingSinceMs.delete(partitionKey(target))
  }

  /** Whether a user's pending records exceed the limit per user. Always false without shares per user. */
  isUserFull(user: string | undefined): boolean {
    const { limits, users } = this.#memory
    if (user === undefined || (users.get(user)?.usedBytes ?? 0) <= limits.capacityBytes() * USER_CAPACITIES)
      return false
    return limits.userPercent(user) < 100
  }

  /** Whether a request would add to a backlog. Requests cannot be paused like timers, so they must not cause congestion. */
  isBacklogged(target: PartitionId, user: string | undefined): boolean {
    const capacityBytes = this.#memory.limits.capacityBytes()
    return (
      this.#memory.of(user).usedBytes > capacityBytes * REQUEST_USER_SHARE &&
      this.#outbox.bytesOf(target) > capacityBytes * REQUEST_TARGET_SHARE
    )
  }

  /** Whether a target or its topic is over its share and has stalled. */
  isBlocked(target: PartitionId, nowMs: number): boolean {
    if (!this.isBusy) return false
    if (this.#isStalled(target, nowMs) && this.#isOverShare(target)) return true
    return this.#survey(nowMs).get(target.topicId) === true
  }

  /** Whether any target or topic is over its share and has not stalled. */
  isCongested(nowMs: number): boolean {
    if (!this.isBusy) {
      this.#waitingSinceMs.clear()
      return false
    }
    this.#surveyedMs = Number.NaN
    let isCongested = [...this.#survey(nowMs).values()].includes(false)
    // Visits every target, so that targets that fail together are found stalled together.
    for (const target of this.#outbox.openTargets())
      if (!this.#isStalled(target, nowMs) && this.#isOverShare(target)) isCongested = true
    return isCongested
  }

  /** The topics that have a partition over its share, stalled or not. */
  saturatedTopics(): ReadonlySet<Uuid> {
    const targets = this.isBusy ? [...this.#outbox.openTargets()] : []
    const topicIds = targets.filter((target) => this.#isOverShare(target)).map(({ topicId }) => topicId)
    return new Set([...topicIds, ...this.#topicsOverCapacity().keys()])
  }

  blockedCount(nowMs: number): number {
    return [...this.#outbox.openTargets()].filter((target) => this.isBlocked(target, nowMs)).length
  }

  /** Returns the topics that are over the capacity, and for each whether most of its bytes are for stalled partitions. */
  #survey(nowMs: number): ReadonlyMap<Uuid, boolean> {
    if (nowMs === this.#surveyedMs) return this.#largeTopics
    this.#surveyedMs = nowMs
    this.#largeTopics.clear()
    for (const [topicId, targets] of this.#topicsOverCapacity()) {
      const stalled = targets.filter((target) => this.#isStalled(target, nowMs))
      this.#largeTopics.set(topicId, 2 * this.#bytesOf(stalled) > this.#bytesOf(targets))
    }
    return this.#largeTopics
  }

  #topicsOverCapacity(): ReadonlyMap<Uuid, readonly PartitionId[]> {
    const capacityBytes = this.#memory.limits.capacityBytes()
    const topics = new Map<Uuid, PartitionId[]>()
    if (this.#outbox.byteLength <= capacityBytes) return topics
    for (const target of this.#outbox.openTargets()) {
      const targets = topics.get(target.topicId)
      if (targets === undefined) topics.set(target.topicId, [target])
      else targets.push(target)
    }
    for (const [topicId, targets] of topics)
      if (this.#bytesOf(targets) <= capacityBytes) topics.delete(topicId)
    return topics
  }

  #bytesOf(targets: readonly PartitionId[]): number {
    return targets.reduce((bytes, target) => bytes + this.#outbox.bytesOf(target), 0)
  }

  #isOverShare(target: PartitionId): boolean {
    const capacityBytes = this.#memory.limits.capacityBytes()
    const freeBytes = capacityBytes - this.#outbox.byteLength
    return this.#outbox.bytesOf(target) > Math.max(freeBytes, capacityBytes * TARGET_SHARE_MIN)
  }

  #isStalled(target: PartitionId, nowMs: number): boolean {
    if (this.#outbox.bytesOf(target) === 0) return false
    const key = partitionKey(target)
    const sinceMs = this.#waitingSinceMs.get(key)
    if (sinceMs === undefined) this.#waitingSinceMs.set(key, nowMs)
    return sinceMs !== undefined && nowMs - sinceMs >= STALLED_MS
  }
}
