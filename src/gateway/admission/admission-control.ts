import type { ByteAccount } from '../../base/byte-account.ts'
import { getOrCreate, sumBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import type { Capacity } from '../../model/broker/health-report.ts'
import type { UserQuotas } from '../../model/broker/user-traffic.ts'
import type { FairQueue, FairQueueScheduler } from './fair-queue.ts'

/** The limits of the HTTP, Redis and gRPC listeners, under the names of their broker configs. */
export type AdmissionLimits = Readonly<typeof DEFAULT_ADMISSION_LIMITS>

/** The default connection, memory and long-poll limits of the HTTP, Redis and gRPC listeners. */
export const DEFAULT_ADMISSION_LIMITS = {
  'endpoint.max.connections.per.user': 2 ** 31 - 1,
  'endpoint.max.unauthenticated.connections': 2_048,
  'endpoint.request.memory.max.bytes': 64 * 1024 * 1024,
  'http.max.waiting.requests': 8_192,
  'http.max.waiting.requests.per.user': 4_096,
}

/** The TCP accept queue length passed to `listen`. The kernel caps it at `net.core.somaxconn`. */
export const LISTEN_BACKLOG = 65_535

/** How long a user must have been the broker's only client before it gets longer time slices. */
const SOLE_USER_AFTER_MS = 100

/** The source of client quotas. */
interface QuotaSource {
  /** True if at least one client quota is configured. */
  readonly isActive: boolean
  forUser(user: string, clientId: string): UserQuotas
}

/** A connection that admission control can close to admit another connection. */
export interface EvictableConnection {
  readonly host: string
  /**
   * Returns when the connection became idle, or null if it is busy. The value is only used for ordering, so
   * any increasing scale works.
   */
  idleSince(): number | null
  /** Closes the connection. `limit` is the name of the limit that was reached, for logs and metrics. */
  evict(limit: string): void
}

/** The connections of one user, oldest first. */
export interface SlotHolder {
  readonly slots: ReadonlySet<EvictableConnection>
}

/** The resource usage of one listener, as read by metrics and by the other listeners' admission control. */
export interface EndpointState {
  /** The `listener` label of the metrics, and the client ID for quotas. */
  readonly name: 'http' | 'redis' | 'grpc' | 'portal'
  /** The number of authenticated connections. */
  readonly connectionCount: number
  /** The accounts of users who have an open connection or a request in progress. */
  readonly accounts: Iterable<SlotHolder>
  readonly unauthenticated: SlotHolder
  readonly memory: ByteAccount
  readonly waiting: ByteAccount
  /** The number of rejected requests and closed connections, by the name of the limit. */
  readonly rejections: ReadonlyMap<string, number>
  capacities(): Iterable<Capacity>
}

/**
 * Admission control state shared by a broker's HTTP, Redis and gRPC listeners: event loop scheduling, client
 * quotas, and the pool of unauthenticated connections (ADR 50).
 */
export class AdmissionControl implements FairQueueScheduler {
  readonly environment: Environment
  readonly limits: AdmissionLimits
  readonly endpoints: EndpointState[] = []
  /** The client quotas, or null until the cluster metadata is loaded. */
  quotas: QuotaSource | null = null
  /**
   * Counters that grow while the broker's other listeners, such as Kafka's, are in use. Without any, their use is
   * unknown, and no user counts as the only one.
   */
  readonly otherTraffic: (() => number)[] = []
  /** The number of time slices so far. */
  sliceCount = 0
  activeCount = 0
  acceptedCount = 0
  sparseUsedMs = 0
  lastSparseSliceMs = Number.NEGATIVE_INFINITY
  /** The unauthenticated connections by client address, oldest first. */
  readonly #unauthenticatedByHost = new Map<string, Set<EvictableConnection>>()
  #unauthenticatedCount = 0
  /** The queue that has had all time slices since `sinceMs`, and the sum of all other activity at that time. */
  #sole: { readonly queue: FairQueue; readonly activity: number; readonly sinceMs: number } | null = null

  constructor(environment: Environment, limits: Partial<AdmissionLimits> = {}) {
    this.environment = environment
    this.limits = { ...DEFAULT_ADMISSION_LIMITS, ...limits }
  }

  recordSlice(queue: FairQueue, nowMs: number): boolean {
    this.sliceCount++
    const activity = this.acceptedCount + sumBy(this.otherTraffic, (count) => count())
    if (this.#sole?.queue !== queue || this.#sole.activity !== activity)
      this.#sole = { queue, activity, sinceMs: nowMs }
    const isAlone = this.activeCount === 1 && this.otherTraffic.length > 0
    return isAlone && nowMs - this.#sole.sinceMs >= SOLE_USER_AFTER_MS
  }

  /** The number of authenticated connections across all listeners. */
  get userConnectionCount(): number {
    return this.endpoints.reduce((sum, { connectionCount }) => sum + connectionCount, 0)
  }

  /**
   * Adds a new connection to the unauthenticated pool. If the pool is full, evicts another unauthenticated
   * connection.
   */
  addUnauthenticated(slot: EvictableConnection): void {
    const limit = 'endpoint.max.unauthenticated.connections'
    if (this.#unauthenticatedCount >= this.limits[limit]) this.evictionCandidate()?.evict(limit)
    getOrCreate(this.#unauthenticatedByHost, slot.host, () => new Set()).add(slot)
    this.#unauthenticatedCount++
  }

  removeUnauthenticated(slot: EvictableConnection): void {
    const slots = this.#unauthenticatedByHost.get(slot.host)!
    slots.delete(slot)
    if (slots.size === 0) this.#unauthenticatedByHost.delete(slot.host)
    this.#unauthenticatedCount--
  }

  /**
   * Returns the oldest unauthenticated connection of the client address that has the most such connections.
   */
  evictionCandidate(): EvictableConnection | undefined {
    let largest: Set<EvictableConnection> | undefined
    for (const slots of this.#unauthenticatedByHost.values())
      if (slots.size > (largest?.size ?? 0)) largest = slots
    return largest?.values().next().value
  }
}
