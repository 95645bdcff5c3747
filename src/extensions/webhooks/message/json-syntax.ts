import { isUtf8 } from 'node:buffer'
import { isJsonWhitespace } from './headers.ts'

const [QUOTE, BACKSLASH, COMMA, COLON] = [0x22, 0x5c, 0x2c, 0x3a]
const [OPENING_BRACE, OPENING_BRACKET] = [0x7b, 0x5b]
/** In ASCII, a closing brace or bracket is two codes after the opening one. */
const CLOSER_OFFSET = 2
const [PLUS, MINUS, DOT, ZERO, NINE, LOWER_E, LOWER_U] = [0x2b, 0x2d, 0x2e, 0x30, 0x39, 0x65, 0x75]
const LOWER_CASE_BIT = 0x20
const ESCAPES = new Set(Buffer.from('"\\/bfnrt'))
const HEX_DIGITS = new Set(Buffer.from('0123456789abcdefABCDEF'))
const LITERALS = new Map(['true', 'false', 'null'].map((word) => [word.charCodeAt(0), word]))
const INVALID = -1

/**
 * Returns whether the bytes are one JSON text (RFC 8259). Unlike `JSON.parse`, it builds no values, so its
 * time is linear for any size and nesting depth.
 */
export function isJson(bytes: Buffer): boolean {
  const closers: number[] = []
  for (let at = 0; at !== INVALID; ) {
    at = skipWhitespace(bytes, at)
    const first = bytes[at]
    if (first === OPENING_BRACE || first === OPENING_BRACKET) {
      closers.push(first + CLOSER_OFFSET)
      at = skipWhitespace(bytes, at + 1)
      if (bytes[at] !== first + CLOSER_OFFSET) {
        if (first === OPENING_BRACE) at = skipName(bytes, at)
        continue
      }
    } else at = skipScalar(bytes, at)
    if (at === INVALID) return false
    at = skipWhitespace(bytes, at)
    while (closers.length > 0 && bytes[at] === closers.at(-1)) {
      closers.pop()
      at = skipWhitespace(bytes, at + 1)
    }
    if (closers.length === 0) return at === bytes.length && isUtf8(bytes)
    if (bytes[at++] !== COMMA) return false
    if (closers.at(-1) === OPENING_BRACE + CLOSER_OFFSET) at = skipName(bytes, skipWhitespace(bytes, at))
  }
  return false
}

/** Skips a JSON object key and its colon. Returns the position after the colon, or `INVALID`. */
function skipName(bytes: Buffer, from: number): number {
  const end = bytes[from] === QUOTE ? skipString(bytes, from) : INVALID
  if (end === INVALID) return INVALID
  const at = skipWhitespace(bytes, end)
  return bytes[at] === COLON ? at + 1 : INVALID
}

function skipScalar(bytes: Buffer, from: number): number {
  if (bytes[from] === QUOTE) return skipString(bytes, from)
  const literal = LITERALS.get(bytes[from]!)
  if (literal === undefined) return skipNumber(bytes, from)
  for (let index = 1; index < literal.length; index++)
    if (bytes[from + index] !== literal.charCodeAt(index)) return INVALID
  return from + literal.length
}

function skipString(bytes: Buffer, from: number): number {
  for (let at = from + 1; at < bytes.length; at++) {
    const byte = bytes[at]!
    if (byte === QUOTE) return at + 1
    if (byte < 0x20) return INVALID
    if (byte !== BACKSLASH || ESCAPES.has(bytes[++at]!)) continue
    if (bytes[at] !== LOWER_U) return INVALID
    for (let digit = 0; digit < 4; digit++) if (!HEX_DIGITS.has(bytes[++at]!)) return INVALID
  }
  return INVALID
}

function skipNumber(bytes: Buffer, from: number): number {
  let at = bytes[from] === MINUS ? from + 1 : from
  at = bytes[at] === ZERO ? at + 1 : skipDigits(bytes, at)
  if (at !== INVALID && bytes[at] === DOT) at = skipDigits(bytes, at + 1)
  if (at === INVALID || (bytes[at]! | LOWER_CASE_BIT) !== LOWER_E) return at
  return skipDigits(bytes, bytes[at + 1] === PLUS || bytes[at + 1] === MINUS ? at + 2 : at + 1)
}

function skipDigits(bytes: Buffer, from: number): number {
  let at = from
  while (at < bytes.length && bytes[at]! >= ZERO && bytes[at]! <= NINE) at++
  return at === from ? INVALID : at
}

function skipWhitespace(bytes: Buffer, from: number): number {
  let at = from
  while (at < bytes.length && isJsonWhitespace(bytes[at]!)) at++
  return at
}
