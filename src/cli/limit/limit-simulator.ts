import { ByteAccount } from '../../base/byte-account.ts'
import { hashSecret } from '../../base/rate/key-hash.ts'
import { KeyedLimit } from '../../base/rate/keyed-limit.ts'
import { createMeter, KEYS_DEFAULT, type LimitDefinition } from '../../base/rate/limit-definition.ts'

/** The requests of one key that a simulated rate limit rejected. */
interface KeyRejections {
  readonly key: string
  readonly rejected: number
  /** Unix time of the key's first rejection, in ms. */
  readonly firstMs: number
}

/** Maximum number of keys whose rejections are counted individually. */
const REJECTED_KEYS_MAX = 1_000_000
/**
 * A record that is out of order by at most this much does not move the simulated clock back. Producers'
 * clocks differ.
 */
const CLOCK_SKEW_MS_MAX = 60_000

/** Replays past requests against a rate limit and counts the rejections per key. */
export class LimitSimulator {
  readonly #limit: KeyedLimit
  readonly #rejections = new Map<string, { rejected: number; readonly firstMs: number }>()
  #nowMs = Number.NEGATIVE_INFINITY
  checked = 0
  rejected = 0

  /**
   * Creates a simulator that replays past requests against a rate limit. `random`, in [0, 1), seeds the key
   * hash.
   */
  constructor(definition: LimitDefinition, random: number) {
    this.#limit = new KeyedLimit(createMeter(definition), {
      keysMax: definition.keys ?? KEYS_DEFAULT,
      secret: hashSecret(random),
      account: new ByteAccount(Number.POSITIVE_INFINITY),
    })
  }

  /** Checks one request against the limit. Requests must arrive roughly in timestamp order. */
  check(key: string, timestampMs: number): void {
    const isLate = timestampMs < this.#nowMs && timestampMs >= this.#nowMs - CLOCK_SKEW_MS_MAX
    if (!isLate) this.#nowMs = timestampMs
    this.checked++
    if (this.#limit.check(key, 1, this.#nowMs).allowed) return
    this.rejected++
    const rejections = this.#rejections.get(key)
    if (rejections !== undefined) rejections.rejected++
    else if (this.#rejections.size < REJECTED_KEYS_MAX)
      this.#rejections.set(key, { rejected: 1, firstMs: this.#nowMs })
  }

  /** The number of keys with at least one rejected request, capped at one million. */
  get rejectedKeyCount(): number {
    return this.#rejections.size
  }

  /** Returns the `count` keys with the most rejections, highest first. */
  mostRejected(count: number): readonly KeyRejections[] {
    return Array.from(this.#rejections, ([key, rejections]) => ({ key, ...rejections }))
      .sort((a, b) => b.rejected - a.rejected || a.firstMs - b.firstMs)
      .slice(0, count)
  }
}
