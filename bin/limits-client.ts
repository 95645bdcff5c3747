import { nearestNames } from '../src/base/options.ts'
import type { KeyUse } from '../src/extensions/rate-limiter/frequent-keys.ts'
import type { LimitCounts } from '../src/extensions/rate-limiter/held-limit.ts'
import { isName, NAME_FORM, type Rule } from '../src/extensions/rate-limiter/rule.ts'
import { BrokerHttp, type HttpOption, type JsonResponse, problemError } from './broker-http.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import type { Io } from './io.ts'

/** A limit as a broker shows it. */
export type ShownLimit = Rule & {
  readonly counts: LimitCounts
  readonly owner?: string
  readonly blocked_reason?: string
}

/** The answer to a check; docs/guides/rate-limiting.md explains it. */
export interface CheckAnswer {
  readonly allowed: boolean
  /** null: no limit counts it. */
  readonly name: string | null
  readonly limit: number | null
  readonly remaining: number | null
  /** null: it will never be allowed. */
  readonly retry_after_ms: number | null
  readonly rejected_by?: readonly string[]
  readonly lease?: string
  /** The reason for which the limiter could not be asked; the members above but `allowed` are missing then. */
  readonly error?: string
}

/** The keys that had most of a limit, as a broker shows them. */
interface ShownTop {
  readonly period_ms: number
  readonly keys: readonly (KeyUse & { readonly key: string })[]
}

/** The options that say whose limits are meant. */
export interface DomainOptions extends HttpOption {
  readonly domain?: string
}

/** The limits of one domain, at a broker that runs. All throw CliError. */
export class LimitsClient {
  readonly #http: BrokerHttp
  readonly #query: Readonly<Record<string, string>>

  constructor(io: Io, options: DomainOptions) {
    this.#http = new BrokerHttp(io, options)
    this.#query = options.domain === undefined ? {} : { domain: options.domain }
  }

  /** Makes a limit, or puts this one in the place of the one with its name. Returns which. */
  async set({ name, ...fields }: Rule): Promise<'created' | 'replaced'> {
    const { status } = await this.#ask('PUT', `limits/${name}`, fields)
    return status === 201 ? 'created' : 'replaced'
  }

  async list(): Promise<readonly ShownLimit[]> {
    const { body } = await this.#ask('GET', 'limits')
    return (body as { readonly limits: readonly ShownLimit[] }).limits
  }

  async show(name: string): Promise<ShownLimit> {
    return (await this.#ask('GET', `limits/${checked(name)}`)).body as ShownLimit
  }

  async top(name: string, by: keyof KeyUse): Promise<ShownTop> {
    return (await this.#ask('GET', `limits/${checked(name)}/top`, undefined, { by })).body as ShownTop
  }

  /** The counts of all limits, now and then once a second, until it is stopped. */
  async *watch(stopped: AbortSignal): AsyncGenerator<readonly Pick<ShownLimit, 'name' | 'counts'>[]> {
    const path = `/v1/limits/watch?${new URLSearchParams(this.#query)}`
    for await (const data of this.#http.events(path, stopped))
      yield (data as { readonly limits: readonly ShownLimit[] }).limits
  }

  /** Returns the limit as it was. */
  async delete(name: string): Promise<ShownLimit> {
    return (await this.#ask('DELETE', `limits/${checked(name)}`)).body as ShownLimit
  }

  async check(check: object): Promise<CheckAnswer> {
    return (await this.#ask('POST', 'limit-checks', check)).body as CheckAnswer
  }

  async #ask(
    method: string,
    path: string,
    body?: object,
    query: Readonly<Record<string, string>> = {},
  ): Promise<JsonResponse> {
    const asked = new URLSearchParams({ ...this.#query, ...query })
    return this.#checked(await this.#http.askJson(method, `/v1/${path}?${asked}`, body))
  }

  async #checked(response: JsonResponse): Promise<JsonResponse> {
    // A check that is refused is answered too.
    if (response.isOk || 'allowed' in response.body) return response
    const { detail } = response.body as { readonly detail?: unknown }
    throw problemError(response, await this.#advice(String(detail)))
  }

  /** The names that come near the one that is not there. */
  async #advice(detail: string): Promise<string> {
    const [, name] = /^rate limit (\S+) does not exist$/.exec(detail) ?? []
    if (name === undefined) return ''
    const near = nearestNames(
      name,
      (await this.list()).map((limit) => limit.name),
    )
    return near.length === 0 ? '' : `; did you mean ${near.join(' or ')}?`
  }
}

/** A name that can stand in a path. */
function checked(name: string): string {
  if (isName(name)) return name
  throw new CliError(`invalid rate limit name '${name}': the name must ${NAME_FORM}`, EXIT_USAGE)
}

/** The fields of a limit as a reader sees them: `limit 3`, `match user=*`. */
export function fieldsOf({ name, envoy, ...rule }: Rule): readonly string[] {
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
