import type { Socket } from 'node:net'
import type { WebSocket } from 'ws'
import { onAbort } from '../time.ts'
import type { ClientRuntime } from './node-runtime.ts'
import type { Outcome, WireRequest, WireResponse } from './wire.ts'

const HANDSHAKE_TIMEOUT_MS = 5_000
/** Below the broker's 75 s, and the 60 s of most proxies. */
const IDLE_TIMEOUT_MS = 55_000
/**
 * These limits keep a message below 128 KiB, at three bytes for each UTF-16 code unit. A broker at its memory limit
 * then rejects single calls, and does not close the connection.
 */
const BODY_CHARACTERS_MAX = 24 * 1024
const LINE_CHARACTERS_MAX = 2 * 1024
const MESSAGE_CHARACTERS_MAX = 12 * 1024
const NEWLINE = 0x0a

/**
 * A WebSocket to a broker, which carries the same requests as HTTP. The calls of one event loop iteration share a
 * message. It keeps the process alive only while a call is open. docs/guides/http-api.md has the protocol.
 */
export class CallSocket {
  readonly authorization: string | undefined
  /** Whether it takes no more calls, and closes after the open ones. */
  isRetired = false
  /** Whether the broker has responded to a call. */
  hasServed = false
  readonly #runtime: ClientRuntime
  readonly #calls = new Map<number, (outcome: Outcome) => void>()
  #webSocket: WebSocket | null = null
  #socket: Socket | null = null
  #isOpen = false
  #lastId = 0
  #lastSentId = 0
  #output = ''

  /** Starts the handshake. If it fails, the WebSocket is retired. */
  constructor(url: string, authorization: string | undefined, tls: object, runtime: ClientRuntime) {
    this.authorization = authorization
    this.#runtime = runtime
    this.#open(url, tls).catch(() => this.retire())
  }

  async #open(url: string, tls: object): Promise<void> {
    const { WebSocket } = await import('ws')
    if (this.isRetired) return
    const { authorization } = this
    const webSocket = new WebSocket(url, {
      ...tls,
      headers: authorization === undefined ? {} : { authorization },
      handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
      perMessageDeflate: false,
      maxPayload: 0,
      finishRequest: (request) =>
        request
          .once('socket', (socket) => {
            this.#socket = socket.unref()
          })
          .end(),
    })
    this.#webSocket = webSocket
    webSocket.on('open', () => {
      this.#isOpen = true
      this.#socket!.setTimeout(IDLE_TIMEOUT_MS, () => this.retire())
    })
    webSocket.on('message', (message: Buffer) => this.#receive(message))
    webSocket.on('error', (error) => this.#fail(error))
    webSocket.on('close', () => this.#fail(new Error('other side closed')))
  }

  /**
   * Sends one attempt of a call, or returns null if the call must use HTTP. `onTimeout` returns the error of an
   * attempt that gets no response in time.
   */
  send(request: WireRequest, timeoutMs: number, onTimeout: () => Error): Promise<Outcome> | null {
    const { method, target, headers, body, signals } = request
    if (!this.#isOpen || this.isRetired || (body?.length ?? 0) > BODY_CHARACTERS_MAX) return null
    if (signals.some((signal) => signal?.aborted)) return Promise.resolve({ error: ABORTED, wasSent: false })
    const id = ++this.#lastId
    const line = JSON.stringify([id, method, target, headers, Buffer.byteLength(body ?? '')])
    if (line.length > LINE_CHARACTERS_MAX) return null
    if (this.#calls.size === 0) this.#socket!.ref()
    return new Promise((resolve) => {
      const end = (outcome: Outcome): void => {
        timer?.cancel()
        unsubscribe()
        this.#calls.delete(id)
        if (this.#calls.size === 0) this.#onIdle()
        resolve(outcome)
      }
      const cancel = (error: Error): void => {
        this.#write(`[${id}]\n`)
        end({ error, wasSent: true })
      }
      this.#calls.set(id, end)
      const timer = Number.isFinite(timeoutMs)
        ? this.#runtime.setTimer(timeoutMs, () => cancel(onTimeout()))
        : null
      const unsubscribe = onAbort(signals, () => cancel(ABORTED))
      this.#write(`${line}\n${body ?? ''}`)
    })
  }

  retire(): void {
    this.isRetired = true
    if (this.#calls.size === 0) this.#onIdle()
  }

  #onIdle(): void {
    this.#socket?.unref()
    if (this.isRetired) this.#webSocket?.terminate()
  }

  #write(entry: string): void {
    this.#output += entry
    if (this.#output.length > MESSAGE_CHARACTERS_MAX) this.#flush()
    else if (this.#output.length === entry.length) this.#runtime.defer(this.#flush)
  }

  readonly #flush = (): void => {
    const webSocket = this.#webSocket!
    if (this.#output !== '' && webSocket.readyState === webSocket.OPEN) {
      webSocket.send(this.#output, { binary: true })
      this.#lastSentId = this.#lastId
    }
    this.#output = ''
  }

  #receive(message: Buffer): void {
    try {
      for (let position = 0; position < message.length; ) {
        const start = message.indexOf(NEWLINE, position) + 1
        const line = message.toString('utf8', position, start)
        const [id, status, headers, bodyBytes] = JSON.parse(line) as [
          number,
          number,
          WireResponse['headers'],
          number,
        ]
        position = start + bodyBytes
        this.hasServed = true
        if (headers['connection'] === 'close') this.retire()
        this.#calls.get(id)?.({ status, headers, text: message.toString('utf8', start, position) })
      }
    } catch (cause) {
      this.#fail(new Error('the WebSocket message is not from a broker', { cause }))
    }
  }

  #fail(error: Error): void {
    this.retire()
    for (const [id, end] of this.#calls) end({ error, wasSent: id <= this.#lastSentId })
  }
}

/** The caller replaces this with the reason of its signal. */
const ABORTED = new Error('the call was aborted')
