import { lookup } from 'node:dns/promises'
import type { Logger } from '../../base/logger.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { splitList } from '../../base/options.ts'

const IP_ADDRESS_PATTERN = /^[0-9.]+$|:/

/** Returns whether `host` is an IP address rather than a host name. */
export function isIpAddress(host: string): boolean {
  return IP_ADDRESS_PATTERN.test(host)
}

/**
 * Resolves a host name to IP addresses in the format of `ConnectionInfo.clientHost`. Rejects if the name
 * cannot be resolved.
 */
export type ResolveHost = (name: string) => Promise<readonly string[]>

/** The tail of the DNS lookup queue. */
let lastLookup: Promise<unknown> = Promise.resolve()

/**
 * Resolves host names with the operating system's resolver, one at a time, because lookups share the thread
 * pool with file I/O. An IP address resolves to itself.
 */
export const resolveByDns: ResolveHost = async (name) => {
  const lookUp = () => lookup(name, { all: true })
  const pendingLookup = isIpAddress(name) ? lookUp() : lastLookup.then(lookUp)
  if (!isIpAddress(name)) lastLookup = pendingLookup.catch(() => {})
  const addresses = await pendingLookup
  return addresses.map(({ address }) => canonicalizeIpv6(normalizeAddress(address)))
}

/** Converts an IPv6 address to the canonical form that sockets report. */
function canonicalizeIpv6(address: string): string {
  const isUnscopedIpv6 = address.includes(':') && !address.includes('%')
  return isUnscopedIpv6 ? new URL(`http://[${address}]`).hostname.slice(1, -1) : address
}

/**
 * Per-host connection limits from max.connections.per.ip.overrides, a list of host:count pairs. Host names
 * are resolved asynchronously when the list changes. A name that fails to resolve is logged and ignored.
 */
export class HostConnectionLimits {
  readonly #logger: Logger
  readonly #resolve: ResolveHost
  #overrides = ''
  #byHost = new Map<string, number>()

  constructor(logger: Logger, resolve: ResolveHost = resolveByDns) {
    this.#logger = logger
    this.#resolve = resolve
  }

  /**
   * Returns the limit for `host` in the already validated list `overrides`, or undefined if the host is not
   * listed.
   */
  limitOf(host: string, overrides: string): number | undefined {
    if (overrides !== this.#overrides) this.#parseOverrides(overrides)
    return this.#byHost.get(host)
  }

  #parseOverrides(overrides: string): void {
    const byHost = new Map<string, number>()
    this.#overrides = overrides
    this.#byHost = byHost
    for (const element of splitList(overrides)) {
      const colon = element.lastIndexOf(':')
      const host = element.slice(0, colon).replace(/^\[(.*)\]$/, '$1')
      const count = Number(element.slice(colon + 1))
      if (isIpAddress(host)) byHost.set(normalizeAddress(host), count)
      else void this.#resolveOverride(byHost, host, count)
    }
  }

  async #resolveOverride(byHost: Map<string, number>, name: string, count: number): Promise<void> {
    try {
      for (const address of await this.#resolve(name)) byHost.set(address, count)
    } catch (error) {
      this.#logger.warn('failed to resolve a host in max.connections.per.ip.overrides', {
        host: name,
        reason: String(error),
      })
    }
  }
}
