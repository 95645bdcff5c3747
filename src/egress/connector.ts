import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import type { buildConnector } from 'undici'

type ConnectorOptions = buildConnector.BuildOptions & ConnectionOptions

/** Opens a connection as undici wants it, and returns its socket of TCP at once. */
type Connector = (options: buildConnector.Options, callback: buildConnector.Callback) => Socket

const connectorOfUndici = createRequire(import.meta.url)('undici/lib/core/connect.js') as (
  options: ConnectorOptions,
) => Connector

const HTTPS_PORT = '443'

/**
 * Makes connections that are reset where their request is given up. After an orderly close the kernel goes on for minutes with what the receiver
 * has not confirmed, and so delivers a request long after those that came behind it.
 */
export function connectorOf(settings: ConnectorOptions): Connector {
  const connect = connectorOfUndici(settings)
  return (options, callback) => {
    const isEncrypted = options.protocol === 'https:'
    // In two steps, since a socket of TLS can't be reset, nor does it show the one below it.
    const plain = isEncrypted ? { ...options, protocol: 'http:', port: options.port || HTTPS_PORT } : options
    const tcp = connect(plain, (...opened) => {
      if (opened[0] !== null) return callback(...opened)
      if (isEncrypted) return resetOnAbort(connect({ ...options, httpSocket: tcp }, callback), tcp)
      resetOnAbort(tcp, tcp)
      callback(...opened)
    })
    return tcp
  }
}

/** undici does not tell which socket a request has: it destroys that, for a reason by which an abort is known. */
function resetOnAbort(socket: Socket, tcp: Socket): void {
  let isAborted = false
  const destroyTcp = tcp.destroy.bind(tcp)
  // TLS comes here by itself, in a later turn: reset sooner, it would tell of its end while undici is reading.
  tcp.destroy = (error) => {
    if (!isAborted || tcp.destroyed) return destroyTcp(error)
    // A reset has no reason, and undici would take it for the end of an answer that has no length.
    tcp.destroy = () => destroyTcp(error)
    return tcp.resetAndDestroy()
  }
  const destroy = socket.destroy.bind(socket)
  socket.destroy = (error) => {
    isAborted ||= error?.message === 'aborted'
    return destroy(error)
  }
}
