import type { IncomingHttpHeaders } from 'node:http'
import type { HttpAnswer } from '../../base/http-route.ts'
import { problemAnswer } from './problem.ts'

/** A Host header that no DNS server controls. */
const ADDRESS = /^(?:localhost|\d+\.\d+\.\d+\.\d+|\[[0-9a-f:.]+\])(?::\d+)?$/i

/**
 * Blocks requests that a foreign web page makes through the browser of a user who can reach the listener. The Origin
 * header reveals a cross-origin request. The Host header reveals DNS rebinding, in which the page's own name resolves
 * to the broker.
 */
export class BrowserCheck {
  readonly #names: ReadonlySet<string>
  readonly #suffixes: readonly string[]

  /** IP addresses and `localhost` are always allowed. `*.example` matches subdomains, and `*` matches every name. */
  constructor(hostNames: readonly string[]) {
    const names = hostNames.map((name) => name.toLowerCase())
    this.#names = new Set(names)
    this.#suffixes = names.filter((name) => name.startsWith('*.')).map((name) => name.slice(1))
  }

  /** Returns the error response for a blocked request, or null. */
  check({ origin, host }: IncomingHttpHeaders): HttpAnswer | null {
    if (origin !== undefined && origin.replace(/^https?:\/\//, '') !== host?.toLowerCase())
      return problemAnswer(
        'cross-origin',
        `browser request from ${origin} blocked: the page must be served by this listener`,
      )
    if (host === undefined || this.#names.has('*') || ADDRESS.test(host)) return null
    const name = host.toLowerCase().replace(/\.?(?::\d+)?$/, '')
    if (this.#names.has(name) || this.#suffixes.some((suffix) => name.endsWith(suffix))) return null
    return problemAnswer(
      'host-not-allowed',
      `the host name ${name} is not allowed (DNS rebinding protection): add it to the broker config http.allowed.hosts, or connect by IP address`,
    )
  }
}
