import { createServer, type Server, type Socket } from 'node:net'
import { faultFields } from '../../base/logger.ts'
import { LISTEN_BACKLOG } from '../admission/admission.ts'
import type { HttpListener, HttpListenerOptions } from './http-listener.ts'

/**
 * An HTTP port to which nobody has come yet: it costs no more than its socket. The first client has the listener loaded that
 * serves it, and all that come later.
 */
export class IdleListener {
  readonly #options: HttpListenerOptions
  readonly #server: Server
  #opening: Promise<HttpListener> | null = null

  private constructor(options: HttpListenerOptions) {
    this.#options = options
    // Not a byte is read of them until they are handed over.
    this.#server = createServer({ pauseOnConnect: true }, (socket) => void this.#handOver(socket))
  }

  /** Resolves when clients can connect; rejects with the system's error (EADDRINUSE and the like). */
  static async open(options: HttpListenerOptions): Promise<IdleListener> {
    const listener = new IdleListener(options)
    const server = listener.#server
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen({ host: options.host, port: options.port, backlog: LISTEN_BACKLOG }, () => {
        server.off('error', reject)
        resolve()
      })
    })
    server.on('error', (error) =>
      options.logger.error('failed to accept an HTTP connection', { reason: error.message }),
    )
    return listener
  }

  /** The port as bound. */
  get port(): number {
    const address = this.#server.address()
    return address === null || typeof address === 'string' ? 0 : address.port
  }

  /** Accepts nobody any more. Resolves when what was asked is answered, or cut off after `deadlineMs`. */
  async close(deadlineMs: number): Promise<void> {
    const listener = await this.#opening?.catch(() => null)
    if (listener) await listener.close(deadlineMs)
    else await new Promise<void>((resolve) => this.#server.close(() => resolve()))
  }

  async #handOver(socket: Socket): Promise<void> {
    this.#opening ??= import('./http-listener.ts').then(({ HttpListener }) =>
      HttpListener.open(this.#options, this.#server),
    )
    try {
      const listener = await this.#opening
      listener.take(socket)
    } catch (error) {
      this.#options.logger.error('failed to start the HTTP server', faultFields(error))
      socket.destroy()
    }
  }
}
