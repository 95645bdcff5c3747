import type { ByteAccount } from '../../../../base/byte-account.ts'
import { pendingMemberBytes } from '../group-memory.ts'

/**
 * The member IDs that were issued with MEMBER_ID_REQUIRED but not yet used to join, each with its monotonic
 * expiry time.
 */
export class PendingMembers {
  readonly #deadlines = new Map<string, number>()
  readonly #memory: ByteAccount

  /**
   * Creates an empty set of member IDs that were issued but not yet used in JoinGroup.
   * @param memory The account that they are charged to.
   */
  constructor(memory: ByteAccount) {
    this.#memory = memory
  }

  get size(): number {
    return this.#deadlines.size
  }

  has(memberId: string): boolean {
    return this.#deadlines.has(memberId)
  }

  add(memberId: string, deadlineMs: number): void {
    if (!this.#deadlines.has(memberId)) this.#memory.add(pendingMemberBytes(memberId))
    this.#deadlines.set(memberId, deadlineMs)
  }

  delete(memberId: string): boolean {
    if (!this.#deadlines.delete(memberId)) return false
    this.#memory.add(-pendingMemberBytes(memberId))
    return true
  }

  clear(): void {
    for (const memberId of [...this.#deadlines.keys()]) this.delete(memberId)
  }

  /** Removes the member IDs whose deadline has passed. */
  expire(nowMs: number): void {
    for (const [memberId, deadlineMs] of [...this.#deadlines]) if (deadlineMs <= nowMs) this.delete(memberId)
  }

  /** The earliest expiry time of a pending member ID, or Infinity if there is none. */
  get earliestDeadlineMs(): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const deadlineMs of this.#deadlines.values()) earliestMs = Math.min(earliestMs, deadlineMs)
    return earliestMs
  }
}
