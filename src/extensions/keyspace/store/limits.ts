import { LimitError } from '../limit-error.ts'

/** The release level from which a string can exceed 1 MiB, and the log can hold an edit of a string. */
export const LARGE_VALUE_LEVEL = 2
export const KEY_BYTES_MAX = 4 * 1024
export const STRING_BYTES_MAX = 1024 * 1024
/** The size of all elements of a collection together. */
export const COLLECTION_BYTES_MAX = 4 * 1024 * 1024
/** The elements of one collection. RENAME and checkpoints write a whole collection in one step. */
export const ELEMENTS_MAX = 100_000
/** The log bytes of one command, transaction or script. The largest collection fits, so it can be renamed. */
export const TRANSACTION_BYTES_MAX = 6 * 1024 * 1024
/** A record's address has 26 bits for its slot. */
export const KEYS_MAX = 60_000_000

/** Throws a LimitError if `amount` exceeds `max`. */
export function checkLimit(subject: string, amount: number, unit: string, max: number): void {
  if (amount > max)
    throw new LimitError(`ERR ${subject} would have ${amount} ${unit}, which exceeds the limit of ${max}`)
}
