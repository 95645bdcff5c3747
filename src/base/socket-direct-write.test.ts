import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { boundPort } from './node-network.ts'
import { writeDirect } from './socket-direct-write.ts'

it('keeps the order of the bytes when the socket buffer fills up', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect(boundPort(server), '127.0.0.1')
  const [socket] = (await once(server, 'connection')) as [Socket]
  let sent = ''
  let directBytes = 0
  const send = (text: string) => {
    sent += text
    directBytes += writeDirect(socket, text)
  }
  while (socket.writableLength < 1_000_000) send(`${sent.length}\xff`.repeat(50_000))
  const received = buffer(client)
  while (socket.writableLength > 0) {
    await new Promise(setImmediate)
    send('late')
  }
  expect(directBytes + socket.bytesWritten).toBe(sent.length)
  socket.end()
  expect((await received).equals(Buffer.from(sent, 'latin1'))).toBe(true)
  server.close()
})
