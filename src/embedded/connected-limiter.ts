import { InvalidRequestError } from '../../sdk/javascript/src/errors.ts'
import type { BatchCheckResult } from '../../sdk/javascript/src/generated/paths.ts'
import { CHECK_TIMEOUT_MS, checkBatcher, DEFAULT_DOMAIN } from '../../sdk/javascript/src/services/limits.ts'
import { AttemptTimeout } from '../../sdk/javascript/src/transport/endpoint.ts'
import { Transport } from '../../sdk/javascript/src/transport/transport.ts'
import { type Environment, systemEnvironment } from '../base/environment.ts'
import { OptionsError } from '../base/options.ts'
import type { LimitResult } from '../base/rate/meter.ts'
import { parseLimitCheck } from '../extensions/rate-limiter/checks/limit-check.ts'
import {
  isLimitKey,
  isLimitName,
  LIMIT_NAME_REQUIREMENT,
} from '../extensions/rate-limiter/rules/limit-rule.ts'
import { validateCost } from './limiter.ts'

/** Options for `connectLimiter`. */
export interface ConnectedLimiterOptions {
  /**
   * The HTTP URL of a broker, such as `http://127.0.0.1:9644` or `https://USER:PASSWORD@broker.example:9644`.
   * With several URLs, the client fails over to the next one when a broker does not respond.
   */
  readonly url: string | readonly string[]
  /** CA certificates in PEM format. Default: Node's trusted CAs. */
  readonly ca?: string | Buffer
  /** A bearer token or API key, as an alternative to a user name and password in the URL. */
  readonly token?: string
  /** The name of an existing limit on the broker. */
  readonly name: string
  /** The domain of the limit. Default: `default`. */
  readonly domain?: string
  /** The request timeout in milliseconds. Default: 1000. */
  readonly timeoutMs?: number
  /** The result of a check when no broker responds. Default: `allow`. */
  readonly onError?: 'allow' | 'deny'
}

/** The result of a rate limit check on a broker. */
export interface ConnectedLimitResult extends LimitResult {
  /**
   * Why the check could not be evaluated. If set, `allowed` comes from `onError` or from the `on_error` of
   * the limit.
   */
  readonly error?: string
}

/** Sends the JSON-encoded checks of one domain. Several limiters can share it. */
interface CheckSender {
  send(json: string): Promise<BatchCheckResult>
  close(): void
}

/**
 * The placeholder lease for a caller that was allowed without a slot, because the rate limiter was
 * unavailable.
 */
const NO_LEASE = 'none'

/**
 * A client for a rate limit that is stored on a broker and shared by all processes that use it.
 * Keys are strings of at most 256 characters, and costs are integers.
 */
export class ConnectedLimiter {
  readonly #sender: CheckSender
  readonly #name: string
  readonly #isFailOpen: boolean

  constructor(sender: CheckSender, name: string, isFailOpen: boolean) {
    if (!isLimitName(name))
      throw new OptionsError([`invalid rate limit name '${name}': the name must ${LIMIT_NAME_REQUIREMENT}`])
    this.#sender = sender
    this.#name = name
    this.#isFailOpen = isFailOpen
  }

  /**
   * Returns a client for another limit in the same domain. Both share connections, so `close` closes both.
   */
  named(name: string): ConnectedLimiter {
    return new ConnectedLimiter(this.#sender, name, this.#isFailOpen)
  }

  /**
   * Consumes `cost` units if the key has enough quota. A cost of 0 reads the quota without using it.
   * The promise rejects if the limit does not exist.
   */
  async check(key: string, cost = 1): Promise<ConnectedLimitResult> {
    return toResult(await this.#send(this.#encodeCheck(key, cost)))
  }

  /**
   * Takes a slot in a `concurrency` limit. Resolves to the lease for `release`, or null if no slot is free.
   */
  async acquire(key: string): Promise<string | null> {
    const { allowed, lease = NO_LEASE } = await this.#send(this.#encodeCheck(key, 1))
    return allowed ? lease : null
  }

  /** Frees a slot. Resolves to false if the rate limiter is unavailable. */
  async release(key: string, lease: string): Promise<boolean> {
    return lease !== NO_LEASE && this.#sendAction(key, { action: 'release', lease })
  }

  /** Returns `cost` units to the quota of the key. Resolves to false if the rate limiter is unavailable. */
  refund(key: string, cost = 1): Promise<boolean> {
    return this.#sendAction(key, { action: 'refund', cost })
  }

  /**
   * Consumes `cost` units even if that exceeds the quota. Resolves to false if the rate limiter is
   * unavailable.
   */
  penalty(key: string, cost = 1): Promise<boolean> {
    return this.#sendAction(key, { action: 'penalty', cost })
  }

  /**
   * Rejects every check of the key for a duration such as `10s`. Resolves to false if the rate limiter is
   * unavailable.
   */
  block(key: string, duration: string): Promise<boolean> {
    return this.#sendAction(key, { action: 'block', for: duration })
  }

  /** Clears the usage of the key and any block. Resolves to false if the rate limiter is unavailable. */
  reset(key: string): Promise<boolean> {
    return this.#sendAction(key, { action: 'reset' })
  }

  /** Closes the connections. Pending checks resolve according to `onError`. */
  close(): void {
    this.#sender.close()
  }

  /** Serializes a rate limit check. This is a hot path, so the JSON is built by hand. */
  #encodeCheck(key: string, cost: number): string {
    if (!isLimitKey(key))
      throw new RangeError('the rate limit key must be a string of at most 256 characters')
    const costField = validateCost(cost) === 1 ? '' : `,"cost":${cost}`
    return `{"name":"${this.#name}","key":${JSON.stringify(key)}${costField}}`
  }

  async #sendAction(key: string, fields: object): Promise<boolean> {
    const check = { name: this.#name, key, ...fields }
    // Validate locally, so that an invalid argument throws instead of counting as an outage.
    const parsed = parseLimitCheck(check)
    if (typeof parsed === 'string') throw new RangeError(parsed)
    return (await this.#send(JSON.stringify(check))).error === undefined
  }

  #send(json: string): Promise<BatchCheckResult> {
    return this.#sender.send(json).then(rejectUnknownLimit, this.#fallBack)
  }

  readonly #fallBack = ({ cause, message }: Error): BatchCheckResult => ({
    allowed: this.#isFailOpen,
    error: cause instanceof AttemptTimeout ? cause.message : message,
  })
}

function rejectUnknownLimit(response: BatchCheckResult): BatchCheckResult {
  if (response.allowed === undefined) throw new RangeError(response.error)
  return response
}

function toResult(response: BatchCheckResult): ConnectedLimitResult {
  const { allowed = false, error } = response
  if (error !== undefined) return { allowed, remaining: 0, resetMs: 0, retryAfterMs: 0, error }
  return {
    allowed,
    remaining: response.remaining ?? Number.POSITIVE_INFINITY,
    resetMs: response.reset_ms ?? 0,
    retryAfterMs: response.retry_after_ms ?? Number.POSITIVE_INFINITY,
  }
}

/**
 * Creates a client for a rate limit on a broker. It connects on the first check.
 * @throws OptionsError if the options are invalid
 */
export function connectLimiter(
  options: ConnectedLimiterOptions,
  environment: Environment = systemEnvironment,
): ConnectedLimiter {
  const {
    url,
    name,
    domain = DEFAULT_DOMAIN,
    timeoutMs = CHECK_TIMEOUT_MS,
    onError = 'allow',
    ca,
    token,
  } = options
  if (!(timeoutMs > 0))
    throw new OptionsError([`the rate limiter option timeoutMs must be greater than 0; got ${timeoutMs}`])
  try {
    const transport = new Transport(
      { url, token, tls: { ca }, requestTimeoutMs: Math.ceil(timeoutMs) },
      environment,
    )
    const checks = checkBatcher(transport, timeoutMs)
    const sender: CheckSender = {
      send: (json) => checks.add(domain, { json }),
      close: () => transport.close('the rate limiter was closed'),
    }
    return new ConnectedLimiter(sender, name, onError === 'allow')
  } catch (error) {
    throw error instanceof InvalidRequestError ? new OptionsError([error.message]) : error
  }
}
