import type { ByteAccount } from '../../base/byte-account.ts'

/** Returns the percentage that a user may take of the memory that other users leave free. */
export type UserPercent = (user: string) => number

/** Divides a coordinator's memory between users, so that one user cannot fill it (ADR 49). */
export class UserShares {
  /** The broker-wide account that is divided. The caller charges it separately. */
  readonly total: ByteAccount
  readonly #userPercent: UserPercent
  readonly #parent: UserShares | null
  readonly #bytesByUser = new Map<string, number>()

  constructor(total: ByteAccount, userPercent: UserPercent = () => 100, parent: UserShares | null = null) {
    this.total = total
    this.#userPercent = userPercent
    this.#parent = parent
  }

  /** Creates the view of one state machine, whose charges `clear` releases in one step. */
  createChild(): UserShares {
    return new UserShares(this.total, this.#userPercent, this)
  }

  /** Returns whether a user's state on this broker may grow by `bytes`. An unknown user has no limit. */
  fits(user: string | undefined, bytes: number): boolean {
    if (user === undefined || bytes <= 0) return true
    if (this.#parent !== null) return this.#parent.fits(user, bytes)
    const { capacityBytes, usedBytes } = this.total
    const userBytes = this.#bytesByUser.get(user) ?? 0
    return userBytes + bytes <= ((capacityBytes - usedBytes + userBytes) * this.#userPercent(user)) / 100
  }

  /** Counts memory towards a user's share, or releases it if `bytes` is negative. */
  add(user: string | undefined, bytes: number): void {
    if (user === undefined) return
    const userBytes = (this.#bytesByUser.get(user) ?? 0) + bytes
    if (userBytes === 0) this.#bytesByUser.delete(user)
    else this.#bytesByUser.set(user, userBytes)
    this.#parent?.add(user, bytes)
  }

  clear(): void {
    for (const [user, bytes] of this.#bytesByUser) this.add(user, -bytes)
  }
}
