/** A path to one JSON value, as field names and array indexes. Negative indexes count from the end. */
export type JsonPath = readonly (string | number)[]

const SEGMENTS_MAX = 32

/**
 * Matches one segment of a singular query (RFC 9535, 2.3.5.1): `.name`, `['name']`, `["name"]` or `[0]`. It
 * runs in linear time, whereas full JSONPath parsers take seconds on some short inputs.
 */
const SEGMENT =
  /[ \t\n\r]*(?:\.([A-Z_a-z\u{80}-\u{d7ff}\u{e000}-\u{10ffff}][\w\u{80}-\u{d7ff}\u{e000}-\u{10ffff}]*)|\[[ \t\n\r]*(?:(0|-?[1-9]\d*)|("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'))[ \t\n\r]*\])/uy

/**
 * Parses a JSON path such as `$.data.items[0].id`. Returns null if it is invalid, can select several values
 * or has more than 32 segments.
 */
export function parseJsonPath(text: string): JsonPath | null {
  if (!text.startsWith('$')) return null
  const segments: (string | number)[] = []
  SEGMENT.lastIndex = 1
  while (SEGMENT.lastIndex < text.length) {
    const match = SEGMENT.exec(text)
    if (match === null || segments.length === SEGMENTS_MAX) return null
    const [, name, index, quoted] = match
    const segment = index === undefined ? (name ?? unquote(quoted!)) : Number(index)
    if (segment === null || (typeof segment === 'number' && !Number.isSafeInteger(segment))) return null
    segments.push(segment)
  }
  return segments
}

/** Decodes a single- or double-quoted name. Returns null if it contains an invalid escape or character. */
function unquote(quoted: string): string | null {
  const inner = quoted.slice(1, -1)
  const json = quoted.startsWith("'")
    ? inner.replace(/\\.|"/gsu, (match) => JSON_ESCAPES[match] ?? match)
    : inner
  try {
    const name = JSON.parse(`"${json}"`) as string
    return /\p{Surrogate}/u.test(name) ? null : name
  } catch (error) {
    if (error instanceof SyntaxError) return null
    throw error
  }
}

/**
 * Converts the quotes in a single-quoted name to JSON string syntax. `\"` is invalid in single quotes, so it
 * maps to an invalid JSON escape.
 */
const JSON_ESCAPES: Readonly<Record<string, string>> = { '"': '\\"', "\\'": "'", '\\"': '\\!' }

/** Returns the value at a JSON path, or undefined if there is none. */
export function valueAt(json: unknown, path: JsonPath): unknown {
  let value = json
  for (const segment of path) {
    const key = resolveSegment(value, segment)
    if (key === null) return undefined
    value = (value as Readonly<Record<string | number, unknown>>)[key]
  }
  return value
}

function resolveSegment(value: unknown, segment: string | number): string | number | null {
  if (typeof segment === 'string') {
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value)
    return isObject && Object.hasOwn(value, segment) ? segment : null
  }
  if (!Array.isArray(value)) return null
  const index = segment < 0 ? value.length + segment : segment
  return index >= 0 && index < value.length ? index : null
}

/** Returns the error message for a string that is not a JSON path to a single value. */
export function invalidJsonPathMessage(path: string): string {
  return `invalid JSON path '${path}': select a single value by field names and array indexes, as in $.data.items[0]['first name']`
}
