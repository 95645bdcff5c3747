import { getOrCreate } from '../base/collections.ts'
import type { Environment } from '../base/environment.ts'
import { parseIpAddress } from '../base/ip-network.ts'

/**
 * Resolves a host name to all its IP addresses, or to an empty list if it has none. Rejects on a temporary
 * DNS failure.
 */
export type DnsLookup = (name: string) => Promise<readonly string[]>

/** The result of the latest DNS lookup of a host name. */
interface CacheEntry {
  readonly addresses: readonly string[]
  readonly resolvedMs: number
  readonly expiresMs: number
}

const TTL_MS = 5_000
/** The age at which an entry in use is refreshed in the background, so that requests do not wait for DNS. */
const REFRESH_AFTER_MS = 2_500
/** How long a lookup that found no address is cached. */
const NEGATIVE_TTL_MS = 1_000
/** The maximum age of an entry that is served while the DNS servers are unavailable. */
const STALE_MS_MAX = 60_000
const ENTRIES_MAX = 10_000
/** Each new connection can try every address, and one DNS response can have thousands. */
export const ADDRESSES_PER_FAMILY_MAX = 4

/** Caches DNS results for a few seconds and merges concurrent lookups. An IP address resolves to itself. */
export class DnsCache {
  readonly #lookup: DnsLookup
  readonly #environment: Environment
  readonly #entries = new Map<string, CacheEntry>()
  readonly #pending = new Map<string, Promise<readonly string[] | null>>()

  constructor(lookup: DnsLookup, environment: Environment) {
    this.#lookup = lookup
    this.#environment = environment
  }

  /**
   * Returns a host's cached addresses, or null if a lookup is needed. Returns the same array instance until
   * the entry is refreshed.
   */
  cached(name: string): readonly string[] | null {
    const entry = this.#entries.get(name)
    const nowMs = this.#environment.monotonicMs()
    if (entry === undefined || entry.expiresMs <= nowMs) return null
    if (nowMs - entry.resolvedMs >= REFRESH_AFTER_MS) void this.#refresh(name)
    return entry.addresses
  }

  /** Returns a host's addresses from the cache or from DNS. Resolves to null on a temporary DNS failure. */
  resolve(name: string): Promise<readonly string[] | null> {
    const cached = this.cached(name)
    return cached === null ? this.#refresh(name) : Promise.resolve(cached)
  }

  #refresh(name: string): Promise<readonly string[] | null> {
    return getOrCreate(this.#pending, name, () => this.#query(name))
  }

  async #query(name: string): Promise<readonly string[] | null> {
    const isAddress = parseIpAddress(name) !== null
    // Always await, so that the caller adds the pending entry before it is deleted here.
    const addresses = await (isAddress ? [name] : this.#lookup(name).then(firstOfEachFamily, () => null))
    this.#pending.delete(name)
    const nowMs = this.#environment.monotonicMs()
    if (addresses === null) return this.#serveStale(name, nowMs)
    const expiresMs = nowMs + (addresses.length === 0 ? NEGATIVE_TTL_MS : TTL_MS)
    this.#entries.delete(name)
    this.#entries.set(name, { addresses, resolvedMs: nowMs, expiresMs })
    if (this.#entries.size > ENTRIES_MAX) this.#entries.delete(this.#entries.keys().next().value!)
    return addresses
  }

  /**
   * Returns a host's last known addresses, so that a DNS outage does not fail requests. Returns null if there
   * are none or they are too old.
   */
  #serveStale(name: string, nowMs: number): readonly string[] | null {
    const entry = this.#entries.get(name)
    if (entry === undefined || entry.addresses.length === 0) return null
    if (nowMs - entry.resolvedMs >= STALE_MS_MAX) return null
    this.#entries.set(name, { ...entry, expiresMs: nowMs + TTL_MS })
    return entry.addresses
  }
}

function firstOfEachFamily(addresses: readonly string[]): readonly string[] {
  const counts = { ipv4: 0, ipv6: 0 }
  return addresses.filter(
    (address) => ++counts[address.includes(':') ? 'ipv6' : 'ipv4'] <= ADDRESSES_PER_FAMILY_MAX,
  )
}
