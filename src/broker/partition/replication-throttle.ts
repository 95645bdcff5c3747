import type { Environment, Timer } from '../../base/environment.ts'
import { type BucketSize, charge, type FullAtMs, waitMs } from '../../base/rate/token-bucket.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'

const POLL_INTERVAL_MS = 50
/**
 * A lagging follower that is offline and idle for this long loses its replication concurrency slot to a
 * waiting follower.
 */
const SLOT_IDLE_TIMEOUT_MS = 5000
/**
 * The timer lag up to which followers catch up at the full rate. Twice this lag halves the rate, and so on.
 */
const TIMER_LAG_THRESHOLD_MS = 3
const RATE_FACTOR_MIN = 1 / 8
/** The weight of one sample in the moving average of the timer lag. */
const LAG_SAMPLE_WEIGHT = 0.1

/**
 * A byte rate limit for replication to lagging followers. Quotas with the same name share one token bucket.
 */
export interface ReplicationQuota {
  readonly name: string
  readonly bytesPerSecond: number
}

/** The limits on replication to lagging followers. They can change at any time. */
export interface ReplicationThrottleRules {
  /** Returns the maximum number of follower replicas that may catch up at the same time. */
  concurrencyMax(): number
  /** Returns the rate limits for a lagging follower, or null if it is not throttled. */
  limitsOf(catchUp: FollowerCatchUp): CatchUpLimits | null
}

/**
 * The rate limits for one lagging follower. `isStrict` means that an operator set them, and all bytes count.
 * Otherwise the log's growth during the catch-up is exempt, so that the follower gains ground at any produce
 * rate.
 */
interface CatchUpLimits {
  readonly quotas: readonly ReplicationQuota[]
  readonly isStrict: boolean
}

/** The throttling state of an out-of-sync follower that is catching up with its leader. */
export class FollowerCatchUp {
  readonly topicId: Uuid
  readonly partition: number
  readonly follower: ReplicaId
  /** Called when the throttle allows replication to continue. */
  readonly resume: () => void
  /** The bytes by which the log has grown during the catch-up, less the bytes sent since. */
  logGrowthBytes = 0
  /**
   * The first offset of the last message sent to the lagging follower, or -1 if none was sent since it got
   * its concurrency slot.
   */
  sentOffset = -1
  #logBytes: number

  constructor(
    target: { readonly topicId: Uuid; readonly partition: number; readonly follower: ReplicaId },
    logBytes: number,
    resume: () => void,
  ) {
    this.topicId = target.topicId
    this.partition = target.partition
    this.follower = target.follower
    this.#logBytes = logBytes
    this.resume = resume
  }

  /** Adds the log's growth since the last call to `logGrowthBytes`. */
  updateLogSize(logBytes: number): void {
    // Retention can shrink the log.
    this.logGrowthBytes += Math.max(0, logBytes - this.#logBytes)
    this.#logBytes = logBytes
  }
}

/**
 * Throttles replication to lagging followers across all partitions that this broker leads, by concurrency and
 * by byte rate (Kafka's replication quotas, KIP-73). In-sync followers and followers needed for a quorum are
 * never throttled. Unless an operator has set a rate, the rate drops when late timers show that the broker is
 * overloaded.
 */
export class ReplicationThrottle {
  readonly #environment: Environment
  /** The current limits, or null if replication is unthrottled. */
  rules: ReplicationThrottleRules | null = null
  /** The catch-ups that hold a concurrency slot, each with the monotonic time of its last activity. */
  readonly #slots = new Map<FollowerCatchUp, number>()
  readonly #waiting = new Set<FollowerCatchUp>()
  readonly #buckets = new Map<string, { readonly size: BucketSize; fullAtMs: FullAtMs }>()
  #timer: Timer | null = null
  /** The moving average of how late timers fire. */
  #timerLagMs = 0

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Returns whether up to `byteLength` bytes may be read for a lagging follower now. If not, `catchUp.resume`
   * is called when they may.
   */
  tryAcquire(catchUp: FollowerCatchUp, byteLength: number): boolean {
    if (this.#waiting.has(catchUp)) return false
    const limits = this.rules?.limitsOf(catchUp) ?? null
    if (limits === null || (!limits.isStrict && catchUp.logGrowthBytes >= byteLength)) return true
    if (this.#tryTakeSlot(catchUp) && this.#isWithinQuota(limits)) return true
    this.#waiting.add(catchUp)
    this.#schedulePoll(POLL_INTERVAL_MS)
    return false
  }

  /** Charges the bytes sent to a lagging follower to its quotas. */
  recordSent(catchUp: FollowerCatchUp, byteLength: number): void {
    const limits = this.rules?.limitsOf(catchUp) ?? null
    if (limits === null) return
    const { quotas, isStrict } = limits
    const exemptBytes = Math.min(catchUp.logGrowthBytes, byteLength)
    catchUp.logGrowthBytes -= exemptBytes
    const cost = isStrict ? byteLength : byteLength - exemptBytes
    const nowMs = this.#environment.monotonicMs()
    for (const quota of quotas) {
      const bucket = this.#bucketOf(quota, isStrict)
      if (bucket !== null) bucket.fullAtMs = charge(bucket.fullAtMs, bucket.size, cost, nowMs)
    }
  }

  /** Frees the slot of a follower that has caught up or is no longer replicated to. */
  release(catchUp: FollowerCatchUp): void {
    catchUp.logGrowthBytes = 0
    this.#waiting.delete(catchUp)
    if (this.#slots.delete(catchUp) && this.#waiting.size > 0) this.#schedulePoll(0)
  }

  /**
   * Moves a lagging follower that makes no progress to the back of the replication queue, so that it cannot
   * keep its concurrency slot forever.
   */
  requeue(catchUp: FollowerCatchUp): void {
    catchUp.sentOffset = -1
    if (this.#waiting.size === 0 || !this.#slots.delete(catchUp)) return
    this.#waiting.delete(catchUp)
    this.#waiting.add(catchUp)
    this.#schedulePoll(0)
  }

  /** Returns whether the catch-up holds a concurrency slot, taking a free one if necessary. */
  #tryTakeSlot(catchUp: FollowerCatchUp): boolean {
    const nowMs = this.#environment.monotonicMs()
    if (!this.#slots.has(catchUp) && this.#slots.size >= this.rules!.concurrencyMax())
      for (const [holder, lastActiveMs] of this.#slots)
        if (nowMs - lastActiveMs > SLOT_IDLE_TIMEOUT_MS && !this.#waiting.has(holder))
          this.#slots.delete(holder)
    if (!this.#slots.has(catchUp) && this.#slots.size >= this.rules!.concurrencyMax()) return false
    this.#slots.set(catchUp, nowMs)
    return true
  }

  /**
   * Returns whether no token bucket is in debt. Bytes are charged after a read, because its size is not known
   * in advance.
   */
  #isWithinQuota({ quotas, isStrict }: CatchUpLimits): boolean {
    const nowMs = this.#environment.monotonicMs()
    return quotas.every((quota) => {
      const bucket = this.#bucketOf(quota, isStrict)
      return bucket !== null && waitMs(bucket.fullAtMs, bucket.size, 0, nowMs) === 0
    })
  }

  /** Returns the token bucket of a quota, or null if the rate is 0 and nothing may be sent. */
  #bucketOf({ name, bytesPerSecond }: ReplicationQuota, isStrict: boolean) {
    const rateFactor = isStrict
      ? 1
      : Math.min(1, Math.max(RATE_FACTOR_MIN, TIMER_LAG_THRESHOLD_MS / this.#timerLagMs))
    const perSecond = bytesPerSecond * rateFactor
    if (perSecond <= 0) return null
    const existing = this.#buckets.get(name)
    if (existing?.size.perSecond === perSecond) return existing
    const nowMs = this.#environment.monotonicMs()
    const debtMs = existing === undefined ? 0 : Math.max(0, existing.fullAtMs - nowMs)
    const fullAtMs = nowMs + (debtMs * (existing?.size.perSecond ?? 0)) / perSecond
    const bucket = { size: { perSecond, burst: perSecond / 10 }, fullAtMs }
    this.#buckets.set(name, bucket)
    return bucket
  }

  #schedulePoll(delayMs: number): void {
    if (this.#timer !== null && delayMs > 0) return
    this.#timer?.cancel()
    const dueMs = this.#environment.monotonicMs() + delayMs
    this.#timer = this.#environment.setTimer(delayMs, () => {
      this.#timer = null
      const lagMs = this.#environment.monotonicMs() - dueMs
      this.#timerLagMs += (lagMs - this.#timerLagMs) * LAG_SAMPLE_WEIGHT
      this.#resumeWaiting()
    })
  }

  #resumeWaiting(): void {
    for (const catchUp of [...this.#waiting]) {
      const limits = this.rules?.limitsOf(catchUp) ?? null
      if (limits !== null && !(this.#tryTakeSlot(catchUp) && this.#isWithinQuota(limits))) continue
      this.#waiting.delete(catchUp)
      catchUp.resume()
    }
    if (this.#waiting.size > 0) this.#schedulePoll(POLL_INTERVAL_MS)
  }
}
