import { createServer, type Socket, type Server as SocketServer } from 'node:net'
import {
  type handleUnaryCall,
  logVerbosity,
  Server,
  ServerCredentials,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerUnaryCall,
  type ServiceError,
  setLogVerbosity,
  status,
} from '@grpc/grpc-js'
import { boundPort, listenOn } from '../../base/node-network.ts'
import { normalizeAddress } from '../../base/normalize-address.ts'
import type { TlsClient } from '../../base/tls-termination-types.ts'
import type { GrpcMethod } from '../../endpoint/grpc-method.ts'
import { ANONYMOUS, type Caller, type Principal } from '../../model/security/access-control.ts'
import { authenticateHeader } from '../../model/security/authorization-header.ts'
import {
  ALLOW_ALL_CHECK,
  createPermissionCheck,
  findMissingPermission,
  permissionDeniedMessage,
} from '../../model/security/permissions.ts'
import { LISTEN_BACKLOG } from '../admission/admission-control.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { Endpoint, type SocketListenerOptions } from '../admission/endpoint.ts'
import { REQUEST_UNITS, UNIT_BYTES } from '../admission/fair-queue.ts'
import {
  FrameSizeCheck,
  guardSessions,
  headerBytesOf,
  setPeerNumber,
  streamOf,
  useUnaryDecoder,
} from './http2-guards.ts'

interface RlsListenerOptions extends SocketListenerOptions {
  readonly methods: readonly GrpcMethod[]
}

interface Connection {
  readonly slot: ClientSlot
  /** The user named in the client certificate, if any. */
  readonly certificatePrincipal: Principal | undefined
  isOverloaded?: true
  /** Set if the connection is about to be closed, because the broker is isolated. */
  isLeaving?: true
}

/** The default connection limit. It is high because each Envoy worker thread opens its own connection. */
const CONNECTIONS_MAX = 10_000
/** How long an isolated broker serves a connection, from its first call. */
const ISOLATED_CONNECTION_MS = 1_000
/** The estimated heap size of the objects that Node and grpc-js create for a call. */
const CALL_OVERHEAD_BYTES = 8 * 1024
/** The maximum number of concurrent calls per connection. Further calls wait in the client. */
const CALLS_MAX = 1_000
/**
 * The maximum request size. It is generous because Envoy accepts 60 KiB of headers, may copy them into
 * several descriptors, and fails open if a check gets no response.
 */
const REQUEST_BYTES_MAX = 1024 * 1024
/** The interval of the HTTP/2 keepalive pings that detect dead clients. */
const KEEPALIVE_MS = 60_000
/**
 * The time that a connection gets to log in after its calls have exceeded the memory for unauthenticated
 * clients.
 */
const LOGIN_GRACE_MS = 1_000
const CREDENTIALS_REQUIRED =
  'authentication required: set the authorization metadata to Basic credentials, or to Bearer with a JWT or API key'

/** The gRPC server for Envoy's rate limit service (RLS) protocol. */
export class RlsListener {
  readonly #options: RlsListenerOptions
  readonly #grpc = new Server({
    'grpc.max_receive_message_length': REQUEST_BYTES_MAX,
    'grpc.max_concurrent_streams': CALLS_MAX,
    'grpc.keepalive_time_ms': KEEPALIVE_MS,
    'grpc.enable_channelz': 0,
    interceptors: [(_method, call) => this.#trackCallMemory(call)],
  })
  readonly #server: SocketServer
  readonly #sockets = new Set<Socket>()
  readonly #endpoint: Endpoint
  /** The open connections, by the result of `setPeerNumber`. */
  readonly #connections = new Map<string, Connection>()
  #connectionCount = 0

  private constructor(options: RlsListenerOptions) {
    this.#options = options
    const bytes = (message: Buffer): Buffer => message
    for (const method of options.methods)
      this.#grpc.register(method.path, this.#handlerOf(method), bytes, bytes, 'unary')
    this.#endpoint = new Endpoint('grpc', options, {
      connectionsLimitName: 'rls.max.connections',
      connectionsMax: options.connectionsMax ?? CONNECTIONS_MAX,
    })
    const { errorBoundary } = this.#endpoint
    // grpc-js would write every invalid header to stderr, without a limit.
    setLogVerbosity(logVerbosity.NONE)
    guardSessions(this.#grpc, errorBoundary)
    const injector = this.#grpc.createConnectionInjector(ServerCredentials.createInsecure())
    const onSocket = (accepted: Socket): void => {
      const slot = this.#accept(accepted)
      if (slot === null) return
      const connect = (client: TlsClient | null): void => {
        if (client !== null && this.#connect(client, slot))
          injector.injectConnection(
            new FrameSizeCheck(client.socket, () => slot.recordRejection('gRPC header size')),
          )
      }
      if (options.encryption) options.encryption.handshake(accepted, connect)
      else connect({ socket: accepted, user: null })
    }
    this.#server = createServer({ noDelay: true }, errorBoundary.accept(onSocket))
  }

  /** Starts listening. Rejects with the operating system's error, such as EADDRINUSE. */
  static async open(options: RlsListenerOptions): Promise<RlsListener> {
    const listener = new RlsListener(options)
    const { host, port, logger } = options
    const server = listener.#server
    await listenOn(server, { host, port, backlog: LISTEN_BACKLOG }, (error) =>
      logger.error('failed to accept a gRPC connection', { reason: error.message }),
    )
    return listener
  }

  /** The port that the listener is bound to. */
  get port(): number {
    return boundPort(this.#server)
  }

  /**
   * Stops accepting connections and waits for pending calls. Closes any remaining connections after
   * `timeoutMs`.
   */
  async close(timeoutMs: number): Promise<void> {
    this.#options.encryption?.close()
    const deadline = this.#options.environment.setTimer(timeoutMs, () => {
      for (const socket of this.#sockets) socket.destroy()
    })
    // grpc-js never calls back if a client is disconnecting at this moment, so only the sockets are awaited.
    this.#grpc.tryShutdown(() => {})
    await new Promise((resolve) => this.#server.close(resolve))
    deadline.cancel()
  }

  #accept(socket: Socket): ClientSlot | null {
    const slot = this.#endpoint.accept(normalizeAddress(socket.remoteAddress), () => socket.destroy())
    if (slot === null) {
      socket.destroy()
      return null
    }
    this.#sockets.add(socket)
    socket.once('close', () => {
      this.#sockets.delete(socket)
      slot.release()
    })
    return slot
  }

  /** Registers a new connection. Returns false if it was closed because of a connection limit. */
  #connect({ socket, user }: TlsClient, slot: ClientSlot): boolean {
    const name = user ?? (this.#options.security.authenticator === null ? ANONYMOUS.name : null)
    if (name !== null && this.#endpoint.logIn(slot, name) !== null) {
      socket.destroy()
      return false
    }
    const peer = setPeerNumber(socket, ++this.#connectionCount)
    const connection = { slot, certificatePrincipal: user === null ? undefined : { name: user, scope: null } }
    this.#connections.set(peer, connection)
    socket.once('close', () => this.#connections.delete(peer))
    return true
  }

  /**
   * Returns an interceptor that charges the memory of a call until its stream closes, because grpc-js keeps the
   * request for that long. While the handler runs, `#handleCall` accounts for all but the headers instead.
   */
  #trackCallMemory(call: ServerInterceptingCallInterface): ServerInterceptingCall {
    const connection = this.#connections.get(call.getPeer())
    const slot = connection?.slot
    const stream = streamOf(call)
    useUnaryDecoder(call, REQUEST_BYTES_MAX)
    const headerBytes = headerBytesOf(stream)
    let chargedBytes = 0
    let messageBytes = 0
    const chargeOnly = (bytes: number): void => {
      slot?.add(bytes - chargedBytes)
      chargedBytes = bytes
    }
    const reserve = (bytes: number): boolean => {
      const fits = slot?.reserve(bytes) === true
      if (fits) chargedBytes += bytes
      else call.sendStatus(resourceExhausted(MEMORY_LIMIT_NAME))
      return fits
    }
    const chargeResponse = (responseBytes: number): void => {
      messageBytes += responseBytes
      if (!stream.destroyed) chargeOnly(CALL_OVERHEAD_BYTES + headerBytes + messageBytes)
    }
    const isReceiving = (): boolean => !stream.destroyed && !stream.headersSent && chargedBytes > headerBytes
    stream.once('close', () => chargeOnly(0))
    return new ServerInterceptingCall(call, {
      start: (begin) =>
        begin({
          onReceiveMetadata: (metadata, next) => {
            if (!reserve(CALL_OVERHEAD_BYTES + headerBytes))
              return connection && this.#closeOverloaded(connection)
            // The size of a message that arrives slowly is not known, so the maximum is counted for it.
            slot!.submit(1, () => isReceiving() && reserve(REQUEST_BYTES_MAX))
            next(metadata)
          },
          onReceiveMessage: (message: Buffer, next) => {
            messageBytes += message.length
            next(message)
          },
          onReceiveHalfClose: (next) => {
            if (!stream.destroyed) chargeOnly(headerBytes)
            next()
          },
        }),
      sendMessage: (message: Buffer, next) => {
        chargeResponse(message.length)
        next(message)
      },
      sendStatus: (result, next) => {
        chargeResponse(0)
        next(result)
      },
    })
  }

  /**
   * Closes a connection that exceeded the memory limit. HTTP/2 cannot delay new streams, and rejecting them
   * individually would take time from other users. An unauthenticated connection gets a grace period to log
   * in, because other clients may have used up the shared memory.
   */
  #closeOverloaded(connection: Connection): void {
    const { slot } = connection
    const { environment } = this.#options
    if (slot.account.user !== null) environment.defer(() => slot.close())
    else if (connection.isOverloaded !== true) {
      connection.isOverloaded = true
      environment.setTimer(LOGIN_GRACE_MS, () => slot.account.user === null && slot.close())
    }
  }

  #handlerOf(method: GrpcMethod): handleUnaryCall<Buffer, Buffer> {
    return (call, callback) => {
      this.#handleCall(method, call)
        .then((response) => (Buffer.isBuffer(response) ? callback(null, response) : callback(response)))
        .catch((error: unknown) => {
          this.#endpoint.errorBoundary.report(error, 'gRPC call failed with an internal error', {
            path: method.path,
          })
          callback({ code: status.INTERNAL, details: 'internal error; see the broker log for details' })
        })
    }
  }

  /** Admits, authenticates and runs a call. Resolves to the response message or a gRPC error status. */
  async #handleCall(
    method: GrpcMethod,
    call: ServerUnaryCall<Buffer, Buffer>,
  ): Promise<Buffer | Partial<ServiceError>> {
    const connection = this.#connections.get(call.getPeer())
    if (connection === undefined) return { code: status.UNAVAILABLE, details: 'the connection was closed' }
    const { slot } = connection
    if (this.#options.isolation?.isIsolated && !connection.isLeaving) {
      connection.isLeaving = true
      this.#options.environment.setTimer(ISOLATED_CONNECTION_MS, () => slot.close())
    }
    const bytes = CALL_OVERHEAD_BYTES + call.request.length
    if (!slot.reserve(bytes)) return resourceExhausted(MEMORY_LIMIT_NAME)
    try {
      const { account } = slot
      const workBytes = REQUEST_UNITS * UNIT_BYTES + call.request.length
      await account.nextSlice(workBytes)
      if (call.cancelled) return { code: status.CANCELLED }
      const principal = await this.#authenticate(call, connection)
      if (principal === null) return { code: status.UNAUTHENTICATED, details: CREDENTIALS_REQUIRED }
      const limit = this.#endpoint.logIn(slot, principal.name)
      if (limit !== null) {
        this.#options.environment.defer(slot.close)
        return resourceExhausted(limit)
      }
      if (slot.account !== account) await slot.account.nextSlice(workBytes)
      slot.pin(bytes)
      return await this.#invoke(method, call, { principal, clientHost: slot.host }).finally(() =>
        slot.unpin(bytes),
      )
    } finally {
      slot.add(-bytes)
    }
  }

  async #invoke(
    method: GrpcMethod,
    call: ServerUnaryCall<Buffer, Buffer>,
    caller: Caller,
  ): Promise<Buffer | Partial<ServiceError>> {
    const { authorizer } = this.#options.security
    const isAllowed = createPermissionCheck(authorizer, caller)
    const missing =
      isAllowed === ALLOW_ALL_CHECK ? null : findMissingPermission(isAllowed, method.requires(call.request))
    if (missing !== null)
      return { code: status.PERMISSION_DENIED, details: permissionDeniedMessage(caller, missing) }
    const response = await method.handle(call.request, caller.principal)
    return typeof response === 'string' ? { code: status.INVALID_ARGUMENT, details: response } : response
  }

  /**
   * Resolves to the principal from the call's `authorization` metadata or the client certificate, or to null
   * if authentication fails.
   */
  async #authenticate(
    call: ServerUnaryCall<Buffer, Buffer>,
    { slot, certificatePrincipal }: Connection,
  ): Promise<Principal | null> {
    const { authenticator } = this.#options.security
    if (authenticator === null) return certificatePrincipal ?? ANONYMOUS
    const [header] = call.metadata.get('authorization')
    const user = await slot.unlessClosed(authenticateHeader(header?.toString(), authenticator, slot.host))
    if (typeof user === 'object') return user
    return user === 'missing' ? (certificatePrincipal ?? null) : null
  }
}

function resourceExhausted(limit: string): { readonly code: status; readonly details: string } {
  return {
    code: status.RESOURCE_EXHAUSTED,
    details: `a limit was reached (${limit}): retry later, or raise it`,
  }
}
