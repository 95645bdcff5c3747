import { NotFoundError, UnavailableError } from '../errors.ts'
import type {
  BatchCheckResponse,
  BatchCheckResult,
  Check,
  Limit,
  LimitDefinition,
  LimitWithCounts,
} from '../generated/paths.ts'
import type { RequestInput } from '../http-client.ts'
import { Batcher } from '../transport/batcher.ts'
import { toJson } from '../transport/encoding.ts'
import { rejectUnknownOptions } from '../transport/options.ts'
import type { Transport } from '../transport/transport.ts'

/** The result of a rate limit check. `headers` has the RateLimit headers for your own response. */
export type LimitCheckResult = BatchCheckResult & { allowed: boolean }

interface DomainOption {
  /** The domain of the rate limit. Default: `default`. */
  readonly domain?: string | undefined
}

interface CheckOptions extends DomainOption {
  /** The number of units to consume. A cost of 0 only reads the quota. Default: 1. */
  readonly cost?: number | undefined
}

export const DEFAULT_DOMAIN = 'default'
export const CHECK_TIMEOUT_MS = 1_000

/**
 * Returns a batcher of rate limit checks, keyed by domain. Checks have no Idempotency-Key, which would cost a
 * disk write. A check whose connection breaks is sent again; one that times out is not.
 */
export function checkBatcher(
  transport: Transport,
  timeoutMs: number,
  headers?: 'ratelimit',
): Batcher<BatchCheckResult> {
  const policy = {
    resend: 'as-is',
    isUrgent: true,
    attemptTimeoutMs: timeoutMs,
    retryTimeoutMs: timeoutMs,
  } as const
  return new Batcher({
    runtime: transport.runtime,
    inFlightMax: 2,
    queuedMax: 100_000,
    async send(domain, body) {
      const response = await transport.call(
        'post',
        '/v1/limit-checks',
        { query: { domain, headers }, body },
        policy,
      )
      return (response as BatchCheckResponse).results
    },
  })
}

/** Manages and checks rate limits. Calls for an unknown limit throw `NotFoundError`. */
export class Limits {
  readonly #transport: Transport
  readonly #checks: Batcher<BatchCheckResult>

  constructor(transport: Transport) {
    this.#transport = transport
    this.#checks = checkBatcher(transport, CHECK_TIMEOUT_MS, 'ratelimit')
  }

  /** Creates or replaces a rate limit, such as `{ limit: 100, window: '1m' }`. */
  set(name: string, definition: RequestInput<LimitDefinition>, options: DomainOption = {}): Promise<Limit> {
    return this.#transport.call('put', '/v1/limits/{name}', {
      path: { name },
      query: options,
      body: definition,
    })
  }

  /** Returns a rate limit with its counts of allowed and rejected checks. */
  get(name: string, options: DomainOption = {}): Promise<LimitWithCounts> {
    return this.#transport.call('get', '/v1/limits/{name}', { path: { name }, query: options })
  }

  /** Yields the rate limits of a domain. */
  list(options: DomainOption = {}): AsyncGenerator<LimitWithCounts> {
    return this.#transport.list('/v1/limits', 'limits', { query: options })
  }

  async delete(name: string, options: DomainOption = {}): Promise<void> {
    await this.#transport.call('delete', '/v1/limits/{name}', { path: { name }, query: options })
  }

  /**
   * Consumes quota for a key of up to 256 characters. If too little is left, the result has `allowed: false`.
   * Concurrent checks share a request.
   * @throws UnavailableError if no broker responds within 1 s
   */
  async check(name: string, key = '', options: CheckOptions = {}): Promise<LimitCheckResult> {
    rejectUnknownOptions(options, ['cost', 'domain'])
    return await this.#send({ name, key, cost: options.cost }, options.domain)
  }

  /** Frees a slot of a `concurrency` limit. `lease` comes from the check that took the slot. */
  async release(name: string, key: string, lease: string, { domain }: DomainOption = {}): Promise<void> {
    const { error } = await this.#send({ name, key, action: 'release', lease }, domain)
    if (error !== undefined) throw new UnavailableError(error)
  }

  async #send(check: RequestInput<Check>, domain = DEFAULT_DOMAIN): Promise<LimitCheckResult> {
    const result = await this.#checks.add(domain, { json: toJson('the rate limit check', check) })
    if (result.allowed !== undefined) return result as LimitCheckResult
    const detail = result.error!
    throw new NotFoundError(detail, { problem: { type: 'not-found', status: 404, detail } })
  }
}
