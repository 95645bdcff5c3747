import { expect, it } from 'vitest'
import { encodeReply, NULL_ARRAY, type Reply, respError } from './resp-reply.ts'

it.each<[Reply, string, string]>([
  [null, '$-1 ', '_ '],
  [NULL_ARRAY, '*-1 ', '_ '],
  [{ map: ['\xff', 1] }, '*2 $1 \xff :1 ', '%1 $1 \xff :1 '],
  [{ pairs: ['a', { double: '1.5' }] }, '*2 $1 a $3 1.5 ', '*1 *2 $1 a ,1.5 '],
])('encodes %j for each protocol version', (reply, resp2, resp3) => {
  expect(encodeReply(reply, false)).toBe(resp2.replaceAll(' ', '\r\n'))
  expect(encodeReply(reply, true)).toBe(resp3.replaceAll(' ', '\r\n'))
})

it('keeps an error or status on one line', () => {
  expect(encodeReply({ error: 'ERR\r\n+OK' }, false)).toBe('-ERR  +OK\r\n')
  expect(encodeReply({ status: 'a\u010d\u010a:1' }, false)).toBe('+a  :1\r\n')
})

it('encodes the text of an error as UTF-8', () => {
  expect(Buffer.from(encodeReply(respError('ERR č…'), false), 'latin1').toString()).toBe('-ERR č…\r\n')
})
