import { createHash } from 'node:crypto'
import type { LogFields, Logger } from '../../../src/base/logger.ts'
import type { SimulatedClock } from './clock.ts'

/** The number of recent lines retained for debugging. */
const RETAINED_LINES_MAX = 4_000

/** The log of all events in a run. The same seed always produces the same digest. */
export class EventLog {
  readonly #clock: SimulatedClock
  readonly #hash = createHash('sha256')
  readonly #print: ((line: string) => void) | null
  readonly lines: string[] = []
  lineCount = 0

  constructor(clock: SimulatedClock, print: ((line: string) => void) | null = null) {
    this.#clock = clock
    this.#print = print
  }

  add(source: string, message: string): void {
    const line = `${(this.#clock.nowMs / 1000).toFixed(6)} ${source}: ${message}`
    this.#hash.update(line)
    this.#hash.update('\n')
    this.lineCount++
    this.lines.push(line)
    if (this.lines.length > 2 * RETAINED_LINES_MAX) this.lines.splice(0, RETAINED_LINES_MAX)
    this.#print?.(line)
  }

  /** The logger of a broker. */
  loggerOf(source: string): Logger {
    const write =
      (level: string) =>
      (message: string, fields: LogFields = {}): void => {
        const formatted = Object.entries(fields).map(([name, value]) => ` ${name}=${value}`)
        this.add(source, `${level} ${message}${formatted.join('')}`)
      }
    return { debug: () => {}, info: write('info'), warn: write('warn'), error: write('error') }
  }

  digest(): string {
    return this.#hash.copy().digest('hex').slice(0, 16)
  }
}
