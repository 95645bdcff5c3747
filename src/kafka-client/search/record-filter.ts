import { unescapeJson, unquoteJson } from '../../base/exact-json.ts'
import { invalidJsonPathMessage, type JsonPath, parseJsonPath } from '../../base/json-path.ts'
import { extractRecordJson } from '../../base/record-json.ts'
import { decodeKey, type KeyEncoding } from '../../model/formats/key-encoding.ts'
import type { ConsumedRecord } from '../record.ts'

/** Tests a record key, value or header value against a search pattern. Null never matches. */
export type BytesFilter = (bytes: Buffer | null) => boolean

export type RecordPredicate = (record: ConsumedRecord) => boolean

/** The conditions of a record search. A record must meet all that are set. */
export interface RecordConditions {
  /** The whole key, in `keyEncoding`. An empty key is not the same as no key. */
  readonly key?: string | undefined
  /** Default: utf8. */
  readonly keyEncoding?: KeyEncoding | undefined
  readonly keyContains?: string | undefined
  readonly value?: string | undefined
  /** A pattern for the key, the value or any header value. */
  readonly text?: string | undefined
  readonly header?: readonly (readonly [name: string, pattern: string])[]
  /** A JSON path that must exist in the value. */
  readonly path?: string | undefined
  /**
   * The string or JSON text that a record's value must have at the JSON path `path`. Comparing text keeps
   * 64-bit numbers exact.
   */
  readonly equals?: string | undefined
}

const BACKSLASH = 0x5c
/**
 * The longest search pattern that is passed to Buffer.includes. A longer one takes quadratic time on
 * repetitive data: 350 ms for 1 KiB in 1 MiB.
 */
const NATIVE_PATTERN_BYTES_MAX = 250

/** Returns a case-sensitive substring filter. */
export function containing(text: string): BytesFilter {
  const substring = Buffer.from(text)
  if (substring.length > NATIVE_PATTERN_BYTES_MAX) return containingLong(substring)
  return (bytes) => bytes?.includes(substring) === true
}

/**
 * Returns a substring filter for a long pattern. It searches in linear time (Knuth-Morris-Pratt), from the
 * first occurrence of the start of the pattern.
 */
function containingLong(pattern: Buffer): BytesFilter {
  const start = pattern.subarray(0, NATIVE_PATTERN_BYTES_MAX)
  const fallbacks = new Int32Array(pattern.length)
  const extend = (matched: number, byte: number): number => {
    let length = matched
    while (length > 0 && pattern[length] !== byte) length = fallbacks[length - 1]!
    return pattern[length] === byte ? length + 1 : 0
  }
  for (let at = 1; at < pattern.length; at++) fallbacks[at] = extend(fallbacks[at - 1]!, pattern[at]!)
  return (bytes) => {
    if (bytes === null) return false
    let matched = 0
    for (let at = bytes.indexOf(start); at >= 0 && at < bytes.length && matched < pattern.length; at++)
      matched = extend(matched, bytes[at]!)
    return matched === pattern.length
  }
}

/**
 * Compiles search conditions to a predicate. Returns null if there are none, or an error message if they are
 * invalid. `compilePattern` defines the syntax of patterns. Default: substrings.
 */
export function createRecordFilter(
  conditions: RecordConditions,
  compilePattern: (pattern: string, condition: string) => BytesFilter = containing,
): RecordPredicate | string | null {
  const compile = (pattern: string, condition: string) => orUnescaped(compilePattern(pattern, condition))
  const { keyEncoding = 'utf8', text, header = [], path, equals } = conditions
  const predicates: RecordPredicate[] = []
  if (conditions.key !== undefined) {
    const expected = decodeKey(conditions.key, keyEncoding)
    if (expected === null)
      return `the key '${conditions.key}' is not valid ${keyEncoding}: check its encoding`
    predicates.push(({ key }) => key?.equals(expected) === true)
  }
  for (const [field, pattern, condition] of [
    ['key', conditions.keyContains, 'key-contains'],
    ['value', conditions.value, 'value'],
  ] as const) {
    if (pattern === undefined) continue
    const matches = compile(pattern, condition)
    predicates.push((record) => matches(record[field]))
  }
  for (const [name, pattern] of header) {
    const matches = compile(pattern, 'header')
    predicates.push(({ headers }) => headers.some(({ key, value }) => key === name && matches(value)))
  }
  if (text !== undefined) {
    const matches = compile(text, 'text')
    predicates.push(
      ({ key, value, headers }) =>
        matches(key) || matches(value) || headers.some((entry) => matches(entry.value)),
    )
  }
  if (path !== undefined) {
    const segments = parseJsonPath(path)
    if (segments === null) return invalidJsonPathMessage(path)
    predicates.push(jsonPredicate(segments, equals))
  } else if (equals !== undefined)
    return `cannot compare with '${equals}': specify a JSON path, such as $.user.id`
  return predicates.length === 0 ? null : (record) => predicates.every((predicate) => predicate(record))
}

/** Extends a filter to text that JSON spells with escapes, such as `\u5c71` for `山`. */
function orUnescaped(matches: BytesFilter): BytesFilter {
  return (bytes) =>
    matches(bytes) ||
    (bytes?.includes(BACKSLASH) === true && matches(Buffer.from(unescapeJson(bytes.toString()))))
}

function jsonPredicate(path: JsonPath, equals: string | undefined): RecordPredicate {
  const mayMatch = containing(equals ?? path.findLast((segment) => typeof segment === 'string') ?? '')
  function matches(value: Buffer): boolean {
    const found = extractRecordJson(value, [path])[0]?.toString()
    if (found === undefined) return false
    return equals === undefined || found === equals || (found[0] === '"' && unquoteJson(found) === equals)
  }
  // Parsing is slow. Without escapes, a value can match only if it contains the text literally.
  return ({ value }) => value !== null && (mayMatch(value) || value.includes(BACKSLASH)) && matches(value)
}
