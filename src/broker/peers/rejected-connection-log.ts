import type { Environment } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'

const LOG_INTERVAL_MS = 600_000
const ENTRIES_MAX = 100

interface LoggedRejection {
  readonly loggedAtMs: number
  /** The number of occurrences since the rejection was last logged. */
  repeatCount: number
}

/**
 * Logs the connections that the inter-broker listener rejects. Rejected brokers retry within a second, so
 * each host and reason is logged at most every ten minutes, with a repeat count.
 */
export class RejectedConnectionLog {
  readonly #log: LogThrottle
  readonly #environment: Environment
  readonly #logged = new Map<string, LoggedRejection>()

  constructor(log: LogThrottle, environment: Environment) {
    this.#log = log
    this.#environment = environment
  }

  /** Logs or counts a rejection. `address` has the form host:port. */
  record(address: string, reason: string): void {
    const nowMs = this.#environment.monotonicMs()
    const key = `${address.slice(0, address.lastIndexOf(':'))} ${reason}`
    const previous = this.#logged.get(key)
    if (previous !== undefined && nowMs - previous.loggedAtMs < LOG_INTERVAL_MS) {
      previous.repeatCount++
      return
    }
    if (this.#logged.size >= ENTRIES_MAX) this.#logged.clear()
    this.#logged.set(key, { loggedAtMs: nowMs, repeatCount: 0 })
    const repeatFields =
      previous === undefined || previous.repeatCount === 0 ? {} : { repeats: previous.repeatCount }
    this.#log.log('warn', 'rejected a connection to the inter-broker listener', {
      address,
      reason,
      ...repeatFields,
    })
  }
}
