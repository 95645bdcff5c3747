/** A valid lock name. Colons are allowed because Redis clients use them as separators, as in `orders:42`. */
export const LOCK_NAME = /^[A-Za-z0-9_-][A-Za-z0-9._:-]{0,199}$/

/** The distributed lock that guards a write, and the sender's fencing token for that lock. */
export interface Fence {
  readonly lock: string
  readonly token: number
}

/**
 * The valid fencing tokens of a lock: from the lowest that a current or future holder can have to the highest
 * issued.
 */
export interface LockTokenRange {
  readonly oldest: number
  readonly newest: number
}

/**
 * Looks up the range of valid fencing tokens of a lock. Resolves to null if the range is temporarily
 * unavailable.
 */
export type LockTokenLookup = (lock: string) => Promise<LockTokenRange | null>
