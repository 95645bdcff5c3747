import { type RespCall, respError } from '../../../base/resp-command.ts'
import { isText } from '../rule.ts'

export const KEY_FAULT = respError('ERR the rate limit key must be a UTF-8 string of at most 256 characters')

/** The key that a client of Redis names; null: it can be none. */
export function keyOf(call: RespCall, index: number): string | null {
  const key = call.text(index)
  if (!isText(key)) return null
  // Bytes that are no text would all be read as this character, and different keys as one.
  return key.includes('\ufffd') && !Buffer.from(key).equals(call.bytes(index)) ? null : key
}
