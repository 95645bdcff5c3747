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

/**
 * Divides an outbox between its targets. A target may hold half of what the other targets leave free. Above that share, a target that
 * still acknowledges records pauses the machine's timers until it catches up, which keeps their order. A target that has stalled is
 * blocked instead: the machine postpones the work for that target and continues with the rest.
 */
export class OutboxShares {
  readonly #outbox: Outbox
  readonly #memory: MemoryPool
  /** For each target, the monotonic time since which it has had pending records and acknowledged none. */
  readonly #waitingSinceMs = new Map<string, number>()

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

  /** Whether a target is over its share and has stalled. */
  isBlocked(target: PartitionId, nowMs: number): boolean {
    return this.isBusy && this.#isStalled(target, nowMs) && this.#isOverShare(target)
  }

  /** Whether any target is over its share and has not stalled. */
  isCongested(nowMs: number): boolean {
    if (!this.isBusy) {
      this.#waitingSinceMs.clear()
      return false
    }
    let isCongested = false
    // Visits every target, so that targets that fail together are found stalled together.
    for (const target of this.#outbox.openTargets())
      if (!this.#isStalled(target, nowMs) && this.#isOverShare(target)) isCongested = true
    return isCongested
  }

  /** The topics that have a partition over its share, stalled or not. */
  saturatedTopics(): ReadonlySet<Uuid> {
    const targets = this.isBusy ? [...this.#outbox.openTargets()] : []
    return new Set(targets.filter((target) => this.#isOverShare(target)).map(({ topicId }) => topicId))
  }

  blockedCount(nowMs: number): number {
    return [...this.#outbox.openTargets()].filter((target) => this.isBlocked(target, nowMs)).length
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
