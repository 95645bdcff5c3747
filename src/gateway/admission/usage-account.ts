import { ByteAccount } from '../../base/byte-account.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { getOrCreate, sumBy } from '../../base/collections.ts'
import type { TrafficDirection, UserQuotas, UserTraffic } from '../../model/broker/user-traffic.ts'
import type { AdmissionControl, EndpointState, EvictableConnection } from './admission-control.ts'
import { FairQueue, UNIT_BYTES } from './fair-queue.ts'

/**
 * The fraction of the per-user limit that stays available even if other users have exhausted the listener's
 * total.
 */
const GUARANTEED_SHARE = 1 / 16

interface AccountOwner extends EndpointState {
  readonly admission: AdmissionControl
  readonly waitingPerUserMax: number
  logThrottled(quota: string, account: UsageAccount): void
}

/**
 * The resources that one user holds on one listener. All unauthenticated connections of a listener share one
 * account.
 */
export class UsageAccount implements UserTraffic {
  /** The user name, or null for the account shared by unauthenticated connections. */
  readonly user: string | null
  readonly slots = new Set<EvictableConnection>()
  readonly queue: FairQueue
  /** The bytes of requests in progress and of unsent responses. */
  readonly memory: ByteAccount
  /** The accounts that `waiting` has returned, by kind. */
  readonly waitingByKind = new Map<string, ByteAccount>()
  /** See `requireLargeMemory`. */
  readonly largeBodies: ByteBudget
  readonly #endpoint: AccountOwner
  #userQuotas: UserQuotas | null = null

  constructor(endpoint: AccountOwner, user: string | null) {
    this.#endpoint = endpoint
    this.user = user
    this.memory = createUserShare(endpoint.memory, endpoint.memory.capacityBytes / 2)
    this.largeBodies = new ByteBudget(this.memory.capacityBytes)
    this.queue = new FairQueue(endpoint.admission, (ms) => this.chargeTime(ms))
  }

  /** Charges time to the user's `request_percentage`, and returns the throttle time. Both are in ms. */
  chargeTime(ms: number): number {
    const delayMs = this.#quotas?.chargeTime(ms) ?? 0
    if (delayMs > 0) this.#endpoint.logThrottled('request_percentage', this)
    return delayMs
  }

  waiting(kind: string): ByteAccount {
    return getOrCreate(this.waitingByKind, kind, this.#createWaiting)
  }

  readonly #createWaiting = () => createUserShare(this.#endpoint.waiting, this.#endpoint.waitingPerUserMax)

  get waitingCount(): number {
    return sumBy([...this.waitingByKind.values()], ({ usedBytes }) => usedBytes)
  }

  nextSlice(bytes: number): Promise<void> {
    return new Promise((resolve) => this.queue.submit(1 + bytes / UNIT_BYTES, resolve))
  }

  chargeBytes(direction: TrafficDirection, bytes: number): void {
    this.#quotas?.chargeBytes(direction, bytes)
  }

  throttle(direction: TrafficDirection): ReturnType<UserQuotas['throttle']> {
    const throttle = this.#quotas?.throttle(direction) ?? null
    if (throttle !== null) this.#endpoint.logThrottled(throttle.quota, this)
    return throttle
  }

  get #quotas(): UserQuotas | null {
    const { quotas } = this.#endpoint.admission
    if (quotas?.isActive !== true || this.user === null) return null
    this.#userQuotas ??= quotas.forUser(this.user, this.#endpoint.name)
    return this.#userQuotas
  }
}

function createUserShare(total: ByteAccount, max: number): ByteAccount {
  return new ByteAccount(max, total, Math.floor(max * GUARANTEED_SHARE))
}
