import type { Environment, Timer } from '../../base/environment.ts'
import { type BucketSize, charge, type FullAtMs, waitMs } from '../../base/rate/bucket.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'

const LOOK_MS = 50
/** A copy that was not asked about for so long, because its follower is away, gives its place to one that waits. */
const STALE_MS = 5000
/** The delay of a timer up to which a broker has time for copies. With twice that they go at half their pace, and so on. */
const EASY_MS = 3
const EASE_MIN = 1 / 8
/** The part that one look has in what is known of such delays. */
const LOOK_WEIGHT = 0.1

/** A bound on the bytes that copies take, which all of one name share. */
export interface CopyBound {
  readonly name: string
  readonly bytesPerSecond: number
}

/** The rules by which a broker copies; they may change at any time. */
export interface CopyRules {
  /** The most copies that are under way at a time. */
  countMax(): number
  /** null: it never waits. */
  boundsOf(copy: Copy): CopyBounds | null
}

/**
 * The bounds for one copy. `isStrict`: somebody has set them for it, so that all of its bytes count; else those which the log has grown by
 * meanwhile do not, and the follower comes nearer however fast records are written.
 */
interface CopyBounds {
  readonly bounds: readonly CopyBound[]
  readonly isStrict: boolean
}

/** A follower that is not in sync, and is being sent what it lacks. */
export class Copy {
  readonly topicId: Uuid
  readonly partition: number
  readonly follower: ReplicaId
  /** Is called when it may go on. */
  readonly again: () => void
  /** Bytes by which the log has grown since the copy began, and that were not sent. */
  grownBytes = 0
  /** The offset at which the last message began; -1 if none was sent since the copy got its slot. */
  sentOffset = -1
  #logBytes: number

  constructor(
    place: { readonly topicId: Uuid; readonly partition: number; readonly follower: ReplicaId },
    logBytes: number,
    again: () => void,
  ) {
    this.topicId = place.topicId
    this.partition = place.partition
    this.follower = place.follower
    this.#logBytes = logBytes
    this.again = again
  }

  /** The log has `logBytes` by now. */
  grewTo(logBytes: number): void {
    // Retention makes it smaller.
    this.grownBytes += Math.max(0, logBytes - this.#logBytes)
    this.#logBytes = logBytes
  }
}

/**
 * The bounds on what a broker sends to followers that lag behind, of all partitions that it leads: some partitions at a time, and so many
 * bytes a second (Kafka's replication quotas, KIP-73). Followers in sync, and those without whom nothing is committed, never come here.
 * Where nobody has set a throttle, copies make room for the rest: a broker whose timers are late has too much to do.
 */
export class CopyPace {
  readonly #environment: Environment
  /** null: there are no bounds. */
  rules: CopyRules | null = null
  /** Copies that have a place, by when they were asked about last. */
  readonly #placed = new Map<Copy, number>()
  readonly #waiting = new Set<Copy>()
  readonly #buckets = new Map<string, { readonly size: BucketSize; fullAtMs: FullAtMs }>()
  #timer: Timer | null = null
  /** The usual delay of a timer. */
  #lateMs = 0

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Whether up to `byteLength` may be read for a copy now. If not, `again` is called when they may. */
  mayGoOn(copy: Copy, byteLength: number): boolean {
    if (this.#waiting.has(copy)) return false
    const bounded = this.rules?.boundsOf(copy) ?? null
    if (bounded === null || (!bounded.isStrict && copy.grownBytes >= byteLength)) return true
    if (this.#take(copy) && this.#isPaid(bounded)) return true
    this.#waiting.add(copy)
    this.#lookIn(LOOK_MS)
    return false
  }

  /** So many bytes were sent. */
  sent(copy: Copy, byteLength: number): void {
    const bounded = this.rules?.boundsOf(copy) ?? null
    if (bounded === null) return
    const { bounds, isStrict } = bounded
    const grownBytes = Math.min(copy.grownBytes, byteLength)
    copy.grownBytes -= grownBytes
    const cost = isStrict ? byteLength : byteLength - grownBytes
    const nowMs = this.#environment.monotonicMs()
    for (const bound of bounds) {
      const bucket = this.#bucketOf(bound, isStrict)
      if (bucket !== null) bucket.fullAtMs = charge(bucket.fullAtMs, bucket.size, cost, nowMs)
    }
  }

  /** The follower has what there is, or is fed no more: another copy may have its place. */
  end(copy: Copy): void {
    copy.grownBytes = 0
    this.#waiting.delete(copy)
    if (this.#placed.delete(copy) && this.#waiting.size > 0) this.#lookIn(0)
  }

  /** Moves a copy that makes no progress behind the waiting ones, so that it cannot keep its slot forever. */
  requeue(copy: Copy): void {
    copy.sentOffset = -1
    if (this.#waiting.size === 0 || !this.#placed.delete(copy)) return
    this.#waiting.delete(copy)
    this.#waiting.add(copy)
    this.#lookIn(0)
  }

  /** Whether the copy has a place, or gets one. */
  #take(copy: Copy): boolean {
    const nowMs = this.#environment.monotonicMs()
    if (!this.#placed.has(copy) && this.#placed.size >= this.rules!.countMax())
      for (const [other, askedMs] of this.#placed)
        if (nowMs - askedMs > STALE_MS && !this.#waiting.has(other)) this.#placed.delete(other)
    if (!this.#placed.has(copy) && this.#placed.size >= this.rules!.countMax()) return false
    this.#placed.set(copy, nowMs)
    return true
  }

  /** Whether no bucket is in debt: what a read comes to is not known before. */
  #isPaid({ bounds, isStrict }: CopyBounds): boolean {
    const nowMs = this.#environment.monotonicMs()
    return bounds.every((bound) => {
      const bucket = this.#bucketOf(bound, isStrict)
      return bucket !== null && waitMs(bucket.fullAtMs, bucket.size, 0, nowMs) === 0
    })
  }

  /** null: the rate is 0, and nothing is sent. */
  #bucketOf({ name, bytesPerSecond }: CopyBound, isStrict: boolean) {
    const ease = isStrict ? 1 : Math.min(1, Math.max(EASE_MIN, EASY_MS / this.#lateMs))
    const perSecond = bytesPerSecond * ease
    if (perSecond <= 0) return null
    const known = this.#buckets.get(name)
    if (known?.size.perSecond === perSecond) return known
    const nowMs = this.#environment.monotonicMs()
    const owedMs = known === undefined ? 0 : Math.max(0, known.fullAtMs - nowMs)
    const fullAtMs = nowMs + (owedMs * (known?.size.perSecond ?? 0)) / perSecond
    const bucket = { size: { perSecond, burst: perSecond / 10 }, fullAtMs }
    this.#buckets.set(name, bucket)
    return bucket
  }

  #lookIn(delayMs: number): void {
    if (this.#timer !== null && delayMs > 0) return
    this.#timer?.cancel()
    const dueMs = this.#environment.monotonicMs() + delayMs
    this.#timer = this.#environment.setTimer(delayMs, () => {
      this.#timer = null
      const lateMs = this.#environment.monotonicMs() - dueMs
      this.#lateMs += (lateMs - this.#lateMs) * LOOK_WEIGHT
      this.#look()
    })
  }

  #look(): void {
    for (const copy of [...this.#waiting]) {
      const bounded = this.rules?.boundsOf(copy) ?? null
      if (bounded !== null && !(this.#take(copy) && this.#isPaid(bounded))) continue
      this.#waiting.delete(copy)
      copy.again()
    }
    if (this.#waiting.size > 0) this.#lookIn(LOOK_MS)
  }
}
