import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import type { buildConnector } from 'undici'
import type { ResponseHead } from './response-head.ts'
import { READ_BUFFER, type Schedule, TlsTransport } from './tls-transport.ts'

type ConnectorOptions = buildConnector.BuildOptions & ConnectionOptions

/** An undici connector that also returns its TCP socket synchronously. */
export type Connector = (options: buildConnector.Options, callback: buildConnector.Callback) => Socket

const buildUndiciConnector = createRequire(import.meta.url)('undici/lib/core/connect.js') as (
  options: ConnectorOptions,
) => Connector

const HTTPS_PORT = '443'

/**
 * Creates a connector whose connections send a TCP reset when their request is aborted. After a graceful
 * close, the kernel retransmits unacknowledged data for minutes, and could deliver the aborted request long
 * after later ones.
 * @param schedule Runs the handshakes and parses the responses of HTTPS connections.
 */
export function createConnector(settings: ConnectorOptions, schedule: Schedule): Connector {
  const connect = buildUndiciConnector(settings)
  const connectPlaintext: Connector = (options, callback) => {
    const tcp = connect(options, (...result) => {
      if (result[0] === null) resetOnAbort(tcp, tcp)
      callback(...result)
    })
    return tcp
  }
  const connectEncrypted: Connector = (options, callback) => {
    let transport: TlsTransport
    const onread = { buffer: READ_BUFFER, callback: (count: number) => transport.receive(count) }
    const connectTcp = buildUndiciConnector({ ...settings, onread, allowHalfOpen: true })
    const tcp = connectTcp(
      { ...options, protocol: 'http:', port: options.port || HTTPS_PORT },
      (...result) => {
        if (result[0] !== null) return callback(...result)
        tcp.pause()
        schedule(() => {
          transport = new TlsTransport(tcp, schedule, (stream) =>
            connect({ ...options, httpSocket: stream as Socket }, callback),
          )
          resetOnAbort(transport.tls, tcp)
        })
      },
    )
    return tcp
  }
  return (options, callback) =>
    ignoreWriteErrors(
      (options.protocol === 'https:' ? connectEncrypted : connectPlaintext)(options, callback),
    )
}

/**
 * Leaves it to the reading side to report a broken connection. A server may respond and close before it has
 * read the request, and a write error would discard that response.
 */
function ignoreWriteErrors(tcp: Socket): Socket {
  const { _write: write, _writev: writev } = tcp
  tcp._write = (chunk, encoding, done) => write.call(tcp, chunk, encoding, () => done())
  tcp._writev = (chunks, done) => writev!.call(tcp, chunks, () => done())
  return tcp
}

/**
 * Turns an abort into a TCP reset. undici does not expose a request's socket, so the abort is detected from
 * the error passed to `destroy`.
 */
function resetOnAbort(socket: Socket, tcp: Socket): void {
  let isAborted = false
  const destroyTcp = tcp.destroy.bind(tcp)
  // The TLS socket calls this in a later event loop iteration. An earlier reset would report the close while
  // undici is still reading.
  tcp.destroy = (error) => {
    if (!isAborted || tcp.destroyed) return destroyTcp(error)
    // Preserve the error. Without it, undici would treat the reset as the end of a response that has no
    // length.
    tcp.destroy = () => destroyTcp(error)
    return tcp.resetAndDestroy()
  }
  const destroy = socket.destroy.bind(socket)
  socket.destroy = (error) => {
    isAborted ||= error?.message === 'aborted'
    return destroy(error)
  }
}

/**
 * Passes the start of each response through a `ResponseHead` before undici can read it. undici closes the
 * connection if bytes arrive between a response and the next request.
 * @param tcp The TCP socket below `socket`, or `socket` itself.
 * @returns A function to call just before each request is written.
 */
export function interceptHeads(socket: Socket, tcp: Socket): (head: ResponseHead) => void {
  const push = socket.push.bind(socket)
  let awaited: ResponseHead | null = null
  let bytesReadBefore = 0
  socket.push = (chunk: Buffer | null) => {
    if (awaited === null || chunk === null) return push(chunk)
    // Bytes that were waiting to be decrypted when the request was written cannot be its response.
    const result = tcp.bytesRead === bytesReadBefore ? 'invalid' : awaited.add(chunk)
    if (result === 'invalid') socket.destroy(new Error('the server sent no valid HTTP response'))
    if (typeof result === 'string') return true
    awaited = null
    return push(result)
  }
  return (head) => {
    awaited = head
    bytesReadBefore = tcp.bytesRead
  }
}
