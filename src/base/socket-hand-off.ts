/**
 * Passes accepted TCP connections between processes, as `node:cluster` does. Sending a `Socket` instead of its
 * handle would start reading at once, and ignore the options of the receiving server.
 *
 * This file uses two internals of Node.js 20 to 26: `_handle` of a socket or server, and a handle's `onconnection`.
 */

import type { AddressInfo, Server, Socket } from 'node:net'

interface TcpHandle {
  onconnection(status: 0, client: unknown): void
  close(): void
}

const serversByPort = new Map<number, Server>()

/** Makes a listening server available to `acceptHandle` until it closes. */
export function registerServer(server: Server): void {
  const { port } = server.address() as AddressInfo
  serversByPort.set(port, server)
  server.once('close', () => serversByPort.get(port) === server && serversByPort.delete(port))
}

/** Returns the handle to send to another process. The socket's server must have `pauseOnConnect`. */
export function handleOf(socket: Socket | Server): TcpHandle | null {
  return Reflect.get(socket, '_handle')
}

/** Has the server on `port` accept a received handle like one of its own, or closes it if that server is closed. */
export function acceptHandle(port: number, client: unknown): void {
  const server = serversByPort.get(port)
  const listening = server && handleOf(server)
  if (listening) listening.onconnection(0, client)
  else (client as TcpHandle).close()
}
