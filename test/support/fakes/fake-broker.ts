import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type TlsOptions, Server as TlsServer } from 'node:tls'
import {
  API_TABLE,
  type Api,
  type ApiName,
  apiOfKey,
  encodeResponse,
  type RequestOf,
  type ResponseOf,
  readRequestHeader,
} from '../../../src/protocol/api.ts'
import { FrameSplitter } from '../../../src/protocol/frame-splitter.ts'
import { defaultApiVersionsResponse } from '../../../src/protocol/generated/connection.ts'
import { Reader } from '../../../src/protocol/reader.ts'

/** A handler returns this to send no response. */
export const NO_RESPONSE = Symbol('no response')
export const HANG_UP = Symbol('hang up')

/** A frame without its size prefix, for responses that the codecs cannot produce. */
type RawResponse = { readonly raw: Buffer }

type HandlerResult<Name extends ApiName> =
  | ResponseOf<Name>
  | RawResponse
  | typeof NO_RESPONSE
  | typeof HANG_UP

/**
 * One handler per API. An API without a handler is not advertised, and a request for it closes the
 * connection.
 */
export type FakeHandlers = {
  [Name in ApiName]?: (
    request: RequestOf<Name>,
    call: { version: number; correlationId: number; connection: number },
  ) => HandlerResult<Name> | Promise<HandlerResult<Name>>
}

interface ReceivedRequest {
  readonly api: ApiName
  readonly version: number
  readonly correlationId: number
  readonly connection: number
  readonly request: unknown
}

/**
 * An in-process server that speaks the Kafka protocol with scripted responses. Like a real broker, it
 * responds in request order on each connection.
 */
export class FakeBroker {
  readonly received: ReceivedRequest[] = []
  handlers: FakeHandlers
  /** Overrides for the advertised version ranges. */
  versions: Partial<Record<ApiName, readonly [min: number, max: number]>> = {}
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #connections = 0

  private constructor(server: Server, handlers: FakeHandlers) {
    this.#server = server
    this.handlers = handlers
    const event = server instanceof TlsServer ? 'secureConnection' : 'connection'
    server.on(event, (socket: Socket) => this.#serve(socket))
  }

  /** Starts a fake Kafka broker with scripted responses. Pass a key and certificate in `tls` to serve TLS. */
  static async listen(handlers: FakeHandlers = {}, tls: TlsOptions | null = null): Promise<FakeBroker> {
    const server = tls === null ? createServer() : createTlsServer(tls)
    const broker = new FakeBroker(server, handlers)
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    return broker
  }

  get address(): { host: string; port: number } {
    return { host: '127.0.0.1', port: (this.#server.address() as AddressInfo).port }
  }

  /** Requests of one API, in order. */
  requestsOf<Name extends ApiName>(api: Name): RequestOf<Name>[] {
    return this.received.filter((entry) => entry.api === api).map(({ request }) => request as RequestOf<Name>)
  }

  /** Closes all connections, but keeps listening. */
  dropConnections(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  async close(): Promise<void> {
    this.dropConnections()
    this.#server.close()
    await once(this.#server, 'close')
  }

  #serve(socket: Socket): void {
    const connection = this.#connections++
    const splitter = new FrameSplitter()
    let last = Promise.resolve()
    this.#sockets.add(socket)
    socket.on('close', () => this.#sockets.delete(socket))
    socket.on('error', () => {})
    socket.on('data', (chunk) => {
      splitter.push(chunk)
      for (let step = splitter.next(); step.kind !== 'more'; step = splitter.next()) {
        if (step.kind === 'need-lease') splitter.grant()
        else if (step.kind === 'invalid') return void socket.destroy()
        else {
          const { frame } = step
          last = last.then(() => this.#respond(socket, connection, frame))
        }
      }
    })
  }

  async #respond(socket: Socket, connection: number, frame: Buffer): Promise<void> {
    const header = readRequestHeader(new Reader(frame))
    const api = apiOfKey(header.apiKey)
    const handler = api === undefined ? undefined : this.#handlerOf(api.name)
    if (api === undefined || handler === undefined) return void socket.destroy()
    const { apiVersion: version, correlationId } = header
    const isSupported = version <= api.versionMax
    const request = isSupported ? api.readRequest(new Reader(frame, header.bodyStart), version) : null
    this.received.push({ api: api.name, version, correlationId, connection, request })
    const response = await handler(request, { version, correlationId, connection })
    if (response === NO_RESPONSE) return
    if (response === HANG_UP) return void socket.destroy()
    if (typeof response === 'object' && 'raw' in response) return void socket.write(framed(response.raw))
    for (const piece of encodeResponse(api as Api<ApiName>, version, correlationId, response).pieces)
      socket.write(piece as Buffer)
  }

  #handlerOf(
    name: ApiName,
  ): ((request: unknown, call: object) => Promise<AnyHandlerResult> | AnyHandlerResult) | undefined {
    const handler = this.handlers[name] as ((request: unknown, call: object) => AnyHandlerResult) | undefined
    return handler ?? (name === 'ApiVersions' ? () => this.apiVersions() : undefined)
  }

  /** Builds an ApiVersions response with the APIs that have handlers. */
  apiVersions(): ResponseOf<'ApiVersions'> {
    const names = new Set(['ApiVersions', ...Object.keys(this.handlers)]) as Set<ApiName>
    const apiKeys = [...names].map((name) => {
      const { key, versionMin, versionMax } = API_TABLE[name]
      const [minVersion, maxVersion] = this.versions[name] ?? [versionMin, versionMax]
      return { apiKey: key, minVersion, maxVersion }
    })
    return { ...defaultApiVersionsResponse(), apiKeys }
  }
}

type AnyHandlerResult = ResponseOf<ApiName> | RawResponse | typeof NO_RESPONSE | typeof HANG_UP

function framed(body: Buffer): Buffer {
  const frame = Buffer.alloc(4 + body.length)
  frame.writeInt32BE(body.length, 0)
  body.copy(frame, 4)
  return frame
}
