import type { ByteAccount } from '../../base/byte-account.ts'
import type { Environment } from '../../base/environment.ts'
import type { UserQuotas } from '../../base/user-traffic.ts'
import type { Scheduler } from './fair-queue.ts'

/** The limits of the HTTP, Redis and gRPC listeners, under the names of their broker configs. */
export interface AdmissionLimits {
  readonly 'endpoint.max.connections.per.user': number
  readonly 'endpoint.max.unauthenticated.connections': number
  readonly 'endpoint.request.memory.max.bytes': number
  readonly 'http.max.waiting.requests': number
  readonly 'http.max.waiting.requests.per.user': number
}

/** The defaults of those configs. */
export const DEFAULT_LIMITS: AdmissionLimits = {
  'endpoint.max.connections.per.user': 2 ** 31 - 1,
  'endpoint.max.unauthenticated.connections': 2_048,
  'endpoint.request.memory.max.bytes': 64 * 1024 * 1024,
  'http.max.waiting.requests': 2_048,
  'http.max.waiting.requests.per.user': 256,
}

/** The listen backlog. The kernel lowers it to `net.core.somaxconn`. */
export const LISTEN_BACKLOG = 65_535

/** The source of client quotas. */
interface QuotaSource {
  /** False if no quota is set. */
  readonly isActive: boolean
  ofUser(user: string, clientId: string): UserQuotas
}

/** A connection that can be closed in favor of another one. */
export interface Evictable {
  readonly host: string
  /** When the connection became idle, on any scale that grows with time. null if it is busy. */
  idleSince(): number | null
  /** Closes the connection so that another one fits within this limit. */
  evict(limit: string): void
}

/** The connections of one user, oldest first. */
export interface SlotHolder {
  readonly slots: ReadonlySet<Evictable>
}

/** The state of one listener that the others and the metrics read. */
export interface EndpointState {
  /** The `listener` label of the metrics, and the client ID for quotas. */
  readonly name: 'http' | 'redis' | 'grpc'
  /** The number of authenticated connections. */
  readonly connectionCount: number
  /** The users who have a connection or a request in progress. */
  readonly accounts: Iterable<SlotHolder>
  readonly unauthenticated: SlotHolder
  readonly memory: ByteAccount
  readonly waiting: ByteAccount
  /** The number of rejected requests and closed connections, by the name of the limit. */
  readonly rejections: ReadonlyMap<string, number>
}

/**
 * The state that the HTTP, Redis and gRPC listeners of one broker share: the event loop, the quotas, and the pool of connections
 * that have not authenticated (ADR 50).
 */
export class Admission implements Scheduler {
  readonly environment: Environment
  readonly limits: AdmissionLimits
  readonly endpoints: EndpointState[] = []
  /** null until the metadata is loaded. */
  quotas: QuotaSource | null = null
  activeCount = 0
  acceptedCount = 0
  sparseUsedMs = 0
  sparseSliceMs = Number.NEGATIVE_INFINITY
  /** The unauthenticated connections by client address, oldest first. */
  readonly #pool = new Map<string, Set<Evictable>>()
  #poolSize = 0

  constructor(environment: Environment, limits: Partial<AdmissionLimits> = {}) {
    this.environment = environment
    this.limits = { ...DEFAULT_LIMITS, ...limits }
  }

  /** The connections of users on all listeners. */
  get userConnectionCount(): number {
    return this.endpoints.reduce((sum, { connectionCount }) => sum + connectionCount, 0)
  }

  /** Adds a new connection to the pool. If the pool is full, closes another unauthenticated connection. */
  enterPool(slot: Evictable): void {
    const limit = 'endpoint.max.unauthenticated.connections'
    if (this.#poolSize >= this.limits[limit]) this.poolVictim()?.evict(limit)
    this.#pool.set(slot.host, (this.#pool.get(slot.host) ?? new Set()).add(slot))
    this.#poolSize++
  }

  leavePool(slot: Evictable): void {
    const slots = this.#pool.get(slot.host)!
    slots.delete(slot)
    if (slots.size === 0) this.#pool.delete(slot.host)
    this.#poolSize--
  }

  /** The oldest unauthenticated connection of the address that has the most. */
  poolVictim(): Evictable | undefined {
    let largest: Set<Evictable> | undefined
    for (const slots of this.#pool.values()) if (slots.size > (largest?.size ?? 0)) largest = slots
    return largest?.values().next().value
  }
}
