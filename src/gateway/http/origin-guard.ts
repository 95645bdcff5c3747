import type { IncomingHttpHeaders } from 'node:http'
import type { HttpResponse } from '../../endpoint/http-route.ts'
import { gatewayProblemResponse } from './problem.ts'

/** Matches a Host header that cannot be used for DNS rebinding: `localhost` or an IP address. */
const IP_OR_LOCALHOST = /^(?:localhost|\d+\.\d+\.\d+\.\d+|\[[0-9a-f:.]+\])(?::\d+)?$/i

/**
 * Protects against CSRF and DNS rebinding, in which a malicious web page reaches the listener through a
 * user's browser. The Origin header reveals a cross-origin request. The Host header reveals that the page's
 * own domain resolves to the broker.
 */
export class OriginGuard {
  readonly #names: ReadonlySet<string>
  readonly #publicOrigins: readonly string[]
  readonly #suffixes: readonly string[]

  /**
   * Creates an HTTP listener's check against CSRF and DNS rebinding.
   * @param hostNames The allowed host names, in addition to IP addresses and `localhost`. `*.example` matches
   * subdomains, and `*` matches every name.
   * @param publicOrigins The origins of reverse proxies. Their host names are allowed too.
   */
  constructor(hostNames: readonly string[], publicOrigins: readonly string[] = []) {
    this.#publicOrigins = publicOrigins
    const names = hostNames.map((name) => name.toLowerCase())
    this.#names = new Set([...names, ...publicOrigins.map((origin) => new URL(origin).hostname)])
    this.#suffixes = names.filter((name) => name.startsWith('*.')).map((name) => name.slice(1))
  }

  /** Returns a 403 response if the request is blocked, or null if it is allowed. */
  check(headers: IncomingHttpHeaders): HttpResponse | null {
    const { origin, host } = headers
    if (isCrossOrigin(headers) && !this.#publicOrigins.includes(origin ?? ''))
      return gatewayProblemResponse(
        'cross-origin',
        `browser request from ${origin ?? 'another origin'} blocked: the page must be served by this listener, or by a proxy that is listed in http.public.origins`,
      )
    if (host === undefined || this.#names.has('*') || IP_OR_LOCALHOST.test(host)) return null
    const name = host.toLowerCase().replace(/\.?(?::\d+)?$/, '')
    if (this.#names.has(name) || this.#suffixes.some((suffix) => name.endsWith(suffix))) return null
    return gatewayProblemResponse(
      'host-not-allowed',
      `the host name ${name} is not allowed (DNS rebinding protection): add it to the broker config http.allowed.hosts, or connect by IP address`,
    )
  }
}

/**
 * Browsers attach client certificates and cached Basic credentials to the requests of any page, and omit Origin
 * from many GET requests. Without the Fetch Metadata headers, a page could start record searches and time them.
 */
function isCrossOrigin(headers: IncomingHttpHeaders): boolean {
  const { origin, host, 'sec-fetch-site': site } = headers
  const isForeign = site === 'cross-site' || site === 'same-site'
  if (origin !== undefined) return isForeign || origin.replace(/^https?:\/\//, '') !== host?.toLowerCase()
  const isClickedLink = headers['sec-fetch-dest'] === 'document' && headers['sec-fetch-user'] === '?1'
  return isForeign && !isClickedLink
}
