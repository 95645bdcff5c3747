import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'

const EMPTY = Buffer.alloc(0)
const BINDING_BYTES = 32

/**
 * Returns the TLS channel binding (`tls-exporter`, RFC 9266), a value that only the two ends of the
 * connection know. Returns an empty buffer for a plaintext socket.
 */
export function channelBinding(socket: Socket): Buffer {
  if (!isEncrypted(socket)) return EMPTY
  return socket.exportKeyingMaterial(BINDING_BYTES, 'EXPORTER-Channel-Binding', EMPTY)
}

function isEncrypted(socket: Socket): socket is TLSSocket {
  return 'encrypted' in socket && socket.encrypted === true
}
