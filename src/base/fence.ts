/** A valid lock name. Colons are allowed because Redis clients use them as separators, as in `orders:42`. */
export const LOCK_NAME = /^[A-Za-z0-9][A-Za-z0-9._:-]{0,199}$/

/** The lock under which a request changes something, and the token that its sender has of it. */
export interface Fence {
  readonly lock: string
  readonly token: number
}

/** The tokens of a lock that count, from the smallest one by which it may be held, now or later, to the largest that was given. */
export interface LockTokens {
  readonly oldest: number
  readonly newest: number
}

/** Tells the tokens of a lock that count; null: nobody can say at the moment. */
export type TokensOf = (lock: string) => Promise<LockTokens | null>
