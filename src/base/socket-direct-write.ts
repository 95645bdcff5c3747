import { writeSync } from 'node:fs'
import type { Socket } from 'node:net'

/**
 * Writes a latin1 string like `socket.write`, but bypasses the stream if nothing is queued in it. Returns the
 * number of bytes that bypassed it, which `socket.bytesWritten` does not count.
 */
export function writeDirect(socket: Socket, text: string): number {
  const descriptor = socket.writableLength === 0 ? socketDescriptor(socket) : -1
  let count = 0
  try {
    if (descriptor >= 0) count = writeSync(descriptor, text, null, 'latin1')
  } catch {
    // The stream waits for a full socket buffer, and reports a broken connection.
  }
  if (count < text.length) socket.write(text.slice(count), 'latin1')
  return count
}

/**
 * Returns the file descriptor of a plaintext socket, or -1 if the socket is closed, is not a real socket or
 * uses TLS. Writing to a TLS socket's descriptor would bypass encryption.
 */
export function socketDescriptor(socket: Socket): number {
  if (socket.destroyed || 'encrypted' in socket || !('_handle' in socket)) return -1
  const handle: unknown = socket._handle
  if (typeof handle !== 'object' || handle === null || !('fd' in handle)) return -1
  return typeof handle.fd === 'number' ? handle.fd : -1
}
