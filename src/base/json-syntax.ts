import { isUtf8 } from 'node:buffer'
import { getOrCreate } from './collections.ts'
import { exactNumber, unquoteJson } from './exact-json.ts'
import type { JsonPath } from './json-path.ts'
import { runSteps, type Steps } from './time-slice.ts'

const QUOTE = 0x22
const BACKSLASH = 0x5c
const COMMA = 0x2c
const COLON = 0x3a
const OPENING_BRACE = 0x7b
const OPENING_BRACKET = 0x5b
/** In ASCII, a closing brace or bracket is two codes after the opening one. */
const CLOSER_OFFSET = 2
const PLUS = 0x2b
const MINUS = 0x2d
const DOT = 0x2e
const ZERO = 0x30
const NINE = 0x39
const LOWER_E = 0x65
const LOWER_U = 0x75
const LOWER_CASE_BIT = 0x20
const ESCAPES = new Set(Buffer.from('"\\/bfnrt'))
const HEX_DIGITS = new Set(Buffer.from('0123456789abcdefABCDEF'))
const LITERALS = new Map(['true', 'false', 'null'].map((word) => [word.charCodeAt(0), word]))
const INVALID = -1
/** The bytes that a scan handles between two pauses, which takes a few milliseconds at most. */
export const SCAN_STEP_BYTES = 256 * 1024

/**
 * The longest object key in JSON that the broker parses. V8 keeps all keys in one table, and hashes those of over
 * 16,383 characters by length alone. Each such key would slow down later ones, across requests.
 */
export const JSON_KEY_BYTES_MAX = 16_000

/** Returns whether `JSON.parse` could meet a key above `JSON_KEY_BYTES_MAX`. The JSON may be invalid. */
export function hasLongKey(bytes: Buffer): boolean {
  for (let at = 0; at < bytes.length - JSON_KEY_BYTES_MAX; at++) {
    if (bytes[at] !== QUOTE) continue
    const end = skipString(bytes, at)
    if (end === INVALID) return false
    if (end - at - 2 > JSON_KEY_BYTES_MAX && bytes[skipWhitespace(bytes, end)] === COLON) return true
    at = end - 1
  }
  return false
}

/**
 * Returns whether the bytes are one JSON text (RFC 8259) that nests at most `depthMax` deep. Unlike
 * `JSON.parse`, it builds no values, so its time is linear for any size and nesting depth.
 */
export function isJson(bytes: Buffer, depthMax = Number.POSITIVE_INFINITY): boolean {
  return scanDocument(bytes, depthMax)
}

/**
 * Returns the source text of the value at each path, which keeps numbers exact. An entry is undefined if the
 * value is missing, or `isJson` rejects the document. As in `JSON.parse`, the last duplicate key wins. Scans
 * the document at most twice, for any number and length of paths.
 */
export function extractRawJson(
  bytes: Buffer,
  paths: readonly JsonPath[],
  depthMax = Number.POSITIVE_INFINITY,
): (Buffer | undefined)[] {
  const ends = new Int32Array(bytes.length)
  if (!scanDocument(bytes, depthMax, ends)) return paths.map(() => undefined)
  const segments = new Set<string | number>()
  for (const path of paths) for (const segment of path) segments.add(segment)
  const visited = new Map<number, Children>()
  return paths.map((path) => {
    let start: number | undefined = skipWhitespace(bytes, 0)
    for (const segment of path) {
      if (bytes[start] !== (typeof segment === 'string' ? OPENING_BRACE : OPENING_BRACKET)) return undefined
      const { members, elements }: Children = getOrCreate(visited, start, () =>
        childrenOf(bytes, start!, ends, segments),
      )
      start = typeof segment === 'string' ? members.get(segment) : elements.at(segment)
      if (start === undefined) return undefined
    }
    return bytes.subarray(start, ends[start] || skipScalar(bytes, start))
  })
}

/** The start positions of an array's elements, or of those members of an object that a path may select. */
interface Children {
  readonly members: Map<string, number>
  readonly elements: number[]
}

function childrenOf(
  bytes: Buffer,
  start: number,
  ends: Int32Array,
  segments: Set<string | number>,
): Children {
  const children: Children = { members: new Map(), elements: [] }
  for (let at = skipWhitespace(bytes, start + 1); at < ends[start]! - 1; ) {
    if (bytes[start] === OPENING_BRACE) {
      const end = skipString(bytes, at)
      const name = unquoteJson(bytes.utf8Slice(at, end))
      at = skipSeparator(bytes, end)
      if (segments.has(name)) children.members.set(name, at)
    } else children.elements.push(at)
    at = skipSeparator(bytes, ends[at] || skipScalar(bytes, at))
  }
  return children
}

/** Skips one byte, such as a comma or colon, and the whitespace around it. */
function skipSeparator(bytes: Buffer, from: number): number {
  return skipWhitespace(bytes, skipWhitespace(bytes, from) + 1)
}

/** A valid JSON value as source text. Parsing it would round 64-bit integers and turn `1.0` into `1`. */
export interface RawJson {
  /** The UTF-8 text, as a view of the document that contains the value. */
  readonly bytes: Buffer
  /** How deeply arrays and objects are nested in the value. 0 for a scalar. */
  readonly depth: number
}

/** The limits on the parsed part of an envelope. They keep parsing within a few milliseconds. */
const ENVELOPE_DEPTH_MAX = 8
const ENVELOPE_VALUES_MAX = 16_000
const ENVELOPE_KEYS_MAX = 1_000
const ENVELOPE_BYTES_MAX = 1024 * 1024
/** Bounds the stack of a raw field's scan. Routes have lower limits, with clearer errors. */
const RAW_DEPTH_MAX = 1_000_000
const PLAIN_KEYS_MAX = 12
/** The stack of `scanValue`, which is reused unless a value is nested more deeply or its scan pauses. */
const OPENERS = new Int32Array(16)

/**
 * Parses a JSON document that carries opaque values, such as job payloads. The value of each object member
 * named in `rawFields` is only validated, and becomes a `RawJson` that retains `bytes`. The caller must
 * check that the bytes are UTF-8.
 * @throws SyntaxError if the JSON is invalid, or the rest of it is too complex or has the key `__proto__`
 * @throws RangeError if `exactNumber` rejects a number in the rest
 */
export function parseJsonEnvelope(bytes: Buffer, rawFields: readonly string[]): unknown {
  return runSteps(parseJsonEnvelopeInSteps(bytes, rawFields))
}

/** Like `parseJsonEnvelope`, but pauses after about every `SCAN_STEP_BYTES`. */
export function* parseJsonEnvelopeInSteps(bytes: Buffer, rawFields: readonly string[]): Steps<unknown> {
  let at = 0
  let rawBytes = 0
  let pauseAt = SCAN_STEP_BYTES
  let valueCount = 0
  const keys = new Set<string>()
  /** The first keys that are ASCII and have no escapes. The items of a batch reuse these strings. */
  const plainKeys: string[] = []

  function fail(reason = 'invalid JSON'): never {
    throw new SyntaxError(`${reason} at byte ${at}`)
  }
  function accept(byte: number): boolean {
    at = skipWhitespace(bytes, at)
    if (bytes[at] !== byte) return false
    at++
    return true
  }
  function* raw(): Steps<RawJson> {
    const start = skipWhitespace(bytes, at)
    const { end, depth } = (yield* scanValue(bytes, start, RAW_DEPTH_MAX)) ?? fail()
    at = end
    rawBytes += end - start
    if (at > pauseAt) {
      pauseAt = at + SCAN_STEP_BYTES
      yield
    }
    return { bytes: bytes.subarray(start, end), depth }
  }
  function scalar(field: string): unknown {
    const start = skipWhitespace(bytes, at)
    const end = skipScalar(bytes, start)
    if (end === INVALID) fail()
    if (end - rawBytes > ENVELOPE_BYTES_MAX)
      fail(`more than ${ENVELOPE_BYTES_MAX} bytes of other fields than ${rawFields.join(' and ')}`)
    at = end
    return parseScalar(bytes.utf8Slice(start, end), field)
  }
  function key(): string {
    const start = skipWhitespace(bytes, at)
    const known = plainKeys.find((name) => isQuoted(bytes, start, name))
    at = known === undefined ? start : start + known.length + 2
    if (known !== undefined) return known
    const name = scalar('')
    if (typeof name !== 'string') fail()
    if (at - start - 2 > JSON_KEY_BYTES_MAX) fail(`a key is longer than ${JSON_KEY_BYTES_MAX} bytes`)
    if (name === '__proto__') fail('forbidden key __proto__')
    if (keys.add(name).size > ENVELOPE_KEYS_MAX) fail(`more than ${ENVELOPE_KEYS_MAX} different keys`)
    if (plainKeys.length < PLAIN_KEYS_MAX && at - start === name.length + 2) plainKeys.push(name)
    return name
  }
  /** Moves to the next entry of an array or object. Returns false at its end. */
  function hasEntry(opener: number, isFirst: boolean): boolean {
    if (accept(opener + CLOSER_OFFSET)) return false
    if (!isFirst && !accept(COMMA)) fail()
    if (++valueCount > ENVELOPE_VALUES_MAX) fail(`more than ${ENVELOPE_VALUES_MAX} values`)
    return true
  }
  function* value(depth: number, field: string): Steps<unknown> {
    if (depth > ENVELOPE_DEPTH_MAX) fail(`more than ${ENVELOPE_DEPTH_MAX} levels of nesting`)
    if (accept(OPENING_BRACKET)) {
      const array: unknown[] = []
      while (hasEntry(OPENING_BRACKET, array.length === 0)) array.push(yield* value(depth + 1, field))
      return array
    }
    if (!accept(OPENING_BRACE)) return scalar(field)
    const object: Record<string, unknown> = {}
    for (let isFirst = true; hasEntry(OPENING_BRACE, isFirst); isFirst = false) {
      const name = key()
      if (!accept(COLON)) fail()
      object[name] = yield* rawFields.includes(name) ? raw() : value(depth + 1, name)
    }
    return object
  }

  const root = yield* value(0, '')
  return skipWhitespace(bytes, at) === bytes.length ? root : fail()
}

/** Like `JSON.parse` for a valid scalar, but faster. */
function parseScalar(text: string, field: string): unknown {
  if (text.charCodeAt(0) === QUOTE) return unquoteJson(text)
  return text.charCodeAt(0) <= NINE ? exactNumber(text, field) : JSON.parse(text)
}

/** Returns whether the bytes at `start` are an ASCII text in quotes. */
function isQuoted(bytes: Buffer, start: number, text: string): boolean {
  if (bytes[start] !== QUOTE || bytes[start + text.length + 1] !== QUOTE) return false
  for (let index = 0; index < text.length; index++)
    if (bytes[start + 1 + index] !== text.charCodeAt(index)) return false
  return true
}

function scanDocument(bytes: Buffer, depthMax: number, ends?: Int32Array): boolean {
  const value = runSteps(scanValue(bytes, 0, depthMax, ends))
  return value !== null && skipWhitespace(bytes, value.end) === bytes.length && isUtf8(bytes)
}

/**
 * Returns the end and nesting depth of the JSON value that starts at `from`, or null if it is invalid or too deep.
 * Stores the end of each array and object in `ends`, at the position of its opening bracket.
 */
function* scanValue(bytes: Buffer, from: number, depthMax: number, ends?: Int32Array): Steps<Scan | null> {
  const scan: Scan = { end: from, depth: 0, openers: OPENERS, openCount: 0, next: 'value', isInString: false }
  while (scanStep(bytes, scan, ends) && scan.depth <= depthMax) {
    if (scan.next === 'end') return scan
    if (scan.openers === OPENERS) scan.openers = doubled(OPENERS)
    yield
  }
  return null
}

/** The progress of `scanValue`. */
interface Scan {
  end: number
  depth: number
  /** The positions of the open arrays and objects. */
  openers: Int32Array
  openCount: number
  next: 'value' | 'key' | 'end'
  /** Whether the next value or key is a string that has begun. */
  isInString: boolean
}

/** Continues a scan for about `SCAN_STEP_BYTES`. Returns false if the JSON is invalid. */
function scanStep(bytes: Buffer, scan: Scan, ends?: Int32Array): boolean {
  const pauseAt = scan.end + SCAN_STEP_BYTES
  while (scan.end < pauseAt && scan.next !== 'end') {
    let at = scan.isInString ? scan.end : skipWhitespace(bytes, scan.end)
    const first = bytes[at]
    if (scan.isInString || first === QUOTE) {
      at = skipCharacters(bytes, scan.isInString ? at : at + 1, pauseAt)
      if (at === INVALID) return false
      scan.isInString = bytes[at] !== QUOTE
      scan.end = scan.isInString ? at : skipAfterToken(bytes, at + 1, scan, ends)
    } else if (scan.next === 'key') return false
    else if (first === OPENING_BRACE || first === OPENING_BRACKET) scan.end = enter(bytes, at, scan, ends)
    else scan.end = skipAfterToken(bytes, skipScalar(bytes, at), scan, ends)
    if (scan.end === INVALID) return false
  }
  return true
}

/** Opens the array or object at `from`. Returns the position of the next token, or `INVALID`. */
function enter(bytes: Buffer, from: number, scan: Scan, ends?: Int32Array): number {
  if (scan.openCount === scan.openers.length) scan.openers = doubled(scan.openers)
  scan.openers[scan.openCount++] = from
  scan.depth = Math.max(scan.depth, scan.openCount)
  const at = skipWhitespace(bytes, from + 1)
  if (bytes[at] === bytes[from]! + CLOSER_OFFSET) return skipAfterToken(bytes, at, scan, ends)
  if (bytes[from] === OPENING_BRACE) scan.next = 'key'
  return at
}

/** Skips the colon after a key, or the closing brackets and the comma after a value. Returns the next position, or `INVALID`. */
function skipAfterToken(bytes: Buffer, from: number, scan: Scan, ends?: Int32Array): number {
  if (from === INVALID) return INVALID
  for (let at = from; ; at++, scan.openCount--) {
    if (scan.openCount === 0) {
      scan.next = 'end'
      return at
    }
    at = skipWhitespace(bytes, at)
    const isKey = scan.next === 'key'
    const start = scan.openers[scan.openCount - 1]!
    if (isKey || bytes[at] !== bytes[start]! + CLOSER_OFFSET) {
      scan.next = !isKey && bytes[start] === OPENING_BRACE ? 'key' : 'value'
      return bytes[at] === (isKey ? COLON : COMMA) ? at + 1 : INVALID
    }
    if (ends !== undefined) ends[start] = at + 1
  }
}

function doubled(stack: Int32Array) {
  const larger = new Int32Array(2 * stack.length)
  larger.set(stack)
  return larger
}

function skipScalar(bytes: Buffer, from: number): number {
  if (bytes[from] === QUOTE) return skipString(bytes, from)
  if (bytes[from]! <= NINE) return skipNumber(bytes, from)
  const literal = LITERALS.get(bytes[from]!)
  if (literal === undefined) return INVALID
  for (let index = 1; index < literal.length; index++)
    if (bytes[from + index] !== literal.charCodeAt(index)) return INVALID
  return from + literal.length
}

function skipString(bytes: Buffer, from: number): number {
  const at = skipCharacters(bytes, from + 1, bytes.length)
  return at === INVALID ? INVALID : at + 1
}

/** Returns the position of a string's closing quote, or of its first character from `pauseAt` on, or `INVALID`. */
function skipCharacters(bytes: Buffer, from: number, pauseAt: number): number {
  for (let at = from; at < bytes.length; at++) {
    const byte = bytes[at]!
    if (byte === QUOTE || at >= pauseAt) return at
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

/** Returns whether a byte is JSON whitespace. */
export function isJsonWhitespace(byte: number): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09
}
