import { createServer, type Server, type Socket } from 'node:net'
import { scanInBackground } from '../../base/background-scan.ts'
import { ByteBudget } from '../../base/byte-budget.ts'
import { addTo } from '../../base/collections.ts'
import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { ErrorBoundary, type ErrorBoundaryOptions } from '../../base/error-boundary.ts'
import { HandleSet } from '../../base/high-churn-set.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { MemoryPool } from '../../base/memory-pool.ts'
import { boundPort, listenOn } from '../../base/node-network.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { PeriodicTask } from '../../base/timing.ts'
import {
  type CertificateWithKey,
  certificatePrincipal,
  type Encryption,
} from '../../base/tls-termination-types.ts'
import { FRAME_BYTES_MAX } from '../../protocol/frame-splitter.ts'
import type { AcceptRateLimiter } from './accept-rate-limiter.ts'
import { Connection, type KafkaConnectionContext } from './connection.ts'
import type { FileRegionSender } from './file-region-sender.ts'
import { FrameBufferPool } from './frame-buffer-pool.ts'
import { HandshakeTimeouts } from './handshake-timeouts.ts'
import type { RequestDispatcher } from './request-dispatcher.ts'
import type { SaslServerOptions } from './sasl-server-authenticator.ts'
import { TrafficCounters } from './traffic-counters.ts'
import { UnreadResponseLimiter } from './unread-response-limiter.ts'

const SWEEP_INTERVAL_MS = 5000
const IDLE_MS_MAX = 10 * 60 * 1000
const FIRST_BYTE_TIMEOUT_MS = 30_000
const AUTHENTICATION_TIMEOUT_MS = 10_000
/** The request memory budget shared by all unauthenticated clients of a listener. */
const UNAUTHENTICATED_BYTES_MAX = 16 * 1024 * 1024
const BACKLOG = 511
/** The longest delay before a connection that exceeds its rate quota is closed. */
const REJECTION_DELAY_MS_MAX = 1000
const SIZE_BYTES = 4
const LISTENER_FULL = 'max.connections reached'
const NO_DESCRIPTORS = 'out of file descriptors'
/**
 * The fraction of connection descriptors that must be free before the listener logs that it has recovered.
 */
const RECOVERY_HEADROOM_FRACTION = 0.1

/** The address, dependencies and limits of a Kafka listener. */
export interface KafkaListenerOptions extends ErrorBoundaryOptions {
  /** The listener name, as it appears in log messages and in `ConnectionInfo`. */
  readonly name: string
  readonly host: string
  /** The TCP port to listen on. Use 0 for any free port. */
  readonly port: number
  readonly dispatcher: RequestDispatcher
  /** The SASL configuration. If null or omitted, the listener does not use SASL. */
  readonly login?: SaslServerOptions | null
  /**
   * Limits the bytes of requests in memory, across all listeners that share the budget. No request may exceed
   * its capacity.
   */
  readonly budget: ByteBudget
  /**
   * Limits the memory retained by parked requests, such as long polls. Listeners may share it. Default:
   * unlimited.
   */
  readonly waiting?: MemoryPool | undefined
  /**
   * Limits the memory of responses that clients have not read. Listeners may share it. Default: unlimited.
   */
  readonly unread?: UnreadResponseLimiter | undefined
  readonly sender: FileRegionSender
  /** The request buffer pool, shared by all listeners of a process. Default: a pool without recycling. */
  readonly memory?: FrameBufferPool | undefined
  /** The socket send buffer size. Default: chosen by the kernel. */
  readonly sendBufferBytes?: number | undefined
  /** Set to false to read through the stream's own buffers even if Node supports direct reads. */
  readonly readsDirectly?: boolean | undefined
  /** The maximum request size (socket.request.max.bytes). Default: 100 MiB. */
  readonly frameBytesMax?: number | undefined
  /** How long a connection may be idle before it is closed (connections.max.idle.ms). Default: 10 minutes. */
  readonly idleMsMax?: number | undefined
  /**
   * How long a new connection may take to send its first byte (connections.first.byte.timeout.ms), or 0 for
   * no limit. Default: 30 s.
   */
  readonly firstByteTimeoutMs?: number | undefined
  /** The length of the TCP accept queue (socket.listen.backlog.size). Default: 511. */
  readonly backlog?: number | undefined
  /** max.connections, and max.connections.per.ip with its overrides. Default: unlimited. */
  readonly connectionsMax?: number | undefined
  readonly connectionsPerHostMax?: ((host: string) => number) | undefined
  /** The process's file descriptor budget. Each connection uses one descriptor. Default: unlimited. */
  readonly descriptors?: DescriptorBudget | undefined
  /** Enforces max.connection.creation.rate. Default: unlimited. */
  readonly acceptRate?: AcceptRateLimiter | undefined
  /**
   * Enforces connection_creation_rate. Returns 0 if a connection from `host` is admitted, or else the
   * throttle time in ms.
   */
  readonly connectionQuota?: ((host: string) => number) | undefined
  /** The TLS layer, which is closed with the listener. If null or omitted, connections are plaintext. */
  readonly encryption?: Encryption | null
}

/** A socket that counts toward the connection limits, but from which no requests are read yet. */
interface PendingSocket {
  readonly socket: Socket
  cancel(): void
}

/**
 * Listens on one Kafka port. Enforces connection limits and timeouts, and drains the connections on shutdown.
 */
export class KafkaListener {
  readonly #options: KafkaListenerOptions
  readonly #context: KafkaConnectionContext
  readonly #log: LogThrottle
  readonly #server: Server
  readonly #connections = new HandleSet<Connection>()
  readonly #countByHost = new Map<string, number>()
  readonly #pendingSockets = new HandleSet<PendingSocket>()
  readonly #firstByteTimeouts: HandshakeTimeouts<Connection>
  /** Tracks the connections that may not have authenticated yet. */
  readonly #authenticationTimeouts: HandshakeTimeouts<Connection>
  readonly #sweep: PeriodicTask
  #isClosing = false
  /**
   * The number of connections rejected since file descriptors ran out, or null if descriptors are available.
   */
  #descriptorRejectionCount: number | null = null
  readonly #drainWaiters: (() => void)[] = []
  readonly traffic = new TrafficCounters()
  /** The number of connections rejected because of a limit. */
  rejectedCount = 0
  /** The number of connections closed because the client sent no data. */
  firstByteTimeoutCount = 0

  constructor(options: KafkaListenerOptions) {
    this.#options = options
    this.#log = new LogThrottle(options.logger, options.environment)
    this.#context = {
      listenerName: options.name,
      dispatcher: options.dispatcher,
      budget: options.budget,
      unauthenticatedBudget: new ByteBudget(UNAUTHENTICATED_BYTES_MAX),
      login: options.login ?? null,
      waiting: options.waiting ?? new MemoryPool(),
      unread: options.unread ?? new UnreadResponseLimiter(Number.POSITIVE_INFINITY),
      traffic: this.traffic,
      memory: options.memory ?? new FrameBufferPool(),
      readsDirectly: options.readsDirectly ?? true,
      sender: options.sender,
      environment: options.environment,
      log: this.#log,
      errorBoundary: ErrorBoundary.of(options),
      // A reservation above the capacity is granted only when the budget is unused, and long polls always use
      // some of it.
      frameBytesMax: Math.min(
        options.frameBytesMax ?? FRAME_BYTES_MAX,
        options.budget.capacityBytes - SIZE_BYTES,
      ),
      idleMsMax: options.idleMsMax ?? IDLE_MS_MAX,
    }
    this.#firstByteTimeouts = new HandshakeTimeouts(
      options.environment,
      options.firstByteTimeoutMs ?? FIRST_BYTE_TIMEOUT_MS,
      (connection) => connection.hasReceivedData,
      (connection) => {
        this.firstByteTimeoutCount++
        connection.closeWithWarning('client sent no data after connecting')
      },
    )
    this.#authenticationTimeouts = new HandshakeTimeouts(
      options.environment,
      AUTHENTICATION_TIMEOUT_MS,
      (connection) => connection.isAuthenticated,
      (connection) => connection.closeWithWarning('client did not authenticate in time'),
    )
    this.#server = createServer({
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      pauseOnConnect: true,
    })
    this.#server.on(
      'connection',
      this.#context.errorBoundary.accept((socket: Socket) => this.#accept(socket)),
    )
    this.#sweep = new PeriodicTask(options.environment, SWEEP_INTERVAL_MS, () => {
      const nowMs = options.environment.monotonicMs()
      void scanInBackground(options.environment, this.#connections, (connection) =>
        this.#context.errorBoundary.run(connection, () => connection.checkProgress(nowMs)),
      )
    })
  }

  get name(): string {
    return this.#options.name
  }

  /** The client certificate that the broker needs to connect to this listener, if any. See `Encryption`. */
  get requiredCertificate(): CertificateWithKey | null {
    return this.#options.encryption?.clientCertificate ?? null
  }

  /** The request memory budget, which other listeners may share. */
  get budget(): ByteBudget {
    return this.#options.budget
  }

  /** The memory accounting for parked requests, which other listeners may share. */
  get waiting(): MemoryPool {
    return this.#context.waiting
  }

  /** The memory accounting for unread responses, which other listeners may share. */
  get unread(): UnreadResponseLimiter {
    return this.#context.unread
  }

  get connections(): Iterable<Pick<Connection, 'info' | 'isAuthenticated'>> {
    return this.#connections
  }

  get connectionCount(): number {
    return this.#connections.size
  }

  /** The bound port, or 0 before `listen` and after `close`. */
  get port(): number {
    return boundPort(this.#server)
  }

  get isClosing(): boolean {
    return this.#isClosing
  }

  /** Resolves when clients can connect. Rejects with the operating system's error, such as EADDRINUSE. */
  async listen(): Promise<void> {
    const { host, port, backlog = BACKLOG } = this.#options
    await listenOn(this.#server, { host, port, backlog }, (error) =>
      this.#log.log('error', 'failed to accept a connection', { reason: error.message }),
    )
    this.#sweep.start()
  }

  /**
   * Stops accepting connections and handling new requests. Resolves when all in-flight responses have been
   * sent, or after `timeoutMs`, when the remaining connections are destroyed. If called again, the earliest
   * deadline applies.
   */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosing = true
    this.#sweep.close()
    this.#firstByteTimeouts.close()
    this.#options.encryption?.close()
    this.#authenticationTimeouts.close()
    for (const slot of this.#pendingSockets.handles()) {
      const { socket, cancel } = slot.item!
      this.#pendingSockets.remove(slot)
      cancel()
      socket.destroy()
      this.#options.descriptors?.release('connection')
    }
    const serverClosed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    for (const connection of this.#connections) connection.end()
    if (this.#connections.size > 0) await this.#waitForConnections(timeoutMs)
    await serverClosed
  }

  async #waitForConnections(timeoutMs: number): Promise<void> {
    const deadline = this.#options.environment.setTimer(timeoutMs, () => {
      for (const connection of this.#connections) connection.destroy()
    })
    await new Promise<void>((resolve) => this.#drainWaiters.push(resolve))
    deadline.cancel()
  }

  #accept(socket: Socket): void {
    const host = normalizeAddress(socket.remoteAddress)
    let rejection = this.#checkLimits(host)
    if ((rejection === LISTENER_FULL || rejection === NO_DESCRIPTORS) && this.#evictUnauthenticated())
      rejection = this.#checkLimits(host)
    if (rejection !== null) {
      this.#recordRejection(rejection, host)
      socket.destroy()
      return
    }
    addTo(this.#countByHost, host, 1)
    const { acceptRate, connectionQuota } = this.#options
    const throttleMs = connectionQuota?.(host) ?? 0
    if (throttleMs > 0) {
      this.#rejectAfterDelay(socket, host, throttleMs)
      return
    }
    if (acceptRate === undefined) {
      this.#serve(socket, host)
      return
    }
    socket.on('error', NO_OP)
    const onAdmitted = (): void => {
      this.#pendingSockets.remove(slot)
      if (socket.destroyed) this.#releaseConnection(host)
      else this.#context.errorBoundary.run(socket, () => this.#serve(socket, host))
    }
    const slot = this.#pendingSockets.add({ socket, cancel: () => acceptRate.cancel(onAdmitted) })
    acceptRate.admit(onAdmitted)
  }

  #recordRejection(rejection: string, host: string): void {
    this.rejectedCount++
    addTo(this.traffic.rejected, rejection, 1)
    if (rejection === NO_DESCRIPTORS) this.#logDescriptorExhaustion()
    else
      this.#log.log('warn', `${rejection}: connection rejected`, {
        client: host,
        listener: this.#options.name,
      })
  }

  /**
   * Rejects a connection that exceeds its rate quota. The delay keeps the client from reconnecting
   * immediately (KIP-612).
   */
  #rejectAfterDelay(socket: Socket, host: string, throttleMs: number): void {
    this.#recordRejection('connection_creation_rate reached', host)
    socket.on('error', NO_OP)
    const timer = this.#options.environment.setTimer(Math.min(throttleMs, REJECTION_DELAY_MS_MAX), () => {
      this.#pendingSockets.remove(slot)
      this.#releaseConnection(host)
      socket.resetAndDestroy()
    })
    const slot = this.#pendingSockets.add({ socket, cancel: () => timer.cancel() })
  }

  #serve(socket: Socket, host: string): void {
    this.traffic.acceptedCount++
    const { sender, sendBufferBytes, encryption = null } = this.#options
    if (sendBufferBytes !== undefined) sender.setSendBuffer(socket, sendBufferBytes)
    if (encryption === null) {
      this.#createConnection(socket, host, null)
      return
    }
    const slot = this.#pendingSockets.add({ socket, cancel: NO_OP })
    encryption.handshake(socket, (client) => {
      if (slot.item === null) return
      this.#pendingSockets.remove(slot)
      if (client === null) this.#releaseConnection(host)
      else this.#createConnection(client.socket, host, client.user)
    })
  }

  #createConnection(socket: Socket, host: string, user: string | null): void {
    const connection = new Connection(socket, this.#context, () => {
      this.#connections.remove(slot)
      this.#firstByteTimeouts.remove(firstByteSlot)
      this.#authenticationTimeouts.remove(authenticationSlot)
      this.#releaseConnection(host)
      if (this.#connections.size === 0) for (const resolve of this.#drainWaiters.splice(0)) resolve()
    })
    // A connection from the supervisor arrived at the shared port, which this broker must not advertise as its own.
    connection.info.localPort = this.port
    if (user !== null) connection.info.principal = certificatePrincipal(user, socket)
    const slot = this.#connections.add(connection)
    const firstByteSlot = this.#firstByteTimeouts.add(connection)
    const authenticationSlot = connection.isAuthenticated
      ? null
      : this.#authenticationTimeouts.add(connection)
  }

  /** Closes the oldest connection that has not logged in, so that such connections cannot keep users out. */
  #evictUnauthenticated(): boolean {
    const victim = this.#authenticationTimeouts.oldest
    if (victim === null) return false
    this.#recordRejection('displaced by a new connection before it authenticated', victim.info.clientHost)
    victim.destroy()
    return true
  }

  /**
   * Returns the reason to reject a connection from `host`, or reserves a file descriptor and returns null.
   */
  #checkLimits(host: string): string | null {
    const hostCount = this.#countByHost.get(host) ?? 0
    const { connectionsMax, connectionsPerHostMax } = this.#options
    if (this.#isClosing) return 'shutting down'
    if (connectionsMax !== undefined && this.#connections.size + this.#pendingSockets.size >= connectionsMax)
      return LISTENER_FULL
    const hostMax = connectionsPerHostMax?.(host)
    if (hostMax !== undefined && hostCount >= hostMax) return 'max.connections.per.ip reached'
    return this.#options.descriptors?.tryAcquire('connection') === false ? NO_DESCRIPTORS : null
  }

  /**
   * Counts a rejection for lack of file descriptors. Logs only once until descriptors are available again.
   */
  #logDescriptorExhaustion(): void {
    if (this.#descriptorRejectionCount === null)
      this.#options.logger.warn(
        'out of file descriptors; rejecting new connections until existing ones close (raise ulimit -n)',
        {
          listener: this.#options.name,
          connections: this.#options.descriptors?.used('connection'),
        },
      )
    this.#descriptorRejectionCount = (this.#descriptorRejectionCount ?? 0) + 1
  }

  /** Releases the per-host count and the file descriptor of a closed socket. */
  #releaseConnection(host: string): void {
    addTo(this.#countByHost, host, -1)
    const { descriptors, logger, name } = this.#options
    if (descriptors === undefined) return
    descriptors.release('connection')
    const headroomMin = descriptors.limit('connection') * RECOVERY_HEADROOM_FRACTION
    if (this.#descriptorRejectionCount === null || descriptors.available('connection') < headroomMin) return
    logger.info('file descriptors are available again; accepting new connections', {
      listener: name,
      rejected: this.#descriptorRejectionCount,
    })
    this.#descriptorRejectionCount = null
  }
}

/** Ignores errors on a socket that has no `Connection` to handle them yet. */
const NO_OP = (): void => {}
