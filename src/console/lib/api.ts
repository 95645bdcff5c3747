import { signal } from '@preact/signals'
import { createClient, HttpProblemError } from '../../../sdk/javascript/src/client.ts'
import { withExactJson } from '../../base/exact-json.ts'

/** The root URL of the HTTP API, including any proxy prefix, without a final slash. */
export const API_URL = new URL('..', location.href).href.slice(0, -1)

/** Whether the latest request failed to reach the broker. */
export const isOffline = signal(false)

/**
 * Counts the HTTP 401 responses that rejected the console's session. After each, the console reloads the
 * user's identity.
 */
export const unauthorizedCount = signal(0)

const OPTIONS = { headers: { 'millrace-console': '1' }, fetch: send, querySerializer }

/** Omits the filters that the user has left empty, which the HTTP API would reject. */
function querySerializer(query: object): string {
  const isSet = ([name, value]: [string, unknown]) =>
    value !== undefined &&
    value !== null &&
    !(value === '' && ['prefix', 'search', 'schedule', 'user'].includes(name))
  return Object.entries(query)
    .filter(isSet)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join('&')
}

/** The typed client of the broker that served this page. */
export const api = withExactJson(createClient(API_URL, OPTIONS))

/** Returns a client that sends a password or token instead of the session. */
export function apiWithLogin(login: { username: string; password: string } | { token: string }) {
  return createClient(API_URL, { ...OPTIONS, login })
}

async function send(request: Request): Promise<Response> {
  try {
    const response = await fetch(request)
    isOffline.value = false
    if (response.status === 401 && !request.url.endsWith('/v1/me')) unauthorizedCount.value++
    return response
  } catch (cause) {
    if (request.signal.aborted) throw cause
    isOffline.value = true
    throw new Error('The broker is not responding.', { cause })
  }
}

/** Returns whether `error` is an HTTP response with this status. */
export function hasStatus(error: unknown, status: number): boolean {
  return error instanceof HttpProblemError && error.status === status
}

/** Returns whether a request that failed with `error` can succeed if it is repeated. */
export function isTemporary(error: unknown): boolean {
  return !(error instanceof HttpProblemError) || error.status >= 429
}

/** Returns the text to show for a failed request or an invalid input. */
export function errorMessage(error: unknown): string {
  if (error instanceof HttpProblemError && !error.detail) return error.title
  // The title of these statuses only repeats the HTTP term.
  if (error instanceof HttpProblemError && [400, 409].includes(error.status))
    return error.detail.replace(/^[a-z]+ /, (word) => word[0]!.toUpperCase() + word.slice(1))
  return error instanceof Error ? error.message : String(error)
}
