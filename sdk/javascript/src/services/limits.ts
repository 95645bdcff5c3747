import { NotFoundError, UnavailableError } from '../errors.ts'
import type {
  BatchCheckResult,
  Check,
  Limit,
  LimitChanges,
  LimitDefinition,
  LimitOverride,
  LimitOverrideChanges,
  LimitWithCounts,
} from '../generated/models.ts'
import type { BatchCheckResponse } from '../generated/paths.ts'
import { lossOf } from '../json.ts'
import { Batcher } from '../transport/batcher.ts'
import { toJson } from '../transport/encoding.ts'
import { type Key, keyText, rejectUnknownOptions } from '../transport/options.ts'
import { fromWire, type Input } from '../transport/spelling.ts'
import type { Transport } from '../transport/transport.ts'

/** The result of a rate limit check. `headers` has the RateLimit headers for your own response. */
export type LimitCheckResult = BatchCheckResult & { allowed: boolean }

/** The attributes of a request, such as `{ customer: 'acme', path: '/login' }`. */
export type Descriptor = Readonly<Record<string, Key>>

interface DomainOption {
  /** The domain of the rate limit. Default: `default`. */
  readonly domain?: string | undefined
}

interface CostOptions extends DomainOption {
  /** The number of units. A check with a cost of 0 only reads the quota. Default: 1. */
  readonly cost?: number | undefined
}

interface CheckOptions extends CostOptions {
  /** Whether the result has the RateLimit headers. Checks are faster without them. Default: true. */
  readonly headers?: boolean | undefined
}

interface EncodedCheck {
  readonly json: string
  readonly key: string | undefined
}

const POLICY = { resend: 'as-is', isUrgent: true } as const

/**
 * Returns a batcher of rate limit checks, keyed by domain. Checks have no Idempotency-Key, which would cost a
 * disk write, so a check that is sent again can count twice.
 */
function checkBatcher(transport: Transport, headers?: 'ratelimit'): Batcher<BatchCheckResult, EncodedCheck> {
  const { runtime, router, checkTimeoutMs } = transport
  const timeouts = { attemptTimeoutMs: checkTimeoutMs, retryTimeoutMs: checkTimeoutMs }
  const routeOf = (domain: string, { key }: EncodedCheck) => router.routeOfCheck(domain, key)
  return new Batcher({
    runtime,
    routing: { router, routeOf },
    inFlightMax: 2,
    queuedMax: 100_000,
    async send(domain, body, checks) {
      const query = { domain, headers }
      const policy = { ...POLICY, ...timeouts, route: routeOf(domain, checks[0]!) }
      const response = await transport.call('post', '/v1/limit-checks', { query, body }, policy)
      return (response as BatchCheckResponse).results?.map(resultOf)
    },
  })
}

/** Converts the most common result directly, because `fromWire` would limit the throughput of checks. */
function resultOf(wire: BatchCheckResponse['results'][number]): BatchCheckResult {
  if (wire.headers ?? wire.lease ?? wire.rejected_by ?? wire.error) return fromWire(wire)
  const { allowed, name, limit, remaining, reset_ms: resetMs, retry_after_ms: retryAfterMs } = wire
  return { allowed, name, limit, remaining, resetMs, retryAfterMs } as BatchCheckResult
}

/** Manages and checks rate limits. Calls for an unknown limit throw `NotFoundError`. */
export class Limits {
  readonly #transport: Transport
  readonly #checks: Batcher<BatchCheckResult, EncodedCheck>
  readonly #checksWithoutHeaders: Batcher<BatchCheckResult, EncodedCheck>

  constructor(transport: Transport) {
    this.#transport = transport
    this.#checks = checkBatcher(transport, 'ratelimit')
    this.#checksWithoutHeaders = checkBatcher(transport)
  }

  /**
   * Creates a rate limit, such as `{ limit: 100, window: '1m' }`, or changes the settings that you pass. `unset`
   * returns settings to their defaults.
   */
  set(name: string, changes: Input<LimitChanges>, options: DomainOption = {}): Promise<Limit> {
    return this.#transport.request('patch /v1/limits/{name}', {
      path: { name },
      query: options,
      body: changes,
    })
  }

  /** Like `set`, but the settings that you omit return to their defaults. */
  replace(name: string, definition: Input<LimitDefinition>, options: DomainOption = {}): Promise<Limit> {
    return this.#transport.request('put /v1/limits/{name}', {
      path: { name },
      query: options,
      body: definition,
    })
  }

  /** Returns a rate limit with its counts of allowed and rejected checks. */
  get(name: string, options: DomainOption = {}): Promise<LimitWithCounts> {
    return this.#transport.request('get /v1/limits/{name}', { path: { name }, query: options })
  }

  /** Yields the rate limits of a domain. */
  list(options: DomainOption = {}): AsyncGenerator<LimitWithCounts> {
    return this.#transport.list('/v1/limits', 'limits', { query: options })
  }

  async delete(name: string, options: DomainOption = {}): Promise<void> {
    await this.#transport.request('delete /v1/limits/{name}', { path: { name }, query: options })
  }

  /**
   * Sets how a domain is partitioned. With `key`, all brokers share its checks, but one check cannot use
   * different keys.
   * @throws ConflictError if this changes a domain that already has limits
   */
  async partitionBy(unit: 'domain' | 'key', options: DomainOption = {}): Promise<void> {
    rejectUnknownOptions(options, ['domain'])
    const { domain = 'default' } = options
    const input = { path: { domain }, body: { partitionBy: unit } }
    await this.#transport.request('put /v1/limit-domains/{domain}', input)
  }

  /** Raises or lowers the limit of one key, such as `{ limit: 5000, expiresIn: '7d' }`. Omitted settings are kept. */
  setOverride(
    name: string,
    key: Key,
    override: Input<LimitOverrideChanges>,
    options: DomainOption = {},
  ): Promise<LimitOverride> {
    const input = { path: { name, key }, query: options, body: override }
    return this.#transport.request('patch /v1/limits/{name}/overrides/{key}', input)
  }

  /** Yields the overrides of a rate limit, by key. */
  listOverrides(name: string, options: DomainOption = {}): AsyncGenerator<LimitOverride> {
    return this.#transport.list('/v1/limits/{name}/overrides', 'overrides', {
      path: { name },
      query: options,
    })
  }

  /** Returns a key to the limit that other keys have. Throws `NotFoundError` if it has no override. */
  async deleteOverride(name: string, key: Key, options: DomainOption = {}): Promise<void> {
    const input = { path: { name, key }, query: options }
    await this.#transport.request('delete /v1/limits/{name}/overrides/{key}', input)
  }

  /**
   * Consumes quota for a key of up to 256 characters. If too little is left, the result has `allowed: false`.
   * Concurrent checks share a request.
   * @throws UnavailableError if no broker responds within `checkTimeoutMs`
   */
  check(name: string, key: Key = '', options: CheckOptions = {}): Promise<LimitCheckResult> {
    return this.#check(name, keyText(key), undefined, options)
  }

  /** Like `check`, for every limit whose `match` these attributes satisfy. With none, the check is allowed. */
  checkDescriptor(descriptor: Descriptor, options: CheckOptions = {}): Promise<LimitCheckResult> {
    return this.#check(undefined, undefined, descriptor, options)
  }

  async #check(
    name: string | undefined,
    key: string | undefined,
    descriptor: Descriptor | undefined,
    options: CheckOptions,
  ): Promise<LimitCheckResult> {
    rejectUnknownOptions(options, ['cost', 'domain', 'headers'])
    const { cost, domain = 'default', headers = true } = options
    const json = toJson('the rate limit check', { name, key, descriptor: attributesOf(descriptor), cost })
    return rejectUnknownLimit(
      await (headers ? this.#checks : this.#checksWithoutHeaders).add(domain, { json, key }),
    )
  }

  /** Frees a slot of a `concurrency` limit. `lease` comes from the check that took the slot. */
  release(name: string, key: Key, lease: string, options: DomainOption = {}): Promise<void> {
    return this.#act({ action: 'release', name, key, lease }, options)
  }

  /** Frees the slots of `concurrency` limits that `checkDescriptor` took. */
  releaseDescriptor(descriptor: Descriptor, lease: string, options: DomainOption = {}): Promise<void> {
    return this.#act({ action: 'release', descriptor: attributesOf(descriptor), lease }, options)
  }

  /** Returns `cost` units to the quota of a key. */
  refund(name: string, key: Key, options: CostOptions = {}): Promise<void> {
    return this.#act({ action: 'refund', name, key }, options)
  }

  /** Consumes `cost` units, even if that exceeds the quota of the key. */
  penalty(name: string, key: Key, options: CostOptions = {}): Promise<void> {
    return this.#act({ action: 'penalty', name, key }, options)
  }

  /** Rejects every check of a key for a duration such as `10m`. */
  block(name: string, key: Key, duration: string, options: DomainOption = {}): Promise<void> {
    return this.#act({ action: 'block', name, key, for: duration }, options)
  }

  /** Clears the usage of a key, and any block. */
  reset(name: string, key: Key, options: DomainOption = {}): Promise<void> {
    return this.#act({ action: 'reset', name, key }, options)
  }

  async #act(action: Input<Check>, options: CostOptions): Promise<void> {
    rejectUnknownOptions(
      options,
      ['refund', 'penalty'].includes(action.action!) ? ['cost', 'domain'] : ['domain'],
    )
    const key = keyText(action.key)
    const { cost, domain = 'default' } = options
    const json = toJson('the rate limit action', { ...action, key, cost })
    const { error } = rejectUnknownLimit(await this.#checks.add(domain, { json, key }))
    if (error !== undefined) throw new UnavailableError(error)
  }
}

function attributesOf(descriptor: Descriptor | undefined): Record<string, string> | undefined {
  if (
    typeof descriptor !== 'object' ||
    descriptor === null ||
    Array.isArray(descriptor) ||
    lossOf(descriptor)
  )
    return descriptor as undefined
  return Object.fromEntries(Object.entries(descriptor).map(([name, value]) => [name, keyText(value)]))
}

function rejectUnknownLimit(result: BatchCheckResult): LimitCheckResult {
  if (result.allowed !== undefined) return result as LimitCheckResult
  const detail = result.error!
  throw new NotFoundError(detail, { problem: { type: 'not-found', status: 404, detail } })
}
