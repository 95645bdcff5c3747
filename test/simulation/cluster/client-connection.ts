import type { Environment, Timer } from '../../../src/base/environment.ts'
import type { ConnectionReader, Network, NetworkConnection } from '../../../src/base/network.ts'
import {
  API_TABLE,
  type ApiName,
  decodeResponse,
  encodeRequest,
  type IncomingResponseOf,
  type OutgoingRequestOf,
} from '../../../src/protocol/api.ts'
import { FrameSplitter } from '../../../src/protocol/frame-splitter.ts'

/** All connections read into this buffer, because `filled` copies the bytes out at once. */
const READ_BUFFER = Buffer.allocUnsafeSlow(64 * 1024)
const CONNECT_MS_MAX = 2_000

/** A request got no response. It may have taken effect, or may still do so. */
export class NoResponseError extends Error {}

interface Pending {
  readonly onResponse: (frame: Buffer) => void
  readonly fail: (error: NoResponseError) => void
  readonly timer: Timer
}

/** A model client's connection to one broker. It closes on the first request timeout. */
export class ClientConnection implements ConnectionReader {
  readonly #wire: NetworkConnection
  readonly #environment: Environment
  readonly #splitter = new FrameSplitter()
  readonly #pending: Pending[] = []
  #correlationId = 0
  isClosed = false

  private constructor(wire: NetworkConnection, environment: Environment) {
    this.#wire = wire
    this.#environment = environment
    wire.start(this)
  }

  /**
   * Connects a simulated Kafka client to one broker.
   * @throws NoResponseError
   */
  static async open(
    network: Network,
    host: string,
    port: number,
    environment: Environment,
  ): Promise<ClientConnection> {
    try {
      return new ClientConnection(await network.connect(host, port, CONNECT_MS_MAX), environment)
    } catch (error) {
      throw new NoResponseError(`${host}: ${(error as Error).message}`)
    }
  }

  /** Sends a request. Rejects with a NoResponseError on a timeout or disconnect. */
  call<Name extends ApiName>(
    name: Name,
    version: number,
    request: OutgoingRequestOf<Name>,
    timeoutMs: number,
  ): Promise<IncomingResponseOf<Name>> {
    const correlationId = ++this.#correlationId
    const { pieces } = encodeRequest(API_TABLE[name], version, correlationId, 'model', request)
    const decode = (frame: Buffer) => decodeResponse(API_TABLE[name], version, correlationId, frame)
    return this.send(name, pieces as Buffer[], decode, timeoutMs)
  }

  /** Sends an encoded request with its size prefix. Rejects as `call` does. */
  send<Result>(
    name: string,
    pieces: Buffer[],
    decode: (frame: Buffer) => Result,
    timeoutMs: number,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (this.isClosed) {
        reject(new NoResponseError('the connection is closed'))
        return
      }
      this.#pending.push({
        onResponse: (frame) => resolve(decode(frame)),
        fail: reject,
        timer: this.#environment.setTimer(timeoutMs, () => this.close(`${name} timed out`)),
      })
      this.#wire.write(pieces, () => {})
    })
  }

  nextBuffer(): Buffer {
    return READ_BUFFER
  }

  onRead(count: number): void {
    this.#splitter.push(Buffer.from(READ_BUFFER.subarray(0, count)))
    for (;;) {
      const step = this.#splitter.next()
      if (step.kind === 'need-lease') this.#splitter.grant()
      else if (step.kind === 'frame') {
        const pending = this.#pending.shift()
        pending?.timer.cancel()
        pending?.onResponse(step.frame)
      } else return
    }
  }

  onClose(): void {
    this.close('the broker has closed the connection')
  }

  close(reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#wire.destroy()
    for (const { fail, timer } of this.#pending.splice(0)) {
      timer.cancel()
      fail(new NoResponseError(reason))
    }
  }
}
