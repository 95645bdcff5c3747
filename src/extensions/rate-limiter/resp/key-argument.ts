import { type RespCall, respError } from '../../api/resp-command.ts'
import { isLimitKey } from '../rules/limit-rule.ts'

export const INVALID_LIMIT_KEY_ERROR = respError(
  'ERR the rate limit key must be a UTF-8 string of at most 256 characters',
)

/** Returns the rate limit key in a RESP argument, or null if the key is too long or not valid UTF-8. */
export function parseKeyArgument(call: RespCall, index: number): string | null {
  const key = call.text(index)
  if (!isLimitKey(key)) return null
  // Invalid UTF-8 decodes to U+FFFD, which would make different keys collide.
  return key.includes('\ufffd') && !Buffer.from(key).equals(call.bytes(index)) ? null : key
}
