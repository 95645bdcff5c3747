import type { LogThrottle } from '../../base/log-throttle.ts'
import { errorFields, type LogFields } from '../../base/logger.ts'

/**
 * Logs why an inter-broker connection closed. An error with a `cause` is an internal error of this broker and
 * is logged with its stack.
 */
export function logDisconnect(
  log: LogThrottle,
  message: string,
  fields: LogFields,
  error: Error | null,
): void {
  if (error?.cause === undefined)
    log.log('warn', message, { ...fields, reason: error?.message ?? 'closed by the other side' })
  else log.log('error', message, { ...fields, ...errorFields(error.cause) })
}
