import type { ByteAccount } from '../../base/byte-account.ts'

/** The use of a limit by one key: the sums of the costs that it was allowed and rejected. */
export interface KeyUse {
  readonly used: number
  readonly rejected: number
}

interface Kept {
  used: number
  rejected: number
  /** Both, less the part that made room for others. */
  weight: number
}

const KEYS_MAX = 200
/** Room to find the middle one. */
const WEIGHTS = new Float64Array(KEYS_MAX)
/** More than a key takes beside its text. */
const ENTRY_BYTES = 128

/**
 * The keys that ask for most, in bounded memory. Any that has asked for more than a hundredth of all is there, and what it is told to have
 * is less by at most a hundredth of all (Misra and Gries, "Finding repeated elements", 1982; here many make room at a time).
 */
export class FrequentKeys {
  readonly #keys = new Map<string, Kept>()
  readonly #account: ByteAccount
  #byteLength = 0

  constructor(account: ByteAccount) {
    this.#account = account
  }

  add(key: string, cost: number, isAllowed: boolean): void {
    const kept = this.#keys.get(key) ?? this.#open(key)
    if (kept === null) return
    kept[isAllowed ? 'used' : 'rejected'] += cost
    kept.weight += cost
  }

  entries(): Iterable<readonly [key: string, use: KeyUse]> {
    return this.#keys.entries()
  }

  clear(): void {
    this.#keys.clear()
    this.#grow(-this.#byteLength)
  }

  /** null: there is no memory for it. */
  #open(key: string): Kept | null {
    if (this.#keys.size >= KEYS_MAX) this.#makeRoom()
    if (!this.#account.fits(bytesOf(key))) return null
    this.#grow(bytesOf(key))
    const kept = { used: 0, rejected: 0, weight: 0 }
    this.#keys.set(key, kept)
    return kept
  }

  /** Takes from all what the middle one has, and drops those that have nothing left. */
  #makeRoom(): void {
    let count = 0
    for (const { weight } of this.#keys.values()) WEIGHTS[count++] = weight
    const middle = WEIGHTS.sort()[KEYS_MAX / 2]!
    let freedBytes = 0
    for (const [key, kept] of this.#keys) {
      kept.weight -= middle
      if (kept.weight > 0) continue
      this.#keys.delete(key)
      freedBytes += bytesOf(key)
    }
    this.#grow(-freedBytes)
  }

  #grow(bytes: number): void {
    this.#byteLength += bytes
    this.#account.add(bytes)
  }
}

function bytesOf(key: string): number {
  return ENTRY_BYTES + 2 * key.length
}
