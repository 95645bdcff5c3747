import type { Evictable } from './admission.ts'
import type { UserAccount } from './user-account.ts'

/** The memory that a new connection can always use to log in, whatever other unauthenticated connections hold. */
const LOGIN_BYTES = 20 * 1024

/** The limit that `ClientSlot.fits` checks. */
export const MEMORY_LIMIT_NAME = 'endpoint.request.memory.max.bytes'

/** The listener of a connection: see `Endpoint`. */
interface SlotOwner {
  readonly unauthenticated: UserAccount
  logIn(slot: ClientSlot, user: string): string | null
  remove(slot: ClientSlot): void
  forgetIfUnused(account: UserAccount): void
  rejected(limit: string, client: string, user: string | null): void
}

/** One connection of the HTTP, Redis or gRPC listener. It counts for the user who last authenticated on it. */
export class ClientSlot implements Evictable {
  readonly endpoint: SlotOwner
  readonly host: string
  /** Set by the endpoint. */
  account: UserAccount
  /** Closes the connection. Replace it when another socket takes the place of the accepted one. */
  close: () => void
  idleSince: () => number | null = BUSY
  isReleased = false
  #bytes = 0
  #pinnedBytes = 0
  /** Created by the first `unlessClosed`. */
  #waiters: Set<(result: undefined) => void> | null = null

  constructor(endpoint: SlotOwner, host: string, account: UserAccount, close: () => void) {
    this.endpoint = endpoint
    this.host = host
    this.account = account
    this.close = close
  }

  /** Whether the user's share of request memory has space for `bytes` more. */
  fits(bytes: number): boolean {
    return (
      this.account.memory.fits(bytes) || (this.account.user === null && this.#bytes + bytes <= LOGIN_BYTES)
    )
  }

  /** Counts request memory, even beyond the limit. A negative number frees it. */
  add(bytes: number): void {
    if (this.isReleased) return
    this.#bytes += bytes
    this.account.memory.add(bytes)
  }

  /** Counts `bytes` if they fit. Otherwise records the rejection and returns false. */
  reserve(bytes: number): boolean {
    const fits = this.fits(bytes)
    if (fits) this.add(bytes)
    else this.rejected(MEMORY_LIMIT_NAME)
    return fits
  }

  /** Keeps bytes that are already counted from being freed by `release`, because work goes on after a disconnect. */
  pin(bytes: number): void {
    this.#pinnedBytes += bytes
    if (this.isReleased) this.account.memory.add(bytes)
  }

  /** Ends a `pin`. */
  unpin(bytes: number): void {
    this.pin(-bytes)
    if (this.isReleased) this.endpoint.forgetIfUnused(this.account)
  }

  /**
   * Resolves like `work`, or to undefined when the connection is closed. The caller's request is then no longer
   * retained. Use it for a login, because a failed one takes up to 10 s.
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

  /** Counts and logs a request or connection that was rejected because of this limit. */
  rejected(limit: string): void {
    this.endpoint.rejected(limit, this.host, this.account.user)
  }

  evict(limit: string): void {
    this.rejected(limit)
    this.release()
    this.close()
  }

  /** Moves the connection and its memory to another account. */
  moveTo(account: UserAccount): void {
    this.account.memory.add(-this.#bytes)
    account.memory.add(this.#bytes)
    this.account = account
  }

  /** Frees everything that is not pinned. Call it when the connection is closed. Idempotent. */
  release(): void {
    if (this.isReleased) return
    this.add(this.#pinnedBytes - this.#bytes)
    this.isReleased = true
    this.#interrupt()
    this.endpoint.remove(this)
  }
}

const BUSY = (): null => null

/** Not a method, so that `work` does not retain the slot and its socket. */
function interruptible<Result>(
  work: Promise<Result>,
  waiters: Set<(result: undefined) => void>,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    waiters.add(resolve)
    work.then(
      (result) => {
        waiters.delete(resolve)
        resolve(result)
      },
      (error: unknown) => {
        waiters.delete(resolve)
        reject(error)
      },
    )
  })
}
