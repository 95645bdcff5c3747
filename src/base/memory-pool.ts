import { ByteAccount } from './byte-account.ts'

/**
 * The level at which an allocation was rejected: the whole pool, one user's share, or one resource's share.
 */
export type MemoryLevel = 'budget' | 'user' | 'resource'

/** The limits of a memory pool. They are read at each allocation, so a config change applies immediately. */
export interface PoolLimits {
  capacityBytes(): number
  /** The capacity that a pool which borrows memory could reach if no other pool did. See `MemoryAccount.canGrow`. */
  ceilingBytes?(): number
  /** The capacity that a pool which borrows memory would have if none did. */
  sliceBytes?(): number
  /** The least capacity from which a pool which borrows memory computes shares. See `MemoryAccount.freeBytes`. */
  shareBaseBytes?(): number
  /** Called after each change of the pool's usage. */
  onChange?(usedBytes: number): void
  /** The percentage that a user may take of the memory that other users leave free. */
  userPercent(user: string): number
  /** The percentage that a resource may take of the memory that its user's other resources leave free. */
  resourcePercent(): number
  /** Counts a rejection and returns the error text, which names the config. */
  reject(level: MemoryLevel, user: string, resource: string): string
}

/** The user that is charged for state without a known owner. */
export const NO_USER = ''

/**
 * For each byte that an account leaves free, growth may take this many times as much as new state. A reserve
 * of 10% then suffices for a user to grow to the default share of 50%.
 */
const GROWTH_FACTOR = 5
/** If other users' growth has reached the reserve, this part of what remains is still open to new state. */
const OPEN_RESERVE_SHARE = 1 / 4
/** The part of a pool, or of its slice, that is closed to accounts which are above their share because it has shrunk. */
const CLOSED_SHARE = 1 / 20

/** Returns the limits of a pool whose size never changes, and whose callers word their own errors. */
export function fixedLimits(
  capacityBytes: number,
  userPercent: PoolLimits['userPercent'] = () => 100,
): PoolLimits {
  return {
    capacityBytes: () => capacityBytes,
    userPercent,
    resourcePercent: () => 100,
    reject: () => 'out of memory',
  }
}

/**
 * Memory for one purpose, divided between users. A user may take a percentage of what the other users leave
 * free, so some memory stays free for the next user (dynamic thresholds: Choudhury and Hahne, IEEE/ACM ToN
 * 6(2), 1998). Bytes that are added to the pool itself count towards no user's share.
 *
 * `add` never fails, so existing state always loads. Check `fits` in `decide`, and call `add` in `apply`.
 */
export class MemoryPool extends ByteAccount {
  readonly limits: PoolLimits
  /** The users that have bytes in the pool. */
  readonly users = new Map<string, MemoryAccount>()
  readonly #newStateShare: number

  /**
   * Creates a memory pool that is divided between users.
   * @param reservePercent The part of the pool that only existing state may use. See `MemoryAccount.canGrow`.
   */
  constructor(limits = fixedLimits(Number.POSITIVE_INFINITY), reservePercent = 0) {
    super(Number.POSITIVE_INFINITY)
    this.limits = limits
    this.#newStateShare = 1 - reservePercent / 100
  }

  override get capacityBytes(): number {
    return this.limits.capacityBytes()
  }

  /** The bytes that are left for new state. Negative if the pool is over its limit. */
  get freeBytes(): number {
    return this.capacityBytes * this.#newStateShare - this.usedBytes
  }

  /** Returns the bytes of which a user who holds `heldBytes` may take its percentage for new state. */
  availableTo(heldBytes: number, capacityBytes: number): number {
    const othersBytes = this.usedBytes - heldBytes
    return Math.max(
      capacityBytes * this.#newStateShare - othersBytes,
      (capacityBytes - othersBytes) * this.#newStateShare * OPEN_RESERVE_SHARE,
    )
  }

  override fits(bytes: number): boolean {
    return bytes <= 0 || bytes <= this.freeBytes
  }

  override add(bytes: number): void {
    super.add(bytes)
    this.limits.onChange?.(this.usedBytes)
  }

  /**
   * Returns a user's account. Empty accounts are removed from the pool, so keep a reference only while the
   * account holds your bytes.
   */
  of(user: string | null | undefined): MemoryAccount {
    return this.users.get(user ?? NO_USER) ?? new MemoryAccount(this, user ?? NO_USER)
  }
}

/** The share of a memory pool that belongs to one user, or to one of that user's resources. */
export class MemoryAccount extends ByteAccount {
  readonly user: string
  readonly #pool: MemoryPool
  /** The memory account that this resource's account is part of. Null for a user's account. */
  readonly #parent: MemoryAccount | null
  readonly #resource: string
  readonly #userAccount: MemoryAccount
  /** The resources below this account that hold bytes. */
  #resources: Map<string, MemoryAccount> | null = null

  constructor(pool: MemoryPool, user: string, parent: MemoryAccount | null = null, resource = '') {
    super(Number.POSITIVE_INFINITY, parent ?? pool)
    this.user = user
    this.#pool = pool
    this.#parent = parent
    this.#resource = resource
    this.#userAccount = parent === null ? this : parent.#userAccount
  }

  /**
   * Returns the account of a resource that other users' traffic can fill. `name` appears in errors, such as
   * `counter namespace views`. Empty accounts are removed, as in `MemoryPool.of`.
   */
  resource(name: string): MemoryAccount {
    return this.#resources?.get(name) ?? new MemoryAccount(this.#pool, this.user, this, name)
  }

  /** The accounts of the resources that hold bytes. */
  get resources(): Iterable<MemoryAccount> {
    return this.#resources?.values() ?? []
  }

  /**
   * The bytes that are left for new state. Negative if the account is over its limit. Shares shrink when other pools
   * borrow memory, which must not keep a large account from its pool's headroom.
   */
  get freeBytes(): number {
    const { capacityBytes, limits } = this.#pool
    const shareBytes = this.#freeBytesIn(capacityBytes)
    const baseBytes = limits.shareBaseBytes?.() ?? 0
    if (baseBytes <= capacityBytes) return shareBytes
    const openBytes = this.#pool.freeBytes - limits.sliceBytes!() * CLOSED_SHARE
    return Math.max(shareBytes, Math.min(openBytes, this.#freeBytesIn(baseBytes)))
  }

  #freeBytesIn(poolBytes: number): number {
    const { usedBytes } = this
    const availableBytes =
      this.#parent === null
        ? this.#pool.availableTo(usedBytes, poolBytes)
        : this.#parent.#freeBytesIn(poolBytes) + usedBytes
    return (availableBytes * this.#percent) / 100 - usedBytes
  }

  get #percent(): number {
    const { limits } = this.#pool
    return this.#parent === null ? limits.userPercent(this.user) : limits.resourcePercent()
  }

  /** The account's share of an otherwise empty pool, including the reserve. */
  #bytesMax(poolBytes: number): number {
    return ((this.#parent === null ? poolBytes : this.#parent.#bytesMax(poolBytes)) * this.#percent) / 100
  }

  /** The bytes by which existing state may still grow in a pool of this capacity. */
  #growthBytes(poolBytes: number): number {
    const leftBytes =
      this.#parent === null ? poolBytes - this.#pool.usedBytes : this.#parent.#growthBytes(poolBytes)
    const percent = this.#percent
    const share = (GROWTH_FACTOR * percent) / (GROWTH_FACTOR * percent + 100 - percent)
    return Math.min(this.#bytesMax(poolBytes), (leftBytes + this.usedBytes) * share) - this.usedBytes
  }

  override fits(bytes: number): boolean {
    return bytes <= 0 || bytes <= this.freeBytes
  }

  /**
   * Returns true if existing state may grow by `bytes` during background work, for which a rejection would
   * drop data or stall progress. Such growth may use the pool's reserve and a larger share, but it too leaves
   * room for other users and resources. An account that is above its share only because other pools have borrowed
   * memory may still grow. A false result counts as a rejection.
   */
  canGrow(bytes: number): boolean {
    const { capacityBytes, usedBytes, limits } = this.#pool
    if (bytes <= this.#growthBytes(capacityBytes)) return true
    const isLeft = bytes <= capacityBytes * (1 - CLOSED_SHARE) - usedBytes
    if (isLeft && bytes <= this.#growthBytes(limits.ceilingBytes?.() ?? 0)) return true
    if (this.#parent === null) limits.reject(this.#pool.fitsLocally(bytes) ? 'user' : 'budget', this.user, '')
    else if (this.#parent.canGrow(bytes)) limits.reject('resource', this.user, this.#resource)
    return false
  }

  /**
   * Like `rejection`, for bytes that move here from another user and so need no free space. A user who holds
   * nothing can take over any amount, so that an operator can repair state that is over its limit.
   */
  transferRejection(bytes: number): string | null {
    const { usedBytes } = this.#userAccount
    if (
      bytes === 0 ||
      usedBytes === 0 ||
      usedBytes + bytes <= this.#userAccount.#bytesMax(this.#pool.capacityBytes)
    )
      return null
    return this.#pool.limits.reject('user', this.user, this.#resource)
  }

  /** Returns null if the bytes fit. Otherwise counts a rejection and returns the error text. */
  rejection(bytes: number): string | null {
    if (this.fits(bytes)) return null
    const { freeBytes, limits } = this.#pool
    if (this.#parent === null) return limits.reject(bytes > freeBytes ? 'budget' : 'user', this.user, '')
    return this.#parent.rejection(bytes) ?? limits.reject('resource', this.user, this.#resource)
  }

  override add(bytes: number): void {
    const wasEmpty = this.usedBytes === 0
    super.add(bytes)
    if (wasEmpty === (this.usedBytes === 0)) return
    const parent = this.#parent
    if (parent !== null) parent.#resources ??= new Map()
    const [siblings, name] =
      parent === null ? [this.#pool.users, this.user] : [parent.#resources!, this.#resource]
    if (wasEmpty) siblings.set(name, this)
    else siblings.delete(name)
  }
}

/**
 * The memory of one object that may have no user, such as a group from Kafka's log. Until `chargeTo` names the
 * user, its bytes count only towards the pool. Unlike a `MemoryAccount`, it stays valid while it is empty.
 */
export class ClaimableAccount extends ByteAccount {
  readonly #pool: MemoryPool
  #user: string | undefined

  /** `parent` is a further limit, which must not itself charge the pool. */
  constructor(pool: MemoryPool, capacityBytes = Number.POSITIVE_INFINITY, parent: ByteAccount | null = null) {
    super(capacityBytes, parent)
    this.#pool = pool
  }

  get user(): string | undefined {
    return this.#user
  }

  /** Charges the account's current and future bytes to a user. Only the first call has an effect. */
  chargeTo(user: string): void {
    if (this.#user !== undefined) return
    this.#user = user
    this.#pool.add(-this.usedBytes)
    this.#pool.of(user).add(this.usedBytes)
  }

  /** If the account has no user yet, the bytes must fit in the share of `claimant`. */
  override fits(bytes: number, claimant?: string): boolean {
    return super.fits(bytes) && this.#shareOf(this.#user ?? claimant).fits(bytes)
  }

  override add(bytes: number): void {
    super.add(bytes)
    this.#shareOf(this.#user).add(bytes)
  }

  #shareOf(user: string | undefined): ByteAccount {
    return user === undefined ? this.#pool : this.#pool.of(user)
  }
}

/** A number of slots, such as those for the waiters of one queue, that users share in the same way as memory. */
export class SlotPool extends MemoryPool {
  constructor(slotCount: number, userPercent?: PoolLimits['userPercent']) {
    super(fixedLimits(slotCount, userPercent))
  }

  /** Returns how many more slots a user may take. The first always fits, because a slot cannot be divided. */
  freeSlotsFor(user: string | null | undefined): number {
    const { usedBytes, freeBytes } = this.of(user)
    return Math.max(usedBytes === 0 ? 1 : 0, Math.floor(freeBytes))
  }

  hasSlotFor(user: string | null | undefined): boolean {
    return this.freeSlotsFor(user) > 0
  }
}
