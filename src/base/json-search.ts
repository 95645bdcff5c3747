import type { JsonPath } from './json-path.ts'
import { JSON_DEPTH_MAX } from './json-text.ts'
import type { Steps } from './time-slice.ts'

const STEP_LENGTH = 8 * 1024
const WHITESPACE = /[ \t\n\r]*/y
const NUMBER_OR_LITERAL = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[Ee][+-]?\d+)?|true|false|null/y
/** Matches characters inside a string. The number of escapes is limited, because they are slow to match. */
const STRING_PART = /(?:[ !#-[\]-\uffff]+|\\["\\/bfnrt]|\\u[\dA-Fa-f]{4}){1,1024}/y

/**
 * Returns the source text of the value at a path, or undefined if there is none or `text` is not JSON. Unlike
 * JSON.parse, it works in short steps and builds no objects.
 */
export function* findRawJson(text: string, path: JsonPath): Steps<string | undefined> {
  if (path.length === 0) return (yield* selectChild(text, null)) === null ? undefined : text.trim()
  let value = text
  for (const segment of path) {
    let found = yield* selectChild(value, segment)
    if (found !== null && typeof segment === 'number' && segment < 0)
      found = yield* selectChild(value, found.childCount + segment)
    if (!found?.child) return undefined
    value = found.child
  }
  return value
}

/**
 * Returns the text of one member or array element, which is empty if it is missing. As in JSON.parse, the last
 * duplicate key wins. Returns null if `text` is invalid (RFC 8259) or nested too deeply.
 */
function* selectChild(
  text: string,
  segment: string | number | null,
): Steps<{ child: string; childCount: number } | null> {
  const found = { child: '', childCount: 0 }
  const closers: string[] = []
  let expected: 'value' | 'key' | ':' | ',' = 'value'
  let name: string | undefined
  let childStart = 0
  let isEmpty = false
  let stepEnd = STEP_LENGTH
  for (let at = skipWhitespace(text, 0); at < text.length; at = skipWhitespace(text, at)) {
    if (at > stepEnd) {
      stepEnd = at + STEP_LENGTH
      yield
    }
    const start = at
    const token = text[at++]!
    const isClosing = token === closers.at(-1) && (expected === ',' || isEmpty)
    isEmpty = token === '{' || token === '['
    if (token === expected && closers.length > 0) {
      expected = token === ',' && closers.at(-1) === '}' ? 'key' : 'value'
      continue
    }
    if (token === '"') at = yield* endOfString(text, at)
    else if (!isClosing && !isEmpty) at = endOfMatch(NUMBER_OR_LITERAL, text, start)
    if (at < 0 || closers.length > JSON_DEPTH_MAX) return null
    if (expected === 'key' && token === '"') {
      if (closers.length === 1) name = unquoteJson(text.slice(start, at))
      expected = ':'
      continue
    }
    if (isClosing) closers.pop()
    else if (expected !== 'value') return null
    else if (closers.length === 1) childStart = start
    if (isEmpty) closers.push(token === '{' ? '}' : ']')
    else if (closers.length === 1) {
      if ((name ?? found.childCount) === segment) found.child = text.slice(childStart, at)
      found.childCount++
    }
    expected = token === '{' ? 'key' : token === '[' ? 'value' : ','
  }
  return expected === ',' && closers.length === 0 ? found : null
}

/** Decodes a valid JSON string. */
export function unquoteJson(quoted: string): string {
  return quoted.includes('\\') ? (JSON.parse(quoted) as string) : quoted.slice(1, -1)
}

/** Returns the index after the closing quote, or -1 if the string is invalid. */
function* endOfString(text: string, from: number): Steps<number> {
  let at = from
  while (text[at] !== '"') {
    if (at > from) yield
    at = endOfMatch(STRING_PART, text, at)
    if (at < 0) return at
  }
  return at + 1
}

function skipWhitespace(text: string, from: number): number {
  return text.charCodeAt(from) > 0x20 ? from : endOfMatch(WHITESPACE, text, from)
}

function endOfMatch(pattern: RegExp, text: string, from: number): number {
  pattern.lastIndex = from
  return pattern.test(text) ? pattern.lastIndex : -1
}
