import type { ByteString, ErrorReply } from './resp-reply.ts'

/** Redis clients can select databases 0 to 15, as in a default Redis. */
export const DATABASE_COUNT = 16

/** Parses the index in SELECT or MOVE. Returns the error of Redis 7.0 if there is no such database. */
export function parseDatabase(text: ByteString): number | ErrorReply {
  const index = /^(?:0|-?[1-9]\d{0,18})$/.test(text) ? BigInt(text) : null
  if (index === null || BigInt.asIntN(64, index) !== index)
    return { error: 'ERR value is not an integer or out of range' }
  if (BigInt.asIntN(32, index) !== index)
    return { error: 'ERR value is out of range, value must between -2147483648 and 2147483647' }
  return index >= 0 && index < DATABASE_COUNT ? Number(index) : { error: 'ERR DB index is out of range' }
}
