import { ByteAccount } from '../../base/byte-account.ts'

/** The memory of a broker's share sessions and share-partitions. One user may use half of it. */
export class ShareMemory extends ByteAccount {
  readonly #users = new Map<string, ByteAccount>()

  /** Returns a user's account, or the whole memory for null. Keep it only while it holds your bytes. */
  of(user: string | null): ByteAccount {
    if (user === null) return this
    let account = this.#users.get(user)
    if (account === undefined) {
      for (const [name, { usedBytes }] of this.#users) if (usedBytes === 0) this.#users.delete(name)
      account = new ByteAccount(this.capacityBytes / 2, this)
      this.#users.set(user, account)
    }
    return account
  }
}

/**
 * Returns whether a share session or share-partition of `bytes` may be added. They are admitted up to half of
 * an account's limit, so that the windows in use can still grow.
 */
export function canAdmit(memory: ByteAccount, bytes: number): boolean {
  return bytes <= 0 || memory.fits(bytes + memory.capacityBytes / 2)
}
