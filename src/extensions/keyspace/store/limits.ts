import { LimitError } from '../limit-error.ts'

const MIB = 1024 * 1024

/** The release level from which a string can exceed 1 MiB, and the log can hold an edit of a string. */
export const LARGE_VALUE_LEVEL = 2
export const KEY_BYTES_MAX = 4 * 1024
/** The elements of one collection. RENAME and checkpoints write a whole collection in one step. */
export const ELEMENTS_MAX = 100_000
/** A record's address has 26 bits for its slot. */
export const KEYS_MAX = 60_000_000

/** The limits that follow from `service.value.bytes.max`. Each leaves space for one value of that size. */
export function sizeLimitsOf(valueBytesMax: number, featureLevel: number) {
  const isRaised = featureLevel >= LARGE_VALUE_LEVEL
  const value = isRaised ? valueBytesMax : MIB
  return {
    /** A string, or an argument of a command. */
    value,
    command: value + MIB,
    /** All elements of a collection together, or the commands that MULTI queues. */
    collection: value + 3 * MIB,
    /** The log bytes of one command, transaction or script. The largest collection fits, so it can be renamed. */
    writes: value + 5 * MIB,
    /** The largest collection fits, with its scores. */
    reply: value + 7 * MIB,
    /** Ends the error for any of these limits. */
    advice: isRaised
      ? '; raise service.value.bytes.max'
      : "; run 'millrace cluster features --upgrade' to raise it",
  }
}

export type SizeLimits = ReturnType<typeof sizeLimitsOf>

/** Throws a LimitError if `amount` exceeds `max`. */
export function checkLimit(subject: string, amount: number, unit: string, max: number, advice = ''): void {
  if (amount > max)
    throw new LimitError(
      `ERR ${subject} would have ${amount} ${unit}, which exceeds the limit of ${max}${advice}`,
    )
}
