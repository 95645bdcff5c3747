import { JSON_DEPTH_MAX } from '../../../base/json-text.ts'
import { isNestedWithin } from './raw-json.ts'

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
  if (value === null || value.length > JSON_BYTES_MAX) return null
  try {
    const text = UTF8.decode(value)
    return isNestedWithin(text, JSON_DEPTH_MAX) ? { text, json: JSON.parse(text) as unknown } : null
  } catch (error) {
    // Invalid UTF-8 or invalid JSON.
    if (error instanceof TypeError || error instanceof SyntaxError) return null
    throw error
  }
}
