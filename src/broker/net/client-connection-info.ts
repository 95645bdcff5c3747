import type { Socket } from 'node:net'
import { channelBinding } from '../../base/channel-binding.ts'
import type { LogFields } from '../../base/logger.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { ANONYMOUS, type Principal } from '../../model/security/access-control.ts'
import type { ConnectionInfo, SessionLifetime } from './handler.ts'

let lastConnectionId = 0

/** The addresses, identity and close listeners of one Kafka client connection. */
export class ClientConnectionInfo implements ConnectionInfo {
  readonly id: number
  readonly clientHost: string
  readonly clientPort: number
  readonly localHost: string
  localPort: number
  readonly listenerName: string
  principal: Principal = ANONYMOUS
  /** Whether the client authenticated with a delegation token. */
  isTokenAuthenticated = false
  session: SessionLifetime | undefined = undefined
  clientSoftwareName = 'unknown'
  clientSoftwareVersion = 'unknown'
  /** The client ID of the latest request. */
  clientId: string | null = null
  /** When the client connected, on the monotonic clock. */
  connectedMs = 0
  closed = false
  readonly #closeCallbacks = new Set<() => void>()
  readonly #socket: Socket

  constructor(socket: Socket, listenerName: string) {
    this.id = ++lastConnectionId
    this.#socket = socket
    this.clientHost = normalizeAddress(socket.remoteAddress)
    this.clientPort = socket.remotePort ?? 0
    this.localHost = normalizeAddress(socket.localAddress)
    this.localPort = socket.localPort ?? 0
    this.listenerName = listenerName
  }

  /**
   * The TLS channel binding (RFC 9266), which only the two ends of the connection know. Empty without TLS.
   */
  get channelBinding(): Buffer {
    return channelBinding(this.#socket)
  }

  /** The fields that identify this connection in log messages. */
  get logFields(): LogFields {
    return {
      connection: this.id,
      client: `${this.clientHost}:${this.clientPort}`,
      listener: this.listenerName,
    }
  }

  onClose(callback: () => void): () => void {
    if (this.closed) {
      let isSubscribed = true
      process.nextTick(() => {
        if (isSubscribed) callback()
      })
      return () => {
        isSubscribed = false
      }
    }
    // Wrap the callback so that the same function can be registered twice.
    const entry = () => callback()
    this.#closeCallbacks.add(entry)
    return () => {
      this.#closeCallbacks.delete(entry)
    }
  }

  /**
   * Marks the connection as closed and runs the close listeners. Call once. If a listener throws, the error
   * goes to `onError` and the remaining listeners still run.
   */
  close(onError: (error: unknown) => void): void {
    this.closed = true
    const callbacks = [...this.#closeCallbacks]
    this.#closeCallbacks.clear()
    for (const callback of callbacks) {
      try {
        callback()
      } catch (error) {
        onError(error)
      }
    }
  }
}
