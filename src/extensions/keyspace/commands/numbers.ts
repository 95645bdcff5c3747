import type { ByteString } from '../../../endpoint/resp-reply.ts'

/** A signed 64-bit integer. It is a bigint only outside the safe range of a number. */
export type Integer = number | bigint

export const INT64_MAX = 2n ** 63n - 1n
export const INT64_MIN = -(2n ** 63n)
const EXACT_DIGITS_MAX = 15
const INTEGER_LENGTH_MAX = 20
const FLOAT_LENGTH_MAX = 5119
const DECIMAL = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i
const HEXADECIMAL = /^([+-]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i

/** Parses the canonical decimal form only: no plus sign, white space or leading zeros. */
export function parseInteger(text: ByteString): Integer | undefined {
  if (text.length > INTEGER_LENGTH_MAX) return undefined
  const small = parseDigits(text)
  if (small !== undefined) return small
  if (!/^(?:0|-?[1-9]\d{0,18})$/.test(text)) return undefined
  const value = Number(text)
  return Number.isSafeInteger(value) ? value : narrow(BigInt(text))
}

/** The fast path for a canonical integer that has no sign and is certain to be exact. */
function parseDigits(text: ByteString): number | undefined {
  let value = 0
  for (let index = 0; index < text.length; index++) {
    const digit = text.charCodeAt(index) - 0x30
    if (digit < 0 || digit > 9 || index === EXACT_DIGITS_MAX || (index > 0 && value === 0)) return undefined
    value = 10 * value + digit
  }
  return text === '' ? undefined : value
}

/** Returns undefined if the sum does not fit in 64 bits. */
export function addIntegers(a: Integer, b: Integer): Integer | undefined {
  if (typeof a === 'number' && typeof b === 'number' && Number.isSafeInteger(a + b)) return a + b
  return narrow(BigInt(a) + BigInt(b))
}

function narrow(value: bigint): Integer | undefined {
  if (value < INT64_MIN || value > INT64_MAX) return undefined
  return Number.isSafeInteger(Number(value)) ? Number(value) : value
}

/** A finite floating-point literal of C, with the value `sign * digits * base ** exponent`. */
interface FloatLiteral {
  readonly sign: 1 | -1
  /** An integer literal of JavaScript. */
  readonly digits: string
  readonly base: 2 | 10
  readonly exponent: number
}

/** Splits a decimal or hexadecimal literal. Returns undefined for any other text, including `inf`. */
export function parseFloatLiteral(text: ByteString): FloatLiteral | undefined {
  if (text.length > FLOAT_LENGTH_MAX) return undefined
  const decimal = DECIMAL.exec(text)
  const match = decimal ?? HEXADECIMAL.exec(text)
  if (match === null) return undefined
  const [, prefix, whole, fraction = '', exponent = '0'] = match
  const sign = prefix === '-' ? -1 : 1
  return decimal === null
    ? { sign, digits: `0x${whole}${fraction}`, base: 2, exponent: Number(exponent) - 4 * fraction.length }
    : { sign, digits: `${whole}${fraction}`, base: 10, exponent: Number(exponent) - fraction.length }
}

export function isInfinityLiteral(text: ByteString): boolean {
  return /^[+-]?inf(?:inity)?$/i.test(text)
}

/** Parses the forms of C's `strtod`, except NaN. `outOfRange` applies to a value that rounds to zero or infinity. */
export function parseDouble(text: ByteString, outOfRange: 'reject' | 'round'): number | undefined {
  const integer = parseDigits(text)
  if (integer !== undefined) return integer
  if (isInfinityLiteral(text)) return text[0] === '-' ? -Infinity : Infinity
  const literal = parseFloatLiteral(text)
  if (literal === undefined) return undefined
  const significand = literal.sign * Number(literal.digits)
  if (significand === 0) return significand
  const value = literal.base === 10 ? Number(text) : significand * 2 ** literal.exponent
  if (value !== 0 && Number.isFinite(value)) return value
  return outOfRange === 'reject' || Number.isNaN(value) ? undefined : value
}

/** Formats a number as C's `%.17g` does. */
export function formatDouble(value: number): ByteString {
  if (value < 0 || Object.is(value, -0)) return `-${formatDouble(-value)}`
  if (Number.isSafeInteger(value)) return String(value)
  if (!Number.isFinite(value)) return Number.isNaN(value) ? 'nan' : 'inf'
  const text = value.toExponential(16)
  const exponent = Number(text.slice(19))
  // JavaScript rounds a tie up, and C rounds it to even. A fraction has as many decimal as binary places, and
  // ends in 5. So a tie is a value whose last binary place is the 18th digit.
  const isTie = (value * 2 ** (17 - exponent)) % 2 === 1
  const digits = `${text[0]}${text.slice(2, 17)}${isTie ? Number(text[17]) & ~1 : text[17]}`
  if (exponent < -4 || exponent >= 17)
    return `${withDecimalPoint(digits, 16)}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`
  return withDecimalPoint(digits, 16 - exponent)
}

/** Makes the last `places` digits the fraction, and removes its trailing zeros. */
export function withDecimalPoint(digits: string, places: number): ByteString {
  const padded = digits.padStart(places + 1, '0')
  const whole = padded.slice(0, padded.length - places)
  const fraction = padded.slice(whole.length).replace(/0+$/, '')
  return fraction === '' ? whole : `${whole}.${fraction}`
}
