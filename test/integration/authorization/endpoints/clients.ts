import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { encodeProtobuf } from '../../../../src/base/protobuf.ts'
import type { Identity } from './access-model.ts'

/** A response of any of the three protocols. `failed` is an error that is not about access. */
export interface Response {
  readonly outcome: 'succeeded' | 'denied' | 'unauthenticated' | 'failed'
  /** The status and the body, or the Redis reply. */
  readonly text: string
}

const GRPC_OUTCOMES: Readonly<Record<string, Response['outcome']>> = {
  0: 'succeeded',
  7: 'denied',
  16: 'unauthenticated',
}

function authorizationOf(identity: Identity | null): Record<string, string> {
  if (identity === null) return {}
  const { user, secret, isKey } = identity
  return { authorization: isKey ? `Bearer ${secret}` : `Basic ${btoa(`${user}:${secret}`)}` }
}

/**
 * A connection with one request in flight. It is several times faster than `fetch`, which matters for the
 * matrix.
 */
class Connection {
  readonly #socket: Socket
  #onData: (text: string | null) => void = () => {}

  constructor(port: number) {
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true })
      .setEncoding('latin1')
      .on('data', (text: string) => this.#onData(text))
      .on('error', () => {})
      .on('close', () => this.#onData(null))
  }

  /** Resolves to the response once `isComplete` accepts it, or to null if the connection closes first. */
  async exchange(request: string, isComplete: (received: string) => boolean): Promise<string | null> {
    if (this.#socket.destroyed) return null
    return new Promise((resolve) => {
      let received = ''
      this.#onData = (text) => {
        if (text === null) return resolve(null)
        received += text
        if (isComplete(received)) resolve(received)
      }
      this.#socket.write(request)
    })
  }

  close(): void {
    this.#socket.destroy()
  }
}

function bodyLengthOf(response: string): number | null {
  const match = /^content-length: (\d+)/im.exec(response)
  return match === null ? null : Number(match[1])
}

function isCompleteHttp(received: string): boolean {
  const headEnd = received.indexOf('\r\n\r\n')
  return headEnd >= 0 && received.length >= headEnd + 4 + (bodyLengthOf(received) ?? 0)
}

/**
 * Clients for HTTP, Redis and gRPC. All identities share one HTTP and one gRPC connection, as they do behind
 * a proxy.
 */
export class Clients {
  readonly #ports: { readonly http: number; readonly redis: number; readonly grpc: number }
  readonly #redis = new Map<Identity | null, Connection>()
  #http: Connection | null = null
  #grpc: ClientHttp2Session | null = null

  constructor(ports: { readonly http: number; readonly redis: number; readonly grpc: number }) {
    this.#ports = ports
  }

  /**
   * Sends an HTTP request. `line` is the method and the path. Reads only the start of a streaming response.
   */
  async http(
    identity: Identity | null,
    line: string,
    body = '',
    headers: Readonly<Record<string, string>> = {},
  ): Promise<Response> {
    const content = body === '' ? {} : { 'content-type': 'application/json', 'content-length': body.length }
    const fields = Object.entries({ host: 'localhost', ...authorizationOf(identity), ...content, ...headers })
    const request = `${line} HTTP/1.1\r\n${fields.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n${body}`
    let response = (await this.#http?.exchange(request, isCompleteHttp)) ?? null
    if (response === null) {
      this.#http = new Connection(this.#ports.http)
      response = (await this.#http.exchange(request, isCompleteHttp)) ?? ''
    }
    if (bodyLengthOf(response) === null) this.#http!.close()
    const status = response.slice(9, 12)
    const text = `${status} ${response.slice(response.indexOf('\r\n\r\n') + 4)}`
    if (status.startsWith('2')) return { outcome: 'succeeded', text }
    return { outcome: status === '401' ? 'unauthenticated' : status === '403' ? 'denied' : 'failed', text }
  }

  /**
   * Sends a Redis command as `identity`. Each identity stays logged in until `logOut`, so that later ACL
   * changes and revocations affect an open session.
   */
  async redis(identity: Identity | null, command: string): Promise<Response> {
    // Replies are small, and the broker writes each in one piece.
    const send = (connection: Connection | undefined, line: string) =>
      connection?.exchange(`${line}\r\n`, (received) => received.endsWith('\r\n'))
    let text = (await send(this.#redis.get(identity), command)) ?? null
    if (text === null) {
      const connection = new Connection(this.#ports.redis)
      this.#redis.set(identity, connection)
      if (identity !== null)
        await send(connection, `AUTH ${identity.isKey ? '' : `${identity.user} `}${identity.secret}`)
      text = (await send(connection, command)) ?? '-closed'
    }
    if (text.startsWith('-NOPERM')) return { outcome: 'denied', text }
    // Like Redis, the broker wraps the error of a rejected EXEC.
    if (/^-(EXECABORT [^:]*: )?NOAUTH/.test(text)) return { outcome: 'unauthenticated', text }
    return { outcome: text.startsWith('-') ? 'failed' : 'succeeded', text }
  }

  logOut(identity: Identity | null): void {
    this.#redis.get(identity)?.close()
    this.#redis.delete(identity)
  }

  /** Sends Envoy's rate limit request for a domain. */
  grpc(identity: Identity | null, path: string, domain: string): Promise<Response> {
    if (this.#grpc === null || this.#grpc.closed || this.#grpc.destroyed)
      this.#grpc = connectHttp2(`http://127.0.0.1:${this.#ports.grpc}`).on('error', () => {})
    const entry = encodeProtobuf([
      [1, 'user'],
      [2, 'k'],
    ])
    const message = encodeProtobuf([
      [1, domain],
      [2, encodeProtobuf([[1, entry]])],
    ])
    const headers = { 'content-type': 'application/grpc', te: 'trailers', ...authorizationOf(identity) }
    const stream = this.#grpc.request({ ':method': 'POST', ':path': path, ...headers })
    const fields: Record<string, unknown> = {}
    let body = ''
    for (const event of ['response', 'trailers']) stream.on(event, (more) => Object.assign(fields, more))
    stream
      .on('data', (bytes) => {
        body += bytes
      })
      .on('error', () => {})
    stream.end(Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]))
    return new Promise((resolve) =>
      stream.on('close', () => {
        const { 'grpc-status': status, 'grpc-message': details = '' } = fields
        resolve({ outcome: GRPC_OUTCOMES[`${status}`] ?? 'failed', text: `${status} ${details} ${body}` })
      }),
    )
  }

  close(): void {
    for (const connection of [this.#http, ...this.#redis.values()]) connection?.close()
    this.#grpc?.destroy()
  }
}
