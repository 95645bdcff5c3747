import { createServer, type Server, type Socket } from 'node:net'
import { ByteAccount } from '../../base/byte-account.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { certificatePrincipal, type Encryption, type OwnCertificate } from '../../base/encryption.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { Logger } from '../../base/logger.ts'
import { plainHost } from '../../base/plain-host.ts'
import { Roster } from '../../base/roster.ts'
import { FRAME_BYTES_MAX } from '../../protocol/frame-splitter.ts'
import type { AcceptRate } from './accept-rate.ts'
import { Connection } from './connection.ts'
import type { ConnectionSetting } from './connection-setting.ts'
import type { Dispatcher } from './dispatcher.ts'
import { FrameMemory } from './frame-memory.ts'
import type { LoginSetting } from './login.ts'
import { Newcomers } from './newcomers.ts'
import type { RegionSender } from './sendfile.ts'
import { Traffic } from './traffic.ts'
import { UnreadAnswers } from './unread-answers.ts'

const SWEEP_MS = 5000
const IDLE_MS_MAX = 10 * 60 * 1000
const SILENT_MS_MAX = 5000
/** The time in which a client has to say who it is. */
const LOGIN_MS_MAX = 10_000
/** Bytes of the requests of all clients who have yet to say who they are. */
const STRANGERS_BYTES_MAX = 16 * 1024 * 1024
const BACKLOG = 511
/** The longest time for which a client that comes too early is held. */
const HELD_MS_MAX = 1000
const SIZE_BYTES = 4
const LISTENER_FULL = 'max.connections reached'
const NO_DESCRIPTORS = 'out of file descriptors'
/** The share of its connections for which there must be room again before a listener says so. */
const ROOM_AGAIN_SHARE = 0.1

export interface ListenerOptions {
  /** The name as clients see it in the log and in ConnectionInfo. */
  readonly name: string
  readonly host: string
  /** 0: one that is free. */
  readonly port: number
  readonly dispatcher: Dispatcher
  /** How clients say who they are; null, and if not said: nobody asks them. */
  readonly login?: LoginSetting | null
  /** Bytes of requests that may be in memory, of every listener that shares it. No request may be larger. */
  readonly budget: ByteBudget
  /** Bytes that are kept of requests that wait for what others do, of every listener that shares it; unbounded if none is given. */
  readonly waiting?: ByteAccount | undefined
  /** Answers that have not left, of every listener that shares it; unbounded if none is given. */
  readonly unread?: UnreadAnswers | undefined
  readonly sender: RegionSender
  /** The memory for frames, one for all listeners of a process; if none is given, one that recycles nothing. */
  readonly memory?: FrameMemory | undefined
  /** The size of the kernel's send buffer; undefined: as the kernel likes. */
  readonly sendBufferBytes?: number | undefined
  /** False: requests are read through the stream's own buffers, whatever Node can do. */
  readonly readsDirectly?: boolean | undefined
  readonly environment: Environment
  readonly logger: Logger
  /** socket.request.max.bytes: 100 MiB if not said. */
  readonly frameBytesMax?: number | undefined
  /** connections.max.idle.ms: 10 minutes if not said. */
  readonly idleMsMax?: number | undefined
  /** connections.first.byte.timeout.ms: 5 seconds if not said, 0 for no limit. */
  readonly silentMsMax?: number | undefined
  /** socket.listen.backlog.size: 511 if not said. */
  readonly backlog?: number | undefined
  /** max.connections, and max.connections.per.ip with its overrides: no limit if not said. */
  readonly connectionsMax?: number | undefined
  readonly connectionsPerHostMax?: number | ((host: string) => number) | undefined
  /** The budget of descriptors that the process may have open: a connection takes one. No limit if there is none. */
  readonly descriptors?: DescriptorBudget | undefined
  /** max.connection.creation.rate: no limit if there is none. */
  readonly acceptRate?: AcceptRate | undefined
  /** connection_creation_rate: lets a client of this address in and returns 0, or how long it comes too early, ms. */
  readonly connectionQuota?: ((host: string) => number) | undefined
  /** TLS, which is closed with the listener; null or none: what clients say is not encrypted. */
  readonly encryption?: Encryption | null
}

/** Accepted and counted, but not yet let in: nothing is read of it. */
interface Waiting {
  readonly socket: Socket
  withdraw(): void
}

/** One Kafka port: accepts clients within the limits, watches over them and ends them in good order. */
export class Listener {
  readonly #options: ListenerOptions
  readonly #setting: ConnectionSetting
  readonly #log: LogThrottle
  readonly #server: Server
  readonly #connections = new Roster<Connection>()
  readonly #perHost = new Map<string, number>()
  readonly #waiting = new Roster<Waiting>()
  readonly #newcomers: Newcomers<Connection>
  /** Clients that may have yet to say who they are. */
  readonly #strangers: Newcomers<Connection>
  #sweepTimer: Timer | null = null
  #closing = false
  /** Connections that were refused since there were no descriptors left; null: there are. */
  #refusedForDescriptors: number | null = null
  readonly #whenEmpty: (() => void)[] = []
  readonly traffic = new Traffic()
  /** Connections that were refused for a limit. */
  refusedCount = 0
  /** Connections that were closed since they said nothing. */
  silentCount = 0

  constructor(options: ListenerOptions) {
    this.#options = options
    this.#log = new LogThrottle(options.logger, options.environment)
    this.#setting = {
      listenerName: options.name,
      dispatcher: options.dispatcher,
      budget: options.budget,
      strangersBudget: new ByteBudget(STRANGERS_BYTES_MAX),
      login: options.login ?? null,
      waiting: options.waiting ?? new ByteAccount(Number.POSITIVE_INFINITY),
      unread: options.unread ?? new UnreadAnswers(Number.POSITIVE_INFINITY),
      traffic: this.traffic,
      memory: options.memory ?? new FrameMemory(),
      readsDirectly: options.readsDirectly ?? true,
      sender: options.sender,
      environment: options.environment,
      log: this.#log,
      // A lease above the capacity is granted only when nothing is leased, and long polls always hold some.
      frameBytesMax: Math.min(
        options.frameBytesMax ?? FRAME_BYTES_MAX,
        options.budget.capacityBytes - SIZE_BYTES,
      ),
      idleMsMax: options.idleMsMax ?? IDLE_MS_MAX,
    }
    this.#newcomers = new Newcomers(
      options.environment,
      options.silentMsMax ?? SILENT_MS_MAX,
      (connection) => connection.hasSpoken,
      (connection) => {
        this.silentCount++
        connection.endSilence()
      },
    )
    this.#strangers = new Newcomers(
      options.environment,
      LOGIN_MS_MAX,
      (connection) => connection.isKnown,
      (connection) => connection.endStranger(),
    )
    this.#server = createServer({
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      pauseOnConnect: true,
    })
    this.#server.on('connection', (socket) => this.#accept(socket))
  }

  get name(): string {
    return this.#options.name
  }

  /** When its certificate ends, ms since 1970; null: there is none, or it is not known. */
  get certificateEndsMs(): number | null {
    return this.#options.encryption?.endsMs ?? null
  }

  /** See Encryption. */
  get neededCertificate(): OwnCertificate | null {
    return this.#options.encryption?.neededCertificate ?? null
  }

  /** The request budget of this listener and all that share it. */
  get budget(): ByteBudget {
    return this.#options.budget
  }

  /** The account of waiting requests of this listener and all that share it. */
  get waiting(): ByteAccount {
    return this.#setting.waiting
  }

  /** The account of unread answers of this listener and all that share it. */
  get unread(): UnreadAnswers {
    return this.#setting.unread
  }

  get connectionCount(): number {
    return this.#connections.size
  }

  /** The port that is listened on; 0 before `listen` and after `close`. */
  get port(): number {
    const address = this.#server.address()
    return address === null || typeof address === 'string' ? 0 : address.port
  }

  /** Resolves when clients can connect; rejects with the system's error (EADDRINUSE and the like). */
  async listen(): Promise<void> {
    const { host, port, backlog = BACKLOG } = this.#options
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject)
      this.#server.listen({ host, port, backlog }, () => {
        this.#server.off('error', reject)
        resolve()
      })
    })
    this.#server.on('error', (error) =>
      this.#log.log('error', 'failed to accept a connection', { reason: error.message }),
    )
    this.#scheduleSweep()
  }

  /**
   * Accepts nobody any more and handles no further request. Resolves when every client has the answers to what it
   * had asked, or after `deadlineMs`, when those that are left have been cut off. May be called again with another
   * deadline: the earliest counts.
   */
  async close(deadlineMs: number): Promise<void> {
    this.#closing = true
    this.#sweepTimer?.cancel()
    this.#newcomers.close()
    this.#options.encryption?.close()
    this.#strangers.close()
    for (const place of this.#waiting.places()) {
      const { socket, withdraw } = place.item!
      this.#waiting.leave(place)
      withdraw()
      socket.destroy()
      this.#options.descriptors?.release('connection')
    }
    const serverClosed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    for (const connection of this.#connections) connection.end()
    if (this.#connections.size > 0) await this.#waitForConnections(deadlineMs)
    await serverClosed
  }

  async #waitForConnections(deadlineMs: number): Promise<void> {
    const deadline = this.#options.environment.setTimer(deadlineMs, () => {
      for (const connection of this.#connections) connection.destroy()
    })
    await new Promise<void>((resolve) => this.#whenEmpty.push(resolve))
    deadline.cancel()
  }

  #accept(socket: Socket): void {
    const host = plainHost(socket.remoteAddress)
    let refusal = this.#refusal(host)
    if ((refusal === LISTENER_FULL || refusal === NO_DESCRIPTORS) && this.#evictUnauthenticated())
      refusal = this.#refusal(host)
    if (refusal !== null) {
      this.#tellRefusal(refusal, host)
      socket.destroy()
      return
    }
    this.#perHost.set(host, (this.#perHost.get(host) ?? 0) + 1)
    const { acceptRate, connectionQuota } = this.#options
    const earlyMs = connectionQuota?.(host) ?? 0
    if (earlyMs > 0) {
      this.#hold(socket, host, earlyMs)
      return
    }
    if (acceptRate === undefined) {
      this.#serve(socket, host)
      return
    }
    socket.on('error', IGNORED)
    const enter = (): void => {
      this.#waiting.leave(place)
      if (socket.destroyed) this.#leave(host)
      else this.#serve(socket, host)
    }
    const place = this.#waiting.enter({ socket, withdraw: () => acceptRate.withdraw(enter) })
    acceptRate.admit(enter)
  }

  #tellRefusal(refusal: string, host: string): void {
    this.refusedCount++
    this.traffic.refuse(refusal)
    if (refusal === NO_DESCRIPTORS) this.#tellOfDescriptors()
    else
      this.#log.log('warn', `${refusal}: connection rejected`, {
        client: host,
        listener: this.#options.name,
      })
  }

  /** Turns a client away that comes too early, but not at once: it would be here again in no time (KIP-612). */
  #hold(socket: Socket, host: string, earlyMs: number): void {
    this.#tellRefusal('connection_creation_rate reached', host)
    socket.on('error', IGNORED)
    const timer = this.#options.environment.setTimer(Math.min(earlyMs, HELD_MS_MAX), () => {
      this.#waiting.leave(place)
      this.#leave(host)
      socket.resetAndDestroy()
    })
    const place = this.#waiting.enter({ socket, withdraw: () => timer.cancel() })
  }

  #serve(socket: Socket, host: string): void {
    this.traffic.acceptedCount++
    const { sender, sendBufferBytes, encryption = null } = this.#options
    if (sendBufferBytes !== undefined) sender.setSendBuffer(socket, sendBufferBytes)
    if (encryption === null) {
      this.#connect(socket, host, null)
      return
    }
    const place = this.#waiting.enter({ socket, withdraw: IGNORED })
    encryption.welcome(socket, (client) => {
      if (place.item === null) return
      this.#waiting.leave(place)
      if (client === null) this.#leave(host)
      else this.#connect(client.socket, host, client.user)
    })
  }

  #connect(socket: Socket, host: string, user: string | null): void {
    const connection = new Connection(socket, this.#setting, () => {
      this.#connections.leave(place)
      this.#newcomers.forget(newcomer)
      this.#strangers.forget(stranger)
      this.#leave(host)
      if (this.#connections.size === 0) for (const resolve of this.#whenEmpty.splice(0)) resolve()
    })
    if (user !== null) connection.info.principal = certificatePrincipal(user, socket)
    const place = this.#connections.enter(connection)
    const newcomer = this.#newcomers.add(connection)
    const stranger = connection.isKnown ? null : this.#strangers.add(connection)
  }

  /** Closes the oldest connection that has not logged in, so that such connections cannot keep users out. */
  #evictUnauthenticated(): boolean {
    const victim = this.#strangers.oldest
    if (victim === null) return false
    this.#tellRefusal('displaced by a new connection before it authenticated', victim.info.clientHost)
    victim.destroy()
    return true
  }

  #refusal(host: string): string | null {
    const fromHost = this.#perHost.get(host) ?? 0
    const { connectionsMax, connectionsPerHostMax } = this.#options
    if (this.#closing) return 'shutting down'
    if (connectionsMax !== undefined && this.#connections.size + this.#waiting.size >= connectionsMax)
      return LISTENER_FULL
    const hostMax =
      typeof connectionsPerHostMax === 'function' ? connectionsPerHostMax(host) : connectionsPerHostMax
    if (hostMax !== undefined && fromHost >= hostMax) return 'max.connections.per.ip reached'
    return this.#options.descriptors?.take('connection') === false ? NO_DESCRIPTORS : null
  }

  /** Said once until there is room again, however many come. */
  #tellOfDescriptors(): void {
    if (this.#refusedForDescriptors === null)
      this.#options.logger.warn(
        'out of file descriptors; rejecting new connections until existing ones close (raise ulimit -n)',
        {
          listener: this.#options.name,
          connections: this.#options.descriptors?.used('connection'),
        },
      )
    this.#refusedForDescriptors = (this.#refusedForDescriptors ?? 0) + 1
  }

  /** A client that was let in is gone, or has not waited for its turn. */
  #leave(host: string): void {
    const left = (this.#perHost.get(host) ?? 1) - 1
    if (left === 0) this.#perHost.delete(host)
    else this.#perHost.set(host, left)
    const { descriptors, logger, name } = this.#options
    if (descriptors === undefined) return
    descriptors.release('connection')
    const roomMin = descriptors.limit('connection') * ROOM_AGAIN_SHARE
    if (this.#refusedForDescriptors === null || descriptors.room('connection') < roomMin) return
    logger.info('file descriptors are available again; accepting new connections', {
      listener: name,
      rejected: this.#refusedForDescriptors,
    })
    this.#refusedForDescriptors = null
  }

  #scheduleSweep(): void {
    const { environment } = this.#options
    this.#sweepTimer = environment.setTimer(SWEEP_MS, () => {
      const nowMs = environment.monotonicMs()
      for (const connection of this.#connections) connection.checkProgress(nowMs)
      this.#scheduleSweep()
    })
  }
}

/** For a client that is gone before it has a connection that would hear of it. */
const IGNORED = (): void => {}
