import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'

/** Below Linux's ephemeral range, so that the kernel does not assign a chosen port to another socket. */
const FIRST_PORT = 11_000
const PORT_COUNT = 21_000

/** Starts at random, so that concurrent processes rarely try the same ports. */
let cursor = randomInt(PORT_COUNT)

/** Returns ports that were just free. Prefer port 0, unless you need the number before listening. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const port = FIRST_PORT + (cursor++ % PORT_COUNT)
    const server = createServer().listen(port, '127.0.0.1')
    try {
      await once(server, 'listening')
      await once(server.close(), 'close')
      ports.push(port)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    }
  }
  return ports
}
