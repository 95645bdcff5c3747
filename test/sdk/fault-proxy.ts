import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'

interface ProxiedRequest {
  /** The method, the path and the body, separated by spaces. */
  readonly text: string
  readonly idempotencyKey: unknown
  readonly authorization: string | undefined
  readonly receivedAtMs: number
  /** Whether the broker has responded that it forwarded the request. */
  wasForwarded?: boolean
}

/** `drop-response` and `cut-response` let the broker apply the request. The other faults do not forward it. */
export type Fault =
  | 'cut-response'
  | 'drop-response'
  | 'disconnect'
  | 'hang'
  | { readonly status: number; readonly headers?: Record<string, string>; readonly body?: string }

/** An HTTP proxy in front of a broker, which records requests and injects faults. */
export class FaultProxy {
  readonly requests: ProxiedRequest[] = []
  /** The fault for all new requests. */
  fault: Fault | undefined
  readonly #oneTimeFaults = new Map<RegExp, Fault>()
  readonly #lastingFaults = new Map<RegExp, Fault>()
  readonly #server
  #url = ''
  #released: Promise<unknown> | undefined

  private constructor(pem?: Buffer) {
    this.#server = pem === undefined ? createServer() : createTlsServer({ key: pem, cert: pem })
  }

  /** With `pem`, a key and its certificate, the proxy serves HTTPS. */
  static async open(targetUrl: string, pem?: Buffer): Promise<FaultProxy> {
    const proxy = new FaultProxy(pem)
    proxy.#server.keepAliveTimeout = 0
    proxy.#server.on('request', (incoming, outgoing) => {
      proxy.#handle(targetUrl, incoming, outgoing).catch(() => outgoing.destroy())
    })
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening')
    proxy.#url = `${pem ? 'https' : 'http'}://127.0.0.1:${(proxy.#server.address() as AddressInfo).port}`
    return proxy
  }

  get url(): string {
    return this.#url
  }

  /** Injects a fault into the next request whose text matches. */
  failOnce(pattern: RegExp, fault: Fault): void {
    this.#oneTimeFaults.set(pattern, fault)
  }

  /** Injects a fault into all requests whose text matches. */
  failAlways(pattern: RegExp, fault: Fault): void {
    this.#lastingFaults.set(pattern, fault)
  }

  /** Delays new requests until `released` settles. */
  holdUntil(released: Promise<unknown>): void {
    this.#released = released
  }

  /** Returns the number of requests so far whose text matches. */
  count(pattern: RegExp): number {
    return this.requests.filter(({ text }) => pattern.test(text)).length
  }

  disconnectAll(): void {
    this.#server.closeAllConnections()
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }

  async #handle(targetUrl: string, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { method, url: path, headers } = incoming
    // Like many proxies, it supports no WebSocket, so a client must fall back to HTTP.
    if (path === '/v1/socket') return void outgoing.writeHead(400).end()
    const body = await buffer(incoming)
    const text = `${method} ${path} ${body}`
    const { authorization, 'idempotency-key': idempotencyKey } = headers
    const received: ProxiedRequest = { text, idempotencyKey, authorization, receivedAtMs: performance.now() }
    this.requests.push(received)
    const fault = this.#takeFault(text)
    if (this.#released !== undefined) await this.#released
    if (fault === 'hang') return
    if (fault === 'disconnect') return void outgoing.destroy()
    if (typeof fault === 'object') return void outgoing.writeHead(fault.status, fault.headers).end(fault.body)

    const forwarded = request(targetUrl, { method, path, headers, agent: false }, (response) => {
      received.wasForwarded = 'millrace-forwarded' in response.headers
      if (fault === 'drop-response') outgoing.destroy()
      else if (fault === 'cut-response')
        outgoing.writeHead(response.statusCode!, response.headers).write('{', () => outgoing.destroy())
      else response.pipe(outgoing.writeHead(response.statusCode!, response.headers))
    })
    forwarded.on('error', () => outgoing.destroy()).end(body)
    outgoing.on('close', () => forwarded.destroy())
  }

  #takeFault(text: string): Fault | undefined {
    for (const [pattern, fault] of this.#oneTimeFaults)
      if (pattern.test(text)) {
        this.#oneTimeFaults.delete(pattern)
        return fault
      }
    return [...this.#lastingFaults].find(([pattern]) => pattern.test(text))?.[1] ?? this.fault
  }
}
