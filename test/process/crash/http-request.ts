import { type IncomingMessage, type RequestOptions as RequestHead, request } from 'node:http'
import { Agent, request as requestSecurely } from 'node:https'
import { text } from 'node:stream/consumers'
import { type CallSocket, openCallSocket } from '../../support/clients/call-socket.ts'
import { clientSecurity } from '../../support/clients/client-security.ts'
import { deferred } from '../../support/runtime/wait.ts'
import type { Violation } from './violations.ts'

/** An HTTP response with its parsed JSON body. */
export interface HttpReply {
  readonly status: number
  /** Null if the body was empty. */
  readonly body: unknown
}

interface RequestOptions {
  readonly body?: object
  readonly headers?: Readonly<Record<string, string>>
}

/** Sends one request for a path under /v1 to a broker of its choice. Resolves to null if no valid response arrives. */
export type SendRequest = (
  method: string,
  path: string,
  options?: RequestOptions,
) => Promise<HttpReply | null>

export const RESPONSE_TIMEOUT_MS = 10_000

/** The share of the workloads' requests that may go over a WebSocket. */
export const SOCKET_PROBABILITY = 0.5
/** A larger body goes over HTTP, because a WebSocket message has at most 1 MiB. */
const SOCKET_BODY_BYTES_MAX = 1_000_000
/** After this many responses over HTTP, a run without any over a WebSocket is not due to chance. */
const SIGNIFICANT_RESPONSES = 100

/** Trusts the CA of the secured cluster. Created on first use. */
let secureAgent: Agent | undefined
/** The WebSocket of each address, or null during its handshake. */
const sockets = new Map<string, SharedSocket | null>()
/** The responses that this process has received. */
const responseCounts = { http: 0, socket: 0 }

interface SharedSocket extends CallSocket {
  /** Ends each open call without a response. */
  readonly abandons: Set<(response: null) => void>
}

/**
 * Requests a path under /v1 from `address`, which is `[https://][USER:PASSWORD@]host:port`. Half of the requests share
 * the address's WebSocket, if that is open. Resolves to null if no valid response arrives.
 */
export async function httpRequest(
  address: string,
  method: string,
  path: string,
  { body, headers = {} }: RequestOptions = {},
): Promise<HttpReply | null> {
  const isSecure = address.startsWith('https://')
  if (isSecure) secureAgent ??= new Agent({ ...(clientSecurity().ssl as object), keepAlive: true })
  const url = isSecure ? address : `http://${address}`
  const json = body === undefined ? '' : JSON.stringify(body)
  const bytes = Buffer.byteLength(json)
  const socket = bytes <= SOCKET_BODY_BYTES_MAX && Math.random() < SOCKET_PROBABILITY ? socketOf(url) : null
  const type = bytes === 0 ? {} : { 'content-type': 'application/json', 'content-length': bytes }
  try {
    const response = await (socket === null
      ? overHttp(`${url}/v1/${path}`, { method, headers: { ...type, ...headers } }, json)
      : awaitCall(socket, socket.call(method, `/v1/${path}`, json, headers)))
    if (response === null) return null
    responseCounts[socket === null ? 'http' : 'socket']++
    return { status: response.status, body: response.text === '' ? null : JSON.parse(response.text) }
  } catch {
    return null
  }
}

async function overHttp(url: string, head: RequestHead, json: string) {
  const options = { ...head, signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const sent = url.startsWith('https://')
      ? requestSecurely(url, { ...options, agent: secureAgent }, resolve)
      : request(url, options, resolve)
    sent.on('error', reject).end(json)
  })
  return { status: response.statusCode!, text: await text(response) }
}

/** A timeout closes the connection, as over HTTP. After a network fault, TCP may not retransmit for a minute. */
async function awaitCall<Response>(socket: SharedSocket, call: Promise<Response>): Promise<Response | null> {
  const { promise, resolve } = deferred<null>()
  const timer = setTimeout(() => socket.webSocket.terminate(), RESPONSE_TIMEOUT_MS)
  socket.abandons.add(resolve)
  const response = await Promise.race([call, promise])
  socket.abandons.delete(resolve)
  clearTimeout(timer)
  return response
}

/** Returns the open WebSocket of a broker. Otherwise starts a handshake, which an earlier release rejects. */
function socketOf(url: string): SharedSocket | null {
  if (sockets.has(url)) return sockets.get(url)!
  sockets.set(url, null)
  const { origin, protocol, username, password } = new URL(url)
  const login = Buffer.from(decodeURIComponent(`${username}:${password}`)).toString('base64')
  const headers: Record<string, string> = username === '' ? {} : { authorization: `Basic ${login}` }
  const options = {
    ...(protocol === 'https:' && (clientSecurity().ssl as object)),
    handshakeTimeout: RESPONSE_TIMEOUT_MS,
  }
  const keepUntilClosed = async (opened: CallSocket): Promise<void> => {
    const socket: SharedSocket = { ...opened, abandons: new Set() }
    sockets.set(url, socket)
    await socket.closed
    for (const abandon of socket.abandons) abandon(null)
  }
  void openCallSocket(origin, headers, options)
    .then(keepUntilClosed, () => {})
    .then(() => sockets.delete(url))
  return null
}

/** Prints how many responses `httpRequest` has received in each way. Returns a violation if it tested no WebSocket. */
export function checkSocketUse(): readonly Violation[] {
  const { http, socket } = responseCounts
  if (http + socket > 0) console.log(`${http} responses over HTTP, and ${socket} over WebSockets`)
  if (socket > 0 || http < SIGNIFICANT_RESPONSES) return []
  return [{ rule: 'no-socket', detail: 'no call over a WebSocket got a response' }]
}

/** Returns a sender that picks a random address for each request. */
export function toAnyBroker(addresses: readonly string[], random = Math.random): SendRequest {
  return (method, path, options) => httpRequest(randomAddress(addresses, random), method, path, options)
}

export function randomAddress(addresses: readonly string[], random: () => number): string {
  return addresses[Math.floor(random() * addresses.length)]!
}
