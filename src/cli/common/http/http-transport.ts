import type { Agent } from 'undici'
import type { MillraceOptions } from '../../../../sdk/javascript/src/transport/options.ts'
import type { ClientSecurity, SaslOptions } from '../../../kafka-client/connection/client-security.ts'
import type { CommandConfig } from '../connection/command-config.ts'

/** Sends the CLI's HTTP requests with the TLS settings and credentials from the `--command-config` file. */
export class HttpTransport {
  /** The default URL scheme for broker addresses that do not specify one. */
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

  /** The same TLS settings and credentials, as options for the SDK. */
  get sdkOptions(): MillraceOptions {
    const { ssl, sasl } = this.#security
    const tls = typeof ssl === 'object' ? (ssl as MillraceOptions['tls']) : undefined
    if (this.#apiKey !== undefined || sasl === undefined) return { tls, token: this.#apiKey }
    if (sasl.mechanism !== 'oauthbearer') return { tls, username: sasl.username, password: sasl.password }
    return { tls, token: async () => (await sasl.oauthBearerProvider()).value }
  }

  /**
   * Works like the global `fetch`, but adds the configured CAs, client certificate and Authorization header.
   */
  async fetch(url: string, request: RequestInit = {}): Promise<Response> {
    const authorization = await this.#authorization()
    const headers = new Headers(request.headers)
    if (authorization !== null) headers.set('authorization', authorization)
    if (!url.startsWith('https:')) return await fetch(url, { ...request, headers })
    this.#agent ??= this.#createTlsAgent()
    const { fetch: fetchOverTls, dispatcher } = await this.#agent
    const init = { ...request, headers: Object.fromEntries(headers), dispatcher }
    return await fetchOverTls(url, init as unknown as RequestInit)
  }

  async #authorization(): Promise<string | null> {
    if (this.#apiKey !== undefined) return `Bearer ${this.#apiKey}`
    const { sasl } = this.#security
    return sasl === undefined ? null : await authorizationHeader(sasl)
  }

  /**
   * Creates an undici agent, because Node's built-in `fetch` does not accept custom CAs. Undici is imported
   * lazily because it is slow to load.
   */
  async #createTlsAgent(): Promise<{ readonly fetch: typeof fetch; readonly dispatcher: Agent }> {
    const { Agent, fetch: fetchOverTls } = await import('undici')
    const { ssl } = this.#security
    const dispatcher = new Agent(typeof ssl === 'object' ? { connect: { ...ssl } as object } : {})
    return { fetch: fetchOverTls as unknown as typeof fetch, dispatcher }
  }
}

/** Converts SASL credentials to a Basic (RFC 7617) or Bearer (RFC 6750) Authorization header. */
async function authorizationHeader(sasl: SaslOptions): Promise<string> {
  if (sasl.mechanism === 'oauthbearer') return `Bearer ${(await sasl.oauthBearerProvider()).value}`
  return `Basic ${Buffer.from(`${sasl.username}:${sasl.password}`).toString('base64')}`
}
