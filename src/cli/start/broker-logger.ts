import { createRequire } from 'node:module'
import { type LogFields, type Logger, type LogLevel, pinoLogger } from '../../base/logger.ts'

/** Formats of the broker's log output: `json` is one object per line, and `pretty` is human-readable. */
export const LOG_FORMATS = ['json', 'pretty'] as const
export type LogFormat = (typeof LOG_FORMATS)[number]

export const LOG_LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']

export interface BrokerLoggerOptions {
  readonly level: LogLevel
  readonly format: LogFormat
  readonly hasColour: boolean
  wallMs(): number
  /**
   * Writes a newline-terminated log line without blocking. Returns false if the line was dropped because the
   * output buffer is full.
   */
  write(line: string): boolean
}

type Formatter = (line: string) => string

/**
 * Creates the broker's pino logger. Pino is loaded for the first line, so a broker that logs nothing avoids
 * the cost. Lines reach `write` synchronously, so none are lost when the process exits.
 *
 * A stalled log reader never blocks the broker. Lines are dropped instead, and their count is logged when the
 * output drains.
 */
export function createBrokerLogger(options: BrokerLoggerOptions): Logger {
  const levelIndexMin = LOG_LEVELS.indexOf(options.level)
  let target: Logger | null = null
  const log = (level: LogLevel) => (message: string, fields?: LogFields) => {
    if (LOG_LEVELS.indexOf(level) < levelIndexMin) return
    target ??= createPinoLogger(options)
    target[level](message, fields)
  }
  return { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') }
}

function createPinoLogger(options: BrokerLoggerOptions): Logger {
  const require = createRequire(import.meta.url)
  const { pino } = require('pino') as typeof import('pino')
  const format: Formatter =
    options.format === 'pretty' ? createPrettyFormatter(require, options) : (line) => line
  const write = (line: string): boolean => options.write(format(line))
  const { level } = options
  let droppedCount = 0
  let isReportingDrops = false
  const logger = pino(
    {
      level,
      base: null,
      timestamp: () => `,"time":"${new Date(options.wallMs()).toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
    },
    {
      write(line: string) {
        if (isReportingDrops) droppedCount = write(line) ? 0 : droppedCount
        else if (!reportDroppedLines() || !write(line)) droppedCount++
      },
    },
  )
  /** Logs the number of dropped lines, if any. Returns false if that message was dropped too. */
  function reportDroppedLines(): boolean {
    if (droppedCount === 0) return true
    isReportingDrops = true
    logger.error({ count: droppedCount }, 'dropped log lines because stderr was not being read fast enough')
    isReportingDrops = false
    return droppedCount === 0
  }
  return pinoLogger(logger)
}

function createPrettyFormatter(require: NodeJS.Require, { hasColour }: BrokerLoggerOptions): Formatter {
  const { prettyFactory } = require('pino-pretty') as typeof import('pino-pretty')
  return prettyFactory({
    colorize: hasColour,
    translateTime: 'SYS:HH:MM:ss.l',
    singleLine: true,
    ignore: 'stack',
    messageFormat: (log, messageKey) => {
      const message = String(log[messageKey])
      return typeof log['stack'] === 'string' ? `${message}\n${log['stack']}\n` : message
    },
  })
}
