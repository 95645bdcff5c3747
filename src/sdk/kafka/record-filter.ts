import { invalidJsonPathMessage, type JsonPath, parseJsonPath, valueAt } from '../../base/json-path.ts'
import { extractRawJson, parseRecordJson } from '../../base/raw-json.ts'
import type { ConsumedRecord } from './record.ts'

/** Tests a record key, value or header value against a search pattern. Null never matches. */
export type BytesFilter = (bytes: Buffer | null) => boolean

export type RecordPredicate = (record: ConsumedRecord) => boolean

/** The conditions of a record search. A record must meet all that are set. */
export interface RecordConditions {
  readonly key?: string | undefined
  readonly keyEquals?: string | undefined
  readonly value?: string | undefined
  /** A pattern for the key, the value or any header value. */
  readonly text?: string | undefined
  readonly header?: readonly (readonly [name: string, pattern: string])[]
  /** A JSON path that must exist in the value. */
  readonly path?: string | undefined
  /** The string at `path`, or the JSON text there. Comparing text keeps 64-bit numbers exact. */
  readonly equals?: string | undefined
}

const BACKSLASH = 0x5c

/** Returns a case-sensitive substring filter. */
export function containing(text: string): BytesFilter {
  const substring = Buffer.from(text)
  return (bytes) => bytes?.includes(substring) === true
}

/**
 * Compiles search conditions to a predicate. Returns null if there are none, or an error message if they are
 * invalid. `compile` defines the syntax of patterns. Default: substrings.
 */
export function createRecordFilter(
  conditions: RecordConditions,
  compile: (pattern: string, condition: string) => BytesFilter = containing,
): RecordPredicate | string | null {
  const { text, header = [], path, equals } = conditions
  const predicates: RecordPredicate[] = []
  if (conditions.keyEquals !== undefined) {
    const expected = Buffer.from(conditions.keyEquals)
    predicates.push(({ key }) => key?.equals(expected) === true)
  }
  for (const field of ['key', 'value'] as const) {
    if (conditions[field] === undefined) continue
    const matches = compile(conditions[field], field)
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

function jsonPredicate(path: JsonPath, equals: string | undefined): RecordPredicate {
  const mayMatch = containing(equals ?? path.findLast((segment) => typeof segment === 'string') ?? '')
  return ({ value }) => {
    // Parsing is slow. Without escapes, a value can match only if it contains the text literally.
    if (!mayMatch(value) && !value?.includes(BACKSLASH)) return false
    const parsed = parseRecordJson(value)
    if (parsed === null) return false
    const found = valueAt(parsed.json, path)
    if (found === undefined) return false
    return (
      equals === undefined ||
      found === equals ||
      extractRawJson(parsed.text, parsed.json, [path])[0] === equals
    )
  }
}
