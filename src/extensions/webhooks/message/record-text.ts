import { isUtf8 } from 'node:buffer'
import type { RecordHeader } from '../../../protocol/records.ts'

const TYPE = /^[\w!#$&^.+-]{1,100}\/[\w!#$&^.+-]{1,100}(?:[ \t]*;[\x20-\x7e]{0,200})?$/
/** Keys and types of events that are longer are in no header: receivers refuse requests with large ones. */
export const HEADER_BYTES_MAX = 1_024

const OPENING_BRACE = 0x7b
const OPENING_BRACKET = 0x5b

/** The text of the last header of this name, as Kafka's clients find one; null: there is none, or it has no value. */
export function headerText(headers: readonly RecordHeader[], name: string): string | null {
  return headers.findLast(({ key }) => key === name)?.value?.toString() ?? null
}

/** Whether bytes are UTF-8, so that receivers which read them as text see the same bytes. */
export function isText(bytes: Buffer): boolean {
  return isUtf8(bytes)
}

/** The type that a record's header `content-type` names; null: none that can be sent. */
export function declaredTypeOf(headers: readonly RecordHeader[]): string | null {
  const type = headerText(headers, 'content-type')
  return type !== null && TYPE.test(type) ? type : null
}

/**
 * The type of a value whose record names none: JSON where it looks like an object or an array (nothing is parsed), else text or bytes.
 */
export function likelyTypeOf(value: Buffer): string {
  let first = 0
  let last = value.length - 1
  while (first < last && isBlank(value[first]!)) first++
  while (first < last && isBlank(value[last]!)) last--
  const opener = value[first]
  // The closers of ASCII stand two behind their openers.
  if ((opener === OPENING_BRACE || opener === OPENING_BRACKET) && value[last] === opener + 2)
    return 'application/json'
  return isText(value) ? 'text/plain; charset=utf-8' : 'application/octet-stream'
}

/**
 * Text or bytes as the value of an HTTP header: all but printable ASCII is percent-encoded, and so are the blank, `"` and `%`, as the HTTP
 * binding of CloudEvents has it (3.1.3.2). `decodeURIComponent` and its like read it.
 */
export function encodedForHeader(value: string | Buffer): string {
  if (typeof value === 'string' && /^[\x21\x23\x24\x26-\x7e]*$/.test(value)) return value
  const bytes = typeof value === 'string' ? Buffer.from(value) : value
  const escaped = (character: string): string =>
    `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
  return bytes.toString('latin1').replace(/[^\x21\x23\x24\x26-\x7e]/g, escaped)
}

/** Returns whether a byte is JSON whitespace. */
export function isBlank(byte: number): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09
}
