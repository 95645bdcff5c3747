import type { Socket } from 'node:net'
import { ANONYMOUS, type Principal } from '../../base/access.ts'
import { channelBinding } from '../../base/channel-binding.ts'
import type { LogFields } from '../../base/logger.ts'
import { plainHost } from '../../base/plain-host.ts'
import type { ConnectionInfo, SessionLifetime } from './handler.ts'

let connectionsMade = 0

/** The facts about one client, and who wants to hear when it is gone. */
export class ConnectionFacts implements ConnectionInfo {
  readonly id: number
  readonly clientHost: string
  readonly clientPort: number
  readonly localHost: string
  readonly localPort: number
  readonly listenerName: string
  principal: Principal = ANONYMOUS
  /** It has said who it is by a delegation token. */
  isByToken = false
  session: SessionLifetime | undefined = undefined
  clientSoftwareName = 'unknown'
  clientSoftwareVersion = 'unknown'
  closed = false
  readonly #callbacks = new Set<() => void>()
  readonly #socket: Socket

  constructor(socket: Socket, listenerName: string) {
    this.id = ++connectionsMade
    this.#socket = socket
    this.clientHost = plainHost(socket.remoteAddress)
    this.clientPort = socket.remotePort ?? 0
    this.localHost = plainHost(socket.localAddress)
    this.localPort = socket.localPort ?? 0
    this.listenerName = listenerName
  }

  /** Bytes that only the two ends of an encrypted connection know (RFC 9266); none where it is not encrypted. */
  get channelBinding(): Buffer {
    return channelBinding(this.#socket)
  }

  /** The fields by which log lines name this connection. */
  get logFields(): LogFields {
    return {
      connection: this.id,
      client: `${this.clientHost}:${this.clientPort}`,
      listener: this.listenerName,
    }
  }

  onClose(callback: () => void): () => void {
    if (this.closed) {
      let wanted = true
      process.nextTick(() => {
        if (wanted) callback()
      })
      return () => {
        wanted = false
      }
    }
    // A function of its own, so that the same callback may be there twice.
    const entry = () => callback()
    this.#callbacks.add(entry)
    return () => {
      this.#callbacks.delete(entry)
    }
  }

  /** Called once by the connection. A callback that throws keeps the others from nothing. */
  close(onFault: (error: unknown) => void): void {
    this.closed = true
    const callbacks = [...this.#callbacks]
    this.#callbacks.clear()
    for (const callback of callbacks) {
      try {
        callback()
      } catch (error) {
        onFault(error)
      }
    }
  }
}
