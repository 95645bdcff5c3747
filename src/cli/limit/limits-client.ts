import { nearestNames } from '../../base/options.ts'
import {
  isLimitName,
  LIMIT_NAME_REQUIREMENT,
  type LimitRule,
} from '../../extensions/rate-limiter/rules/limit-rule.ts'
import type { LimitCounts } from '../../extensions/rate-limiter/state/leader-limit.ts'
import type { KeyTotals } from '../../extensions/rate-limiter/state/top-keys.ts'
import { CliError, EXIT_USAGE } from '../common/cli-error.ts'
import {
  BrokerHttpClient,
  type HttpOption,
  type JsonResponse,
  problemError,
} from '../common/http/broker-http-client.ts'
import type { Io } from '../common/io/io.ts'

/** A rate limit and its statistics, as returned by the HTTP API. */
export type LimitResponse = LimitRule & {
  readonly counts: LimitCounts
  readonly owner?: string
  readonly blocked_reason?: string
}

/** The HTTP response to a rate limit check. See docs/guides/rate-limiting.md. */
export interface LimitCheckResponse {
  readonly allowed: boolean
  /** The name of the rate limit, or null if no limit applies to the request. */
  readonly name: string | null
  readonly limit: number | null
  readonly remaining: number | null
  /** Time until a retry can succeed, or null if the request can never be allowed. */
  readonly retry_after_ms: number | null
  readonly rejected_by?: readonly string[]
  readonly lease?: string
  /** Why the rate limiter was unavailable. If set, `allowed` is the only other field. */
  readonly error?: string
}

/** The busiest keys of a rate limit, as returned by the HTTP API. */
interface TopKeysResponse {
  readonly period_ms: number
  readonly keys: readonly (KeyTotals & { readonly key: string })[]
}

/** Options that select a broker and a rate limit domain (namespace). */
export interface DomainOptions extends HttpOption {
  readonly domain?: string
}

/** HTTP client for the rate limits of one domain. All methods throw CliError on failure. */
export class LimitsClient {
  readonly #http: BrokerHttpClient
  readonly #query: Readonly<Record<string, string>>

  constructor(io: Io, options: DomainOptions) {
    this.#http = new BrokerHttpClient(io, options)
    this.#query = options.domain === undefined ? {} : { domain: options.domain }
  }

  /** Creates a rate limit, or replaces the limit with the same name. */
  async set({ name, ...fields }: LimitRule): Promise<'created' | 'replaced'> {
    const { status } = await this.#request('PUT', `limits/${name}`, fields)
    return status === 201 ? 'created' : 'replaced'
  }

  async list(): Promise<readonly LimitResponse[]> {
    const { body } = await this.#request('GET', 'limits')
    return (body as { readonly limits: readonly LimitResponse[] }).limits
  }

  async get(name: string): Promise<LimitResponse> {
    return (await this.#request('GET', `limits/${validatedName(name)}`)).body as LimitResponse
  }

  async top(name: string, by: keyof KeyTotals): Promise<TopKeysResponse> {
    return (await this.#request('GET', `limits/${validatedName(name)}/top`, undefined, { by }))
      .body as TopKeysResponse
  }

  /** Yields the statistics of all rate limits immediately and then once per second, until `signal` aborts. */
  async *watch(signal: AbortSignal): AsyncGenerator<readonly Pick<LimitResponse, 'name' | 'counts'>[]> {
    const path = `/v1/limits/watch?${new URLSearchParams(this.#query)}`
    for await (const data of this.#http.events(path, signal))
      yield (data as { readonly limits: readonly LimitResponse[] }).limits
  }

  /** Deletes a rate limit and returns its last state. */
  async delete(name: string): Promise<LimitResponse> {
    return (await this.#request('DELETE', `limits/${validatedName(name)}`)).body as LimitResponse
  }

  async check(check: object): Promise<LimitCheckResponse> {
    return (await this.#request('POST', 'limit-checks', check)).body as LimitCheckResponse
  }

  async #request(
    method: string,
    path: string,
    body?: object,
    query: Readonly<Record<string, string>> = {},
  ): Promise<JsonResponse> {
    const params = new URLSearchParams({ ...this.#query, ...query })
    return this.#throwOnError(await this.#http.requestJson(method, `/v1/${path}?${params}`, body))
  }

  async #throwOnError(response: JsonResponse): Promise<JsonResponse> {
    // A rejected check has an error status, but is a valid result.
    if (response.isOk || 'allowed' in response.body) return response
    const { detail } = response.body as { readonly detail?: unknown }
    throw problemError(response, await this.#suggestNames(String(detail)))
  }

  /**
   * Returns a "did you mean" suffix if `detail` reports an unknown rate limit with a similar existing name,
   * or else an empty string.
   */
  async #suggestNames(detail: string): Promise<string> {
    const [, name] = /^rate limit (\S+) does not exist$/.exec(detail) ?? []
    if (name === undefined) return ''
    const suggestions = nearestNames(
      name,
      (await this.list()).map((limit) => limit.name),
    )
    return suggestions.length === 0 ? '' : `; did you mean ${suggestions.join(' or ')}?`
  }
}

/**
 * Returns `name` if it is a valid rate limit name, and thus safe in a URL path. Throws CliError otherwise.
 */
function validatedName(name: string): string {
  if (isLimitName(name)) return name
  throw new CliError(`invalid rate limit name '${name}': the name must ${LIMIT_NAME_REQUIREMENT}`, EXIT_USAGE)
}

/** Formats each field of a rate limit for display, such as `limit 3` or `match user=*`. */
export function formatLimitFields({ name, envoy, ...rule }: LimitRule): readonly string[] {
  const path = envoy?.path.map(({ key, value }) => (value === undefined ? key : `${key}=${value}`))
  if (path?.length === 0) return ['holds the usage of all imported limits']
  const descriptor = path === undefined ? {} : { descriptor: path.join(' > ') }
  const fields = envoy?.unlimited === true ? { limit: 'none' } : { algorithm: 'token_bucket', ...rule }
  const replaces = envoy?.replaces === undefined ? {} : { replaces: envoy.replaces }
  return Object.entries({ ...fields, ...descriptor, ...replaces }).map(([field, value]) => {
    if (typeof value !== 'object') return `${field} ${value}`
    if (Array.isArray(value)) return `${field} ${value.join(' ')}`
    const pairs = Object.entries(value).map(([key, part]) => `${key}=${part}`)
    return `${field} ${pairs.join(' ')}`
  })
}
