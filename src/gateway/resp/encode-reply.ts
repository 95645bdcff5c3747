import type { RespValue } from '../../endpoint/resp-command.ts'

/** The supported versions of the Redis protocol (RESP). */
export type RespVersion = 2 | 3

const NOT_PRINTABLE_ASCII = /[^ -~]/
const LINE_ENDS = /[\r\n]/g

/** Encodes a value as RESP. The result is a latin1 string with one character per byte. */
export function encodeRespReply(value: RespValue, protocol: RespVersion): string {
  if (typeof value === 'number') return `:${value}\r\n`
  if (typeof value === 'string') return encodeBulkString(toByteString(value))
  if (value === null) return protocol === 3 ? '_\r\n' : '$-1\r\n'
  if (Buffer.isBuffer(value)) return encodeBulkString(value.latin1Slice(0, value.length))
  if (value instanceof Map) {
    let reply = protocol === 3 ? `%${value.size}\r\n` : `*${2 * value.size}\r\n`
    for (const [name, item] of value)
      reply += encodeRespReply(name, protocol) + encodeRespReply(item, protocol)
    return reply
  }
  if ('sign' in value) {
    const line = value.line.replace(LINE_ENDS, ' ')
    return `${value.sign}${value.isLatin1 === true ? line : toByteString(line)}\r\n`
  }
  const items = value as readonly RespValue[]
  let reply = `*${items.length}\r\n`
  for (const item of items)
    reply += typeof item === 'number' ? `:${item}\r\n` : encodeRespReply(item, protocol)
  return reply
}

function encodeBulkString(bytes: string): string {
  return `$${bytes.length}\r\n${bytes}\r\n`
}

function toByteString(text: string): string {
  return NOT_PRINTABLE_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text
}
