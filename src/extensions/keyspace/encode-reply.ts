import { type ByteString, OK, type Reply } from './reply.ts'

/** Encodes a reply in RESP2 or RESP3. */
export function encodeReply(reply: Reply, isResp3: boolean): ByteString {
  if (typeof reply === 'string') return `$${reply.length}\r\n${reply}\r\n`
  if (typeof reply !== 'object') return `:${reply}\r\n`
  if (reply === OK) return '+OK\r\n'
  if (reply === null) return isResp3 ? '_\r\n' : '$-1\r\n'
  if ('status' in reply) return `+${singleLine(reply.status)}\r\n`
  if ('length' in reply) return `*${reply.length}\r\n${encodeItems(reply, isResp3)}`
  if ('error' in reply) return `-${singleLine(reply.error)}\r\n`
  if ('isNullArray' in reply) return isResp3 ? '_\r\n' : '*-1\r\n'
  if ('double' in reply) return isResp3 ? `,${reply.double}\r\n` : encodeReply(reply.double, false)
  if (!isResp3) return encodeReply('map' in reply ? reply.map : reply.pairs, false)
  if ('map' in reply) return `%${reply.map.length / 2}\r\n${encodeItems(reply.map, true)}`
  let encoded = `*${reply.pairs.length / 2}\r\n`
  for (let index = 0; index < reply.pairs.length; index += 2)
    encoded += encodeReply(reply.pairs.slice(index, index + 2), true)
  return encoded
}

function encodeItems(items: readonly Reply[], isResp3: boolean): ByteString {
  let encoded = ''
  for (const item of items) encoded += encodeReply(item, isResp3)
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
