import { createServer, type Socket, type Server as SocketServer } from 'node:net'
import {
  type handleUnaryCall,
  Server,
  ServerCredentials,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerUnaryCall,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import { ANONYMOUS, type Caller, type Principal } from '../../base/access.ts'
import { AssertionError } from '../../base/assert.ts'
import { userOf } from '../../base/authorization-header.ts'
import type { EncryptedClient, Encryption } from '../../base/encryption.ts'
import type { GrpcMethod } from '../../base/grpc-method.ts'
import { faultFields } from '../../base/logger.ts'
import { plainHost } from '../../base/plain-host.ts'
import { type Entry, lackingOf, lackText, MAY_ALL, rightsOf } from '../../base/rights.ts'
import { LISTEN_BACKLOG } from '../admission/admission.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { Endpoint, type EndpointOptions } from '../admission/endpoint.ts'
import { REQUEST_UNITS, UNIT_BYTES } from '../admission/fair-queue.ts'

interface RlsListenerOptions extends EndpointOptions {
  readonly host: string
  /** 0: one that is free. */
  readonly port: number
  readonly methods: readonly GrpcMethod[]
  /** The maximum number of authenticated connections. */
  readonly connectionsMax?: number
  readonly entry: Entry
  /** TLS, which is closed with the listener; null or none: what clients say is not encrypted. */
  readonly encryption?: Encryption | null
}

interface Connection {
  readonly slot: ClientSlot
  /** The user that the client's certificate names. */
  readonly certified: Principal | undefined
  isOverloaded?: true
}

/** Each worker thread of an Envoy has a connection of its own. */
const CONNECTIONS_MAX = 10_000
/** An estimate of the objects that Node and grpc-js create for a call. */
const CALL_BYTES = 8 * 1024
/** The calls of a connection that are under way; more wait at the client. */
const CALLS_MAX = 1_000
/** Envoy takes heads of 60 KiB, whose headers may be in several descriptors, and lets pass whatever it gets no answer for. */
const REQUEST_BYTES_MAX = 1024 * 1024
/** The time after which a silent client is asked whether it is still there. */
const KEEPALIVE_MS = 60_000
/** The time that a connection gets to log in after its calls have exceeded the memory for unauthenticated clients. */
const LOGIN_GRACE_MS = 1_000
const WHO =
  'authentication required: set the authorization metadata to Basic credentials, or to Bearer with a JWT or API key'

/** The gRPC port for Envoy's questions about rate limits. */
export class RlsListener {
  readonly #options: RlsListenerOptions
  readonly #grpc = new Server({
    'grpc.max_receive_message_length': REQUEST_BYTES_MAX,
    'grpc.max_concurrent_streams': CALLS_MAX,
    'grpc.keepalive_time_ms': KEEPALIVE_MS,
    'grpc.enable_channelz': 0,
    interceptors: [(_method, call) => this.#metered(call)],
  })
  readonly #server: SocketServer
  readonly #sockets = new Set<Socket>()
  readonly #endpoint: Endpoint
  /** By the address and port of the client. */
  readonly #connections = new Map<string, Connection>()

  private constructor(options: RlsListenerOptions) {
    this.#options = options
    const bytes = (message: Buffer): Buffer => message
    for (const method of options.methods)
      this.#grpc.register(method.path, this.#handlerOf(method), bytes, bytes, 'unary')
    const connections = this.#grpc.createConnectionInjector(ServerCredentials.createInsecure())
    this.#endpoint = new Endpoint('grpc', options, {
      connectionsLimit: 'rls.max.connections',
      connectionsMax: options.connectionsMax ?? CONNECTIONS_MAX,
    })
    this.#server = createServer({ noDelay: true }, (accepted) => {
      const slot = this.#accept(accepted)
      if (slot === null) return
      const connect = (client: EncryptedClient | null): void => {
        if (client !== null && this.#connect(client, slot)) connections.injectConnection(client.socket)
      }
      if (options.encryption) options.encryption.welcome(accepted, connect)
      else connect({ socket: accepted, user: null })
    })
  }

  /** Resolves when clients can connect; rejects with the system's error (EADDRINUSE and the like). */
  static async open(options: RlsListenerOptions): Promise<RlsListener> {
    const listener = new RlsListener(options)
    const { host, port, logger } = options
    const server = listener.#server
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen({ host, port, backlog: LISTEN_BACKLOG }, () => {
        server.off('error', reject)
        resolve()
      })
    })
    server.on('error', (error) =>
      logger.error('failed to accept a gRPC connection', { reason: error.message }),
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
    this.#options.encryption?.close()
    const deadline = this.#options.environment.setTimer(deadlineMs, () => {
      for (const socket of this.#sockets) socket.destroy()
    })
    await Promise.all([
      new Promise<void>((resolve) => this.#server.close(() => resolve())),
      new Promise<void>((resolve) => this.#grpc.tryShutdown(() => resolve())),
    ])
    deadline.cancel()
  }

  #accept(socket: Socket): ClientSlot | null {
    const slot = this.#endpoint.accept(plainHost(socket.remoteAddress), () => socket.destroy())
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

  /** Returns false if the connection was closed because of a limit. */
  #connect({ socket, user }: EncryptedClient, slot: ClientSlot): boolean {
    const name = user ?? (this.#options.entry.authenticator === null ? ANONYMOUS.name : null)
    if (name !== null && this.#endpoint.logIn(slot, name) !== null) {
      socket.destroy()
      return false
    }
    const peer = `${socket.remoteAddress}:${socket.remotePort}`
    const connection = { slot, certified: user === null ? undefined : { name: user, scope: null } }
    this.#connections.set(peer, connection)
    socket.once('close', () => {
      if (this.#connections.get(peer) === connection) this.#connections.delete(peer)
    })
    return true
  }

  /** Counts the memory of a call until its message has arrived, from when on `#answer` counts it. */
  #metered(call: ServerInterceptingCallInterface): ServerInterceptingCall {
    const connection = this.#connections.get(call.getPeer())
    const slot = connection?.slot
    let heldBytes = 0
    const release = (): void => {
      slot?.add(-heldBytes)
      heldBytes = 0
    }
    const hold = (bytes: number): boolean => {
      const fits = slot?.reserve(bytes) === true
      if (fits) heldBytes += bytes
      else call.sendStatus(exhausted(MEMORY_LIMIT_NAME))
      return fits
    }
    return new ServerInterceptingCall(call, {
      start: (begin) =>
        begin({
          onReceiveMetadata: (metadata, next) => {
            if (!hold(CALL_BYTES)) return connection && this.#overloaded(connection)
            // The size of a message that arrives slowly is not known, so the maximum is counted for it.
            slot!.account.queue.submit(1, () => heldBytes > 0 && hold(REQUEST_BYTES_MAX))
            next(metadata)
          },
          onReceiveHalfClose: (next) => {
            release()
            next()
          },
          onCancel: release,
        }),
    })
  }

  /**
   * Closes a connection, because HTTP/2 cannot delay new streams, and rejecting them one by one would take time from other
   * users. A new connection can first finish its login: other clients may have used the memory for unauthenticated ones.
   */
  #overloaded(connection: Connection): void {
    const { slot } = connection
    const { environment } = this.#options
    if (slot.account.user !== null) environment.afterTurn(() => slot.close())
    else if (connection.isOverloaded !== true) {
      connection.isOverloaded = true
      environment.setTimer(LOGIN_GRACE_MS, () => slot.account.user === null && slot.close())
    }
  }

  #handlerOf(method: GrpcMethod): handleUnaryCall<Buffer, Buffer> {
    return (call, callback) => {
      this.#answer(method, call).then(
        (answer) => {
          if (Buffer.isBuffer(answer)) callback(null, answer)
          else callback(answer)
        },
        (error: unknown) => {
          // A fault of ours ends the process, here as everywhere.
          if (error instanceof AssertionError)
            queueMicrotask(() => {
              throw error
            })
          this.#options.logger.error('gRPC call failed with an internal error', {
            path: method.path,
            ...faultFields(error),
          })
          callback({ code: status.INTERNAL, details: 'internal error; see the broker log for details' })
        },
      )
    }
  }

  /** The answer of a method, or the status by which it is refused. */
  async #answer(
    method: GrpcMethod,
    call: ServerUnaryCall<Buffer, Buffer>,
  ): Promise<Buffer | Partial<ServiceError>> {
    const connection = this.#connections.get(call.getPeer())
    if (connection === undefined) return { code: status.UNAVAILABLE, details: 'the connection was closed' }
    const { slot } = connection
    const bytes = CALL_BYTES + call.request.length
    if (!slot.reserve(bytes)) return exhausted(MEMORY_LIMIT_NAME)
    try {
      const { account } = slot
      const workBytes = REQUEST_UNITS * UNIT_BYTES + call.request.length
      await account.nextSlice(workBytes)
      if (call.cancelled) return { code: status.CANCELLED }
      const principal = await this.#principalOf(call, connection)
      if (principal === null) return { code: status.UNAUTHENTICATED, details: WHO }
      const limit = this.#endpoint.logIn(slot, principal.name)
      if (limit !== null) {
        this.#options.environment.afterTurn(slot.close)
        return exhausted(limit)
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
    const { authorizer } = this.#options.entry
    const may = rightsOf(authorizer, caller)
    const lacking = may === MAY_ALL ? null : lackingOf(may, method.needs(call.request))
    if (lacking !== null) return { code: status.PERMISSION_DENIED, details: lackText(caller, lacking) }
    const answer = await method.handle(call.request)
    return typeof answer === 'string' ? { code: status.INVALID_ARGUMENT, details: answer } : answer
  }

  /** The user that a call, or the certificate of its connection, shows; null: it has to show one. */
  async #principalOf(
    call: ServerUnaryCall<Buffer, Buffer>,
    { slot, certified: known }: Connection,
  ): Promise<Principal | null> {
    const { authenticator } = this.#options.entry
    if (authenticator === null) return known ?? ANONYMOUS
    const [header] = call.metadata.get('authorization')
    const user = await slot.unlessClosed(userOf(header?.toString(), authenticator, slot.host))
    if (typeof user === 'object') return user
    return user === 'missing' ? (known ?? null) : null
  }
}

function exhausted(limit: string): { readonly code: status; readonly details: string } {
  return {
    code: status.RESOURCE_EXHAUSTED,
    details: `a limit was reached (${limit}): retry later, or raise it`,
  }
}
