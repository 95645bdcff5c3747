import { readFile } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import type { DnsLookup } from './dns-cache.ts'
import { DnsThread, NOT_FOUND_CODES } from './dns-thread.ts'

const HOSTS_PATH = '/etc/hosts'
const RESOLV_CONF_PATH = '/etc/resolv.conf'

/** The operating system's sources for name resolution: config files and DNS servers. */
interface DnsSources {
  /** Reads a text file. Rejects if it does not exist. */
  read(path: string): Promise<string>
  /** Queries the DNS servers for A or AAAA records. Rejects with Node.js DNS errors. */
  query(name: string, family: 4 | 6): Promise<readonly string[]>
}

const dnsThread = new DnsThread()
const SYSTEM_SOURCES: DnsSources = {
  read: (path) => readFile(path, 'utf8'),
  query: (name, family) => dnsThread.query(name, family),
}

function isNotFound(error: unknown): boolean {
  return NOT_FOUND_CODES.includes((error as NodeJS.ErrnoException).code ?? '')
}

/** Splits each line of a file such as /etc/hosts into words, dropping comments. */
function tokenizeLines(text: string): string[][] {
  return text.split('\n').map((line) =>
    line
      .replace(/[#;].*/, '')
      .split(/\s+/)
      .filter((word) => word !== ''),
  )
}

/**
 * Creates a lookup that works like the operating system's resolver, without using the thread pool. It tries
 * /etc/hosts, then DNS for the exact name, then the search domains of /etc/resolv.conf.
 */
export function createSystemDnsLookup({ read, query }: DnsSources = SYSTEM_SOURCES): DnsLookup {
  const queryBothFamilies = async (name: string): Promise<readonly string[]> => {
    const results = await Promise.allSettled([query(name, 4), query(name, 6)])
    const addresses = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
    const failure = results.find((result) => result.status === 'rejected' && !isNotFound(result.reason))
    if (addresses.length === 0 && failure !== undefined) throw (failure as PromiseRejectedResult).reason
    return addresses
  }
  return async (name) => {
    const bare = name.replace(/\.$/, '')
    const hosts = tokenizeLines(await read(HOSTS_PATH).catch(() => ''))
    const hostEntries = hosts.filter(([, ...names]) => names.some((alias) => alias.toLowerCase() === bare))
    if (hostEntries.length > 0) return hostEntries.map(([address]) => address!)
    const found = await queryBothFamilies(name)
    if (found.length > 0 || bare !== name) return found
    const settings = tokenizeLines(await read(RESOLV_CONF_PATH).catch(() => ''))
    const [, ...domains] = settings.findLast(([word]) => word === 'search' || word === 'domain') ?? []
    for (const domain of domains) {
      const inDomain = await queryBothFamilies(`${name}.${domain}`)
      if (inDomain.length > 0) return inDomain
    }
    return found
  }
}

/** Returns the IP addresses of this host's network interfaces. */
export function localAddresses(): readonly string[] {
  return Object.values(networkInterfaces()).flatMap((entries = []) => entries.map(({ address }) => address))
}
