import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2'
import { connect, type TLSSocket } from 'node:tls'
import { encodeProtobuf } from '../../../src/base/protobuf.ts'
import { type CallSocket, openCallSocket } from '../../support/clients/call-socket.ts'
import { basic } from './secured-broker.ts'

const METHOD = '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit'

export function openTls(port: number): TLSSocket {
  return connect({ host: '127.0.0.1', port, rejectUnauthorized: false })
    .setNoDelay()
    .on('error', () => {})
}

/** Opens the WebSocket of the HTTP listener as a user. */
export function openSocket(port: number, user: string): Promise<CallSocket> {
  return openCallSocket(
    `https://127.0.0.1:${port}`,
    { authorization: basic(user) },
    { rejectUnauthorized: false },
  )
}

export function openGrpc(port: number): ClientHttp2Session {
  return connectHttp2(`https://127.0.0.1:${port}`, { rejectUnauthorized: false }).on('error', () => {})
}

/**
 * Sends one of Envoy's rate limit checks in the domain of a user. Resolves to whether its gRPC status was OK.
 */
export function checkByGrpc(session: ClientHttp2Session, user: string): Promise<boolean> {
  const entry = encodeProtobuf([
    [1, 'key'],
    [2, 'k'],
  ])
  const message = encodeProtobuf([
    [1, user],
    [2, encodeProtobuf([[1, entry]])],
  ])
  const head = Buffer.from([0, 0, 0, 0, message.length])
  const headers = { 'content-type': 'application/grpc', te: 'trailers', authorization: basic(user) }
  return new Promise((resolve) => {
    session
      .request({ ':method': 'POST', ':path': METHOD, ...headers })
      .on('trailers', (trailers) => resolve(trailers['grpc-status'] === '0'))
      .on('error', () => {})
      .on('close', () => resolve(false))
      .resume()
      .end(Buffer.concat([head, message]))
  })
}
