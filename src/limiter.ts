import { ByteAccount } from './base/byte-account.ts'
import { type Environment, systemEnvironment } from './base/environment.ts'
import { OptionsError } from './base/options.ts'
import {
  AMOUNT_MAX,
  fieldProblem,
  KEYS_DEFAULT,
  LIMIT_FIELDS,
  type LimitDefinition,
  lengthMs,
  limitProblem,
  meterOf,
} from './base/rate/definition.ts'
import { hashSecret } from './base/rate/key-hash.ts'
import { KeyedLimit } from './base/rate/keyed-limit.ts'
import type { Verdict } from './base/rate/meter.ts'
import { SteadyClock } from './base/rate/steady-clock.ts'

/** An in-process rate limiter. It needs no broker and keeps usage in memory only. */
export class Limiter {
  readonly #limit: KeyedLimit
  readonly #clock = new SteadyClock()
  readonly #environment: Environment
  /** The time as it was read last, and when it is to be read again on the monotonic clock. */
  #readMs = 0
  #readAgainMs = Number.NEGATIVE_INFINITY

  constructor(definition: LimitDefinition, environment: Environment) {
    const { keys: keysMax = KEYS_DEFAULT } = definition
    const account = new ByteAccount(Number.POSITIVE_INFINITY)
    this.#limit = new KeyedLimit(meterOf(definition), {
      keysMax,
      secret: hashSecret(environment.random()),
      account,
    })
    this.#environment = environment
  }

  /** Consumes `cost` units if the key has enough quota. A cost of 0 reads the quota without using it. */
  check(key: string, cost = 1): Verdict {
    return this.#limit.check(key, costOf(cost), this.#nowMs())
  }

  /** Takes a slot in a `concurrency` limit. Returns the lease for `release`, or null if no slot is free. */
  acquire(key: string): number | null {
    return this.check(key).allowed ? this.#limit.leaseOf(key) : null
  }

  /** Frees a slot. Returns false if the lease has expired or was already released. */
  release(key: string, lease: number): boolean {
    return this.#limit.release(key, lease, this.#nowMs())
  }

  /** Returns `cost` units to the quota of the key. */
  refund(key: string, cost = 1): void {
    this.#limit.charge(key, -costOf(cost), this.#nowMs())
  }

  /** Consumes `cost` units even if that exceeds the quota of the key. */
  penalty(key: string, cost = 1): void {
    this.#limit.charge(key, costOf(cost), this.#nowMs())
  }

  /** Rejects every check of the key for a duration such as `10s`. */
  block(key: string, duration: string): void {
    const forMs = lengthMs(duration)
    if (forMs === null)
      throw new OptionsError([
        `the duration for which to block a rate limit key must be a string such as 10s or 1h; got ${duration}`,
      ])
    this.#limit.block(key, forMs, this.#nowMs())
  }

  /** Clears the usage of the key and any block. */
  reset(key: string): void {
    this.#limit.reset(key)
  }

  /** Checks come faster than the clock goes on, and reading it is a fifth of the cost of one. */
  #nowMs(): number {
    const monotonicMs = this.#environment.monotonicMs()
    if (monotonicMs < this.#readAgainMs) return this.#readMs
    this.#readAgainMs = monotonicMs + 1
    this.#readMs = this.#clock.read(this.#environment.wallMs(), monotonicMs)
    return this.#readMs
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
  const problem = fieldProblem(definition, LIMIT_FIELDS) ?? limitProblem(definition)
  if (problem !== null) throw new OptionsError([problem])
  return new Limiter(definition, environment)
}

/** @throws RangeError where it is no cost */
export function costOf(cost: number): number {
  if (Number.isSafeInteger(cost) && cost >= 0 && cost <= AMOUNT_MAX) return cost
  throw new RangeError(
    `the cost of a rate limit check must be an integer from 0 to ${AMOUNT_MAX}; got ${cost}`,
  )
}
