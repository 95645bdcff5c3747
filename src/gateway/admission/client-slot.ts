import type { ByteBudget } from '../../base/byte-budget.ts'
import type { ErrorBoundary, GuardedConnection } from '../../base/error-boundary.ts'
import type { AdmissionControl, EvictableConnection } from './admission-control.ts'
import type { UsageAccount } from './usage-account.ts'

/**
 * The request memory guaranteed to each new connection for authentication, even if other unauthenticated
 * connections have used up their shared limit.
 */
const LOGIN_RESERVE_BYTES = 20 * 1024

/** The name of the broker config that limits request memory. `ClientSlot.fits` enforces this limit. */
export const MEMORY_LIMIT_NAME = 'endpoint.request.memory.max.bytes'

/** The admission control of the listener that accepted a connection. Implemented by `Endpoint`. */
interface SlotOwner {
  readonly errorBoundary: ErrorBoundary
  readonly unauthenticated: UsageAccount
  readonly admission: AdmissionControl
  readonly largeBodies: ByteBudget
  logIn(slot: ClientSlot, user: string): string | null
  remove(slot: ClientSlot): void
  removeAccountIfUnused(account: UsageAccount): void
  recordRejection(limit: string, client: string, user: string | null): void
}

/**
 * Tracks the resources of one HTTP, Redis or gRPC connection, and charges them to the user who last
 * authenticated on it.
 */
export class ClientSlot implements EvictableConnection, GuardedConnection {
  readonly endpoint: SlotOwner
  readonly host: string
  /** The account that the connection is charged to. `Endpoint` changes it on login. */
  account: UsageAccount
  /**
   * Closes the connection. Reassign this callback if the accepted socket is replaced, for example by a TLS
   * socket.
   */
  close: () => void
  idleSince: () => number | null = NEVER_IDLE
  isReleased = false
  #bytes = 0
  #pinnedBytes = 0
  /** The resolvers of pending `unlessClosed` calls. Allocated on first use. */
  #waiters: Set<(result: undefined) => void> | null = null

  constructor(endpoint: SlotOwner, host: string, account: UsageAccount, close: () => void) {
    this.endpoint = endpoint
    this.host = host
    this.account = account
    this.close = close
  }

  /** Returns whether the user's share of request memory can hold `bytes` more. */
  fits(bytes: number): boolean {
    return (
      this.account.memory.fits(bytes) ||
      (this.account.user === null && this.#bytes + bytes <= LOGIN_RESERVE_BYTES)
    )
  }

  /** Charges request memory to the user without checking the limit. A negative number frees memory. */
  add(bytes: number): void {
    if (this.isReleased) return
    this.#bytes += bytes
    this.account.memory.add(bytes)
  }

  /**
   * Charges request memory if it is within the user's limit. Otherwise records the rejection and returns
   * false.
   */
  reserve(bytes: number): boolean {
    const fits = this.fits(bytes)
    if (fits) this.add(bytes)
    else this.recordRejection(MEMORY_LIMIT_NAME)
    return fits
  }

  /**
   * Keeps already charged bytes charged after `release`, for work that continues after the client
   * disconnects.
   */
  pin(bytes: number): void {
    this.#pinnedBytes += bytes
    if (this.isReleased) this.account.memory.add(bytes)
  }

  /** Reverses `pin`. If the connection has already been released, this frees the bytes. */
  unpin(bytes: number): void {
    this.pin(-bytes)
    if (this.isReleased) this.endpoint.removeAccountIfUnused(this.account)
  }

  /**
   * Resolves to the result of `work`, or to undefined as soon as the connection closes, so that the caller's
   * request can be garbage collected. Use it for logins, because a failed login takes up to 10 s.
   */
  unlessClosed<Result>(work: Promise<Result>): Promise<Result | undefined> {
    this.#waiters ??= new Set()
    const result = interruptible(work, this.#waiters)
    if (this.isReleased) this.#interrupt()
    return result
  }

  #interrupt(): void {
    for (const resolve of this.#waiters ?? []) resolve(undefined)
  }

  /** Counts and logs a request or connection that was rejected because the named limit was reached. */
  recordRejection(limit: string): void {
    this.endpoint.recordRejection(limit, this.host, this.account.user)
  }

  evict(limit: string): void {
    this.recordRejection(limit)
    this.destroy()
  }

  destroy(): void {
    this.release()
    this.close()
  }

  get remoteAddress(): string {
    return this.host
  }

  /** Runs `work` for this connection, and closes only this connection if it throws. */
  run(work: () => void): void {
    this.endpoint.errorBoundary.run(this, work)
  }

  /** Like `run`, but in a later time slice of `account`. `units` is the estimated cost; see `FairQueue`. */
  submit(units: number, work: () => void, account = this.account): void {
    account.queue.submit(units, () => this.run(work))
  }

  /** Transfers the connection and its charged memory to another user's account. */
  moveTo(account: UsageAccount): void {
    this.account.memory.add(-this.#bytes)
    account.memory.add(this.#bytes)
    this.account = account
  }

  /**
   * Frees the slot and all of its memory that is not pinned. Call it when the connection closes. Idempotent.
   */
  release(): void {
    if (this.isReleased) return
    this.add(this.#pinnedBytes - this.#bytes)
    this.isReleased = true
    this.#interrupt()
    this.endpoint.remove(this)
  }
}

const NEVER_IDLE = (): null => null

/**
 * Wraps `work` in a promise that can be resolved early through `waiters`. This is not a method, so that
 * `work` does not retain the slot and its socket.
 */
function interruptible<Result>(
  work: Promise<Result>,
  waiters: Set<(result: undefined) => void>,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    waiters.add(resolve)
    void work.then(resolve, reject).then(() => waiters.delete(resolve))
  })
}
