import type { WebSocket } from 'ws'
import { type CallSocket, openCallSocket } from '../../support/clients/call-socket.ts'
import type { Abuse } from './dos-attacks.ts'

const CONNECTIONS = 30
/** Few enough that small responses fill the kernel's buffers within seconds. */
const FEW_CONNECTIONS = 3
const MESSAGE_BYTES_MAX = 1024 * 1024
/** Just below the broker's limit for one message. */
const FRAGMENTS = 2_000
const PINGS = 1_000
/** The target for one event loop iteration (ADR 69). */
const TURN_MS_MAX = 50
/** An idle broker retains about 40 MiB. The estimate of a user's 32 MiB of request memory can be half the truth. */
const LIVE_MIB_MAX = 128

/** An abuse that calls `send` on each connection that has sent its earlier output. It replaces closed connections. */
function overSockets(name: string, send: (socket: CallSocket) => void, count = CONNECTIONS): Abuse {
  return {
    name: `WebSocket: ${name}`,
    pauseMs: 10,
    limits: { turnMs: TURN_MS_MAX, liveMib: LIVE_MIB_MAX },
    async prepare(_port, httpUrl) {
      const open = () => openCallSocket(httpUrl)
      let sockets = await Promise.all(Array.from({ length: count }, open))
      return async () => {
        sockets = await Promise.all(sockets.map((socket) => (isOpen(socket.webSocket) ? socket : open())))
        for (const socket of sockets) if (socket.webSocket.bufferedAmount === 0) send(socket)
      }
    },
  }
}

function isOpen(webSocket: WebSocket): boolean {
  return webSocket.readyState === webSocket.OPEN
}

function ping({ webSocket }: CallSocket): void {
  for (let count = 0; count < PINGS; count++) webSocket.ping('x'.repeat(125))
}

function withoutReading(send: (socket: CallSocket) => void): (socket: CallSocket) => void {
  return (socket) => {
    socket.webSocket.pause()
    send(socket)
  }
}

/** Returns a function that sends one full message of calls, each with a new ID. */
function fullMessage(method: string, path: string): (socket: CallSocket) => void {
  const count = Math.floor(MESSAGE_BYTES_MAX / `[99999999,"${method}","${path}",{},0]\n`.length)
  const messageOf = (firstId: number): Buffer =>
    Buffer.from(
      Array.from({ length: count }, (_, at) => `[${firstId + at},"${method}","${path}",{},0]\n`).join(''),
    )
  const messages: Buffer[] = []
  const sentCounts = new WeakMap<CallSocket, number>()
  return (socket) => {
    const index = sentCounts.get(socket) ?? 0
    sentCounts.set(socket, index + 1)
    messages[index] ??= messageOf(index * count)
    socket.webSocket.send(messages[index])
  }
}

const CANCELLATIONS = Buffer.alloc(MESSAGE_BYTES_MAX, '[1]\n')
const unfinished = new WeakSet<CallSocket>()

/** The input that a broken client can send over the WebSocket of the HTTP listener. */
export const SOCKET_ABUSES: readonly Abuse[] = [
  overSockets('pings', ping),
  overSockets('pings, and no pong is read', withoutReading(ping)),
  overSockets('messages in fragments of one byte', ({ webSocket }) => {
    for (let at = 0; at < FRAGMENTS; at++)
      webSocket.send(CANCELLATIONS.subarray(at, at + 1), { fin: at === FRAGMENTS - 1 })
  }),
  overSockets('empty fragments without an end', ({ webSocket }) => {
    for (let at = 0; at < FRAGMENTS; at++) webSocket.send('', { fin: false })
  }),
  overSockets(
    '500 unfinished messages of 1 MiB',
    (socket) => {
      if (!unfinished.has(socket)) socket.webSocket.send(CANCELLATIONS, { fin: false })
      unfinished.add(socket)
    },
    500,
  ),
  overSockets('1 MiB of cancellations', ({ webSocket }) => webSocket.send(CANCELLATIONS)),
  overSockets(
    '1 MiB of invalid calls, and no response is read',
    withoutReading(fullMessage('GET', '/x')),
    FEW_CONNECTIONS,
  ),
  overSockets(
    '1 MiB of calls, and no large response is read',
    withoutReading(fullMessage('GET', '/metrics')),
  ),
]
