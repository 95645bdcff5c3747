import { sumBy } from '../../../base/collections.ts'
import type { MemoryAccount, MemoryPool } from '../../../base/memory-pool.ts'

/**
 * Charges the receipts of one service on this broker to the state pools of its partitions, in equal parts. The
 * keys of one busy counter can thus use more than its own partition's memory (ADR 118).
 */
export class ReceiptMemory {
  readonly #replicaCount: () => number | null
  readonly #pools = new Set<MemoryPool>()
  readonly #bytesByUser = new Map<string, number>()

  /** `replicaCount` returns the number of fixed slices of the broker's budget, or null if the pools borrow memory. */
  constructor(replicaCount = (): number | null => 1) {
    this.#replicaCount = replicaCount
  }

  get usedBytes(): number {
    return sumBy([...this.#bytesByUser.values()], (bytes) => bytes)
  }

  /** The highest fraction that any user's receipts take of the memory available to them. */
  get usageRatio(): number {
    let ratio = 0
    for (const user of this.#bytesByUser.keys())
      for (const { usedBytes, freeBytes } of this.#accountsOf(user))
        ratio = Math.max(ratio, usedBytes / (usedBytes + Math.max(0, freeBytes)))
    return ratio
  }

  attach(pool: MemoryPool): void {
    this.#pools.add(pool)
    for (const user of this.#bytesByUser.keys()) this.add(user, 0)
  }

  detach(pool: MemoryPool): void {
    this.#pools.delete(pool)
    for (const user of this.#bytesByUser.keys()) this.add(user, 0)
  }

  add(user: string, bytes: number): void {
    const totalBytes = (this.#bytesByUser.get(user) ?? 0) + bytes
    if (totalBytes === 0) this.#bytesByUser.delete(user)
    else this.#bytesByUser.set(user, totalBytes)
    const partBytes = Math.ceil(totalBytes / (this.#replicaCount() ?? this.#pools.size))
    for (const account of this.#accountsOf(user)) account.add(partBytes - account.usedBytes)
  }

  /** Returns null if a user may store another receipt. Otherwise counts a rejection and returns the error text. */
  rejection(user: string): string | null {
    const full = this.#accountsOf(user).find((account) => !account.fits(1))
    return full?.rejection(1) ?? null
  }

  #accountsOf(user: string): MemoryAccount[] {
    return [...this.#pools].map((pool) => pool.of(user).resource('the table of idempotency keys'))
  }
}
