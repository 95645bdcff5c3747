import { ByteAccount, textBytes } from '../../base/byte-account.ts'
import type { Owner } from '../../base/owner.ts'
import { type MemoryAccount, type MemoryPool, NO_USER } from '../../machine/system/memory-account.ts'
import { meterOfRule, type Rule } from './rule.ts'

/** Memory for keys that is paid for when a limit is created, so that every limit can track some keys. */
const PREPAID_BYTES = 2_048
/** The objects of a limit without keys. */
const LIMIT_BYTES = 2_500
/** A key table starts with eight rows of doubles, even if the limit's share is used up. */
const FIRST_ROWS_BYTES_PER_CELL = 64
/** A key table has one pointer for each 8,192 keys that it may hold, and so has the table of blocked keys. */
const KEYS_PER_BYTE = 512

/** The memory of a limit without keys. */
function limitBytes(rule: Rule, owner: Owner | undefined): number {
  const tableBytes =
    FIRST_ROWS_BYTES_PER_CELL * meterOfRule(rule).width + Math.ceil((rule.keys ?? 0) / KEYS_PER_BYTE)
  return LIMIT_BYTES + PREPAID_BYTES + tableBytes + 2 * textBytes(JSON.stringify([rule, owner]))
}

/**
 * The memory of one limit's keys. It is part of the share of the limit's domain, which is part of the share of the limit's owner. When it is
 * used up, the limit evicts its own coldest keys and never those of another limit.
 */
export class LimitMemory extends ByteAccount {
  /** Set while logged usage is restored: the size that the limit had then. It replaces the share, which depends on the order of loading. */
  restoredBytes: number | undefined
  /** Whether the keys are being copied to a new table, which needs more memory for a moment. */
  isConverting: () => boolean = () => false
  readonly #pool: MemoryPool
  readonly #domain: string
  readonly #name: string
  #share: MemoryAccount
  #definitionBytes = 0

  constructor(pool: MemoryPool, domain: string, name: string) {
    super(Number.POSITIVE_INFINITY)
    this.#pool = pool
    this.#domain = domain
    this.#name = name
    this.#share = this.#shareOf(undefined)
  }

  /** Returns null if the limit can be saved with this definition, otherwise the error text. */
  rejection(rule: Rule, owner: Owner | undefined): string | null {
    const isSameUser = this.#share.user === (owner?.name ?? NO_USER)
    const bytes = limitBytes(rule, owner) - (isSameUser ? this.#definitionBytes : 0)
    return this.#domainOf(owner).rejection(bytes)
  }

  /** Charges the definition and the keys to `owner`. */
  define(rule: Rule, owner: Owner | undefined): void {
    this.#share.clear()
    this.#definitionBytes = limitBytes(rule, owner)
    this.#share = this.#shareOf(owner)
    this.#share.add(this.#definitionBytes + this.usedBytes)
  }

  override fits(bytes: number): boolean {
    const totalBytes = this.usedBytes + bytes
    if (totalBytes <= PREPAID_BYTES) return true
    if (this.restoredBytes !== undefined) return totalBytes <= this.restoredBytes
    return this.isConverting() ? this.#share.canGrow(bytes) : this.#share.rejection(bytes) === null
  }

  override add(bytes: number): void {
    super.add(bytes)
    this.#share.add(bytes)
  }

  override clear(): void {
    super.clear()
    this.#share.clear()
  }

  #domainOf(owner: Owner | undefined): MemoryAccount {
    return this.#pool.of(owner?.name).resource(`rate limit domain ${this.#domain}`)
  }

  #shareOf(owner: Owner | undefined): MemoryAccount {
    return this.#domainOf(owner).resource(`rate limit ${this.#name}`)
  }
}
