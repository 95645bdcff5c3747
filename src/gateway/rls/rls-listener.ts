import { createServer, type Socket, type Server as SocketServer } from 'node:net'
import {
  type handleUnaryCall,
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import { ANONYMOUS, type Principal } from '../../base/access.ts'
import { AssertionError } from '../../base/assert.ts'
import { userOf } from '../../base/authorization-header.ts'
import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import type { Encryption } from '../../base/encryption.ts'
import type { Environment } from '../../base/environment.ts'
import type { GrpcMethod } from '../../base/grpc-method.ts'
import { faultFields, type Logger } from '../../base/logger.ts'
import { plainHost } from '../../base/plain-host.ts'
import { type Entry, lackingOf, lackText, MAY_ALL, rightsOf } from '../../base/rights.ts'

interface RlsListenerOptions {
  readonly host: string
  /** 0: one that is free. */
  readonly port: number
  readonly methods: readonly GrpcMethod[]
  readonly environment: Environment
  readonly logger: Logger
  /** A connection takes one of the others' share. No limit if there is none. */
  readonly descriptors?: DescriptorBudget | undefined
  readonly entry: Entry
  /** TLS, which is closed with the listener; null or none: what clients say is not encrypted. */
  readonly encryption?: Encryption | null
}

/** Each worker thread of an Envoy has a connection of its own. */
const CONNECTIONS_MAX = 1_000
/** The calls of a connection that are under way; more wait at the client. */
const CALLS_MAX = 1_000
/** Envoy takes heads of 60 KiB, whose headers may be in several descriptors, and lets pass whatever it gets no answer for. */
const REQUEST_BYTES_MAX = 1024 * 1024
/** The time after which a silent client is asked whether it is still there. */
const KEEPALIVE_MS = 60_000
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
  })
  readonly #server: SocketServer
  readonly #sockets = new Set<Socket>()
  /** The users whom certificates name, by the address and port of their connections. */
  readonly #users = new Map<string, Principal>()

  private constructor(options: RlsListenerOptions) {
    this.#options = options
    const bytes = (message: Buffer): Buffer => message
    for (const method of options.methods)
      this.#grpc.register(method.path, this.#handlerOf(method), bytes, bytes, 'unary')
    const connections = this.#grpc.createConnectionInjector(ServerCredentials.createInsecure())
    this.#server = createServer({ noDelay: true }, (socket) => {
      if (!this.#admit(socket)) return
      if (!options.encryption) connections.injectConnection(socket)
      else
        options.encryption.welcome(socket, (client) => {
          if (client === null) return
          if (client.user !== null) this.#know(client.socket, client.user)
          connections.injectConnection(client.socket)
        })
    })
    this.#server.maxConnections = CONNECTIONS_MAX
  }

  /** Resolves when clients can connect; rejects with the system's error (EADDRINUSE and the like). */
  static async open(options: RlsListenerOptions): Promise<RlsListener> {
    const listener = new RlsListener(options)
    const { host, port, logger } = options
    const server = listener.#server
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen({ host, port }, () => {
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

  /** Counts a connection; one for which there is no descriptor is closed. */
  #admit(socket: Socket): boolean {
    const { descriptors } = this.#options
    if (descriptors?.take('other') === false) {
      socket.destroy()
      return false
    }
    this.#sockets.add(socket)
    socket.once('close', () => {
      this.#sockets.delete(socket)
      descriptors?.release('other')
    })
    return true
  }

  #know(socket: Socket, user: string): void {
    const peer = `${socket.remoteAddress}:${socket.remotePort}`
    this.#users.set(peer, { name: user, scope: null })
    socket.once('close', () => this.#users.delete(peer))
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
    const { authorizer } = this.#options.entry
    const peer = call.getPeer()
    const clientHost = plainHost(peer.slice(0, peer.lastIndexOf(':')))
    const principal = await this.#principalOf(call, clientHost)
    if (principal === null) return { code: status.UNAUTHENTICATED, details: WHO }
    const caller = { principal, clientHost }
    const may = rightsOf(authorizer, caller)
    const lacking = may === MAY_ALL ? null : lackingOf(may, method.needs(call.request))
    if (lacking !== null) return { code: status.PERMISSION_DENIED, details: lackText(caller, lacking) }
    const answer = await method.handle(call.request)
    return typeof answer === 'string' ? { code: status.INVALID_ARGUMENT, details: answer } : answer
  }

  /** The user that a call, or the certificate of its connection, shows; null: it has to show one. */
  async #principalOf(call: ServerUnaryCall<Buffer, Buffer>, clientHost: string): Promise<Principal | null> {
    const { authenticator } = this.#options.entry
    const known = this.#users.get(call.getPeer())
    if (authenticator === null) return known ?? ANONYMOUS
    const [header] = call.metadata.get('authorization')
    const user = await userOf(header?.toString(), authenticator, clientHost)
    if (typeof user === 'object') return user
    return user === 'missing' ? (known ?? null) : null
  }
}
