export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

/** A structured logger. Each call logs one event, as a message with optional fields. */
export interface Logger {
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warn(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
}

export type LogFields = Readonly<Record<string, string | number | boolean | null | undefined>>

/** A pino-style logger, whose methods take the fields before the message. */
type PinoLike = { readonly [Level in LogLevel]: (fields: object, message: string) => void }

/** Adapts a pino logger to the `Logger` interface. */
export function pinoLogger(target: PinoLike): Logger {
  return {
    debug: (message, fields = {}) => target.debug(fields, message),
    info: (message, fields = {}) => target.info(fields, message),
    warn: (message, fields = {}) => target.warn(fields, message),
    error: (message, fields = {}) => target.error(fields, message),
  }
}

/** A logger that discards all messages. */
export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} }

/** Returns the log fields for an unexpected error: its message and stack trace. */
export function errorFields(error: unknown): { readonly reason: string; readonly stack: string | undefined } {
  return error instanceof Error
    ? { reason: error.message, stack: error.stack }
    : { reason: String(error), stack: undefined }
}
