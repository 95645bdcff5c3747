import type { DescriptorBudget } from '../base/descriptor-budget.ts'
import type { Environment } from '../base/environment.ts'
import type {
  HttpSender,
  OutboundRequest,
  OutboundResponse,
  PendingRequest,
  SendErrorCode,
  TlsIdentity,
} from '../base/http-sender.ts'
import type { IpNetwork } from '../base/ip-network.ts'
import { RoundRobin } from '../base/round-robin.ts'
import { PeriodicTask } from '../base/timing.ts'
import { type Destination, parseDestination } from './destination.ts'
import { DnsCache, type DnsLookup } from './dns-cache.ts'
import { type BrokerListeners, EgressPolicy } from './egress-policy.ts'
import { DeferredResponses, HttpExchange } from './http-exchange.ts'
import { loadOriginPool } from './load-origin-pool.ts'
import type { OriginPool } from './origin-pool.ts'

interface DirectHttpSenderOptions {
  readonly environment: Environment
  /** The networks that may be reached with any scheme and port. See `EgressPolicy`. */
  readonly allowed: readonly IpNetwork[]
  /** Replaces `allowed` for requests with `isForTenant`. Default: none. */
  readonly tenantAllowed?: readonly IpNetwork[]
  readonly listeners: BrokerListeners
  /** Resolves when broker startup has finished, so that the ports of `listeners` are known. */
  readonly started: Promise<void>
  readonly lookup: DnsLookup
  /**
   * The process's file descriptor budget. Outbound connections count as client connections. Default:
   * unlimited.
   */
  readonly descriptors?: DescriptorBudget | undefined
}

const POOLS_MAX = 4_000
/** The time after which an unused connection pool is closed. */
const IDLE_MS = 30_000
/** The age at which even a busy connection pool is replaced, so that DNS changes take effect. */
const POOL_AGE_MS_MAX = 120_000
const DESTINATIONS_MAX = 10_000
/** The time per event loop iteration for TLS handshakes and for parsing responses. */
const TIME_SLICE_MS = 8
const NO_IDENTITY: TlsIdentity = {}

/**
 * Sends outbound HTTP requests without a proxy, subject to the `EgressPolicy`. DNS results are cached for a
 * few seconds. All addresses of a host are checked, and connections use only those addresses, which prevents
 * DNS rebinding. A blocked request fails identically whether or not the target is listening.
 */
export class DirectHttpSender implements HttpSender {
  readonly #environment: Environment
  readonly #descriptors: DescriptorBudget | undefined
  readonly #policy: EgressPolicy
  readonly #tenantPolicy: EgressPolicy
  readonly #started: Promise<void>
  readonly #scheduler: RoundRobin
  readonly #dnsCache: DnsCache
  readonly #deferredResponses: DeferredResponses
  /** A cache of parsed URLs, keyed by the original text. */
  readonly #destinations = new Map<string, Destination>()
  /** The connection pools, keyed by origin, TLS identity and egress policy. */
  readonly #pools = new Map<string, OriginPool>()
  /** Pools that accept no new requests and are finishing those in flight. */
  readonly #closing = new Set<OriginPool>()
  readonly #sweepTask: PeriodicTask

  constructor(options: DirectHttpSenderOptions) {
    const { environment, descriptors, allowed, tenantAllowed = [], listeners, started, lookup } = options
    this.#environment = environment
    this.#descriptors = descriptors
    this.#deferredResponses = new DeferredResponses(environment)
    this.#policy = new EgressPolicy(allowed, listeners)
    this.#tenantPolicy = new EgressPolicy(tenantAllowed, listeners, 'egress.tenant.allowed.networks')
    this.#started = started
    this.#scheduler = new RoundRobin(environment, TIME_SLICE_MS)
    this.#dnsCache = new DnsCache(lookup, environment)
    this.#sweepTask = new PeriodicTask(environment, IDLE_MS, () => this.#closeIdle())
  }

  send(
    request: OutboundRequest,
    pending?: Set<PendingRequest>,
  ): Promise<OutboundResponse | { readonly error: SendErrorCode }> {
    const exchange = new HttpExchange(request, this.#environment, this.#deferredResponses, pending)
    const destination = this.#destinationOf(request.url)
    if (typeof destination === 'string') exchange.fail('blocked')
    else {
      const pool = this.#pools.get(poolKey(destination, request))
      const isChecked = pool !== undefined && pool.addresses === this.#dnsCache.cached(destination.host)
      if (isChecked) this.#dispatch(request, exchange, destination, pool)
      else void this.#resolveAndDispatch(request, exchange, destination)
    }
    return exchange.response
  }

  async validateUrl(url: string, isForTenant = false): Promise<string | null> {
    const destination = this.#destinationOf(url)
    if (typeof destination === 'string') return destination
    const addresses = await this.#dnsCache.resolve(destination.host)
    // Accept the URL if DNS is temporarily unavailable, because the name may resolve later.
    if (addresses === null) return null
    if (addresses.length === 0)
      return `the webhook host ${destination.host} does not resolve to an IP address`
    const policy = isForTenant ? this.#tenantPolicy : this.#policy
    return (await this.#isAllowed(policy, destination, addresses)) ? null : policy.blockedReason(destination)
  }

  async close(): Promise<void> {
    this.#sweepTask.close()
    const pools = [...this.#pools.values(), ...this.#closing]
    this.#pools.clear()
    await Promise.all(pools.map((pool) => pool.destroy()))
  }

  #destinationOf(url: string): Destination | string {
    const cached = this.#destinations.get(url)
    if (cached !== undefined) return cached
    const destination = parseDestination(url)
    if (typeof destination === 'string') return destination
    if (this.#destinations.size >= DESTINATIONS_MAX) this.#destinations.clear()
    this.#destinations.set(url, destination)
    return destination
  }

  /**
   * Checks the egress policy. During startup the policy blocks every port of this host, so a denial is
   * checked again after startup.
   */
  async #isAllowed(
    policy: EgressPolicy,
    destination: Destination,
    addresses: readonly string[],
  ): Promise<boolean> {
    if (policy.isAllowed(destination, addresses)) return true
    await this.#started
    return policy.isAllowed(destination, addresses)
  }

  /** Resolves the host name, checks its addresses against the egress policy, and sends the request. */
  async #resolveAndDispatch(
    request: OutboundRequest,
    exchange: HttpExchange,
    destination: Destination,
  ): Promise<void> {
    const addresses = await this.#dnsCache.resolve(destination.host)
    if (addresses === null || addresses.length === 0) return exchange.fail('dns_error')
    const policy = request.isForTenant === true ? this.#tenantPolicy : this.#policy
    if (!(await this.#isAllowed(policy, destination, addresses))) return exchange.fail('blocked')
    const OriginPool = await loadOriginPool(destination.origin)
    if (exchange.isSettled) return
    if (this.#sweepTask.isClosed) return exchange.fail('network_error')
    const key = poolKey(destination, request)
    const pool =
      this.#pools.get(key) ??
      OriginPool.create({
        origin: destination.origin,
        identity: request.identity ?? NO_IDENTITY,
        environment: this.#environment,
        scheduler: this.#scheduler,
        descriptors: this.#descriptors,
      })
    if (pool === null) return exchange.fail('tls_error')
    pool.addresses = addresses
    if (!this.#pools.has(key)) this.#addPool(key, pool)
    this.#dispatch(request, exchange, destination, pool)
  }

  #addPool(key: string, pool: OriginPool): void {
    if (this.#pools.size >= POOLS_MAX) this.#closePool(this.#leastRecentlyUsedKey())
    this.#pools.set(key, pool)
    this.#sweepTask.start()
  }

  #dispatch(
    request: OutboundRequest,
    exchange: HttpExchange,
    { origin, path, defaultHeaders }: Destination,
    pool: OriginPool,
  ): void {
    const { method, body } = request
    const headers = wireHeaders(defaultHeaders, request.headers)
    pool.lastUsedMs = this.#environment.monotonicMs()
    pool.dispatch({ origin, path, method, headers, body }, exchange)
  }

  #leastRecentlyUsedKey(): string {
    let oldestKey = ''
    let oldestMs = Number.POSITIVE_INFINITY
    for (const [key, { lastUsedMs }] of this.#pools) {
      if (lastUsedMs >= oldestMs) continue
      oldestKey = key
      oldestMs = lastUsedMs
    }
    return oldestKey
  }

  #closeIdle(): void {
    const nowMs = this.#environment.monotonicMs()
    for (const [key, { createdMs, lastUsedMs }] of this.#pools)
      if (nowMs - lastUsedMs >= IDLE_MS || nowMs - createdMs >= POOL_AGE_MS_MAX) this.#closePool(key)
    if (this.#pools.size === 0) this.#sweepTask.stop()
  }

  /** Removes a pool, and closes its connections once its in-flight requests have finished. */
  #closePool(key: string): void {
    const pool = this.#pools.get(key)!
    this.#pools.delete(key)
    this.#closing.add(pool)
    void pool.close().then(() => this.#closing.delete(pool))
  }
}

/** Merges headers into undici's list of names and values. The last of each name wins, and keeps its case. */
function wireHeaders(...sets: readonly OutboundRequest['headers'][]): string[] {
  const lowerNames: string[] = []
  const list: string[] = []
  for (const headers of sets)
    for (const name in headers) {
      const value = headers[name]!
      const found = lowerNames.indexOf(name.toLowerCase())
      const index = found < 0 ? lowerNames.push(name.toLowerCase()) - 1 : found
      list[2 * index] = name
      // undici writes one byte per character, so this sends UTF-8.
      list[2 * index + 1] = /[^\t -~]/.test(value) ? Buffer.from(value).toString('latin1') : value
    }
  return list
}

/**
 * Returns the connection pool key. Requests share a pool if they have the same origin, TLS identity and egress
 * policy, because a pool's addresses are not checked again.
 */
function poolKey({ origin }: Destination, { identity, isForTenant }: OutboundRequest): string {
  const key = isForTenant === true ? `tenant ${origin}` : origin
  return identity === undefined ? key : [key, identity.certificate, identity.key, identity.ca].join('\0')
}
