import type { Environment } from './environment.ts'
import type { LogFields, Logger, LogLevel } from './logger.ts'

const LINES_MAX = 20
const WINDOW_MS = 10_000

/**
 * Rate-limits log messages that untrusted clients can trigger, to a total of 20 per 10 s. The first message
 * of the next window reports how many were suppressed.
 */
export class LogThrottle {
  readonly #logger: Logger
  readonly #environment: Environment
  #windowStartMs = Number.NEGATIVE_INFINITY
  #lines = 0
  #suppressed = 0

  constructor(logger: Logger, environment: Environment) {
    this.#logger = logger
    this.#environment = environment
  }

  log(level: LogLevel, message: string, fields: LogFields): void {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#windowStartMs >= WINDOW_MS) {
      this.#windowStartMs = nowMs
      this.#lines = 0
    }
    if (this.#lines >= LINES_MAX) {
      this.#suppressed++
      return
    }
    this.#lines++
    if (this.#suppressed === 0) this.#logger[level](message, fields)
    else this.#logger[level](message, { ...fields, suppressed: this.#suppressed })
    this.#suppressed = 0
  }
}
