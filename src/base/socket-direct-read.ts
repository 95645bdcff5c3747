import { Socket } from 'node:net'

/**
 * A socket reader that supplies its own buffers. The event loop calls `nextBuffer`, and then `onRead` when
 * data has arrived.
 */
export interface DirectReader {
  /**
   * Returns the non-empty buffer for the next read. Nothing else may use it until `onRead` is called or the
   * socket closes.
   */
  nextBuffer(): Buffer
  /**
   * Called when `count` bytes were read into the start of the last buffer. `nextBuffer` is called immediately
   * afterwards.
   */
  onRead(count: number): void
}

/** Returns the Node.js `onread` socket option that reads into the buffers of `reader`. */
export function onreadOption(reader: DirectReader) {
  return {
    buffer: () => reader.nextBuffer(),
    callback: (count: number) => {
      reader.onRead(count)
      return true
    },
  }
}

/**
 * The names of Node's internal socket symbols for the read buffer, the read callback and the buffer
 * generator.
 */
const BUFFER_KEYS = ['kBuffer', 'kBufferCb', 'kBufferGen'] as const

/**
 * Makes an accepted socket read into the buffers of `reader`, which avoids one allocation per read. Node.js
 * offers `onread` only for outgoing sockets, so this function moves the handle to a new socket. The new
 * socket is paused, allows half-open connections, and replaces `accepted` in the server's connection count.
 *
 * A TLS socket is modified in place. It may deliver already decrypted data while paused.
 *
 * Returns null and changes nothing if the server lacks `pauseOnConnect` or Node's internals are not as
 * expected. If Node.js ignores `onread`, the socket emits `data` events as usual.
 *
 * Only this file uses these internals (Node.js 20 to 26): a socket's `_handle` and `_server`, the `handle`
 * option, a TCP handle's methods and `reading` flag, and the three symbols that store `onread`.
 */
export function enableDirectRead(accepted: Socket, reader: DirectReader): Socket | null {
  if (accepted.destroyed) return null
  if ('encrypted' in accepted) return enableTlsDirectRead(accepted, reader)
  if (!('_handle' in accepted && '_server' in accepted)) return null
  const { _handle: handle, _server: server } = accepted
  if (!isUnreadHandle(handle) || !isCountingServer(server)) return null
  const socket = socketFromHandle(handle, reader)
  if (socket === null) return null
  Object.assign(socket, { _server: server, server })
  Object.assign(accepted, { _handle: null, _server: null, server: null })
  accepted.destroy()
  return socket
}

/** Like `enableDirectRead`, for a TLS socket in either direction that has no unread data. */
export function enableTlsDirectRead(socket: Socket, reader: DirectReader): Socket | null {
  const symbols = Object.getOwnPropertySymbols(socket)
  const [bufferSymbol, callbackSymbol, generatorSymbol] = BUFFER_KEYS.map((key) =>
    symbols.find(({ description }) => description === key),
  )
  const handle = '_handle' in socket ? socket._handle : null
  if (bufferSymbol === undefined || callbackSymbol === undefined || generatorSymbol === undefined) return null
  if (typeof handle !== 'object' || handle === null || !('useUserBuffer' in handle)) return null
  if (typeof handle.useUserBuffer !== 'function') return null
  const first = reader.nextBuffer()
  const { buffer, callback } = onreadOption(reader)
  Object.assign(socket, { [bufferSymbol]: first, [callbackSymbol]: callback, [generatorSymbol]: buffer })
  handle.useUserBuffer(first)
  return socket
}

function socketFromHandle(handle: unknown, reader: DirectReader): Socket | null {
  const options = {
    handle,
    allowHalfOpen: true,
    pauseOnCreate: true,
    onread: onreadOption(reader),
  }
  try {
    const socket = new Socket(options)
    return '_handle' in socket && socket._handle === handle ? socket : null
  } catch {
    return null
  }
}

/** Returns whether `handle` is a TCP handle that has not started reading. */
function isUnreadHandle(handle: unknown): boolean {
  if (typeof handle !== 'object' || handle === null) return false
  if (!('reading' in handle && handle.reading === false)) return false
  const methods = ['useUserBuffer', 'readStart', 'readStop', 'close'] as const
  return methods.every((name) => name in handle && typeof Reflect.get(handle, name) === 'function')
}

function isCountingServer(server: unknown): boolean {
  return (
    typeof server === 'object' &&
    server !== null &&
    '_connections' in server &&
    typeof server._connections === 'number'
  )
}
