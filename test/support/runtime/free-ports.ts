import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'

/** Below Linux's ephemeral range, so that the kernel does not assign a chosen port to another socket. */
const FIRST_PORT = 11_000
const PORT_COUNT = 21_000
const CLAIM_MS = 300_000

/** Starts at random, so that concurrent processes rarely try the same ports. */
let cursor = randomInt(PORT_COUNT)

/** Returns ports that were just free. Prefer port 0, unless you need the number before listening. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = FIRST_PORT + (cursor++ % PORT_COUNT)
    try {
      await claim(port)
      const server = createServer().listen(port, '127.0.0.1')
      await once(server, 'listening')
      await once(server.close(), 'close')
      ports.push(port)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    }
  }
  return ports
}

/**
 * Binds the UDP port with the same number for a while. A concurrent test then skips the TCP port, which is free
 * before its broker starts and while its broker is down.
 */
async function claim(port: number): Promise<void> {
  const socket = createSocket('udp4').unref()
  setTimeout(() => socket.close(), CLAIM_MS).unref()
  await once(socket.bind(port, '127.0.0.1'), 'listening')
}

/**
 * Keeps the kernel from assigning the port of a running server to another socket after the server stops, so that a
 * test can listen on it again. The server closes this connection, which then holds the port in TIME_WAIT for a minute.
 */
export async function holdPort(port: number): Promise<void> {
  const socket = connect(port, '127.0.0.1').resume().unref()
  await new Promise((resolve) => socket.on('connect', resolve).on('error', resolve))
  // A connection that the server has not accepted yet would be reset.
  await new Promise((resolve) => setImmediate(() => setImmediate(resolve)))
}
