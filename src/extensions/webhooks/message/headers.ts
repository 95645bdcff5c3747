import { isUtf8 } from 'node:buffer'
import { isJsonWhitespace } from '../../../base/json-syntax.ts'
import { headerText } from '../../../protocol/record-fields.ts'
import type { RecordHeader } from '../../../protocol/records.ts'

const MEDIA_TYPE = /^[\w!#$&^.+-]{1,100}\/[\w!#$&^.+-]{1,100}(?:[ \t]*;[\x20-\x7e]{0,200})?$/
/**
 * Record keys and event types longer than this are not sent as HTTP headers, because receivers reject
 * requests with large headers.
 */
export const HEADER_VALUE_BYTES_MAX = 1_024

const OPENING_BRACE = 0x7b
const OPENING_BRACKET = 0x5b

/** Returns a record's `content-type` header, or null if it is missing or not a valid media type. */
export function declaredContentType(headers: readonly RecordHeader[]): string | null {
  const type = headerText(headers, 'content-type')
  return type !== null && MEDIA_TYPE.test(type) ? type : null
}

/**
 * Guesses a value's content type without parsing it: JSON if it is enclosed in braces or brackets, and
 * otherwise text or binary.
 */
export function guessContentType(value: Buffer): string {
  let first = 0
  let last = value.length - 1
  while (first < last && isJsonWhitespace(value[first]!)) first++
  while (first < last && isJsonWhitespace(value[last]!)) last--
  const opener = value[first]
  // In ASCII, a closing brace or bracket is two codes after the opening one.
  if ((opener === OPENING_BRACE || opener === OPENING_BRACKET) && value[last] === opener + 2)
    return 'application/json'
  return isUtf8(value) ? 'text/plain; charset=utf-8' : 'application/octet-stream'
}

/**
 * Percent-encodes an HTTP header value as in the CloudEvents HTTP binding (3.1.3.2): space, `"`, `%` and
 * everything outside printable ASCII. `decodeURIComponent` reverses it.
 */
export function percentEncodeHeader(value: string | Buffer): string {
  if (typeof value === 'string' && /^[\x21\x23\x24\x26-\x7e]*$/.test(value)) return value
  const bytes = typeof value === 'string' ? Buffer.from(value) : value
  const escapeByte = (character: string): string =>
    `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
  return bytes.toString('latin1').replace(/[^\x21\x23\x24\x26-\x7e]/g, escapeByte)
}
