import type { Agent } from 'undici'
import type { ClientSecurity, SaslOptions } from '../src/client/client-security.ts'
import type { CommandConfig } from './command-config.ts'

/** The way of a command into the HTTP listener of a broker: whom it trusts, and who it is. */
export class HttpAccess {
  /** The scheme of addresses that name none. */
  readonly scheme: 'http' | 'https'
  /** Whether requests carry a password, a token or an API key. */
  readonly hasCredentials: boolean
  readonly #security: ClientSecurity
  readonly #apiKey: string | undefined
  #agent: Promise<{ readonly fetch: typeof fetch; readonly dispatcher: Agent }> | null = null

  constructor({ security, apiKey }: CommandConfig) {
    this.#security = security
    this.#apiKey = apiKey
    this.hasCredentials = apiKey !== undefined || security.sasl !== undefined
    this.scheme = security.ssl === undefined ? 'http' : 'https'
  }

  /** As `fetch`, with the authorities and certificates that the settings name, and with a login where they have one. */
  async fetch(url: string, request: RequestInit = {}): Promise<Response> {
    const authorization = await this.#authorization()
    const headers = new Headers(request.headers)
    if (authorization !== null) headers.set('authorization', authorization)
    if (!url.startsWith('https:')) return await fetch(url, { ...request, headers })
    this.#agent ??= this.#makeAgent()
    const { fetch: fetchOverTls, dispatcher } = await this.#agent
    const init = { ...request, headers: Object.fromEntries(headers), dispatcher }
    return await fetchOverTls(url, init as unknown as RequestInit)
  }

  async #authorization(): Promise<string | null> {
    if (this.#apiKey !== undefined) return `Bearer ${this.#apiKey}`
    const { sasl } = this.#security
    return sasl === undefined ? null : await authorizationOf(sasl)
  }

  /** Node's own `fetch` takes no authorities; loading another one takes a while. */
  async #makeAgent(): Promise<{ readonly fetch: typeof fetch; readonly dispatcher: Agent }> {
    const { Agent, fetch: fetchOverTls } = await import('undici')
    const { ssl } = this.#security
    const dispatcher = new Agent(typeof ssl === 'object' ? { connect: { ...ssl } as object } : {})
    return { fetch: fetchOverTls as unknown as typeof fetch, dispatcher }
  }
}

/** RFC 7617, RFC 6750. */
async function authorizationOf(sasl: SaslOptions): Promise<string> {
  if (sasl.mechanism === 'oauthbearer') return `Bearer ${(await sasl.oauthBearerProvider()).value}`
  return `Basic ${Buffer.from(`${sasl.username}:${sasl.password}`).toString('base64')}`
}
