import { Resolver } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import type { LookUp } from './names.ts'

const HOSTS = '/etc/hosts'
const RESOLVER = '/etc/resolv.conf'
/** The time for the first try at each server, ms, and the number of tries; a later one has more. */
const LIMITS = { timeout: 1_000, tries: 2 }
/** The last one: it can't be a name at all. */
const NOT_THERE = ['ENOTFOUND', 'ENODATA', 'EBADNAME']

/** The parts of a machine that know names. */
interface NameSources {
  /** The text of a file. Rejects where there is none. */
  read(path: string): Promise<string>
  /** Asks the name servers. Rejects as Node does. */
  ask(name: string, family: 4 | 6): Promise<readonly string[]>
}

/** Name servers asked by c-ares, which holds no thread, so that one that hangs holds up nobody's files. */
function nameServers(): NameSources {
  // Created on first use: some builds of c-ares keep a file descriptor open for each resolver.
  let resolver: Resolver | undefined
  return {
    read: (path) => readFile(path, 'utf8'),
    ask: async (name, family) => {
      resolver ??= new Resolver(LIMITS)
      try {
        return await (family === 4 ? resolver.resolve4(name) : resolver.resolve6(name))
      } catch (error) {
        // The machine may have other servers by now, which only a new one learns of.
        if (!isNotThere(error)) resolver = undefined
        throw error
      }
    },
  }
}

function isNotThere(error: unknown): boolean {
  return NOT_THERE.includes((error as NodeJS.ErrnoException).code ?? '')
}

/** The words of each line of a file such as /etc/hosts, without comments. */
function wordsOf(text: string): string[][] {
  return text.split('\n').map((line) =>
    line
      .replace(/[#;].*/, '')
      .split(/\s+/)
      .filter((word) => word !== ''),
  )
}

/**
 * Looks up names as programs on this machine do, but without its threads: in /etc/hosts, then at the name servers, as they are and then in
 * the domains that /etc/resolv.conf says to search.
 */
export function systemLookUp({ read, ask }: NameSources = nameServers()): LookUp {
  const askBoth = async (name: string): Promise<readonly string[]> => {
    const answers = await Promise.allSettled([ask(name, 4), ask(name, 6)])
    const addresses = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []))
    const failure = answers.find((answer) => answer.status === 'rejected' && !isNotThere(answer.reason))
    if (addresses.length === 0 && failure !== undefined) throw (failure as PromiseRejectedResult).reason
    return addresses
  }
  return async (name) => {
    const bare = name.replace(/\.$/, '')
    const hosts = wordsOf(await read(HOSTS).catch(() => ''))
    const written = hosts.filter(([, ...names]) => names.some((known) => known.toLowerCase() === bare))
    if (written.length > 0) return written.map(([address]) => address!)
    const found = await askBoth(name)
    if (found.length > 0 || bare !== name) return found
    const settings = wordsOf(await read(RESOLVER).catch(() => ''))
    const [, ...domains] = settings.findLast(([word]) => word === 'search' || word === 'domain') ?? []
    for (const domain of domains) {
      const inDomain = await askBoth(`${name}.${domain}`)
      if (inDomain.length > 0) return inDomain
    }
    return found
  }
}

/** The addresses of this machine's interfaces. */
export function ownAddresses(): readonly string[] {
  return Object.values(networkInterfaces()).flatMap((known = []) => known.map(({ address }) => address))
}
