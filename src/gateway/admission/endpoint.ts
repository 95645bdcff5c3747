import { ByteAccount } from '../../base/byte-account.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { ErrorBoundary, type ErrorBoundaryOptions } from '../../base/error-boundary.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { Encryption } from '../../base/tls-termination-types.ts'
import type { Capacity } from '../../model/broker/health-report.ts'
import type { Isolation } from '../../model/broker/isolation.ts'
import type { ListenerAuth } from '../../model/security/permissions.ts'
import {
  AdmissionControl,
  type EndpointState,
  type EvictableConnection,
  type SlotHolder,
} from './admission-control.ts'
import { ClientSlot, MEMORY_LIMIT_NAME } from './client-slot.ts'
import { UsageAccount } from './usage-account.ts'

/** The dependencies of a listener's admission control. */
interface EndpointOptions extends ErrorBoundaryOptions {
  /**
   * The file descriptor budget. Each connection uses a descriptor from the `other` share, never one reserved
   * for logs or Kafka clients.
   */
  readonly descriptors?: DescriptorBudget | undefined
  /**
   * The admission control shared by a broker's listeners. Default: a new instance with the default limits and
   * no quotas.
   */
  readonly admission?: AdmissionControl | undefined
}

/** The options that the HTTP, Redis and gRPC listeners have in common. */
export interface SocketListenerOptions extends EndpointOptions {
  readonly host: string
  /** The port to listen on, or 0 for any free port. */
  readonly port: number
  /** The maximum number of authenticated connections. */
  readonly connectionsMax?: number
  readonly security: ListenerAuth
  /** While the broker is isolated, the listener closes connections, so that a load balancer moves their clients. */
  readonly isolation?: Isolation
  /** The TLS layer, which is closed with the listener. If null or omitted, connections are plaintext. */
  readonly encryption?: Encryption | null
}

interface EndpointLimits {
  /** The name of the config that sets `connectionsMax`. */
  readonly connectionsLimitName: string
  /** The maximum number of authenticated connections. */
  readonly connectionsMax: number
  readonly waitingMax?: number
  readonly waitingPerUserMax?: number
}

const USER_LIMIT_NAME = 'endpoint.max.connections.per.user'
const FILE_LIMIT_NAME = 'ulimit -n'

/**
 * Admission control for one listener. A connection starts in the unauthenticated pool, and can evict only
 * other connections in that pool. After authentication it counts toward the listener's connection limit. At
 * that limit, it evicts a connection of the user with the most connections.
 */
export class Endpoint implements EndpointState {
  readonly name: EndpointState['name']
  readonly admission: AdmissionControl
  readonly errorBoundary: ErrorBoundary
  readonly memory: ByteAccount
  readonly largeBodies: ByteBudget
  readonly waiting: ByteAccount
  readonly waitingPerUserMax: number
  readonly unauthenticated: UsageAccount
  readonly rejections = new Map<string, number>()
  connectionCount = 0
  readonly #limits: EndpointLimits
  readonly #descriptors: DescriptorBudget | undefined
  readonly #log: LogThrottle
  readonly #quotaLog: LogThrottle
  readonly #accounts = new Map<string, UsageAccount>()

  constructor(name: Endpoint['name'], options: EndpointOptions, limits: EndpointLimits) {
    this.name = name
    this.admission = options.admission ?? new AdmissionControl(options.environment)
    this.errorBoundary = ErrorBoundary.of(options)
    this.#limits = limits
    this.#descriptors = options.descriptors
    this.#log = new LogThrottle(options.logger, options.environment)
    this.#quotaLog = new LogThrottle(options.logger, options.environment)
    this.memory = new ByteAccount(this.admission.limits[MEMORY_LIMIT_NAME])
    this.waiting = new ByteAccount(limits.waitingMax ?? 0)
    this.waitingPerUserMax = limits.waitingPerUserMax ?? 0
    this.largeBodies = new ByteBudget(this.memory.capacityBytes)
    this.unauthenticated = new UsageAccount(this, null)
    this.admission.endpoints.push(this)
  }

  /**
   * Admits a new connection as unauthenticated. Returns null if no file descriptor is available; the caller
   * must then close the connection.
   */
  accept(host: string, close: () => void): ClientSlot | null {
    this.admission.acceptedCount++
    if (!this.#acquireDescriptor()) {
      this.recordRejection(FILE_LIMIT_NAME, host, null)
      return null
    }
    const slot = new ClientSlot(this, host, this.unauthenticated, close)
    this.unauthenticated.slots.add(slot)
    this.admission.addUnauthenticated(slot)
    return slot
  }

  /**
   * Assigns a connection to an authenticated user. Returns null on success. Otherwise returns the name of the
   * exceeded limit, and the caller must close the connection.
   */
  logIn(slot: ClientSlot, user: string): string | null {
    if (slot.account.user === user || slot.isReleased) return null
    const limit = this.#ensureCapacity(this.#accounts.get(user), slot.account.user === null)
    if (limit !== null) {
      this.recordRejection(limit, slot.host, user)
      return limit
    }
    const previous = slot.account
    this.#leaveAccount(slot)
    const account = this.#accounts.get(user) ?? new UsageAccount(this, user)
    this.#accounts.set(user, account)
    account.slots.add(slot)
    slot.moveTo(account)
    if (previous.user === null) account.queue.onConnection()
    this.removeAccountIfUnused(previous)
    this.connectionCount++
    return null
  }

  /**
   * Removes a closed connection from its account and frees its file descriptor. Called by
   * `ClientSlot.release`.
   */
  remove(slot: ClientSlot): void {
    this.#leaveAccount(slot)
    this.removeAccountIfUnused(slot.account)
    this.#descriptors?.release('other')
  }

  /**
   * Deletes an account that has no connections and no requests in progress. Requests keep an account alive,
   * so that reconnecting does not reset a user's limits.
   */
  removeAccountIfUnused(account: UsageAccount): void {
    const { user, slots, memory, waitingCount } = account
    const isUnused = slots.size === 0 && memory.usedBytes === 0 && waitingCount === 0
    if (isUnused && user !== null && this.#accounts.get(user) === account) this.#accounts.delete(user)
  }

  /** Counts and logs a rejected request or a closed connection. */
  recordRejection(limit: string, client: string, user: string | null): void {
    this.rejections.set(limit, (this.rejections.get(limit) ?? 0) + 1)
    const fields = { listener: this.name, limit, client, ...(user === null ? {} : { user }) }
    this.#log.log('warn', 'rejected a request or connection because a limit was reached', fields)
  }

  logThrottled(quota: string, { user }: UsageAccount): void {
    this.#quotaLog.log('info', 'throttled a user', { listener: this.name, quota, user })
  }

  #leaveAccount(slot: ClientSlot): void {
    const { user, slots } = slot.account
    slots.delete(slot)
    if (user === null) this.admission.removeUnauthenticated(slot)
    else this.connectionCount--
  }

  #acquireDescriptor(): boolean {
    const descriptors = this.#descriptors
    if (descriptors === undefined || descriptors.tryAcquire('other')) return true
    // Authenticated connections exceed their share only if logs or Kafka clients have since acquired spare
    // descriptors.
    const hasUserOverflow = this.admission.userConnectionCount > this.#userDescriptorsMax
    const victim = hasUserOverflow ? selectVictim(largestAccount(this.admission.endpoints), true) : undefined
    ;(victim ?? this.admission.evictionCandidate())?.evict(FILE_LIMIT_NAME)
    return descriptors.tryAcquire('other')
  }

  /**
   * The maximum number of file descriptors for authenticated connections. Half of the guaranteed share is
   * held back, so that a new user can always connect and log in.
   */
  get #userDescriptorsMax(): number {
    const descriptors = this.#descriptors
    if (descriptors === undefined) return Number.POSITIVE_INFINITY
    return descriptors.limit('other') - Math.floor(descriptors.shares.other / 2)
  }

  /**
   * Evicts a connection if the user could not otherwise add one. Returns null on success, or the name of the
   * limit if nothing can be evicted.
   */
  #ensureCapacity(account: UsageAccount | undefined, isNew: boolean): string | null {
    const userConnectionCount = account?.slots.size ?? 0
    if (userConnectionCount >= this.admission.limits[USER_LIMIT_NAME])
      return evict(selectVictim(account, false), USER_LIMIT_NAME)
    if (!isNew) return null
    const isFull = this.connectionCount >= this.#limits.connectionsMax
    if (!isFull && this.admission.userConnectionCount < this.#userDescriptorsMax) return null
    const largest = largestAccount(isFull ? [this] : this.admission.endpoints)
    const isOtherLarger = largest !== undefined && largest.slots.size > userConnectionCount + 1
    const victim = isOtherLarger
      ? selectVictim(largest, true)
      : (selectVictim(account, false) ??
        (userConnectionCount === 0 ? selectVictim(largest, false) : undefined))
    return evict(victim, isFull ? this.#limits.connectionsLimitName : FILE_LIMIT_NAME)
  }

  *capacities(): Iterable<Capacity> {
    const { name, connectionCount, waiting } = this
    yield [
      `${name} connections`,
      connectionCount,
      this.#limits.connectionsMax,
      this.#limits.connectionsLimitName,
    ]
    const connectionsMax = this.admission.limits[USER_LIMIT_NAME]
    for (const { slots } of this.accounts)
      yield [`${name} connections of a user`, slots.size, connectionsMax, USER_LIMIT_NAME]
    if (name !== 'http') return
    const limit = 'http.max.waiting.requests'
    yield ['waiting requests', waiting.usedBytes, waiting.capacityBytes, `${limit} and http.max.connections`]
    for (const { waitingByKind } of this.accounts)
      for (const [kind, { usedBytes, capacityBytes }] of waitingByKind)
        yield [`waiting ${kind} requests of a user`, usedBytes, capacityBytes, `${limit}.per.user`]
  }

  get accounts(): Iterable<UsageAccount> {
    return this.#accounts.values()
  }
}

function evict(victim: EvictableConnection | undefined, limit: string): string | null {
  victim?.evict(limit)
  return victim === undefined ? limit : null
}

function largestAccount(endpoints: readonly EndpointState[]): SlotHolder | undefined {
  let largest: SlotHolder | undefined
  for (const { accounts } of endpoints)
    for (const account of accounts) if (account.slots.size > (largest?.slots.size ?? 0)) largest = account
  return largest
}

/**
 * Returns the user's longest-idle connection. If none is idle and `canEvictBusy` is set, returns the oldest
 * connection.
 */
function selectVictim(
  account: SlotHolder | undefined,
  canEvictBusy: boolean,
): EvictableConnection | undefined {
  let victim = canEvictBusy ? account?.slots.values().next().value : undefined
  let earliest = Number.POSITIVE_INFINITY
  for (const slot of account?.slots ?? []) {
    const since = slot.idleSince()
    if (since === null || since >= earliest) continue
    victim = slot
    earliest = since
  }
  return victim
}
