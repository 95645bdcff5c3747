import type { Environment, Timer } from '../../base/environment.ts'
import type { Exchange } from './exchange.ts'

const CHECK_INTERVAL_MS = 1_000

/**
 * Closes the connections of pending and streaming responses within a second after their credentials become invalid, for
 * example because an API key or token expired or the user was deleted.
 */
export class RevocationMonitor {
  readonly #environment: Environment
  readonly #pendingExchanges: () => Iterable<Exchange>
  #timer: Timer | null = null
  #isClosed = false

  constructor(environment: Environment, pendingExchanges: () => Iterable<Exchange>) {
    this.#environment = environment
    this.#pendingExchanges = pendingExchanges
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
    for (const exchange of [...this.#pendingExchanges()]) {
      const { isRevoked } = exchange.principal
      if (isRevoked === undefined || mayRevokeItself(exchange)) continue
      if (isRevoked()) exchange.connection.destroy()
      else this.scheduleCheck()
    }
  }
}

/**
 * Returns whether a request may revoke its own credential, as signing out or a password change does, and so
 * must still get its response. Neither a DELETE nor a password change waits for data.
 */
function mayRevokeItself({ method, url, isReceived }: Exchange): boolean {
  return method === 'DELETE' || (method === 'PUT' && isReceived && /^\/v1\/users\/[^/]+\/password$/.test(url))
}
