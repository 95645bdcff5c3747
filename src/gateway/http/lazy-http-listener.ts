import { createServer, type Server, type Socket } from 'node:net'
import { errorFields } from '../../base/logger.ts'
import { boundPort, listenOn } from '../../base/node-network.ts'
import { LISTEN_BACKLOG } from '../admission/admission-control.ts'
import type { HttpListener, HttpListenerOptions } from './http-listener.ts'

type BindOptions = Pick<HttpListenerOptions, 'host' | 'port' | 'logger'>
/** Opens the HTTP listener, on an already bound `server` if there is one. */
export type LoadListener = (server?: Server) => Promise<HttpListener>

/**
 * Binds the HTTP port, but loads `HttpListener` only when the first client connects. An unused port therefore
 * costs only a socket.
 */
export class LazyHttpListener {
  readonly #options: BindOptions
  readonly #load: LoadListener
  readonly #server: Server
  #opening: Promise<HttpListener> | null = null

  private constructor(options: BindOptions, load: LoadListener) {
    this.#options = options
    this.#load = load
    // Sockets stay paused until they are handed to the `HttpListener`.
    this.#server = createServer({ pauseOnConnect: true }, (socket) => void this.#handOver(socket))
  }

  /** Starts listening. Rejects with the operating system's error, such as EADDRINUSE. */
  static async open(options: BindOptions, load: LoadListener): Promise<LazyHttpListener> {
    const listener = new LazyHttpListener(options, load)
    const address = { host: options.host, port: options.port, backlog: LISTEN_BACKLOG }
    await listenOn(listener.#server, address, (error) =>
      options.logger.error('failed to accept an HTTP connection', { reason: error.message }),
    )
    return listener
  }

  /** The port that the listener is bound to. */
  get port(): number {
    return boundPort(this.#server)
  }

  /**
   * Stops accepting connections and waits for pending responses. Closes any remaining connections after
   * `timeoutMs`.
   */
  async close(timeoutMs: number): Promise<void> {
    const listener = await this.#opening?.catch(() => null)
    if (listener) await listener.close(timeoutMs)
    else await new Promise<void>((resolve) => this.#server.close(() => resolve()))
  }

  async #handOver(socket: Socket): Promise<void> {
    this.#opening ??= this.#load(this.#server)
    try {
      const listener = await this.#opening
      listener.adoptSocket(socket)
    } catch (error) {
      this.#options.logger.error('failed to start the HTTP server', errorFields(error))
      socket.destroy()
    }
  }
}
