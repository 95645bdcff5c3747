import { createSocket } from 'node:dgram'

const LOOPBACK = '127.0.0.1'
/** An unassigned documentation address (RFC 5737), for which the kernel selects the default route. */
const DEFAULT_ROUTE_PROBE = '192.0.2.1'
const ANY_PORT = 9

/**
 * Returns the local IP address that the kernel would use to reach `host`, or for the default route if `host`
 * is null. Sends no packets. Falls back to 127.0.0.1 if there is no route.
 */
export function localAddressFor(host: string | null): Promise<string> {
  const socket = createSocket(host?.includes(':') ? 'udp6' : 'udp4')
  return new Promise((resolve) => {
    const settle = (address: string): void => {
      socket.close()
      resolve(address)
    }
    socket.on('error', () => settle(LOOPBACK))
    socket.on('connect', () => settle(socket.address().address))
    socket.connect(ANY_PORT, host ?? DEFAULT_ROUTE_PROBE)
  })
}
