import type { Environment, Timer } from '../../src/base/environment.ts'
import type { Network, Wire, WireReader } from '../../src/base/network.ts'
import {
  API_TABLE,
  type ApiName,
  decodeResponse,
  encodeRequest,
  type IncomingResponseOf,
  type OutgoingRequestOf,
} from '../../src/protocol/api.ts'
import { FrameSplitter } from '../../src/protocol/frame-splitter.ts'

/** All connections read into this buffer, because `filled` copies the bytes out at once. */
const TARGET = Buffer.allocUnsafeSlow(64 * 1024)
const CONNECT_MS_MAX = 2_000

/** The failure of a request without an answer: what it asked for may have happened, or may still happen. */
export class UnansweredError extends Error {}

interface Pending {
  readonly answer: (frame: Buffer) => void
  readonly fail: (error: UnansweredError) => void
  readonly timer: Timer
}

/** A model client's connection to one broker. The first request that is not answered in time ends it. */
export class ClientConnection implements WireReader {
  readonly #wire: Wire
  readonly #environment: Environment
  readonly #splitter = new FrameSplitter()
  readonly #pending: Pending[] = []
  #correlationId = 0
  isClosed = false

  private constructor(wire: Wire, environment: Environment) {
    this.#wire = wire
    this.#environment = environment
    wire.start(this)
  }

  /** @throws UnansweredError */
  static async open(
    network: Network,
    host: string,
    port: number,
    environment: Environment,
  ): Promise<ClientConnection> {
    try {
      return new ClientConnection(await network.connect(host, port, CONNECT_MS_MAX), environment)
    } catch (error) {
      throw new UnansweredError(`${host}: ${(error as Error).message}`)
    }
  }

  /** Rejects with an UnansweredError. */
  call<Name extends ApiName>(
    name: Name,
    version: number,
    request: OutgoingRequestOf<Name>,
    timeoutMs: number,
  ): Promise<IncomingResponseOf<Name>> {
    const correlationId = ++this.#correlationId
    const { pieces } = encodeRequest(API_TABLE[name], version, correlationId, 'model', request)
    return new Promise((resolve, reject) => {
      if (this.isClosed) {
        reject(new UnansweredError('the connection is closed'))
        return
      }
      this.#pending.push({
        answer: (frame) => resolve(decodeResponse(API_TABLE[name], version, correlationId, frame)),
        fail: reject,
        timer: this.#environment.setTimer(timeoutMs, () => this.close(`${name} is not answered`)),
      })
      this.#wire.write(pieces as Buffer[], () => {})
    })
  }

  target(): Buffer {
    return TARGET
  }

  filled(count: number): void {
    this.#splitter.push(Buffer.from(TARGET.subarray(0, count)))
    for (;;) {
      const step = this.#splitter.next()
      if (step.kind === 'need-lease') this.#splitter.grant()
      else if (step.kind === 'frame') {
        const pending = this.#pending.shift()
        pending?.timer.cancel()
        pending?.answer(step.frame)
      } else return
    }
  }

  closed(): void {
    this.close('the broker has closed the connection')
  }

  close(reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#wire.destroy()
    for (const { fail, timer } of this.#pending.splice(0)) {
      timer.cancel()
      fail(new UnansweredError(reason))
    }
  }
}
