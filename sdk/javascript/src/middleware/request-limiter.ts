import { createHash } from 'node:crypto'
import { MillraceError, UnavailableError } from '../errors.ts'
import type { Millrace } from '../millrace.ts'
import type { Descriptor, LimitCheckResult } from '../services/limits.ts'
import { logError, NODE_RUNTIME } from '../transport/node-runtime.ts'
import { rejectUnknownOptions, validInteger } from '../transport/options.ts'
import { CircuitBreaker } from './circuit-breaker.ts'

type Key = string | readonly string[] | number | bigint | null | undefined
type Attributes = Readonly<Record<string, Key>>

/**
 * The options of the rate limit middleware, with either `limit` or `descriptor`. `Request` is the framework's
 * request or context.
 */
export interface RateLimitOptions<Request> {
  /** The name of an existing rate limit. Create it with `limits.set`. */
  readonly limit?: string | undefined
  /** Returns the attributes of a request, which select every limit whose `match` they satisfy. */
  readonly descriptor?: ((request: Request) => Attributes | Promise<Attributes>) | undefined
  /** The domain of the rate limit. Default: `default`. */
  readonly domain?: string | undefined
  /** Returns the key whose quota a request uses. Default, also if it returns nothing: the client's address. */
  readonly key?: ((request: Request) => Key | Promise<Key>) | undefined
  /** The number of units that a request consumes. Default: 1. */
  readonly cost?: number | ((request: Request) => number | Promise<number>) | undefined
  /** If true, a request gets status 503 during an outage, as it does after any other error. Default: it passes. */
  readonly failClosed?: boolean | undefined
  /** Receives the error of each request that cannot be checked. Default: log one to stderr every 10 s. */
  readonly onError?: ((error: unknown, request: Request) => void) | undefined
}

/** The middleware's decision on one request. */
interface Decision {
  readonly headers: Readonly<Record<string, string>>
  /** The response to send instead of calling the application. */
  readonly rejection?: { readonly status: 429 | 503; readonly body: string }
  /** Frees the request's slot of a `concurrency` limit. */
  readonly release?: () => void
}

export const KEY_LENGTH_MAX = 256
export const COST_MAX = 1_000_000_000
const LOG_INTERVAL_MS = 10_000

/** The part of the rate limit middleware that is the same for all frameworks. */
export class RequestLimiter<Request> {
  readonly #limits: Millrace['limits']
  readonly #options: RateLimitOptions<Request>
  readonly #addressOf: (request: Request) => string | undefined
  readonly #breaker = new CircuitBreaker(NODE_RUNTIME)
  #nextLogMs = 0

  constructor(
    client: Pick<Millrace, 'limits'>,
    options: RateLimitOptions<Request>,
    addressOf: (request: Request) => string | undefined,
  ) {
    const { limit, key, descriptor } = options
    if (descriptor === undefined && typeof limit !== 'string')
      throw new TypeError('the option limit must be the name of a rate limit; create one with limits.set')
    if (descriptor !== undefined && (limit ?? key) !== undefined)
      throw new TypeError('the option descriptor replaces the options limit and key')
    rejectUnknownOptions(options, ['limit', 'descriptor', 'domain', 'key', 'cost', 'failClosed', 'onError'])
    this.#limits = client.limits
    this.#options = options
    this.#addressOf = addressOf
  }

  /** Checks a request. Rejects if it has no valid key or cost, because failing open would bypass the limit. */
  async decide(request: Request): Promise<Decision> {
    const { limit = '', descriptor: attributesOf, domain, key: keyOf, cost: costOf = 1 } = this.#options
    const limits = this.#limits
    const descriptor = attributesOf && toDescriptor(await attributesOf(request))
    const key = descriptor
      ? ''
      : shortened(String((keyOf && (await keyOf(request))) ?? this.#addressOf(request) ?? ''))
    const cost = validInteger(
      'cost',
      typeof costOf === 'function' ? await costOf(request) : costOf,
      0,
      COST_MAX,
    )
    let result: LimitCheckResult
    try {
      result = await this.#breaker.run(() =>
        descriptor
          ? limits.checkDescriptor(descriptor, { cost, domain })
          : limits.check(limit, key, { cost, domain }),
      )
    } catch (error) {
      return this.#fallBack(error, request, isOutage(error))
    }
    const { allowed, headers = {}, lease, error } = result
    if (error !== undefined) return this.#fallBack(new UnavailableError(error), request, allowed)
    if (!allowed) return reject(429, 'Too Many Requests', headers)
    if (lease === undefined) return { headers }
    const release = () => {
      const released = descriptor
        ? limits.releaseDescriptor(descriptor, lease, { domain })
        : limits.release(limit, key, lease, { domain })
      released.catch((cause) => this.#report(cause, request))
    }
    return { headers, release }
  }

  /** Decides a request that could not be checked. Without `mayAllow`, it never fails open. */
  #fallBack(error: unknown, request: Request, mayAllow: boolean): Decision {
    this.#report(error, request)
    if (mayAllow && !this.#options.failClosed) return { headers: {} }
    return reject(503, 'Service Unavailable', { 'Retry-After': '1' })
  }

  #report(error: unknown, request: Request): void {
    const { onError, limit = 'by descriptor' } = this.#options
    const nowMs = NODE_RUNTIME.monotonicMs()
    if (onError !== undefined) onError(error, request)
    else if (nowMs >= this.#nextLogMs) {
      this.#nextLogMs = nowMs + LOG_INTERVAL_MS
      logError(`failed to check rate limit ${limit}`, error)
    }
  }
}

/**
 * Returns whether a check failed because the brokers are unavailable. Failing open for another error, such
 * as an unknown limit or a revoked key, would disable the limit for good, or let an end user bypass it.
 */
function isOutage(error: unknown): boolean {
  return error instanceof UnavailableError || (error instanceof MillraceError && (error.status ?? 0) >= 500)
}

function shortened(key: string): string {
  return key.length <= KEY_LENGTH_MAX ? key : createHash('sha256').update(key).digest('hex')
}

/** Omits missing attributes, and the middle of long ones. A hash would escape patterns such as `/api/*`. */
function toDescriptor(attributes: Attributes): Descriptor {
  const edge = KEY_LENGTH_MAX / 2
  return Object.fromEntries(
    Object.entries(attributes).flatMap(([name, value]) => {
      if (value === undefined || value === null) return []
      const text = String(value)
      return [[name, text.length <= KEY_LENGTH_MAX ? text : text.slice(0, edge) + text.slice(-edge)]]
    }),
  )
}

function reject(status: 429 | 503, title: string, headers: Decision['headers']): Decision {
  return {
    headers: { ...headers, 'Content-Type': 'application/problem+json' },
    rejection: { status, body: JSON.stringify({ title, status }) },
  }
}
