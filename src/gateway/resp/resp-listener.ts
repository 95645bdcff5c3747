import { createServer, type Server } from 'node:net'
import { ANONYMOUS } from '../../base/access.ts'
import { ByteAccount } from '../../base/byte-account.ts'
import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import type { EncryptedClient, Encryption } from '../../base/encryption.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { Logger } from '../../base/logger.ts'
import type { RespCommand } from '../../base/resp-command.ts'
import type { Entry } from '../../base/rights.ts'
import { CLIENT_COMMANDS, serverInfo } from './client-commands.ts'
import { commandCommand } from './command-command.ts'
import { CommandReader } from './command-reader.ts'
import { RespConnection, type RespSetting } from './resp-connection.ts'
import { type ServedCommand, ServedCommands } from './served-commands.ts'
import { TRANSACTION_COMMANDS } from './transaction.ts'
import { TurnShare } from './turn-share.ts'

interface RespListenerOptions {
  readonly host: string
  /** 0: one that is free. */
  readonly port: number
  /** The commands of systems. */
  readonly commands: readonly RespCommand[]
  readonly environment: Environment
  readonly logger: Logger
  /** A connection takes one of the others' share. No limit if there is none. */
  readonly descriptors?: DescriptorBudget | undefined
  readonly connectionsMax?: number
  /** Commands of all clients that are not answered. */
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
const INPUT_BYTES_MAX = 64 * 1024 * 1024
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
    const afterTurn = (callback: () => void) => environment.afterTurn(callback)
    this.#setting = {
      commands: new ServedCommands([...commands, ...own]),
      reader: new CommandReader(afterTurn),
      turn: new TurnShare(afterTurn),
      scratch: Buffer.allocUnsafeSlow(READ_BYTES),
      input: new ByteAccount(INPUT_BYTES_MAX),
      log: new LogThrottle(logger, environment),
      idleMsMax: IDLE_MS_MAX,
      underWayMax: options.underWayMax ?? UNDER_WAY_MAX,
      underWay: 0,
      entry: options.entry,
    }
    this.#server = createServer({
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEPALIVE_MS,
      pauseOnConnect: true,
    })
    this.#server.on('connection', (socket) => {
      if (!options.encryption) this.#accept({ socket, user: null })
      else options.encryption.welcome(socket, (client) => client !== null && this.#accept(client))
    })
  }

  /** Resolves when clients can connect; rejects with the system's error (EADDRINUSE and the like). */
  static async open(options: RespListenerOptions): Promise<RespListener> {
    const listener = new RespListener(options)
    const { host, port } = options
    const server = listener.#server
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen({ host, port }, () => {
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

  #accept({ socket, user }: EncryptedClient): void {
    const { connectionsMax = CONNECTIONS_MAX, descriptors, environment } = this.#options
    const isFull = this.#connections.size >= connectionsMax
    if (isFull || descriptors?.take('other') === false) {
      this.#setting.log.log('warn', 'rejected a Redis connection', {
        reason: isFull ? 'too many connections' : 'open file limit reached',
      })
      socket.on('error', () => {})
      socket.end('-ERR max number of clients reached\r\n', () => socket.destroy())
      return
    }
    const principal = user === null ? ANONYMOUS : { name: user, scope: null }
    const client = { id: ++this.#lastId, nowMs: environment.monotonicMs(), principal }
    const connection = new RespConnection(socket, client, this.#setting, (gone) => {
      this.#connections.delete(gone)
      descriptors?.release('other')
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
