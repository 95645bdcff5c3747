import { lookup } from 'node:dns/promises'
import type { Logger } from '../../base/logger.ts'
import { splitList } from '../../base/options.ts'
import { plainHost } from '../../base/plain-host.ts'

const ADDRESS = /^[0-9.]+$|:/

/** Whether a host is given by its address, and not by a name. */
export function isAddress(host: string): boolean {
  return ADDRESS.test(host)
}

/** Finds the addresses that a name stands for, as ConnectionInfo has them. Rejects where it is none. */
export type ResolveHost = (name: string) => Promise<readonly string[]>

/** The last lookup that is under way or waits for its turn. */
let lastLookup: Promise<unknown> = Promise.resolve()

/** Asks the system, for one name at a time: it does that by threads that files need too. An address stands for itself. */
export const resolveByDns: ResolveHost = async (name) => {
  const lookUp = () => lookup(name, { all: true })
  const looking = isAddress(name) ? lookUp() : lastLookup.then(lookUp)
  if (!isAddress(name)) lastLookup = looking.catch(() => {})
  const found = await looking
  return found.map(({ address }) => shortest(plainHost(address)))
}

/** An IPv6 address as sockets tell it, however it was written. */
function shortest(address: string): string {
  const isLong = address.includes(':') && !address.includes('%')
  return isLong ? new URL(`http://[${address}]`).hostname.slice(1, -1) : address
}

/**
 * Connection limits of single clients: max.connections.per.ip.overrides, a list of host:count. A name stands for the
 * addresses that it had when the list was set, once they are known; one that stands for none is said and has no effect.
 */
export class HostLimits {
  readonly #logger: Logger
  readonly #resolve: ResolveHost
  #text = ''
  #byHost = new Map<string, number>()

  constructor(logger: Logger, resolve: ResolveHost = resolveByDns) {
    this.#logger = logger
    this.#resolve = resolve
  }

  /** The limit of a client by the list `text`, which was checked; undefined where it does not name it. */
  limitOf(host: string, text: string): number | undefined {
    if (text !== this.#text) this.#take(text)
    return this.#byHost.get(host)
  }

  #take(text: string): void {
    const byHost = new Map<string, number>()
    this.#text = text
    this.#byHost = byHost
    for (const element of splitList(text)) {
      const colon = element.lastIndexOf(':')
      const host = element.slice(0, colon).replace(/^\[(.*)\]$/, '$1')
      const count = Number(element.slice(colon + 1))
      if (isAddress(host)) byHost.set(plainHost(host), count)
      else void this.#learn(byHost, host, count)
    }
  }

  async #learn(byHost: Map<string, number>, name: string, count: number): Promise<void> {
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
