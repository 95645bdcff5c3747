import type { LogFields, Logger, LogLevel } from '../../../src/base/logger.ts'

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']

/** Creates a logger that records messages at `level` and above as `LEVEL message name=value ...`. */
export function recordingLogger(level: LogLevel): { readonly logger: Logger; readonly lines: string[] } {
  const lines: string[] = []
  const at =
    (lineLevel: LogLevel) =>
    (message: string, fields: LogFields = {}): void => {
      if (LEVELS.indexOf(lineLevel) < LEVELS.indexOf(level)) return
      let line = `${lineLevel.toUpperCase()} ${message}`
      for (const [name, value] of Object.entries(fields)) {
        const text = String(value)
        if (value !== undefined) line += ` ${name}=${/[\s"]/.test(text) ? JSON.stringify(text) : text}`
      }
      lines.push(line)
    }
  return { logger: { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }, lines }
}
