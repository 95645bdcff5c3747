import type { Environment } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'

const AGAIN_MS = 600_000
const KNOWN_MAX = 100

interface Told {
  readonly sinceMs: number
  /** How often it has happened since. */
  times: number
}

/**
 * The log of connections that the port for brokers has refused. Whoever is refused tries again within a second: each reason is said once
 * for a host, and again every ten minutes, with how often it was.
 */
export class RefusedConnections {
  readonly #log: LogThrottle
  readonly #environment: Environment
  readonly #told = new Map<string, Told>()

  constructor(log: LogThrottle, environment: Environment) {
    this.#log = log
    this.#environment = environment
  }

  /** `address`: HOST:PORT. */
  tell(address: string, reason: string): void {
    const nowMs = this.#environment.monotonicMs()
    const key = `${address.slice(0, address.lastIndexOf(':'))} ${reason}`
    const told = this.#told.get(key)
    if (told !== undefined && nowMs - told.sinceMs < AGAIN_MS) {
      told.times++
      return
    }
    if (this.#told.size >= KNOWN_MAX) this.#told.clear()
    this.#told.set(key, { sinceMs: nowMs, times: 0 })
    const times = told === undefined || told.times === 0 ? {} : { repeats: told.times }
    this.#log.log('warn', 'rejected a connection to the inter-broker listener', { address, reason, ...times })
  }
}
