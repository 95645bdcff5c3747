import { ByteAccount } from '../base/byte-account.ts'
import { type Environment, systemEnvironment } from '../base/environment.ts'
import { OptionsError } from '../base/options.ts'
import { hashSecret } from '../base/rate/key-hash.ts'
import { KeyedLimit } from '../base/rate/keyed-limit.ts'
import {
  AMOUNT_MAX,
  createMeter,
  LIMIT_FIELDS,
  type LimitDefinition,
  parseLimitDurationMs,
  validateFields,
  validateLimitDefinition,
} from '../base/rate/limit-definition.ts'
import type { LimitResult } from '../base/rate/meter.ts'
import { SteadyClock } from '../base/rate/steady-clock.ts'
import { ambiguousZoneError } from '../base/time-zone.ts'

/** Fewer than in a broker, because no memory budget protects the application. */
const KEYS_DEFAULT = 100_000

/** An in-process rate limiter. It needs no broker and keeps usage in memory only. */
export class Limiter {
  readonly #limit: KeyedLimit
  readonly #clock = new SteadyClock()
  readonly #environment: Environment
  /** The last clock reading. It is reused until the monotonic clock reaches `#cacheExpiryMs`. */
  #cachedNowMs = 0
  #cacheExpiryMs = Number.NEGATIVE_INFINITY

  constructor(definition: LimitDefinition, environment: Environment) {
    const { keys: keysMax = KEYS_DEFAULT } = definition
    const account = new ByteAccount(Number.POSITIVE_INFINITY)
    this.#limit = new KeyedLimit(createMeter(definition), {
      keysMax,
      secret: hashSecret(environment.random()),
      account,
    })
    this.#environment = environment
  }

  /** Consumes `cost` units if the key has enough quota. A cost of 0 reads the quota without using it. */
  check(key: string, cost = 1): LimitResult {
    return this.#limit.check(key, validateCost(cost), this.#nowMs())
  }

  /** Takes a slot in a `concurrency` limit. Returns the lease for `release`, or null if no slot is free. */
  acquire(key: string): number | null {
    return this.check(key).allowed ? this.#limit.latestLease(key) : null
  }

  /** Frees a slot. Returns false if the lease has expired or was already released. */
  release(key: string, lease: number): boolean {
    return this.#limit.release(key, lease, this.#nowMs())
  }

  /** Returns `cost` units to the quota of the key. */
  refund(key: string, cost = 1): void {
    this.#limit.charge(key, -validateCost(cost), this.#nowMs())
  }

  /** Consumes `cost` units even if that exceeds the quota of the key. */
  penalty(key: string, cost = 1): void {
    this.#limit.charge(key, validateCost(cost), this.#nowMs())
  }

  /** Rejects every check of the key for a duration such as `10s`. */
  block(key: string, duration: string): void {
    const blockMs = parseLimitDurationMs(duration)
    if (blockMs === null)
      throw new OptionsError([
        `the duration for which to block a rate limit key must be a string such as 10s or 1h; got ${duration}`,
      ])
    this.#limit.block(key, blockMs, this.#nowMs())
  }

  /** Clears the usage of the key and any block. */
  reset(key: string): void {
    this.#limit.reset(key)
  }

  /**
   * Returns the current time, cached for 1 ms because reading the clock is a fifth of the cost of a check.
   */
  #nowMs(): number {
    const monotonicMs = this.#environment.monotonicMs()
    if (monotonicMs < this.#cacheExpiryMs) return this.#cachedNowMs
    this.#cacheExpiryMs = monotonicMs + 1
    this.#cachedNowMs = this.#clock.read(this.#environment.wallMs(), monotonicMs)
    return this.#cachedNowMs
  }
}

/**
 * Creates an in-process rate limiter that uses the same algorithms as the broker.
 * @throws OptionsError if the definition is invalid
 */
export function createLimiter(
  definition: LimitDefinition,
  environment: Environment = systemEnvironment,
): Limiter {
  const error =
    validateFields(definition, LIMIT_FIELDS) ??
    validateLimitDefinition(definition) ??
    ambiguousZoneError(definition.zone)
  if (error !== null) throw new OptionsError([error])
  return new Limiter(definition, environment)
}

/**
 * Returns the cost of a rate limit check unchanged if it is valid.
 * @throws RangeError if `cost` is not an integer from 0 to `AMOUNT_MAX`
 */
function validateCost(cost: number): number {
  if (Number.isSafeInteger(cost) && cost >= 0 && cost <= AMOUNT_MAX) return cost
  throw new RangeError(
    `the cost of a rate limit check must be an integer from 0 to ${AMOUNT_MAX}; got ${cost}`,
  )
}
