import type { RoutingMap } from '../generated/paths.ts'
import type { ClientTime } from '../time.ts'
import type { Endpoint } from './endpoint.ts'
import type { WireResponse } from './wire.ts'

/** Selects the partition that serves a request. */
export interface Route {
  readonly service: 'rate-limiter' | 'counters' | 'locks' | 'jobs'
  readonly key: string
  /** The domain of a rate limit check. */
  readonly domain?: string
}

/** A broker from the routing map. */
export interface Leader {
  readonly id: number
  readonly endpoint: Endpoint
  /** When the address last proved to be this broker, or null if it must not receive requests. */
  verifiedMs: number | null
}

interface RouterOptions {
  readonly time: ClientTime
  readonly closed: AbortSignal
  fetchMap(): Promise<RoutingMap>
  /** Returns the connections to an advertised URL, or null if the client must not use that URL. */
  endpointFor(url: string): Endpoint | null
}

const REFRESH_INTERVAL_MS_MIN = 250
const REFRESH_INTERVAL_MS_MAX = 8_000
/** After this time, an address is verified again. After twice this time, it may belong to another program. */
const VERIFICATION_MS = 30_000
const KEYED_DOMAINS_MAX = 1_000

/** Returns the partition of a routing key, from Java's `String.hashCode`, as the broker does. */
export function partitionOf(key: string, partitionCount: number): number {
  let hash = 0
  for (let index = 0; index < key.length; index++) hash = (Math.imul(31, hash) + key.charCodeAt(index)) | 0
  return (hash === -(2 ** 31) ? 0 : Math.abs(hash)) % partitionCount
}

/**
 * Tracks the leaders of the services' partitions (ADR 91). It fetches the map and verifies addresses in the
 * background, and only after a broker has forwarded a request. No method waits or throws.
 */
export class Router {
  /** Changes whenever a call may get another leader than before. */
  version = 0
  readonly #options: RouterOptions
  /** The rate limit domains that are partitioned by key, oldest first. */
  readonly #keyedDomains = new Set<string>()
  #map: RoutingMap = { brokers: [], services: {} }
  #leaders = new Map<number | null | undefined, Leader>()
  #intervalMs = REFRESH_INTERVAL_MS_MIN
  #nextRefreshMs = Number.NEGATIVE_INFINITY

  constructor(options: RouterOptions) {
    this.#options = options
  }

  routeOfCheck(domain: string, key: string | undefined): Route {
    return {
      service: 'rate-limiter',
      key: this.#keyedDomains.has(domain) ? `${domain}/${key ?? ''}` : domain,
      domain,
    }
  }

  /** Returns the verified leader of a route's partition, or null. To send a request, use `targetOf`. */
  leaderOf({ service, key }: Route): Leader | null {
    const ids = this.#map.services[service]
    const leader = ids?.length ? this.#leaders.get(ids[partitionOf(key, ids.length)]) : undefined
    return leader === undefined || leader.verifiedMs === null ? null : leader
  }

  /** Like `leaderOf`, but also renews or ends an old verification. */
  targetOf(route: Route): Leader | null {
    const leader = this.leaderOf(route)
    const ageMs = leader === null ? 0 : this.#options.time.monotonicMs() - leader.verifiedMs!
    if (ageMs > VERIFICATION_MS) this.#refreshIfDue()
    if (ageMs <= 2 * VERIFICATION_MS) return leader
    this.suspend(leader!)
    return null
  }

  /** Reads the routing headers of a broker's response. */
  observe({ domain }: Route, { status, headers }: WireResponse): void {
    if (headers['millrace-forwarded'] !== undefined) this.#refreshIfDue()
    const domains = this.#keyedDomains
    const isKeyed = headers['millrace-partition-by'] === 'key'
    if (domain === undefined || status !== 200 || isKeyed === domains.has(domain)) return
    if (isKeyed) domains.add(domain)
    else domains.delete(domain)
    if (domains.size > KEYED_DOMAINS_MAX) domains.delete(domains.values().next().value!)
    this.version++
  }

  /** Stops using a leader until a later refresh verifies its address. */
  suspend(leader: Leader): void {
    leader.verifiedMs = null
    this.version++
  }

  close(): void {
    for (const { endpoint } of this.#leaders.values()) endpoint.close()
  }

  /** Backs off while refreshes are frequent and change nothing, as behind a load balancer. */
  #refreshIfDue(): void {
    const { time } = this.#options
    const overdueMs = time.monotonicMs() - this.#nextRefreshMs
    if (overdueMs < 0) return
    this.#nextRefreshMs = Number.POSITIVE_INFINITY
    void this.#refresh()
      .catch(() => false)
      .then((hasChanged) => {
        this.#intervalMs =
          hasChanged || overdueMs > REFRESH_INTERVAL_MS_MAX
            ? REFRESH_INTERVAL_MS_MIN
            : Math.min(2 * this.#intervalMs, REFRESH_INTERVAL_MS_MAX)
        this.#nextRefreshMs = time.monotonicMs() + this.#intervalMs
      })
  }

  /** Fetches the map and verifies its addresses. Resolves to whether the map has changed. */
  async #refresh(): Promise<boolean> {
    const { brokers, services } = await this.#options.fetchMap()
    const previous = this.#map
    const leaders = new Map<number, Leader>()
    for (const broker of brokers) {
      const isKnown = previous.brokers.some((known) => JSON.stringify(known) === JSON.stringify(broker))
      const leader = isKnown ? this.#leaders.get(broker.id) : this.#newLeader(broker)
      if (leader) leaders.set(broker.id, leader)
    }
    for (const leader of this.#leaders.values())
      if (leaders.get(leader.id) !== leader) leader.endpoint.close()
    this.#map = { brokers, services: { ...services } }
    this.#leaders = leaders
    this.version++
    await Promise.all(brokers.map(({ id, instance_id }) => this.#verify(leaders.get(id), instance_id)))
    return JSON.stringify(previous) !== JSON.stringify(this.#map)
  }

  #newLeader({ id, url }: RoutingMap['brokers'][number]): Leader | null {
    const endpoint = this.#options.endpointFor(url)
    return endpoint && { id, endpoint, verifiedMs: null }
  }

  async #verify(leader: Leader | undefined, instanceId: string): Promise<void> {
    if (leader === undefined) return
    const isVerified = await leader.endpoint.isInstance(instanceId, this.#options.closed)
    leader.verifiedMs = isVerified ? this.#options.time.monotonicMs() : null
    this.version++
  }
}
