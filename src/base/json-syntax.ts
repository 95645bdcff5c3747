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
/** The longest string that `shortStrings` holds. */
const SHORT_STRING_BYTES_MAX = 16
const SHORT_STRING_COUNT = 256
/** Recent ASCII strings by a hash of their bytes. Keys and enumerated values repeat, and decoding a string is slow. */
const shortStrings: string[] = Array.from({ length: SHORT_STRING_COUNT }, () => '')
/** A double holds any integer with this many digits. */
const EXACT_DIGITS_MAX = 15
/** The stack of a `Scan`, which is reused unless a value is nested more deeply or its scan pauses. */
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
  const parser = new EnvelopeParser(bytes, rawFields)
  while (!parser.step()) yield
  return parser.root
}

/** An array or object that has begun. */
interface OpenContainer {
  readonly value: unknown[] | Record<string, unknown>
  readonly parent: OpenContainer | null
  readonly depth: number
  /** The key of the current member. An array has that of its own member, for errors. */
  field: string
}

/** The state of `parseJsonEnvelopeInSteps`. It has its own stack, because a generator for each value is slow. */
class EnvelopeParser {
  root: unknown
  readonly #bytes: Buffer
  readonly #rawFields: readonly string[]
  readonly #keys = new Set<string>()
  #open: OpenContainer | null = null
  /** The scan of the raw field that starts at `#at`. */
  #raw: Scan | null = null
  #at = 0
  #rawBytes = 0
  #valueCount = 0

  constructor(bytes: Buffer, rawFields: readonly string[]) {
    this.#bytes = bytes
    this.#rawFields = rawFields
  }

  /** Continues for about `SCAN_STEP_BYTES`, and returns whether `root` is complete. */
  step(): boolean {
    const pauseAt = this.#at + SCAN_STEP_BYTES
    while (this.#at < pauseAt) {
      let isFirst = false
      if (this.#raw === null) isFirst = this.#value()
      else if (!this.#continueRaw(this.#raw)) return false
      if (!this.#nextEntry(isFirst))
        return skipWhitespace(this.#bytes, this.#at) === this.#bytes.length || this.#fail()
    }
    return false
  }

  /** Reads a scalar, or else opens an array or object and returns true. */
  #value(): boolean {
    const parent = this.#open
    const depth = parent === null ? 0 : parent.depth + 1
    if (depth > ENVELOPE_DEPTH_MAX) this.#fail(`more than ${ENVELOPE_DEPTH_MAX} levels of nesting`)
    const field = parent === null ? '' : parent.field
    const value = this.#accept(OPENING_BRACE) ? {} : this.#accept(OPENING_BRACKET) ? [] : null
    this.#store(value ?? this.#scalar(field))
    if (value !== null) this.#open = { value, parent, depth, field }
    return value !== null
  }

  /** Returns false if the scan has paused. */
  #continueRaw(scan: Scan): boolean {
    if (!scanStep(this.#bytes, scan, RAW_DEPTH_MAX)) this.#fail()
    if (scan.next !== 'end') return false
    const start = skipWhitespace(this.#bytes, this.#at)
    this.#store({ bytes: this.#bytes.subarray(start, scan.end), depth: scan.depth } satisfies RawJson)
    this.#rawBytes += scan.end - start
    this.#at = scan.end
    this.#raw = null
    return true
  }

  #store(value: unknown): void {
    const open = this.#open
    if (open === null) this.root = value
    else if (Array.isArray(open.value)) open.value.push(value)
    else open.value[open.field] = value
  }

  /** Closes the arrays and objects that end here, and moves to the next value. Returns false if there is none. */
  #nextEntry(isFirst: boolean): boolean {
    for (let open = this.#open; open !== null; open = this.#open = open.parent, isFirst = false) {
      const isArray = Array.isArray(open.value)
      if (this.#accept((isArray ? OPENING_BRACKET : OPENING_BRACE) + CLOSER_OFFSET)) continue
      if (!isFirst && !this.#accept(COMMA)) this.#fail()
      if (++this.#valueCount > ENVELOPE_VALUES_MAX) this.#fail(`more than ${ENVELOPE_VALUES_MAX} values`)
      if (isArray) return true
      open.field = this.#key()
      if (!this.#accept(COLON)) this.#fail()
      if (this.#rawFields.includes(open.field)) this.#raw = startScan(this.#at)
      return true
    }
    return false
  }

  #key(): string {
    const start = skipWhitespace(this.#bytes, this.#at)
    const name = this.#scalar('')
    if (typeof name !== 'string') this.#fail()
    if (this.#at - start - 2 > JSON_KEY_BYTES_MAX)
      this.#fail(`a key is longer than ${JSON_KEY_BYTES_MAX} bytes`)
    if (name === '__proto__') this.#fail('forbidden key __proto__')
    if (this.#keys.add(name).size > ENVELOPE_KEYS_MAX)
      this.#fail(`more than ${ENVELOPE_KEYS_MAX} different keys`)
    return name
  }

  #scalar(field: string): unknown {
    const start = skipWhitespace(this.#bytes, this.#at)
    const end = skipScalar(this.#bytes, start)
    if (end === INVALID) this.#fail()
    if (end - this.#rawBytes > ENVELOPE_BYTES_MAX)
      this.#fail(
        `more than ${ENVELOPE_BYTES_MAX} bytes of other fields than ${this.#rawFields.join(' and ')}`,
      )
    this.#at = end
    const first = this.#bytes[start]!
    if (first === QUOTE) return parseString(this.#bytes, start, end)
    return first <= NINE ? parseNumber(this.#bytes, start, end, field) : JSON.parse(LITERALS.get(first)!)
  }

  #accept(byte: number): boolean {
    this.#at = skipWhitespace(this.#bytes, this.#at)
    if (this.#bytes[this.#at] !== byte) return false
    this.#at++
    return true
  }

  #fail(reason = 'invalid JSON'): never {
    throw new SyntaxError(`${reason} at byte ${this.#at}`)
  }
}

/** Decodes the valid string whose quotes are at `start` and before `end`. */
function parseString(bytes: Buffer, start: number, end: number): string {
  const length = end - start - 2
  if (length > SHORT_STRING_BYTES_MAX) return unquoteJson(bytes.utf8Slice(start, end))
  let slot = 0
  for (let at = start + 1; at < end - 1; at++) slot = (slot * 31 + bytes[at]!) & (SHORT_STRING_COUNT - 1)
  const known = shortStrings[slot]!
  let sameCount = 0
  while (sameCount < known.length && known.charCodeAt(sameCount) === bytes[start + 1 + sameCount]) sameCount++
  if (sameCount === length && known.length === length) return known
  const text = unquoteJson(bytes.utf8Slice(start, end))
  if (text.length === length) shortStrings[slot] = text
  return text
}

/** Decodes a valid number. */
function parseNumber(bytes: Buffer, start: number, end: number, field: string): number {
  if (end - start > EXACT_DIGITS_MAX || skipDigits(bytes, start) !== end)
    return exactNumber(bytes.utf8Slice(start, end), field)
  let value = 0
  for (let at = start; at < end; at++) value = 10 * value + (bytes[at]! - ZERO)
  return value
}

/** Stores the end of each array and object in `ends`, at the position of its opening bracket. */
function scanDocument(bytes: Buffer, depthMax: number, ends?: Int32Array): boolean {
  const scan = startScan(0)
  while (scan.next !== 'end') if (!scanStep(bytes, scan, depthMax, ends)) return false
  return skipWhitespace(bytes, scan.end) === bytes.length && isUtf8(bytes)
}

function startScan(from: number): Scan {
  return { end: from, depth: 0, openers: OPENERS, openCount: 0, next: 'value', isInString: false }
}

/** The progress of the search for the end and the nesting depth of one JSON value. */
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

/** Continues a scan for about `SCAN_STEP_BYTES`. Returns false if the JSON is invalid or too deep. */
function scanStep(bytes: Buffer, scan: Scan, depthMax: number, ends?: Int32Array): boolean {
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
  if (scan.next !== 'end' && scan.openers === OPENERS) scan.openers = doubled(OPENERS)
  return scan.depth <= depthMax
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
  const end = Math.min(pauseAt, bytes.length)
  let at = from
  for (; at < end; at++) {
    const byte = bytes[at]!
    if (byte > BACKSLASH) continue
    if (byte === QUOTE) return at
    if (byte < 0x20) return INVALID
    if (byte !== BACKSLASH || ESCAPES.has(bytes[++at]!)) continue
    if (bytes[at] !== LOWER_U) return INVALID
    for (let digit = 0; digit < 4; digit++) if (!HEX_DIGITS.has(bytes[++at]!)) return INVALID
  }
  return at < bytes.length ? at : INVALID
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
