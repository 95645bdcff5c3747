import type { JsonPath } from './json-path.ts'
import { extractRawJson, hasLongKey, isJson } from './json-syntax.ts'
import { JSON_DEPTH_MAX } from './json-text.ts'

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
 * Parses a record value. Returns null if it is not JSON, or if its size, its depth or a long key would
 * block the event loop.
 */
export function parseRecordJson(value: Buffer | null): ParsedJson | null {
  if (value === null || value.length > JSON_BYTES_MAX || hasLongKey(value)) return null
  if (value.length > 2 * JSON_DEPTH_MAX && !isJson(withoutByteOrderMark(value), JSON_DEPTH_MAX)) return null
  try {
    const text = UTF8.decode(value)
    return { text, json: JSON.parse(text) as unknown }
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeError) return null
    throw error
  }
}

/** Returns the source text at each path of a record value. Finds nothing in invalid, oversized or too deep JSON. */
export function extractRecordJson(value: Buffer, paths: readonly JsonPath[]): (Buffer | undefined)[] {
  return value.length > JSON_BYTES_MAX
    ? []
    : extractRawJson(withoutByteOrderMark(value), paths, JSON_DEPTH_MAX)
}

function withoutByteOrderMark(value: Buffer): Buffer {
  return value[0] === 0xef && value[1] === 0xbb && value[2] === 0xbf ? value.subarray(3) : value
}
