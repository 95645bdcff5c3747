import { ByteAccount, textBytes } from '../../../base/byte-account.ts'
import { type MemoryAccount, type MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { createRuleMeter, type LimitRule } from '../rules/limit-rule.ts'

/** Key memory that is reserved when a limit is created, so that every limit can track some keys. */
const PREPAID_BYTES = 2_048
/** Estimated object overhead of a limit without keys. */
const LIMIT_BYTES = 2_500
/**
 * The initial memory of a rate limit's key table, per value stored for a key. The table starts with eight
 * rows of doubles, even if the limit's memory quota is used up.
 */
const FIRST_ROWS_BYTES_PER_CELL = 64

/** A replay grows a table in steps of 25%, so the same keys can take more memory than in the table that wrote them. */
const REPLAY_FACTOR = 1.3

/** Estimates the memory use of a limit without keys. */
function limitBytes(rule: LimitRule, owner: Owner | undefined): number {
  const tableBytes = FIRST_ROWS_BYTES_PER_CELL * createRuleMeter(rule).width
  return LIMIT_BYTES + PREPAID_BYTES + tableBytes + 2 * textBytes(JSON.stringify([rule, owner]))
}

/**
 * Memory account for one rate limit's keys. It counts toward the quota of the limit's domain, which counts
 * toward the owner's quota. When the quota is exhausted, the limit evicts its own least used keys and never
 * those of another limit.
 */
export class LimitMemory extends ByteAccount {
  /**
   * While usage is restored from the log: the limit's memory use when that usage was written. About that much
   * fits regardless of the quota, which depends on the load order.
   */
  restoredBytes = 0
  /** Whether the keys are being copied to a new table, which temporarily needs more memory. */
  isConverting: () => boolean = () => false
  readonly #pool: MemoryPool
  readonly #domain: string
  readonly #name: string
  #share: MemoryAccount
  #definitionBytes = 0
  #owner: Owner | undefined
  #overridesBytes = 0

  constructor(pool: MemoryPool, domain: string, name: string) {
    super(Number.POSITIVE_INFINITY)
    this.#pool = pool
    this.#domain = domain
    this.#name = name
    this.#share = this.#limitAccount(undefined)
  }

  /** Returns an error message if this definition does not fit in the owner's memory quota, otherwise null. */
  rejection(rule: LimitRule, owner: Owner | undefined): string | null {
    const isSameUser = this.#share.user === (owner?.name ?? NO_USER)
    const bytes = limitBytes(rule, owner) - (isSameUser ? this.#definitionBytes : 0)
    const account = this.#domainAccount(owner)
    return (
      account.rejection(bytes) ??
      account.transferRejection(isSameUser ? 0 : this.usedBytes + this.#overridesBytes)
    )
  }

  /** Charges the memory of a rate limit's definition, tracked keys and overrides to `owner`. */
  chargeDefinition(rule: LimitRule, owner: Owner | undefined): void {
    const overridesBytes = this.#overridesBytes
    this.chargeOverrides(0)
    this.#share.clear()
    this.#owner = owner
    this.#definitionBytes = limitBytes(rule, owner)
    this.#share = this.#limitAccount(owner)
    this.#share.add(this.#definitionBytes + this.usedBytes)
    this.chargeOverrides(overridesBytes)
  }

  /** Returns an error message if the limit's overrides cannot grow by `bytes`, otherwise null. */
  overridesRejection(bytes: number): string | null {
    return this.#overridesAccount().rejection(bytes)
  }

  /** Sets the total memory of the limit's overrides. */
  chargeOverrides(bytes: number): void {
    if (bytes !== this.#overridesBytes) this.#overridesAccount().add(bytes - this.#overridesBytes)
    this.#overridesBytes = bytes
  }

  override fits(bytes: number): boolean {
    if (this.usedBytes + bytes <= Math.max(PREPAID_BYTES, REPLAY_FACTOR * this.restoredBytes)) return true
    // A conversion briefly holds two copies of the keys, which can exceed the share of one limit.
    if (this.isConverting()) return this.#pool.of(this.#share.user).canGrow(bytes)
    return this.#share.rejection(bytes) === null
  }

  /** Like `fits`, but may use the reserve, so that a limit that is full of keys can still block one. */
  canGrow(bytes: number): boolean {
    const grantedBytes = Math.max(PREPAID_BYTES, REPLAY_FACTOR * this.restoredBytes)
    return this.usedBytes + bytes <= grantedBytes || this.#share.canGrow(bytes)
  }

  override add(bytes: number): void {
    super.add(bytes)
    this.#share.add(bytes)
  }

  override clear(): void {
    super.clear()
    this.chargeOverrides(0)
    this.#share.clear()
  }

  #domainAccount(owner: Owner | undefined): MemoryAccount {
    return this.#pool.of(owner?.name).resource(`rate limit domain ${this.#domain}`)
  }

  /** Overrides have their own share, because the keys can fill that of the limit and never give it back. */
  #overridesAccount(): MemoryAccount {
    return this.#domainAccount(this.#owner).resource(`the overrides of rate limit ${this.#name}`)
  }

  #limitAccount(owner: Owner | undefined): MemoryAccount {
    return this.#domainAccount(owner).resource(`rate limit ${this.#name}`)
  }
}
