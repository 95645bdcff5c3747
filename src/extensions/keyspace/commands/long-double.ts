import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { type CommandContext, CommandError } from './command.ts'
import { isInfinityLiteral, parseFloatLiteral, withDecimalPoint } from './numbers.ts'

/**
 * An x87 extended-precision number, as an exact fraction. Redis on x86-64 computes INCRBYFLOAT in this format,
 * so 0.1 plus 0.2 is 0.3. A double would give 0.30000000000000004.
 */
type LongDouble = Fraction | 'infinite'
type Fraction = readonly [numerator: bigint, denominator: bigint]

const SIGNIFICAND_BITS = 64
const EXPONENT_END = 16384
const SUBNORMAL_EXPONENT_MIN = -16445
const DECIMAL_PLACES = 17

/** Throws `error` as a `CommandError` if the text is not a number in the range of the format. */
export function parseLongDouble(text: ByteString, error: ByteString, context: CommandContext): LongDouble {
  if (isInfinityLiteral(text)) return 'infinite'
  context.spend(text.length / 128)
  const literal = parseFloatLiteral(text)
  if (literal === undefined) throw new CommandError(error)
  if (Number(literal.digits) === 0) return [0n, 1n]
  const places = Math.abs(literal.exponent)
  if (places * Math.log2(literal.base) > 4 * text.length - SUBNORMAL_EXPONENT_MIN)
    throw new CommandError(error)
  context.spend(4 + ((text.length + places) >> 3))
  const digits = BigInt(literal.sign) * BigInt(literal.digits)
  const scale = BigInt(literal.base) ** BigInt(places)
  const value = round(literal.exponent < 0 ? [digits, scale] : [digits * scale, 1n])
  if (value === 'infinite' || value[0] === 0n) throw new CommandError(error)
  return value
}

/** Returns the sum with at most 17 decimal places. Throws `CommandError` if it is not finite. */
export function formatSum(a: LongDouble, b: LongDouble): ByteString {
  const sum =
    a === 'infinite' || b === 'infinite' ? 'infinite' : round([a[0] * b[1] + b[0] * a[1], a[1] * b[1]])
  if (sum === 'infinite') throw new CommandError('ERR increment would produce NaN or Infinity')
  const digits = nearestInteger([sum[0] * 10n ** BigInt(DECIMAL_PLACES), sum[1]])
  return (digits < 0n ? '-' : '') + withDecimalPoint(String(magnitudeOf(digits)), DECIMAL_PLACES)
}

function round(value: Fraction): LongDouble {
  const estimate = bitLength(value[0]) - bitLength(value[1])
  const [numerator, denominator] = shift(value, -estimate)
  const wholeBits = magnitudeOf(numerator) >= denominator ? estimate + 1 : estimate
  const exponent = Math.max(wholeBits - SIGNIFICAND_BITS, SUBNORMAL_EXPONENT_MIN)
  const significand = nearestInteger(shift(value, -exponent))
  return bitLength(significand) + exponent > EXPONENT_END ? 'infinite' : shift([significand, 1n], exponent)
}

/** Multiplies by `2 ** bits`. */
function shift([numerator, denominator]: Fraction, bits: number): Fraction {
  return bits < 0 ? [numerator, denominator << BigInt(-bits)] : [numerator << BigInt(bits), denominator]
}

/** Rounds a tie to even. */
function nearestInteger([numerator, denominator]: Fraction): bigint {
  if (numerator < 0n) return -nearestInteger([-numerator, denominator])
  const quotient = numerator / denominator
  return 2n * (numerator % denominator) + (quotient & 1n) > denominator ? quotient + 1n : quotient
}

function bitLength(value: bigint): number {
  return magnitudeOf(value).toString(2).length
}

function magnitudeOf(value: bigint): bigint {
  return value < 0n ? -value : value
}
