import { createServer, type Server, type Socket } from 'node:net'
import { scanInBackground } from '../../base/background-scan.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { boundPort, listenOn } from '../../base/node-network.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { TlsClient } from '../../base/tls-termination-types.ts'
import type { RespCommand, RespInfoSource } from '../../endpoint/resp-command.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import { LISTEN_BACKLOG } from '../admission/admission-control.ts'
import type { ClientSlot } from '../admission/client-slot.ts'
import { Endpoint, type SocketListenerOptions } from '../admission/endpoint.ts'
import { CommandReader } from './command-reader.ts'
import { CONNECTION_COMMANDS } from './connection-commands.ts'
import { infoCommand } from './info-command.ts'
import { introspectionCommand } from './introspection-command.ts'
import { RespCommandTable } from './resp-command-table.ts'
import { RespConnection, type RespConnectionContext } from './resp-connection.ts'

interface RespListenerOptions extends SocketListenerOptions {
  /** The Redis commands provided by the built-in services. */
  readonly commands: readonly RespCommand[]
  /** The services' parts of the INFO command. */
  readonly infoSources?: readonly RespInfoSource[]
  /** The maximum number of commands that await their result. One user can have half of them. */
  readonly pendingCommandsMax?: number
}

/** The default connection limit, the same as in Redis. */
const CONNECTIONS_MAX = 10_000
const PENDING_COMMANDS_MAX = 100_000
/** The read buffer is small, so that processing the commands of one read takes little time. */
const READ_BUFFER_BYTES = 16 * 1024
const SWEEP_INTERVAL_MS = 5_000
const KEEPALIVE_MS = 60_000

/** The TCP server for clients that use the Redis protocol (RESP). */
export class RespListener {
  readonly #options: RespListenerOptions
  readonly #server: Server
  readonly #connections = new Set<RespConnection>()
  readonly #context: RespConnectionContext
  readonly #endpoint: Endpoint
  #lastId = 0
  readonly #sweep: PeriodicTask
  #onAllClosed: () => void = () => {}

  private constructor(options: RespListenerOptions) {
    const { environment, logger, commands } = options
    this.#options = options
    const { connectionsMax = CONNECTIONS_MAX, pendingCommandsMax = PENDING_COMMANDS_MAX } = options
    const startMs = environment.monotonicMs()
    const statusOf = () => ({
      port: this.port,
      uptimeMs: environment.monotonicMs() - startMs,
      clientCount: this.#connections.size,
      clientsMax: connectionsMax,
      acceptedCount: this.#lastId,
    })
    const builtInCommands = [
      ...CONNECTION_COMMANDS,
      infoCommand(statusOf, options.infoSources ?? []),
      introspectionCommand(() => this.#context.commands),
    ]
    this.#endpoint = new Endpoint('redis', options, {
      connectionsLimitName: 'resp.max.connections',
      connectionsMax,
      waitingMax: pendingCommandsMax,
      waitingPerUserMax: Math.ceil(pendingCommandsMax / 2),
    })
    const table = new RespCommandTable([...commands, ...builtInCommands])
    this.#context = {
      commands: table,
      reader: new CommandReader((name) => table.get(name)?.command.inputLimits),
      scratch: Buffer.allocUnsafeSlow(READ_BUFFER_BYTES),
      log: new LogThrottle(logger, environment),
      environment,
      security: options.security,
      isolation: options.isolation,
    }
    this.#server = createServer({
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEPALIVE_MS,
      pauseOnConnect: true,
    })
    const { errorBoundary } = this.#endpoint
    this.#server.on(
      'connection',
      errorBoundary.accept((socket: Socket) => this.#accept(socket)),
    )
    this.#sweep = new PeriodicTask(options.environment, SWEEP_INTERVAL_MS, () => {
      const nowMs = options.environment.monotonicMs()
      this.#forEachConnection((connection) => connection.checkProgress(nowMs))
    })
  }

  /** Starts listening. Rejects with the operating system's error, such as EADDRINUSE. */
  static async open(options: RespListenerOptions): Promise<RespListener> {
    const listener = new RespListener(options)
    const { host, port } = options
    const server = listener.#server
    await listenOn(server, { host, port, backlog: LISTEN_BACKLOG }, ({ message }) =>
      listener.#context.log.log('error', 'failed to accept a Redis connection', { reason: message }),
    )
    listener.#sweep.start()
    options.isolation?.onIsolated(() =>
      listener.#forEachConnection((connection) => connection.endIfWaiting()),
    )
    return listener
  }

  /** The port that the listener is bound to. */
  get port(): number {
    return boundPort(this.#server)
  }

  /**
   * Stops accepting connections and waits for pending replies. Closes any remaining connections after
   * `timeoutMs`.
   */
  async close(timeoutMs: number): Promise<void> {
    this.#sweep.close()
    this.#options.encryption?.close()
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    for (const connection of [...this.#connections]) connection.end()
    if (this.#connections.size > 0) {
      const deadline = this.#options.environment.setTimer(timeoutMs, () => {
        for (const connection of [...this.#connections]) connection.destroy()
      })
      await new Promise<void>((resolve) => {
        this.#onAllClosed = resolve
      })
      deadline.cancel()
    }
    await closed
  }

  #forEachConnection(visit: (connection: RespConnection) => void): void {
    void scanInBackground(this.#options.environment, this.#connections, (connection) =>
      this.#endpoint.errorBoundary.run(connection, () => visit(connection)),
    )
  }

  #accept(socket: Socket): void {
    const { encryption } = this.#options
    const slot = this.#endpoint.accept(normalizeAddress(socket.remoteAddress), () => socket.destroy())
    if (slot === null && encryption) socket.destroy()
    else if (slot === null) reject(socket)
    else if (!encryption) slot.run(() => this.#connect({ socket, user: null }, slot))
    else
      encryption.handshake(socket, (client) =>
        client === null ? slot.release() : slot.run(() => this.#connect(client, slot)),
      )
  }

  #connect({ socket, user }: TlsClient, slot: ClientSlot): void {
    const { security, environment } = this.#options
    const name = user ?? (security.authenticator === null ? ANONYMOUS.name : null)
    if (name !== null && this.#endpoint.logIn(slot, name) !== null) {
      socket.once('close', () => slot.release())
      reject(socket)
      return
    }
    const principal = user === null ? ANONYMOUS : { name: user, scope: null }
    const client = { id: ++this.#lastId, nowMs: environment.monotonicMs(), principal, slot }
    const connection = new RespConnection(socket, client, this.#context, (closed) => {
      this.#connections.delete(closed)
      slot.release()
      if (this.#connections.size === 0) this.#onAllClosed()
    })
    this.#connections.add(connection)
  }
}

/** Closes a connection with Redis's connection limit error. Clients match its exact text. */
function reject(socket: Socket): void {
  socket.on('error', () => {})
  socket.end('-ERR max number of clients reached\r\n', () => socket.destroy())
}
