import { loginOf } from '../base/url-login.ts'
import type { TargetPort } from './egress-policy.ts'

/** The parsed URL of an outbound request, before DNS resolution. */
export interface Destination extends TargetPort {
  /** The scheme, host and port. */
  readonly origin: string
  /** The URL path, including the query string. */
  readonly path: string
  /** The host name or IP address, without IPv6 brackets. */
  readonly host: string
  /** The headers that a request gets unless it sets them. Some firewalls reject a request without them. */
  readonly defaultHeaders: Readonly<Record<string, string>>
}

const URL_CHARACTERS_MAX = 4_096
/**
 * Matches a host name with an empty label. Other parsers would read `127.0.0.1..` as an IP address once its
 * last dot is stripped.
 */
const EMPTY_LABEL = /(?:^|\.)\./
const CLIENT_HEADERS = { Accept: '*/*', 'user-agent': 'Millrace' }
const DEFAULT_PORTS = { 'http:': 80, 'https:': 443 } as const

/** Parses and validates a user-supplied URL. Returns a user-facing error message if it is invalid. */
export function parseDestination(text: string): Destination | string {
  if (text.length > URL_CHARACTERS_MAX)
    return `the webhook URL is longer than the limit of ${URL_CHARACTERS_MAX} characters`
  // Parse as browsers do: numeric hosts in any notation become IP addresses, and names become ASCII.
  const url = tryParseUrl(text)
  if (url === null || EMPTY_LABEL.test(url.hostname))
    return 'invalid webhook URL: use an absolute URL such as https://shop.example/hook, and percent-encode any password'
  const { protocol } = url
  if (protocol !== 'https:' && protocol !== 'http:')
    return 'the webhook URL must start with https:// or http://'
  const login = loginOf(url)
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
  return {
    // Strip the trailing dot, which names the same host but does not match certificates.
    origin: url.origin.replace(/\.(?=:\d+$|$)/, ''),
    // Unlike `search`, this keeps the `?` of an empty query. A fragment is never sent.
    path: url.pathname + /^[^?#]*([^#]*)/.exec(url.href)![1],
    host,
    defaultHeaders: { ...CLIENT_HEADERS, ...(login && { Authorization: `Basic ${login.token}` }) },
    isTls: protocol === 'https:',
    port: url.port === '' ? DEFAULT_PORTS[protocol] : Number(url.port),
  }
}

/**
 * Parses a URL, or returns null. Avoids `URL.canParse`, which in Node.js 20 rejects letters such as ü after a
 * few thousand calls.
 */
function tryParseUrl(text: string): URL | null {
  try {
    return new URL(text)
  } catch {
    return null
  }
}
