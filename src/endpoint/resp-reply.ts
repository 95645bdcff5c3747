/** Binary data as a latin1 string, with one character per byte. All keys, values and arguments have this form. */
export type ByteString = string

/** Decodes bytes as UTF-8, which is how ACLs name keys and channels. */
export function textOf(bytes: ByteString): string {
  return /[\x80-\xff]/.test(bytes) ? Buffer.from(bytes, 'latin1').toString() : bytes
}

/** Encodes text as UTF-8. A reply needs this for any text that may not be ASCII. */
export function toByteString(text: string): ByteString {
  return /[^ -~]/.test(text) ? Buffer.from(text).toString('latin1') : text
}

/** A Redis error reply. The first word is the error code, such as `WRONGTYPE`. */
export interface ErrorReply {
  readonly error: ByteString
}

/**
 * The result of a Redis command, before it is encoded as RESP2 or RESP3 or passed to a script. A string is
 * a bulk string, and a number or bigint is an integer.
 */
export type Reply =
  | ByteString
  | number
  | bigint
  | null
  | readonly Reply[]
  | ErrorReply
  | { readonly status: ByteString }
  /** A formatted floating-point number. A bulk string in RESP2. */
  | { readonly double: ByteString }
  /** Alternating keys and values. A map in RESP3, and a flat array in RESP2. */
  | { readonly map: readonly Reply[] }
  /** A set in RESP3, and an array in RESP2. */
  | { readonly set: readonly Reply[] }
  /** Alternating members and scores. An array of pairs in RESP3, and a flat array in RESP2. */
  | { readonly pairs: readonly Reply[] }
  /** `*-1` in RESP2, and null in RESP3. */
  | { readonly isNullArray: true }

export const OK: Reply = { status: 'OK' }
export const NULL_ARRAY: Reply = { isNullArray: true }

export function isErrorReply(reply: unknown): reply is ErrorReply {
  return typeof reply === 'object' && reply !== null && 'error' in reply
}

/** Creates an error reply from Unicode text. The first word is the error code. */
export function respError(text: string): ErrorReply {
  return { error: toByteString(text) }
}

export function mapReply(fields: Readonly<Record<string, Reply>>): Reply {
  return { map: Object.entries(fields).flat() }
}

/** Encodes a reply in RESP2 or RESP3. */
export function encodeReply(reply: Reply, isResp3: boolean): ByteString {
  if (typeof reply === 'string') return `$${reply.length}\r\n${reply}\r\n`
  if (typeof reply !== 'object') return `:${reply}\r\n`
  if (reply === OK) return '+OK\r\n'
  if (reply === null) return isResp3 ? '_\r\n' : '$-1\r\n'
  if ('length' in reply) return `*${reply.length}\r\n${encodeItems(reply, isResp3)}`
  if ('status' in reply) return `+${singleLine(reply.status)}\r\n`
  if ('error' in reply) return `-${singleLine(reply.error)}\r\n`
  if ('isNullArray' in reply) return isResp3 ? '_\r\n' : '*-1\r\n'
  if ('double' in reply) return isResp3 ? `,${reply.double}\r\n` : encodeReply(reply.double, false)
  if ('set' in reply) return `${isResp3 ? '~' : '*'}${reply.set.length}\r\n${encodeItems(reply.set, isResp3)}`
  if (!isResp3) return encodeReply('map' in reply ? reply.map : reply.pairs, false)
  if ('map' in reply) return `%${reply.map.length / 2}\r\n${encodeItems(reply.map, true)}`
  let encoded = `*${reply.pairs.length / 2}\r\n`
  for (let index = 0; index < reply.pairs.length; index += 2)
    encoded += encodeReply(reply.pairs.slice(index, index + 2), true)
  return encoded
}

function encodeItems(items: readonly Reply[], isResp3: boolean): ByteString {
  let encoded = ''
  for (const item of items) encoded += typeof item === 'number' ? `:${item}\r\n` : encodeReply(item, isResp3)
  return encoded
}

/** Prevents reply injection. A character above U+00FF could become a line break when it is written as latin1. */
function singleLine(text: string): ByteString {
  if (!/[\r\n\u0100-\uffff]/.test(text)) return text
  // A script can return a million line breaks, for which `replace` would take 100 ms.
  const bytes = Buffer.from(text, 'latin1')
  for (let index = 0; index < bytes.length; index++)
    if (bytes[index] === 0x0a || bytes[index] === 0x0d) bytes[index] = 0x20
  return bytes.toString('latin1')
}
