import { readByteSource } from '../../../src/base/byte-source.ts'
import type {
  ConnectionReader,
  Network,
  NetworkConnection,
  NetworkListener,
} from '../../../src/base/network.ts'
import type { ClientListener } from '../../../src/broker/broker-settings.ts'
import type { ConnectionInfo } from '../../../src/broker/net/handler.ts'
import { type ExchangeOwner, KafkaExchange } from '../../../src/broker/net/kafka-exchange.ts'
import type { RequestDispatcher } from '../../../src/broker/net/request-dispatcher.ts'
import { ANONYMOUS } from '../../../src/model/security/access-control.ts'
import { FrameSplitter } from '../../../src/protocol/frame-splitter.ts'

/** All connections read into this buffer, because `filled` copies the bytes out at once. */
const READ_BUFFER = Buffer.allocUnsafeSlow(64 * 1024)
/** Released frames are filled with this byte, to expose use after release. */
const POISON = 0xee

/** A broker's client listener on the simulated network. It passes each frame to the real dispatcher. */
export class SimulatedPort implements ClientListener {
  readonly #listener: NetworkListener
  readonly #connections: Set<ServedConnection>

  private constructor(listener: NetworkListener, connections: Set<ServedConnection>) {
    this.#listener = listener
    this.#connections = connections
  }

  static async open(network: Network, port: number, dispatcher: RequestDispatcher): Promise<SimulatedPort> {
    const connections = new Set<ServedConnection>()
    const listener = await network.listen('', port, (wire) => {
      const connection = new ServedConnection(wire, dispatcher, port, () => connections.delete(connection))
      connections.add(connection)
      wire.start(connection)
    })
    return new SimulatedPort(listener, connections)
  }

  get port(): number {
    return this.#listener.port
  }

  async close(): Promise<void> {
    await this.#listener.close()
    await Promise.all([...this.#connections].map((connection) => connection.end()))
  }
}

/**
 * The broker side of a client connection. As on a real socket, responses are ordered and only Produce is
 * pipelined.
 */
class ServedConnection implements ExchangeOwner, ConnectionReader {
  readonly info: ServedClient
  readonly #wire: NetworkConnection
  readonly #dispatcher: RequestDispatcher
  readonly #onClosed: () => void
  readonly #splitter = new FrameSplitter()
  readonly #frames: Buffer[] = []
  readonly #exchanges: KafkaExchange[] = []
  #isPipelining = false
  #isEnding = false
  #sending: Promise<void> = Promise.resolve()
  readonly #whenDone: (() => void)[] = []

  constructor(wire: NetworkConnection, dispatcher: RequestDispatcher, port: number, onClosed: () => void) {
    this.#wire = wire
    this.#dispatcher = dispatcher
    this.#onClosed = onClosed
    this.info = new ServedClient(wire.remoteAddress, port)
  }

  /** Completes the requests in flight, then closes the connection. */
  end(): Promise<void> {
    this.#isEnding = true
    return new Promise((resolve) => {
      this.#whenDone.push(resolve)
      this.#pump()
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
      else if (step.kind === 'frame') this.#frames.push(step.frame)
      else break
    }
    this.#pump()
  }

  onClose(): void {
    if (this.info.closed) return
    this.info.close()
    this.#wire.destroy()
    this.#onClosed()
    for (const resolve of this.#whenDone.splice(0)) resolve()
  }

  #pump(): void {
    while (!this.info.closed && !this.#isEnding && this.#frames.length > 0) {
      const pipelines = this.#dispatcher.canPipeline(this.#frames[0]!)
      if (this.#exchanges.length > 0 && !(pipelines && this.#isPipelining)) return
      this.#isPipelining = pipelines
      const frame = this.#frames.shift()!
      const exchange = new KafkaExchange(this, frame.length, pipelines ? frame : null)
      this.#exchanges.push(exchange)
      this.#dispatcher.dispatch(exchange, frame)
    }
    if (this.#isEnding && this.#exchanges.length === 0) void this.#sending.then(() => this.onClose())
  }

  onSettled(): void {
    while (this.#exchanges.length > 0 && this.#exchanges[0]!.outcome !== 'pending') {
      const exchange = this.#exchanges.shift()!
      if (exchange.outcome === 'close') this.onClose()
      else this.#sending = this.#sending.then(() => this.#send(exchange))
    }
    this.#pump()
  }

  async #send(exchange: KafkaExchange): Promise<void> {
    if (exchange.outcome === 'response') {
      const bytes = await readByteSource(exchange)
      if (!this.info.closed) this.#wire.write([Buffer.from(bytes)], () => {})
    }
    exchange.onDone()
  }

  onCharged(): void {}

  tryPark(): boolean {
    return true
  }

  onFinished(exchange: KafkaExchange): void {
    exchange.takeBuffer()?.fill(POISON)
  }
}

class ServedClient implements ConnectionInfo {
  static #count = 0
  readonly id = ++ServedClient.#count
  readonly clientHost: string
  readonly clientPort: number
  readonly localHost = '127.0.0.1'
  readonly localPort: number
  readonly listenerName = 'PLAINTEXT'
  readonly principal = ANONYMOUS
  readonly isTokenAuthenticated = false
  clientSoftwareName = 'unknown'
  clientSoftwareVersion = 'unknown'
  closed = false
  readonly #callbacks = new Set<() => void>()

  constructor(remoteAddress: string, localPort: number) {
    const [host, port] = remoteAddress.split(':')
    this.clientHost = host!
    this.clientPort = Number(port)
    this.localPort = localPort
  }

  onClose(callback: () => void): () => void {
    const entry = (): void => callback()
    this.#callbacks.add(entry)
    return () => this.#callbacks.delete(entry)
  }

  close(): void {
    this.closed = true
    for (const callback of [...this.#callbacks]) callback()
    this.#callbacks.clear()
  }
}
