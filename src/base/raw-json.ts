import { type JsonPath, normalizeJsonPath } from './json-path.ts'
import { JSON_DEPTH_MAX } from './json-text.ts'

/*
 * Extracts values from JSON as source text. Parsing and serializing them would corrupt numbers with more than
 * 15 digits, such as many IDs.
 */

/** A node in a trie of JSON paths. `pathIndexes` lists the paths that end at this node. */
interface PathNode {
  readonly pathIndexes: number[]
  readonly children: Map<string | number, PathNode>
}

/**
 * Returns the source text of the value at each path, or undefined for a missing value. `json` must be the
 * parsed form of `text`. Scans `text` once for all paths.
 */
export function extractRawJson(
  text: string,
  json: unknown,
  paths: readonly JsonPath[],
): (string | undefined)[] {
  const root: PathNode = { pathIndexes: [], children: new Map() }
  for (const [pathIndex, path] of paths.entries()) {
    let node = root
    const normalized = normalizeJsonPath(json, path)
    if (normalized === null) continue
    for (const segment of normalized) {
      const next: PathNode = node.children.get(segment) ?? { pathIndexes: [], children: new Map() }
      node.children.set(segment, next)
      node = next
    }
    node.pathIndexes.push(pathIndex)
  }
  const results = new Array<string | undefined>(paths.length).fill(undefined)
  extractValue(text, skipWhitespace(text, 0), root, results)
  return results
}

/**
 * Stores the selected parts of the JSON value at `from` in `results`, and returns the index after the value.
 */
function extractValue(text: string, from: number, node: PathNode, results: (string | undefined)[]): number {
  const { pathIndexes, children } = node
  const isLeaf = children.size === 0 || !isOpeningBracket(text.charCodeAt(from))
  const end = isLeaf ? endOfValue(text, from) : extractChildren(text, from, children, results)
  for (const pathIndex of pathIndexes) results[pathIndex] = text.slice(from, end)
  return end
}

/**
 * Stores the selected children of an object or array in `results`, and returns the index after it. As in
 * JSON.parse, the last duplicate key wins: it contains every selected path, so it overwrites earlier results.
 */
function extractChildren(
  text: string,
  from: number,
  children: ReadonlyMap<string | number, PathNode>,
  results: (string | undefined)[],
): number {
  const isArray = text[from] === '['
  let at = skipWhitespace(text, from + 1)
  for (let index = 0; !isClosingBracket(text.charCodeAt(at)); index++) {
    let segment: string | number = index
    if (!isArray) {
      const end = endOfString(text, at)
      const name = text.slice(at + 1, end - 1)
      segment = name.includes('\\') ? (JSON.parse(`"${name}"`) as string) : name
      at = skipWhitespace(text, skipWhitespace(text, end) + 1)
    }
    const node = children.get(segment)
    at = skipWhitespace(
      text,
      node === undefined ? endOfValue(text, at) : extractValue(text, at, node, results),
    )
    if (text.charCodeAt(at) === COMMA) at = skipWhitespace(text, at + 1)
  }
  return at + 1
}

const QUOTE = 0x22
const BACKSLASH = 0x5c
const COMMA = 0x2c
/** Outside of strings, every character up to this code in valid JSON is whitespace. */
const SPACE = 0x20

/**
 * Returns whether objects and arrays nest at most `depthMax` deep. Deeper JSON is slow to parse. `text` need
 * not be valid JSON.
 */
export function isNestedWithin(text: string, depthMax: number): boolean {
  if (text.length <= depthMax) return true
  let depth = 0
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) at = endOfString(text, at) - 1
    else if (isOpeningBracket(code)) {
      if (++depth > depthMax) return false
    } else if (isClosingBracket(code)) depth--
  }
  return true
}

function endOfValue(text: string, from: number): number {
  const first = text.charCodeAt(from)
  if (first === QUOTE) return endOfString(text, from)
  let at = from
  if (!isOpeningBracket(first)) {
    while (at < text.length && !isScalarEnd(text.charCodeAt(at))) at++
    return at
  }
  for (let depth = 0; ; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) at = endOfString(text, at) - 1
    else if (isOpeningBracket(code)) depth++
    else if (isClosingBracket(code) && --depth === 0) return at + 1
  }
}

/**
 * Returns the index after the JSON string that starts at `from`, or the text's length if the string is
 * unterminated.
 */
function endOfString(text: string, from: number): number {
  for (let at = from + 1; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) return at + 1
    if (code === BACKSLASH) at++
  }
  return text.length
}

/** Returns whether a character terminates a JSON number, `true`, `false` or `null`. */
function isScalarEnd(code: number): boolean {
  return code === COMMA || code <= SPACE || isClosingBracket(code)
}

function isOpeningBracket(code: number): boolean {
  return code === 0x7b || code === 0x5b
}

function isClosingBracket(code: number): boolean {
  return code === 0x7d || code === 0x5d
}

function skipWhitespace(text: string, from: number): number {
  let at = from
  while (text.charCodeAt(at) <= SPACE) at++
  return at
}

/**
 * The largest record value that is parsed, equal to the default size limit of topics. At this size, typical
 * JSON takes 10 ms and adversarial JSON 100 ms.
 */
const JSON_BYTES_MAX = 1_048_588

const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** A record value as parsed JSON and as source text. */
export interface ParsedJson {
  readonly text: string
  readonly json: unknown
}

/**
 * Parses a record value. Returns null if it is not JSON, or so large or deeply nested that parsing would
 * block the event loop.
 */
export function parseRecordJson(value: Buffer | null): ParsedJson | null {
  const text = decodeRecordJson(value)
  if (text === null || !isNestedWithin(text, JSON_DEPTH_MAX)) return null
  try {
    return { text, json: JSON.parse(text) as unknown }
  } catch (error) {
    if (error instanceof SyntaxError) return null
    throw error
  }
}

/** Returns the text of a record value, or null if it is not UTF-8 or too large to treat as JSON. */
export function decodeRecordJson(value: Buffer | null): string | null {
  if (value === null || value.length > JSON_BYTES_MAX) return null
  try {
    return UTF8.decode(value)
  } catch (error) {
    if (error instanceof TypeError) return null
    throw error
  }
}
