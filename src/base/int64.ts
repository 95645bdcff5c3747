/**
 * A signed 64-bit integer: a number if it is a safe integer, otherwise a decimal string. Both forms survive
 * JSON and other codecs unchanged.
 */
export type Int64 = number | string

const MIN = -(2n ** 63n)
const MAX = 2n ** 63n - 1n
const DECIMAL_PATTERN = /^[+-]?\d{1,19}$/

/**
 * Parses a decimal integer with an optional sign. Returns null if the text is malformed or outside the int64
 * range.
 */
export function parseInt64(text: string): Int64 | null {
  if (!DECIMAL_PATTERN.test(text)) return null
  const value = Number(text)
  // Adding 0 converts `-0` to 0.
  return Number.isSafeInteger(value) ? value + 0 : fromBigInt(BigInt(text))
}

/** Returns `a + b`, or null on int64 overflow. */
export function addInt64(a: Int64, b: Int64): Int64 | null {
  if (typeof a === 'number' && typeof b === 'number') {
    const sum = a + b
    if (Number.isSafeInteger(sum)) return sum
  }
  return fromBigInt(BigInt(a) + BigInt(b))
}

function fromBigInt(value: bigint): Int64 | null {
  if (value < MIN || value > MAX) return null
  const approximation = Number(value)
  return Number.isSafeInteger(approximation) ? approximation : String(value)
}
