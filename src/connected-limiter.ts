import { type Environment, systemEnvironment } from './base/environment.ts'
import { OptionsError } from './base/options.ts'
import type { Verdict } from './base/rate/meter.ts'
import { readCheck } from './extensions/rate-limiter/limit-check.ts'
import { isName, isText, NAME_FORM } from './extensions/rate-limiter/rule.ts'
import { type CheckAnswer, LimitConnection } from './limit-connection.ts'
import { costOf } from './limiter.ts'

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
export interface ConnectedLimitResult extends Verdict {
  /** Why the check could not be evaluated. If set, `allowed` comes from `onError` or from the `on_error` of the limit. */
  readonly error?: string
}

/** The lease of who may pass since the limiter could not be asked. */
const NO_LEASE = 'none'

/**
 * A client for a rate limit that is stored on a broker and shared by all processes that use it.
 * Keys are strings of at most 256 characters, and costs are integers.
 */
export class ConnectedLimiter {
  readonly #connection: LimitConnection
  readonly #name: string
  readonly #isOpenOnError: boolean

  constructor(connection: LimitConnection, name: string, isOpenOnError: boolean) {
    if (!isName(name))
      throw new OptionsError([`invalid rate limit name '${name}': the name must ${NAME_FORM}`])
    this.#connection = connection
    this.#name = name
    this.#isOpenOnError = isOpenOnError
  }

  /** Returns a client for another limit in the same domain. Both share connections, so `close` closes both. */
  named(name: string): ConnectedLimiter {
    return new ConnectedLimiter(this.#connection, name, this.#isOpenOnError)
  }

  /**
   * Consumes `cost` units if the key has enough quota. A cost of 0 reads the quota without using it.
   * The promise rejects if the limit does not exist.
   */
  check(key: string, cost = 1): Promise<ConnectedLimitResult> {
    return this.#check(key, cost, this.#verdictOf)
  }

  /** Takes a slot in a `concurrency` limit. Resolves to the lease for `release`, or null if no slot is free. */
  acquire(key: string): Promise<string | null> {
    return this.#check(key, 1, (answer) => {
      if (!this.#verdictOf(answer).allowed) return null
      return typeof answer === 'string' ? NO_LEASE : (answer.lease ?? NO_LEASE)
    })
  }

  /* All that follow resolve to false where the limiter could not be asked, and reject where there is no such limit. */

  /** Frees a slot. Resolves to false if the rate limiter is unavailable. */
  async release(key: string, lease: string): Promise<boolean> {
    return lease !== NO_LEASE && this.#do(key, { action: 'release', lease })
  }

  /** Returns `cost` units to the quota of the key. Resolves to false if the rate limiter is unavailable. */
  refund(key: string, cost = 1): Promise<boolean> {
    return this.#do(key, { action: 'refund', cost })
  }

  /** Consumes `cost` units even if that exceeds the quota. Resolves to false if the rate limiter is unavailable. */
  penalty(key: string, cost = 1): Promise<boolean> {
    return this.#do(key, { action: 'penalty', cost })
  }

  /** Rejects every check of the key for a duration such as `10s`. Resolves to false if the rate limiter is unavailable. */
  block(key: string, duration: string): Promise<boolean> {
    return this.#do(key, { action: 'block', for: duration })
  }

  /** Clears the usage of the key and any block. Resolves to false if the rate limiter is unavailable. */
  reset(key: string): Promise<boolean> {
    return this.#do(key, { action: 'reset' })
  }

  /** Closes the connections. Pending checks resolve according to `onError`. */
  close(): void {
    this.#connection.close()
  }

  /** There may be very many checks: the text of each is put together here. */
  #check<Result>(key: string, cost: number, read: (answer: CheckAnswer | string) => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (!isText(key)) throw new RangeError('the rate limit key must be a string of at most 256 characters')
      const costField = costOf(cost) === 1 ? '' : `,"cost":${cost}`
      const text = `{"name":"${this.#name}","key":${JSON.stringify(key)}${costField}}`
      this.#ask(text, (answer) => resolve(read(answer)), reject)
    })
  }

  #do(key: string, fields: object): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const check = { name: this.#name, key, ...fields }
      // A wrong one would be refused together with all that others ask.
      const read = readCheck(check)
      if (typeof read === 'string') throw new RangeError(read)
      const answered = (answer: CheckAnswer | string) =>
        resolve(typeof answer !== 'string' && answer.error === undefined)
      this.#ask(JSON.stringify(check), answered, reject)
    })
  }

  #ask(
    check: string,
    answered: (answer: CheckAnswer | string) => void,
    refused: (error: Error) => void,
  ): void {
    this.#connection.ask(check, (answer) => {
      if (typeof answer === 'string' || answer.allowed !== undefined) answered(answer)
      else refused(new RangeError(answer.error))
    })
  }

  readonly #verdictOf = (answer: CheckAnswer | string): ConnectedLimitResult => {
    if (typeof answer === 'string')
      return { allowed: this.#isOpenOnError, remaining: 0, resetMs: 0, retryAfterMs: 0, error: answer }
    const { allowed = false, error } = answer
    if (error !== undefined) return { allowed, remaining: 0, resetMs: 0, retryAfterMs: 0, error }
    return {
      allowed,
      remaining: answer.remaining ?? Number.POSITIVE_INFINITY,
      resetMs: answer.reset_ms ?? 0,
      retryAfterMs: answer.retry_after_ms ?? Number.POSITIVE_INFINITY,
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
  const urls = [url].flat().map((one) => {
    if (!URL.canParse(one) || !/^https?:$/.test(new URL(one).protocol))
      throw new OptionsError([
        `the rate limiter option url must be an HTTP or HTTPS URL, such as http://127.0.0.1:9644; got ${one}`,
      ])
    const checks = new URL('/v1/limit-checks', one)
    if (domain !== undefined) checks.searchParams.set('domain', domain)
    return checks
  })
  if (urls.length === 0)
    throw new OptionsError(['the rate limiter option url must contain at least one broker URL'])
  const connection = new LimitConnection({ urls, timeoutMs, environment, ca, token })
  return new ConnectedLimiter(connection, name, onError === 'allow')
}
