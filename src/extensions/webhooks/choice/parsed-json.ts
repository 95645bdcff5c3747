import { JSON_DEPTH_MAX } from '../../../base/json-text.ts'
import { isNestedWithin } from './json-text.ts'

/** The largest value that is parsed, as large as topics take by default. Usual ones take 10 ms then, and ones made to take long 100. */
const JSON_BYTES_MAX = 1_048_588

const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** The value of a record as JSON, and as the text that it was. */
export interface ParsedJson {
  readonly text: string
  readonly json: unknown
}

/** Parses the value of a record. null: it is no JSON, or too large or too deep to be looked into, which would hold up everybody else. */
export function parsedJson(value: Buffer | null): ParsedJson | null {
  if (value === null || value.length > JSON_BYTES_MAX) return null
  try {
    const text = UTF8.decode(value)
    return isNestedWithin(text, JSON_DEPTH_MAX) ? { text, json: JSON.parse(text) as unknown } : null
  } catch (error) {
    // No UTF-8, or no JSON.
    if (error instanceof TypeError || error instanceof SyntaxError) return null
    throw error
  }
}
