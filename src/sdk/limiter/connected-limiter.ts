import { type Environment, systemEnvironment } from '../../base/environment.ts'
import { OptionsError } from '../../base/options.ts'
import type { LimitResult } from '../../base/rate/meter.ts'
import { parseLimitCheck } from '../../extensions/rate-limiter/checks/limit-check.ts'
import {
  isLimitKey,
  isLimitName,
  LIMIT_NAME_REQUIREMENT,
} from '../../extensions/rate-limiter/rules/limit-rule.ts'
import { LimitConnection, type RemoteCheckResponse } from './limit-connection.ts'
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
  readonly #connection: LimitConnection
  readonly #name: string
  readonly #isFailOpen: boolean

  constructor(connection: LimitConnection, name: string, isFailOpen: boolean) {
    if (!isLimitName(name))
      throw new OptionsError([`invalid rate limit name '${name}': the name must ${LIMIT_NAME_REQUIREMENT}`])
    this.#connection = connection
    this.#name = name
    this.#isFailOpen = isFailOpen
  }

  /**
   * Returns a client for another limit in the same domain. Both share connections, so `close` closes both.
   */
  named(name: string): ConnectedLimiter {
    return new ConnectedLimiter(this.#connection, name, this.#isFailOpen)
  }

  /**
   * Consumes `cost` units if the key has enough quota. A cost of 0 reads the quota without using it.
   * The promise rejects if the limit does not exist.
   */
  check(key: string, cost = 1): Promise<ConnectedLimitResult> {
    return this.#check(key, cost, this.#toResult)
  }

  /**
   * Takes a slot in a `concurrency` limit. Resolves to the lease for `release`, or null if no slot is free.
   */
  acquire(key: string): Promise<string | null> {
    return this.#check(key, 1, (response) => {
      if (!this.#toResult(response).allowed) return null
      return typeof response === 'string' ? NO_LEASE : (response.lease ?? NO_LEASE)
    })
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
    this.#connection.close()
  }

  /** Sends a rate limit check. This is a hot path, so the JSON is built by hand. */
  #check<Result>(
    key: string,
    cost: number,
    mapResponse: (response: RemoteCheckResponse | string) => Result,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (!isLimitKey(key))
        throw new RangeError('the rate limit key must be a string of at most 256 characters')
      const costField = validateCost(cost) === 1 ? '' : `,"cost":${cost}`
      const text = `{"name":"${this.#name}","key":${JSON.stringify(key)}${costField}}`
      this.#send(text, (response) => resolve(mapResponse(response)), reject)
    })
  }

  #sendAction(key: string, fields: object): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const check = { name: this.#name, key, ...fields }
      // Validate locally, because one invalid check would make the broker reject the whole batch.
      const parsed = parseLimitCheck(check)
      if (typeof parsed === 'string') throw new RangeError(parsed)
      const onResponse = (response: RemoteCheckResponse | string) =>
        resolve(typeof response !== 'string' && response.error === undefined)
      this.#send(JSON.stringify(check), onResponse, reject)
    })
  }

  #send(
    check: string,
    onResponse: (response: RemoteCheckResponse | string) => void,
    onRejected: (error: Error) => void,
  ): void {
    this.#connection.send(check, (response) => {
      if (typeof response === 'string' || response.allowed !== undefined) onResponse(response)
      else onRejected(new RangeError(response.error))
    })
  }

  readonly #toResult = (response: RemoteCheckResponse | string): ConnectedLimitResult => {
    if (typeof response === 'string')
      return { allowed: this.#isFailOpen, remaining: 0, resetMs: 0, retryAfterMs: 0, error: response }
    const { allowed = false, error } = response
    if (error !== undefined) return { allowed, remaining: 0, resetMs: 0, retryAfterMs: 0, error }
    return {
      allowed,
      remaining: response.remaining ?? Number.POSITIVE_INFINITY,
      resetMs: response.reset_ms ?? 0,
      retryAfterMs: response.retry_after_ms ?? Number.POSITIVE_INFINITY,
    }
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
  const { url, name, domain, timeoutMs = 1000, onError = 'allow', ca, token } = options
  if (!(timeoutMs > 0))
    throw new OptionsError([`the rate limiter option timeoutMs must be greater than 0; got ${timeoutMs}`])
  const urls = [url].flat().map((brokerUrl) => {
    if (!URL.canParse(brokerUrl) || !/^https?:$/.test(new URL(brokerUrl).protocol))
      throw new OptionsError([
        `the rate limiter option url must be an HTTP or HTTPS URL, such as http://127.0.0.1:9644; got ${brokerUrl}`,
      ])
    const checksUrl = new URL('/v1/limit-checks', brokerUrl)
    if (domain !== undefined) checksUrl.searchParams.set('domain', domain)
    return checksUrl
  })
  if (urls.length === 0)
    throw new OptionsError(['the rate limiter option url must contain at least one broker URL'])
  const connection = new LimitConnection({ urls, timeoutMs, environment, ca, token })
  return new ConnectedLimiter(connection, name, onError === 'allow')
}
