import { ANONYMOUS } from '../../src/base/access.ts'
import { bytesOf } from '../../src/base/byte-source.ts'
import type { Network, NetworkListener, Wire, WireReader } from '../../src/base/network.ts'
import type { ClientPort } from '../../src/broker/assembly/broker-settings.ts'
import type { Dispatcher } from '../../src/broker/net/dispatcher.ts'
import { Exchange, type ExchangeOwner } from '../../src/broker/net/exchange.ts'
import type { ConnectionInfo } from '../../src/broker/net/handler.ts'
import { FrameSplitter } from '../../src/protocol/frame-splitter.ts'

/** All connections read into this buffer, because `filled` copies the bytes out at once. */
const TARGET = Buffer.allocUnsafeSlow(64 * 1024)
/** The byte that a frame is filled with when its request has given it back: who still reads it finds no records. */
const POISON = 0xee

/** The port of a broker for clients in a simulated network. Requests go through the broker's own dispatcher, frame by frame. */
export class SimulatedPort implements ClientPort {
  readonly #listener: NetworkListener
  readonly #connections: Set<ServedConnection>

  private constructor(listener: NetworkListener, connections: Set<ServedConnection>) {
    this.#listener = listener
    this.#connections = connections
  }

  static async open(network: Network, port: number, dispatcher: Dispatcher): Promise<SimulatedPort> {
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

/** One client's connection, which keeps the order that a socket's would: only Produce is handled while others are unanswered. */
class ServedConnection implements ExchangeOwner, WireReader {
  readonly info: ServedClient
  readonly #wire: Wire
  readonly #dispatcher: Dispatcher
  readonly #onClosed: () => void
  readonly #splitter = new FrameSplitter()
  readonly #frames: Buffer[] = []
  readonly #exchanges: Exchange[] = []
  #isPipelining = false
  #isEnding = false
  #sending: Promise<void> = Promise.resolve()
  readonly #whenDone: (() => void)[] = []

  constructor(wire: Wire, dispatcher: Dispatcher, port: number, onClosed: () => void) {
    this.#wire = wire
    this.#dispatcher = dispatcher
    this.#onClosed = onClosed
    this.info = new ServedClient(wire.remoteAddress, port)
  }

  /** Answers what was asked, and closes. */
  end(): Promise<void> {
    this.#isEnding = true
    return new Promise((resolve) => {
      this.#whenDone.push(resolve)
      this.#pump()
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
      else if (step.kind === 'frame') this.#frames.push(step.frame)
      else break
    }
    this.#pump()
  }

  closed(): void {
    if (this.info.closed) return
    this.info.close()
    this.#wire.destroy()
    this.#onClosed()
    for (const resolve of this.#whenDone.splice(0)) resolve()
  }

  #pump(): void {
    while (!this.info.closed && !this.#isEnding && this.#frames.length > 0) {
      const pipelines = this.#dispatcher.pipelines(this.#frames[0]!)
      if (this.#exchanges.length > 0 && !(pipelines && this.#isPipelining)) return
      this.#isPipelining = pipelines
      const frame = this.#frames.shift()!
      const exchange = new Exchange(this, frame.length, pipelines ? frame : null)
      this.#exchanges.push(exchange)
      this.#dispatcher.dispatch(exchange, frame)
    }
    if (this.#isEnding && this.#exchanges.length === 0) void this.#sending.then(() => this.closed())
  }

  settled(): void {
    while (this.#exchanges.length > 0 && this.#exchanges[0]!.outcome !== 'pending') {
      const exchange = this.#exchanges.shift()!
      if (exchange.outcome === 'close') this.closed()
      else this.#sending = this.#sending.then(() => this.#send(exchange))
    }
    this.#pump()
  }

  async #send(exchange: Exchange): Promise<void> {
    if (exchange.outcome === 'answer') {
      const bytes = await bytesOf(exchange)
      if (!this.info.closed) this.#wire.write([Buffer.from(bytes)], () => {})
    }
    exchange.sent()
  }

  charged(): void {}

  waits(): boolean {
    return true
  }

  finished(exchange: Exchange): void {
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
  readonly isByToken = false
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
