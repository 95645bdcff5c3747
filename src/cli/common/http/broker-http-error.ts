import type { Problem } from '../../../../sdk/javascript/src/generated/paths.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_USAGE } from '../cli-error.ts'

const NOT_AUTHENTICATED = 401

const EXIT_CODES: Readonly<Record<number, number>> = { 400: EXIT_USAGE, 404: EXIT_NOT_FOUND }

/** An error response of the broker's HTTP API. The message is the detail text of its RFC 9457 problem. */
export class BrokerHttpError extends CliError {
  readonly status: number
  readonly problem: Partial<Problem>

  constructor(status: number, problem: Partial<Problem>, sentCredentials: boolean) {
    const fix = sentCredentials
      ? 'the broker rejected the credentials in the --command-config file'
      : 'pass credentials with --command-config FILE'
    const loginHint = status === NOT_AUTHENTICATED ? ` (${fix})` : ''
    super(`${problem.detail ?? `HTTP status ${status}`}${loginHint}`, EXIT_CODES[status])
    this.status = status
    this.problem = problem
  }
}

/** Returns whether `error` is a broker's HTTP response with one of the given status codes. */
export function hasHttpStatus(error: unknown, ...statuses: readonly number[]): error is BrokerHttpError {
  return error instanceof BrokerHttpError && statuses.includes(error.status)
}

/** A rejection handler that returns null for a 404 response, and rethrows any other error. */
export function nullIfNotFound(error: unknown): null {
  if (hasHttpStatus(error, 404)) return null
  throw error
}

/** Returns whether a failed request may succeed later: it met anything but a broker's own, final rejection. */
export function isTemporary(error: unknown): error is CliError {
  if (!(error instanceof BrokerHttpError)) return error instanceof CliError && error.exitCode !== EXIT_USAGE
  const isFromBroker = String(error.problem.type).startsWith('urn:millrace:')
  return !isFromBroker || error.status >= 500 || hasHttpStatus(error, 408, 429)
}
