import { ByteAccount } from '../../base/byte-account.ts'
import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import type { Environment } from '../../base/environment.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { Logger } from '../../base/logger.ts'
import { Admission, type EndpointState, type Evictable, type SlotHolder } from './admission.ts'
import { ClientSlot, MEMORY_LIMIT_NAME } from './client-slot.ts'
import { UserAccount } from './user-account.ts'

/** The options that the HTTP, Redis and gRPC listeners have in common. */
export interface EndpointOptions {
  readonly environment: Environment
  readonly logger: Logger
  /** Each connection takes a descriptor of the kind `other`, never one that is reserved for logs or Kafka clients. */
  readonly descriptors?: DescriptorBudget | undefined
  /** Shared by the listeners of a broker. Default: one with the default limits and no quotas. */
  readonly admission?: Admission | undefined
}

interface EndpointLimits {
  /** The name of the config that sets `connectionsMax`. */
  readonly connectionsLimit: string
  /** The maximum number of authenticated connections. */
  readonly connectionsMax: number
  readonly waitingMax?: number
  readonly waitingPerUserMax?: number
}

const USER_LIMIT_NAME = 'endpoint.max.connections.per.user'
const FILE_LIMIT_NAME = 'ulimit -n'

/**
 * The admission control of one listener. A connection starts in the pool of unauthenticated connections, where it can
 * displace only its own kind. It counts toward the listener's limit once it has authenticated. At that limit, it
 * displaces a connection of the user who has the most.
 */
export class Endpoint implements EndpointState {
  readonly name: EndpointState['name']
  readonly admission: Admission
  readonly memory: ByteAccount
  readonly waiting: ByteAccount
  readonly waitingPerUserMax: number
  readonly unauthenticated: UserAccount
  readonly rejections = new Map<string, number>()
  connectionCount = 0
  readonly #limits: EndpointLimits
  readonly #descriptors: DescriptorBudget | undefined
  readonly #log: LogThrottle
  readonly #quotaLog: LogThrottle
  readonly #accounts = new Map<string, UserAccount>()

  constructor(name: Endpoint['name'], options: EndpointOptions, limits: EndpointLimits) {
    this.name = name
    this.admission = options.admission ?? new Admission(options.environment)
    this.#limits = limits
    this.#descriptors = options.descriptors
    this.#log = new LogThrottle(options.logger, options.environment)
    this.#quotaLog = new LogThrottle(options.logger, options.environment)
    this.memory = new ByteAccount(this.admission.limits[MEMORY_LIMIT_NAME])
    this.waiting = new ByteAccount(limits.waitingMax ?? 0)
    this.waitingPerUserMax = limits.waitingPerUserMax ?? 0
    this.unauthenticated = new UserAccount(this, null)
    this.admission.endpoints.push(this)
  }

  /** Admits a new connection as unauthenticated. Returns null if no descriptor is left: the caller then closes it. */
  accept(host: string, close: () => void): ClientSlot | null {
    this.admission.acceptedCount++
    if (!this.#takeDescriptor()) {
      this.rejected(FILE_LIMIT_NAME, host, null)
      return null
    }
    const slot = new ClientSlot(this, host, this.unauthenticated, close)
    this.unauthenticated.slots.add(slot)
    this.admission.enterPool(slot)
    return slot
  }

  /** Counts a connection for this user. Returns null, or the limit that forbids it: the caller then closes it. */
  logIn(slot: ClientSlot, user: string): string | null {
    if (slot.account.user === user || slot.isReleased) return null
    const limit = this.#makeSpace(this.#accounts.get(user), slot.account.user === null)
    if (limit !== null) {
      this.rejected(limit, slot.host, user)
      return limit
    }
    const former = slot.account
    this.#leaveAccount(slot)
    const account = this.#accounts.get(user) ?? new UserAccount(this, user)
    this.#accounts.set(user, account)
    account.slots.add(slot)
    slot.moveTo(account)
    if (former.user === null) account.queue.connected()
    this.forgetIfUnused(former)
    this.connectionCount++
    return null
  }

  /** Called by `ClientSlot.release`. */
  remove(slot: ClientSlot): void {
    this.#leaveAccount(slot)
    this.forgetIfUnused(slot.account)
    this.#descriptors?.release('other')
  }

  /** An account outlives its connections while their requests are in progress, so a reconnect does not reset its limits. */
  forgetIfUnused(account: UserAccount): void {
    const { user, slots, memory, waitingCount } = account
    const isUnused = slots.size === 0 && memory.usedBytes === 0 && waitingCount === 0
    if (isUnused && user !== null && this.#accounts.get(user) === account) this.#accounts.delete(user)
  }

  /** Counts and logs a rejected request or a closed connection. */
  rejected(limit: string, client: string, user: string | null): void {
    this.rejections.set(limit, (this.rejections.get(limit) ?? 0) + 1)
    const fields = { listener: this.name, limit, client, ...(user === null ? {} : { user }) }
    this.#log.log('warn', 'rejected a request or connection because a limit was reached', fields)
  }

  logThrottled(quota: string, { user }: UserAccount): void {
    this.#quotaLog.log('info', 'throttled a user', { listener: this.name, quota, user })
  }

  #leaveAccount(slot: ClientSlot): void {
    const { user, slots } = slot.account
    slots.delete(slot)
    if (user === null) this.admission.leavePool(slot)
    else this.connectionCount--
  }

  #takeDescriptor(): boolean {
    const descriptors = this.#descriptors
    if (descriptors === undefined || descriptors.take('other')) return true
    // Users exceed their part only if logs or Kafka clients have since taken descriptors that were free.
    const isUsersFault = this.admission.userConnectionCount > this.#userDescriptorsMax
    const victim = isUsersFault ? victimOf(largestOf(this.admission.endpoints), true) : undefined
    ;(victim ?? this.admission.poolVictim())?.evict(FILE_LIMIT_NAME)
    return descriptors.take('other')
  }

  /** Half of the guaranteed descriptors are kept from users, so that another user can always connect and log in. */
  get #userDescriptorsMax(): number {
    const descriptors = this.#descriptors
    if (descriptors === undefined) return Number.POSITIVE_INFINITY
    return descriptors.limit('other') - Math.floor(descriptors.shares.other / 2)
  }

  /** Closes a connection if that is needed for one more of this user. Returns the limit if none can be closed. */
  #makeSpace(own: UserAccount | undefined, isNew: boolean): string | null {
    const ownCount = own?.slots.size ?? 0
    if (ownCount >= this.admission.limits[USER_LIMIT_NAME])
      return evict(victimOf(own, false), USER_LIMIT_NAME)
    if (!isNew) return null
    const isFull = this.connectionCount >= this.#limits.connectionsMax
    if (!isFull && this.admission.userConnectionCount < this.#userDescriptorsMax) return null
    const largest = largestOf(isFull ? [this] : this.admission.endpoints)
    const isOtherLarger = largest !== undefined && largest.slots.size > ownCount + 1
    const victim = isOtherLarger
      ? victimOf(largest, true)
      : (victimOf(own, false) ?? (ownCount === 0 ? victimOf(largest, false) : undefined))
    return evict(victim, isFull ? this.#limits.connectionsLimit : FILE_LIMIT_NAME)
  }

  get accounts(): Iterable<UserAccount> {
    return this.#accounts.values()
  }
}

function evict(victim: Evictable | undefined, limit: string): string | null {
  victim?.evict(limit)
  return victim === undefined ? limit : null
}

function largestOf(endpoints: readonly EndpointState[]): SlotHolder | undefined {
  let largest: SlotHolder | undefined
  for (const { accounts } of endpoints)
    for (const account of accounts) if (account.slots.size > (largest?.slots.size ?? 0)) largest = account
  return largest
}

/** The longest-idle connection of a user. If none is idle and `mayBeBusy` is set, the oldest. */
function victimOf(account: SlotHolder | undefined, mayBeBusy: boolean): Evictable | undefined {
  let victim = mayBeBusy ? account?.slots.values().next().value : undefined
  let earliest = Number.POSITIVE_INFINITY
  for (const slot of account?.slots ?? []) {
    const since = slot.idleSince()
    if (since === null || since >= earliest) continue
    victim = slot
    earliest = since
  }
  return victim
}
