import { groupBy } from '../../../base/collections.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { PartitionId } from '../service-machine.ts'
import { type OutputBuffer, partitionKey } from './output-buffer.ts'

/**
 * A target partition that acknowledges nothing for this long counts as stalled, and no longer delays the
 * other targets.
 */
const STALLED_MS = 1_000
/** The fraction of the output buffer that a target partition can always use, however many others are blocked. */
const TARGET_SHARE_MIN = 1 / 64
/** Below this fraction of the output buffer's capacity, every target partition is within its share. */
const BUSY_SHARE = 1 / 8
/**
 * The limit on one user's undelivered records, as a multiple of the output buffer's capacity. It leaves space below
 * the hard limit for other users.
 */
const USER_CAPACITY_FACTOR = 2
/**
 * A client's request is rejected if both its user and its target partition exceed these fractions of the
 * output buffer's capacity.
 */
const REQUEST_USER_SHARE = 1 / 4
const REQUEST_TARGET_SHARE = 1 / 256

/**
 * Divides an output buffer's memory between its target partitions. A target may hold half of what the other targets
 * leave free. Above that share, a target that still acknowledges records pauses the state machine's timers
 * until it catches up, which preserves their order. A stalled target is blocked instead: the state machine
 * postpones the work for that target and continues with the rest.
 *
 * Each partition has a minimum share, so a topic's total is also limited, to the output buffer's capacity. For the
 * same reason, a user's total across topics is limited.
 */
export class OutputQuotas {
  readonly #outputBuffer: OutputBuffer
  readonly #memory: MemoryPool
  /** For each target, the monotonic time since which it has had pending records and acknowledged none. */
  readonly #waitingSinceMs = new Map<string, number>()
  /** The cached result of `#scanLargeTopics`, which is reused for the records of one decision. */
  readonly #largeTopics = new Map<Uuid, boolean>()
  #scannedAtMs = Number.NaN

  constructor(outputBuffer: OutputBuffer, memory: MemoryPool) {
    this.#outputBuffer = outputBuffer
    this.#memory = memory
  }

  /**
   * True if the output buffer is full enough that acknowledged records should be freed immediately, before the next
   * periodic commit.
   */
  get isBusy(): boolean {
    return this.#outputBuffer.byteLength > this.#memory.limits.capacityBytes() * BUSY_SHARE
  }

  onAcknowledged(target: PartitionId): void {
    this.#waitingSinceMs.delete(partitionKey(target))
  }

  /**
   * Returns true if a user's pending records exceed the per-user limit. Always false if the user's memory
   * share is 100%.
   */
  isUserFull(user: string | undefined): boolean {
    const { limits, users } = this.#memory
    if (user === undefined) return false
    const usedBytes = users.get(user)?.usedBytes ?? 0
    return usedBytes > limits.capacityBytes() * USER_CAPACITY_FACTOR && limits.userPercent(user) < 100
  }

  /**
   * Returns true if a client request would add to a backlog in the output buffer. Requests cannot be paused like
   * timers, so they must not cause congestion.
   */
  isBacklogged(target: PartitionId, user: string | undefined): boolean {
    const capacityBytes = this.#memory.limits.capacityBytes()
    return (
      this.#memory.of(user).usedBytes > capacityBytes * REQUEST_USER_SHARE &&
      this.#outputBuffer.bytesOf(target) > capacityBytes * REQUEST_TARGET_SHARE
    )
  }

  /** Returns true if a target partition or its topic exceeds its share of the output buffer and has stalled. */
  isBlocked(target: PartitionId, nowMs: number): boolean {
    if (!this.isBusy) return false
    if (this.#isStalled(target, nowMs) && this.#isOverShare(target)) return true
    return this.#scanLargeTopics(nowMs).get(target.topicId) === true
  }

  /** Returns true if any target partition or topic exceeds its share of the output buffer and has not stalled. */
  isCongested(nowMs: number): boolean {
    if (!this.isBusy) {
      this.#waitingSinceMs.clear()
      return false
    }
    this.#scannedAtMs = Number.NaN
    let isCongested = [...this.#scanLargeTopics(nowMs).values()].includes(false)
    // Visits every target, so that targets that fail together are found stalled together.
    for (const target of this.#outputBuffer.pendingTargets())
      if (!this.#isStalled(target, nowMs) && this.#isOverShare(target)) isCongested = true
    return isCongested
  }

  /**
   * Returns the topics that exceed the output buffer's capacity or have a partition above its share, whether stalled
   * or not.
   */
  saturatedTopics(): ReadonlySet<Uuid> {
    const targets = this.isBusy ? [...this.#outputBuffer.pendingTargets()] : []
    const topicIds = targets.filter((target) => this.#isOverShare(target)).map(({ topicId }) => topicId)
    return new Set([...topicIds, ...this.#topicsOverCapacity().keys()])
  }

  blockedCount(nowMs: number): number {
    return [...this.#outputBuffer.pendingTargets()].filter((target) => this.isBlocked(target, nowMs)).length
  }

  /**
   * Returns the topics that are over the capacity, and for each whether most of its bytes are for stalled
   * partitions.
   */
  #scanLargeTopics(nowMs: number): ReadonlyMap<Uuid, boolean> {
    if (nowMs === this.#scannedAtMs) return this.#largeTopics
    this.#scannedAtMs = nowMs
    this.#largeTopics.clear()
    for (const [topicId, targets] of this.#topicsOverCapacity()) {
      const stalled = targets.filter((target) => this.#isStalled(target, nowMs))
      this.#largeTopics.set(topicId, 2 * this.#bytesOf(stalled) > this.#bytesOf(targets))
    }
    return this.#largeTopics
  }

  #topicsOverCapacity(): ReadonlyMap<Uuid, readonly PartitionId[]> {
    const capacityBytes = this.#memory.limits.capacityBytes()
    if (this.#outputBuffer.byteLength <= capacityBytes) return new Map()
    const topics = groupBy(this.#outputBuffer.pendingTargets(), ({ topicId }) => topicId)
    for (const [topicId, targets] of topics)
      if (this.#bytesOf(targets) <= capacityBytes) topics.delete(topicId)
    return topics
  }

  #bytesOf(targets: readonly PartitionId[]): number {
    return targets.reduce((bytes, target) => bytes + this.#outputBuffer.bytesOf(target), 0)
  }

  #isOverShare(target: PartitionId): boolean {
    const capacityBytes = this.#memory.limits.capacityBytes()
    const freeBytes = capacityBytes - this.#outputBuffer.byteLength
    return this.#outputBuffer.bytesOf(target) > Math.max(freeBytes, capacityBytes * TARGET_SHARE_MIN)
  }

  #isStalled(target: PartitionId, nowMs: number): boolean {
    if (this.#outputBuffer.bytesOf(target) === 0) return false
    const key = partitionKey(target)
    const sinceMs = this.#waitingSinceMs.get(key)
    if (sinceMs === undefined) this.#waitingSinceMs.set(key, nowMs)
    return sinceMs !== undefined && nowMs - sinceMs >= STALLED_MS
  }
}
