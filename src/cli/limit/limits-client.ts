import type {
  Check,
  CheckResult,
  Limit,
  LimitDomain,
  LimitOverride,
  LimitOverrideDefinition,
  LimitOverridePage,
  LimitWithCounts,
  TopKeys,
} from '../../../sdk/javascript/src/generated/paths.ts'
import type { RequestInput } from '../../../sdk/javascript/src/http-client.ts'
import { nearestNames } from '../../base/options.ts'
import { isLimitName, LIMIT_NAME_REQUIREMENT } from '../../extensions/rate-limiter/rules/limit-rule.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { BrokerHttpError } from '../common/http/broker-http-error.ts'
import type { Precondition } from '../common/http/save-definition.ts'

/** The `--domain` option, which selects a namespace of rate limits. */
export interface DomainOptions {
  readonly domain?: string
}

/** HTTP client for the rate limits of one domain. All methods throw CliError on failure. */
export class LimitsClient {
  readonly #http: BrokerHttpClient
  readonly #query: RequestInput<DomainOptions>

  constructor(http: BrokerHttpClient, { domain }: DomainOptions) {
    this.#http = http
    this.#query = { domain }
  }

  /** Creates a rate limit, or replaces the limit with the same name. */
  async set(
    { name, ...body }: RequestInput<Limit>,
    header: Precondition = {},
  ): Promise<'created' | 'replaced'> {
    const { response } = await this.#http.PUT('/v1/limits/{name}', {
      params: { ...this.#params(name), header },
      body,
    })
    return response.status === 201 ? 'created' : 'replaced'
  }

  async list(): Promise<readonly LimitWithCounts[]> {
    return (await this.#http.GET('/v1/limits', { params: { query: this.#query } })).data.limits
  }

  /** Returns the domain's settings, after changing them if `partitionBy` is given. */
  async domain(partitionBy?: LimitDomain['partition_by']): Promise<LimitDomain> {
    const params = { path: { domain: this.#query.domain ?? 'default' } }
    const { data } = await (partitionBy === undefined
      ? this.#http.GET('/v1/limit-domains/{domain}', { params })
      : this.#http.PUT('/v1/limit-domains/{domain}', { params, body: { partition_by: partitionBy } }))
    return data
  }

  get(name: string): Promise<LimitWithCounts> {
    return this.#withSuggestions(this.read(name))
  }

  /** Like `get`, but also returns the response, which has the ETag. */
  read(
    name: string,
  ): Promise<{ readonly data: LimitWithCounts; readonly response: Pick<Response, 'headers'> }> {
    return this.#http.GET('/v1/limits/{name}', { params: this.#params(name) })
  }

  top(name: string, by: 'used' | 'rejected'): Promise<TopKeys> {
    const params = { ...this.#params(name), query: { ...this.#query, by } }
    return this.#withSuggestions(this.#http.GET('/v1/limits/{name}/top', { params }))
  }

  /** Deletes a rate limit and returns its last state. */
  delete(name: string): Promise<LimitWithCounts> {
    return this.#withSuggestions(this.#http.DELETE('/v1/limits/{name}', { params: this.#params(name) }))
  }

  setOverride(
    name: string,
    key: string,
    body: RequestInput<LimitOverrideDefinition>,
  ): Promise<LimitOverride> {
    const params = this.#keyParams(name, key)
    return this.#withSuggestions(this.#http.PUT('/v1/limits/{name}/overrides/{key}', { params, body }))
  }

  listOverrides(
    name: string,
    page: { prefix: string; cursor: string; limit: number },
  ): Promise<LimitOverridePage> {
    const params = { ...this.#params(name), query: { ...this.#query, ...page } }
    return this.#withSuggestions(this.#http.GET('/v1/limits/{name}/overrides', { params }))
  }

  async findOverride(name: string, key: string): Promise<LimitOverride | undefined> {
    const { overrides } = await this.listOverrides(name, { prefix: key, cursor: '', limit: 1 })
    return overrides.find((override) => override.key === key)
  }

  deleteOverride(name: string, key: string): Promise<LimitOverride> {
    const params = this.#keyParams(name, key)
    return this.#withSuggestions(this.#http.DELETE('/v1/limits/{name}/overrides/{key}', { params }))
  }

  async check(body: RequestInput<Check>): Promise<CheckResult> {
    const request = this.#http.POST('/v1/limit-checks', { params: { query: this.#query }, body })
    try {
      const result = await this.#withSuggestions(request)
      if (isCheckResult(result)) return result
      throw new CliError('the broker did not return the result of the rate limit check')
    } catch (error) {
      // A rejected check has an error status, but is a valid result.
      if (error instanceof BrokerHttpError && isCheckResult(error.problem)) return error.problem
      throw error
    }
  }

  #params(name: string) {
    if (isLimitName(name)) return { path: { name }, query: this.#query }
    throw usageError(`invalid rate limit name '${name}': the name must ${LIMIT_NAME_REQUIREMENT}`)
  }

  #keyParams(name: string, key: string) {
    return { ...this.#params(name), path: { name, key } }
  }

  /** Returns the response body. Adds a "did you mean" hint to the error for an unknown rate limit. */
  async #withSuggestions<Data>(request: Promise<{ readonly data: Data }>): Promise<Data> {
    try {
      return (await request).data
    } catch (error) {
      if (!(error instanceof BrokerHttpError)) throw error
      const [, name] = /^rate limit (\S+) does not exist$/.exec(error.message) ?? []
      if (name === undefined) throw error
      const existing = (await this.list()).map((limit) => limit.name)
      const suggestions = nearestNames(name, existing)
      if (suggestions.length > 0) error.message += `; did you mean ${suggestions.join(' or ')}?`
      throw error
    }
  }
}

/** Distinguishes the result of a single rate limit check from batch responses and errors. */
function isCheckResult(body: object): body is CheckResult {
  return 'allowed' in body
}

/** Formats each field of a rate limit for display, such as `limit 3` or `match user=*`. */
export function formatLimitFields({ name, envoy, ...rule }: RequestInput<Limit>): readonly string[] {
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
