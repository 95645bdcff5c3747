import { createServer, type Server, type Socket } from 'node:net'
import { ANONYMOUS } from '../../base/access.ts'
import type { EncryptedClient, Encryption } from '../../base/encryption.ts'
import type { Timer } from '../../base/environment.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { plainHost } from '../../base/plain-host.ts'
import type { RespCommand } from '../../base/resp-command.ts'
import type { Entry } from '../../base/rights.ts'
import { LISTEN_BACKLOG } from '../admission/admission.ts'
import type { ClientSlot } from '../admission/client-slot.ts'
import { Endpoint, type EndpointOptions } from '../admission/endpoint.ts'
import { CLIENT_COMMANDS, serverInfo } from './client-commands.ts'
import { commandCommand } from './command-command.ts'
import { CommandReader } from './command-reader.ts'
import { RespConnection, type RespSetting } from './resp-connection.ts'
import { type ServedCommand, ServedCommands } from './served-commands.ts'
import { TRANSACTION_COMMANDS } from './transaction-commands.ts'

interface RespListenerOptions extends EndpointOptions {
  readonly host: string
  /** 0: one that is free. */
  readonly port: number
  /** The commands of systems. */
  readonly commands: readonly RespCommand[]
  /** The maximum number of authenticated connections. */
  readonly connectionsMax?: number
  /** The maximum number of commands that await their result. One user can have half of them. */
  readonly underWayMax?: number
  readonly entry: Entry
  /** TLS, which is closed with the listener; null or none: what clients say is not encrypted. */
  readonly encryption?: Encryption | null
}

/** As many as Redis takes. */
const CONNECTIONS_MAX = 10_000
const UNDER_WAY_MAX = 100_000
/** Small, so that the commands of one read are over soon. */
const READ_BYTES = 16 * 1024
const SWEEP_MS = 5_000
/** Pools keep connections that they seldom use. Who has gone without a word is found by the kernel's probes. */
const IDLE_MS_MAX = 3_600_000
const KEEPALIVE_MS = 60_000

/** The port for clients of Redis. */
export class RespListener {
  readonly #options: RespListenerOptions
  readonly #server: Server
  readonly #connections = new Set<RespConnection>()
  readonly #setting: RespSetting
  readonly #endpoint: Endpoint
  readonly #startMs: number
  #lastId = 0
  #sweepTimer: Timer | null = null
  #whenEmpty: () => void = () => {}

  private constructor(options: RespListenerOptions) {
    const { environment, logger, commands } = options
    this.#options = options
    this.#startMs = environment.monotonicMs()
    const own = [
      ...CLIENT_COMMANDS,
      ...TRANSACTION_COMMANDS,
      this.#infoCommand(),
      commandCommand(() => this.#setting.commands),
    ]
    const { connectionsMax = CONNECTIONS_MAX, underWayMax = UNDER_WAY_MAX } = options
    this.#endpoint = new Endpoint('redis', options, {
      connectionsLimit: 'resp.max.connections',
      connectionsMax,
      waitingMax: underWayMax,
      waitingPerUserMax: Math.ceil(underWayMax / 2),
    })
    const afterTurn = (callback: () => void) => environment.afterTurn(callback)
    this.#setting = {
      commands: new ServedCommands([...commands, ...own]),
      reader: new CommandReader(afterTurn),
      scratch: Buffer.allocUnsafeSlow(READ_BYTES),
      log: new LogThrottle(logger, environment),
      idleMsMax: IDLE_MS_MAX,
      environment,
      entry: options.entry,
    }
    this.#server = createServer({
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEPALIVE_MS,
      pauseOnConnect: true,
    })
    this.#server.on('connection', (socket) => this.#accept(socket))
  }

  /** Resolves when clients can connect; rejects with the system's error (EADDRINUSE and the like). */
  static async open(options: RespListenerOptions): Promise<RespListener> {
    const listener = new RespListener(options)
    const { host, port } = options
    const server = listener.#server
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen({ host, port, backlog: LISTEN_BACKLOG }, () => {
        server.off('error', reject)
        resolve()
      })
    })
    server.on('error', ({ message }) =>
      listener.#setting.log.log('error', 'failed to accept a Redis connection', { reason: message }),
    )
    listener.#sweepLater()
    return listener
  }

  /** The port as bound. */
  get port(): number {
    const address = this.#server.address()
    return address === null || typeof address === 'string' ? 0 : address.port
  }

  /** Accepts nobody any more. Resolves when what was asked is answered, or cut off after `deadlineMs`. */
  async close(deadlineMs: number): Promise<void> {
    this.#sweepTimer?.cancel()
    this.#options.encryption?.close()
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    for (const connection of [...this.#connections]) connection.end()
    if (this.#connections.size > 0) {
      const deadline = this.#options.environment.setTimer(deadlineMs, () => {
        for (const connection of [...this.#connections]) connection.destroy()
      })
      await new Promise<void>((resolve) => {
        this.#whenEmpty = resolve
      })
      deadline.cancel()
    }
    await closed
  }

  #accept(socket: Socket): void {
    const { encryption } = this.#options
    const slot = this.#endpoint.accept(plainHost(socket.remoteAddress), () => socket.destroy())
    if (slot === null && encryption) socket.destroy()
    else if (slot === null) reject(socket)
    else if (!encryption) this.#connect({ socket, user: null }, slot)
    else
      encryption.welcome(socket, (client) => (client === null ? slot.release() : this.#connect(client, slot)))
  }

  #connect({ socket, user }: EncryptedClient, slot: ClientSlot): void {
    const { entry, environment } = this.#options
    const name = user ?? (entry.authenticator === null ? ANONYMOUS.name : null)
    if (name !== null && this.#endpoint.logIn(slot, name) !== null) {
      socket.once('close', () => slot.release())
      reject(socket)
      return
    }
    const principal = user === null ? ANONYMOUS : { name: user, scope: null }
    const client = { id: ++this.#lastId, nowMs: environment.monotonicMs(), principal, slot }
    const connection = new RespConnection(socket, client, this.#setting, (gone) => {
      this.#connections.delete(gone)
      slot.release()
      if (this.#connections.size === 0) this.#whenEmpty()
    })
    this.#connections.add(connection)
  }

  #sweepLater(): void {
    const { environment } = this.#options
    this.#sweepTimer = environment.setTimer(SWEEP_MS, () => {
      for (const connection of [...this.#connections]) connection.checkProgress(environment.monotonicMs())
      this.#sweepLater()
    })
  }

  #infoCommand(): ServedCommand {
    return {
      name: 'INFO',
      usage: '[section] ...',
      summary: 'Returns server and client information; the section argument is ignored',
      needs: 'nothing',
      handle: () => {
        const uptimeMs = this.#options.environment.monotonicMs() - this.#startMs
        return serverInfo(this.port, uptimeMs, this.#connections.size)
      },
    }
  }
}

/** Clients recognize this error by its text. */
function reject(socket: Socket): void {
  socket.on('error', () => {})
  socket.end('-ERR max number of clients reached\r\n', () => socket.destroy())
}
