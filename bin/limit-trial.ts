import { ByteAccount } from '../src/base/byte-account.ts'
import { KEYS_DEFAULT, type LimitDefinition, meterOf } from '../src/base/rate/definition.ts'
import { hashSecret } from '../src/base/rate/key-hash.ts'
import { KeyedLimit } from '../src/base/rate/keyed-limit.ts'

/** The refusals of one key. */
interface Refusals {
  readonly key: string
  readonly rejected: number
  /** The time of the first, in ms since 1970. */
  readonly firstMs: number
}

/** The most keys whose refusals are told apart. */
const REFUSED_KEYS_MAX = 1_000_000
/** How far a time may lie behind the one before it and still be taken for the same: clients have clocks of their own. */
const LATE_MS_MAX = 60_000

/** A limit that is tried on what has happened: it says who would have been rejected. */
export class LimitTrial {
  readonly #limit: KeyedLimit
  readonly #refusals = new Map<string, { rejected: number; readonly firstMs: number }>()
  #nowMs = Number.NEGATIVE_INFINITY
  checked = 0
  rejected = 0

  /** `random`: in [0, 1). */
  constructor(definition: LimitDefinition, random: number) {
    this.#limit = new KeyedLimit(meterOf(definition), {
      keysMax: definition.keys ?? KEYS_DEFAULT,
      secret: hashSecret(random),
      account: new ByteAccount(Number.POSITIVE_INFINITY),
    })
  }

  /** Checks one use. They are to come in the order of their times, or nearly so. */
  take(key: string, timestampMs: number): void {
    const isLate = timestampMs < this.#nowMs && timestampMs >= this.#nowMs - LATE_MS_MAX
    if (!isLate) this.#nowMs = timestampMs
    this.checked++
    if (this.#limit.check(key, 1, this.#nowMs).allowed) return
    this.rejected++
    const refusals = this.#refusals.get(key)
    if (refusals !== undefined) refusals.rejected++
    else if (this.#refusals.size < REFUSED_KEYS_MAX)
      this.#refusals.set(key, { rejected: 1, firstMs: this.#nowMs })
  }

  /** The number of keys that were rejected something, up to a million. */
  get rejectedKeyCount(): number {
    return this.#refusals.size
  }

  /** The keys that were rejected most. */
  mostRejected(count: number): readonly Refusals[] {
    return Array.from(this.#refusals, ([key, refusals]) => ({ key, ...refusals }))
      .sort((one, other) => other.rejected - one.rejected || one.firstMs - other.firstMs)
      .slice(0, count)
  }
}
