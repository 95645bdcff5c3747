import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import type { buildConnector } from 'undici'

type ConnectorOptions = buildConnector.BuildOptions & ConnectionOptions

/** An undici connector that also returns its TCP socket synchronously. */
type Connector = (options: buildConnector.Options, callback: buildConnector.Callback) => Socket

const buildUndiciConnector = createRequire(import.meta.url)('undici/lib/core/connect.js') as (
  options: ConnectorOptions,
) => Connector

const HTTPS_PORT = '443'

/**
 * Creates a connector whose connections send a TCP reset when their request is aborted. After a graceful
 * close, the kernel retransmits unacknowledged data for minutes, and could deliver the aborted request long
 * after later ones.
 */
export function createConnector(settings: ConnectorOptions): Connector {
  const connect = buildUndiciConnector(settings)
  return (options, callback) => {
    const isEncrypted = options.protocol === 'https:'
    // Open TCP and TLS separately, because a TLS socket can neither be reset nor expose its TCP socket.
    const tcpOptions = isEncrypted
      ? { ...options, protocol: 'http:', port: options.port || HTTPS_PORT }
      : options
    const tcp = connect(tcpOptions, (...result) => {
      if (result[0] !== null) return callback(...result)
      if (isEncrypted) return resetOnAbort(connect({ ...options, httpSocket: tcp }, callback), tcp)
      resetOnAbort(tcp, tcp)
      callback(...result)
    })
    return tcp
  }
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
