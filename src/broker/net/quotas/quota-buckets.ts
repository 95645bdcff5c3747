import { hash } from 'node:crypto'
import { type BucketSize, charge, type FullAtMs, waitMs } from '../../../base/rate/token-bucket.ts'

/** The longest throttle time, which is an int32 in the Kafka protocol. */
const THROTTLE_MS_MAX = 2 ** 31 - 1

/** Full buckets are not evicted until there are at least this many buckets. */
const SWEEP_THRESHOLD_MIN = 1000
const BUCKETS_MAX = 100_000
const PLAIN_KEY_LENGTH_MAX = 1_000

/**
 * The token bucket of the clients that share a quota. It can be overdrawn, and the deficit determines the
 * throttle time.
 */
export class QuotaBucket {
  #size: BucketSize
  #fullAtMs: FullAtMs = 0

  constructor(size: BucketSize) {
    this.#size = size
  }

  /** The bucket's capacity in tokens. */
  get burst(): number {
    return this.#size.burst
  }

  isFull(nowMs: number): boolean {
    return this.#fullAtMs <= nowMs
  }

  /** Changes the rate and capacity, preserving the number of consumed tokens. */
  resize(size: BucketSize, nowMs: number): void {
    if (size.perSecond !== this.#size.perSecond)
      this.#fullAtMs = nowMs + Math.max(0, this.#fullAtMs - nowMs) * (this.#size.perSecond / size.perSecond)
    this.#size = size
  }

  /**
   * Returns the time in ms until `cost` tokens are available. With a cost of 0, that is the time until any
   * deficit is refilled.
   */
  waitMs(cost: number, nowMs: number): number {
    return toThrottleMs(waitMs(this.#fullAtMs, this.#size, cost, nowMs))
  }

  /**
   * Removes `cost` tokens and returns the time in ms until the deficit is refilled. The deficit is capped at
   * `debtMsMax`. Pass `usedMs` to backdate the charge.
   */
  charge(cost: number, nowMs: number, debtMsMax = THROTTLE_MS_MAX, usedMs = nowMs): number {
    const { perSecond, burst } = this.#size
    const latestMs = nowMs + (burst / perSecond) * 1000 + debtMsMax
    this.#fullAtMs = Math.min(latestMs, charge(this.#fullAtMs, this.#size, cost, usedMs))
    return this.waitMs(0, nowMs)
  }

  /**
   * Returns the time in ms until the bucket is full, as if `excludedTokens` had not been charged. Negative if
   * it has been full for that long.
   */
  fullInMs(nowMs: number, excludedTokens: number): number {
    return this.#fullAtMs - nowMs - (excludedTokens / this.#size.perSecond) * 1000
  }

  /**
   * Removes tokens as needed so that the bucket is not full before `fullAtMs`. Used to match another broker's
   * bucket.
   */
  delayFullUntil(fullAtMs: number): void {
    this.#fullAtMs = Math.max(this.#fullAtMs, fullAtMs)
  }
}

/** A bounded map of one broker's quota buckets. A missing bucket is equivalent to a full one. */
export class QuotaBuckets<Bucket extends QuotaBucket = QuotaBucket> {
  readonly #buckets = new Map<string, Bucket>()
  readonly #create: (size: BucketSize, key: string) => Bucket
  #sweepThreshold = SWEEP_THRESHOLD_MIN
  /** The number of eviction passes. When it changes, callers must look up their cached buckets again. */
  sweepCount = 0

  constructor(create: (size: BucketSize, key: string) => Bucket) {
    this.#create = create
  }

  get all(): Iterable<Bucket> {
    return this.#buckets.values()
  }

  get(key: string): Bucket | undefined {
    return this.#buckets.get(mapKeyOf(key))
  }

  getOrCreate(key: string, size: BucketSize, nowMs: number): Bucket {
    const existing = this.#buckets.get(mapKeyOf(key))
    if (existing !== undefined) {
      existing.resize(size, nowMs)
      return existing
    }
    if (this.#buckets.size >= this.#sweepThreshold) this.#sweep(nowMs)
    const bucket = this.#create(size, key)
    this.#buckets.set(mapKeyOf(key), bucket)
    return bucket
  }

  /** Evicts full buckets, and then the oldest buckets if there are still too many. */
  #sweep(nowMs: number): void {
    for (const [key, bucket] of this.#buckets) if (bucket.isFull(nowMs)) this.#buckets.delete(key)
    for (const key of this.#buckets.keys()) {
      if (this.#buckets.size <= BUCKETS_MAX / 2) break
      this.#buckets.delete(key)
    }
    this.#sweepThreshold = Math.max(SWEEP_THRESHOLD_MIN, this.#buckets.size * 2)
    this.sweepCount++
  }
}

/** Replaces a long key with its digest. Clients choose their IDs, and V8 hashes very long strings by length alone. */
function mapKeyOf(key: string): string {
  return key.length > PLAIN_KEY_LENGTH_MAX ? hash('sha256', key) : key
}

/** Rounds up to whole ms within the protocol's range, ignoring floating-point error just above an integer. */
function toThrottleMs(ms: number): number {
  return Math.max(0, Math.min(THROTTLE_MS_MAX, Math.ceil(ms - 1e-6)))
}
