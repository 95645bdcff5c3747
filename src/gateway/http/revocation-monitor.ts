import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Environment, Timer } from '../../base/environment.ts'
import type { HttpAuthentication } from './http-authentication.ts'

const CHECK_INTERVAL_MS = 1_000

/**
 * Aborts pending and streaming HTTP responses within a second after their credentials become invalid, for
 * example because an API key or token expired or the user was deleted.
 */
export class RevocationMonitor {
  readonly #environment: Environment
  readonly #authentication: HttpAuthentication
  readonly #pendingResponses: () => Iterable<ServerResponse>
  #timer: Timer | null = null
  #isClosed = false

  constructor(
    environment: Environment,
    authentication: HttpAuthentication,
    pendingResponses: () => Iterable<ServerResponse>,
  ) {
    this.#environment = environment
    this.#authentication = authentication
    this.#pendingResponses = pendingResponses
  }

  /**
   * Schedules the next credential check unless one is already scheduled. Call it after each successful
   * authentication.
   */
  scheduleCheck(): void {
    if (!this.#isClosed) this.#timer ??= this.#environment.setTimer(CHECK_INTERVAL_MS, () => this.#check())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #check(): void {
    this.#timer = null
    for (const response of [...this.#pendingResponses()]) {
      const { isRevoked } = this.#authentication.principalOf(response.req)
      if (isRevoked === undefined || mayRevokeItself(response.req)) continue
      if (isRevoked()) response.destroy()
      else this.scheduleCheck()
    }
  }
}

/**
 * Returns whether a request may revoke its own credential, as signing out or a password change does, and so
 * must still get its response. Neither a DELETE nor a password change waits for data.
 */
function mayRevokeItself({ method, url = '', complete }: IncomingMessage): boolean {
  return method === 'DELETE' || (method === 'PUT' && complete && /^\/v1\/users\/[^/]+\/password$/.test(url))
}
