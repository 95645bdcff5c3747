import type { Environment } from '../../../src/base/environment.ts'
import type {
  ConnectionReader,
  Network,
  NetworkConnection,
  NetworkListener,
} from '../../../src/base/network.ts'

/** The combined kernel send and receive buffer size for one direction. */
const KERNEL_BYTES = 256 * 1024
/** The minimum window, which avoids silly window syndrome (RFC 9293, 3.8.6.2). */
const WINDOW_BYTES = 64 * 1024

/** Settings of a simulated network. */
interface MemoryNetworkOptions {
  /** One-way latency of every link, unless `setDelay` overrides it. */
  readonly delayMs?: number
  /** Delivers data in chunks of random size up to this. Default: as written. */
  readonly pieceBytesMax?: number | undefined
  /** The maximum random addition to each delay. Default: 0. */
  readonly jitterMs?: number
  /** Returns the environment of a host's current process. Default: the network's environment. */
  readonly environmentOf?: (host: string) => Environment
}

/**
 * A simulated TCP network between named hosts, deterministic on a manual clock. As in TCP, data sent during a
 * network partition arrives after it ends.
 */
export class MemoryNetwork {
  readonly environment: Environment
  readonly #pieceBytesMax: number | null
  readonly #delayMs: number
  readonly #jitterMs: number
  readonly environmentOf: (host: string) => Environment
  readonly #delays = new Map<string, number>()
  readonly #blocked = new Set<string>()
  readonly #listeners = new Map<string, (wire: NetworkConnection) => void>()
  readonly #wires = new Set<MemoryWire>()
  #lastPort = 40_000

  constructor(environment: Environment, options: MemoryNetworkOptions = {}) {
    this.environment = environment
    this.#delayMs = options.delayMs ?? 0
    this.#jitterMs = options.jitterMs ?? 0
    this.environmentOf = options.environmentOf ?? (() => environment)
    this.#pieceBytesMax = options.pieceBytesMax ?? null
  }

  /** Returns the network interface of host `from`. Its `listen` ignores the host argument. */
  at(from: string): Network {
    return {
      listen: (_host, port, onWire) => this.#listen(from, port, onWire),
      connect: (to, port, timeoutMs) => this.#connect(from, to, port, timeoutMs),
    }
  }

  setDelay(from: string, to: string, delayMs: number): void {
    this.#delays.set(`${from} ${to}`, delayMs)
  }

  delayOf(from: string, to: string): number {
    const delayMs = (this.#delays.size === 0 ? undefined : this.#delays.get(`${from} ${to}`)) ?? this.#delayMs
    return this.#jitterMs === 0 ? delayMs : delayMs + this.environment.random() * this.#jitterMs
  }

  isBlocked(from: string, to: string): boolean {
    return this.#blocked.size > 0 && this.#blocked.has(`${from} ${to}`)
  }

  /** Silently blocks traffic from `from` to `to`. */
  block(from: string, to: string): void {
    this.#blocked.add(`${from} ${to}`)
  }

  unblock(from: string, to: string): void {
    this.#blocked.delete(`${from} ${to}`)
    for (const wire of this.#wires) wire.wake()
  }

  /** Stops `host` from reading its newest connection with `other`. Returns a function that resumes it. */
  stallNewest(host: string, other: string): () => void {
    const wire = [...this.#wires].findLast(({ from, to }) => from === host && to === other)!
    wire.pause()
    return () => wire.resume()
  }

  /** Both hosts see their connections to each other as reset. */
  reset(one: string, other: string): void {
    const names = [`${one} ${other}`, `${other} ${one}`]
    for (const wire of [...this.#wires])
      if (names.includes(`${wire.from} ${wire.to}`)) wire.fail(socketError('ECONNRESET'))
  }

  /** Simulates power loss: `host` stops sending and receiving, without closing its connections. */
  powerOff(host: string): void {
    this.#removeListeners(host)
    for (const wire of [...this.#wires]) if (wire.from === host) wire.powerOff()
  }

  /** Brings `host` back, and resets the stale connections that peers still have to it. */
  powerOn(host: string): void {
    for (const wire of [...this.#wires])
      if (wire.to === host && wire.isPeerPoweredOff) wire.fail(socketError('ECONNRESET'))
  }

  /** Simulates a process exit on `host`, after which the kernel closes its sockets. */
  endProcess(host: string): void {
    this.#removeListeners(host)
    for (const wire of [...this.#wires]) if (wire.from === host) wire.abandon()
  }

  #removeListeners(host: string): void {
    for (const address of [...this.#listeners.keys()])
      if (address.startsWith(`${host}:`)) this.#listeners.delete(address)
  }

  /** Returns how many of `byteLength` bytes the next read delivers. */
  pieceBytes(byteLength: number): number {
    if (this.#pieceBytesMax === null) return byteLength
    return Math.min(byteLength, 1 + Math.floor(this.environment.random() * this.#pieceBytesMax))
  }

  /** The number of open connection ends. */
  get wireCount(): number {
    return this.#wires.size
  }

  unregister(wire: MemoryWire): void {
    this.#wires.delete(wire)
  }

  async #listen(
    host: string,
    port: number,
    onWire: (wire: NetworkConnection) => void,
  ): Promise<NetworkListener> {
    const boundPort = port === 0 ? ++this.#lastPort : port
    const address = `${host}:${boundPort}`
    if (this.#listeners.has(address)) throw socketError('EADDRINUSE')
    this.#listeners.set(address, onWire)
    return {
      port: boundPort,
      close: async () => {
        if (this.#listeners.get(address) === onWire) this.#listeners.delete(address)
      },
    }
  }

  #connect(from: string, to: string, port: number, timeoutMs: number): Promise<NetworkConnection> {
    const roundTripMs = this.delayOf(from, to) + this.delayOf(to, from)
    const clientEnvironment = this.environmentOf(from)
    return new Promise((resolve, reject) => {
      if (this.isBlocked(from, to) || this.isBlocked(to, from) || roundTripMs > timeoutMs) {
        clientEnvironment.setTimer(timeoutMs, () => reject(socketError('ETIMEDOUT')))
        return
      }
      clientEnvironment.setTimer(roundTripMs, () => {
        const onWire = this.#listeners.get(`${to}:${port}`)
        if (onWire === undefined) {
          reject(socketError('ECONNREFUSED'))
          return
        }
        const clientEnd = new MemoryWire(this, from, to, `${to}:${port}`)
        const serverEnd = new MemoryWire(this, to, from, `${from}:${++this.#lastPort}`)
        clientEnd.join(serverEnd)
        serverEnd.join(clientEnd)
        this.#wires.add(clientEnd).add(serverEnd)
        // A paused process accepts the connection only when it resumes.
        serverEnd.environment.setTimer(0, () => onWire(serverEnd))
        resolve(clientEnd)
      })
    })
  }
}

function socketError(code: string): Error {
  return Object.assign(new Error(code), { code })
}

interface Write {
  readonly pieces: readonly Buffer[]
  readonly written: () => void
  index: number
  position: number
}

/** One end of a connection. It owns what its side has written and the other has not read. */
class MemoryWire implements NetworkConnection {
  readonly remoteAddress: string
  readonly from: string
  readonly to: string
  /** The environment of the process that owns this end. */
  readonly environment: Environment
  bufferedBytes = 0
  readonly #network: MemoryNetwork
  #peer: MemoryWire | null = null
  #reader: ConnectionReader | null = null
  #isPaused = false
  #isClosed = false
  #isPoweredOff = false
  readonly #writes: Write[] = []
  /** Chunks sent but not yet read; the first `#arrivedCount` have arrived. null marks EOF. */
  readonly #sent: (Buffer | null)[] = []
  #arrivedCount = 0
  #kernelBytes = 0

  constructor(network: MemoryNetwork, from: string, to: string, remoteAddress: string) {
    this.#network = network
    this.from = from
    this.to = to
    this.environment = network.environmentOf(from)
    this.remoteAddress = remoteAddress
  }

  join(other: MemoryWire): void {
    this.#peer = other
  }

  start(reader: ConnectionReader): void {
    this.#reader = reader
    this.#defer(() => this.#peer?.deliver())
  }

  write(pieces: readonly Buffer[], written: () => void): void {
    if (this.#isClosed) {
      this.#defer(written)
      return
    }
    for (const piece of pieces) this.bufferedBytes += piece.length
    this.#writes.push({ pieces, written, index: 0, position: 0 })
    this.#send()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.wake()
  }

  /** Schedules another attempt to deliver the peer's data. */
  wake(): void {
    this.#defer(() => this.#peer?.deliver())
  }

  destroy(): void {
    if (this.#isClosed) return
    this.#end()
    this.#transmit(null)
  }

  /** Resets this end with `error`. */
  fail(error: Error): void {
    if (this.#isClosed) return
    this.#end()
    this.#defer(() => this.#reader?.onClose(error))
  }

  /** Drops this end without notifying the peer. */
  powerOff(): void {
    if (!this.#isClosed) this.#end()
    this.#isPoweredOff = true
    this.#arrivedCount = 0
    this.#reader = null
  }

  get isPeerPoweredOff(): boolean {
    const other = this.#peer!
    return other.#isPoweredOff
  }

  /** Closes this end after its process exits. The peer receives the data already sent, then EOF. */
  abandon(): void {
    this.#reader = null
    this.destroy()
  }

  #end(): void {
    this.#isClosed = true
    this.bufferedBytes = 0
    for (const { written } of this.#writes.splice(0)) this.#defer(written)
    this.#network.unregister(this)
  }

  #defer(callback: () => void): void {
    this.environment.setTimer(0, callback)
  }

  /** Moves queued writes to the kernel buffer while it has capacity. */
  #send(): void {
    while (this.#writes.length > 0 && this.#kernelBytes <= KERNEL_BYTES - WINDOW_BYTES) {
      const write = this.#writes[0]!
      const piece = write.pieces[write.index]!
      const end = Math.min(piece.length, write.position + KERNEL_BYTES - this.#kernelBytes)
      if (end > write.position) this.#transmit(Buffer.from(piece.subarray(write.position, end)))
      write.position = end
      if (end < piece.length) continue
      write.position = 0
      write.index++
      if (write.index < write.pieces.length) continue
      this.#writes.shift()
      this.#defer(write.written)
    }
  }

  #transmit(bytes: Buffer | null): void {
    const { length } = bytes ?? { length: 0 }
    this.#kernelBytes += length
    this.bufferedBytes -= length
    this.#sent.push(bytes)
    this.#peer!.environment.setTimer(this.#network.delayOf(this.from, this.to), () => {
      this.#arrivedCount++
      this.deliver()
    })
  }

  /** Passes the data that has arrived to the peer's reader. */
  deliver(): void {
    const other = this.#peer!
    while (this.#arrivedCount > 0) {
      if (this.#network.isBlocked(this.from, this.to)) return
      if (other.#isClosed || other.#reader === null || other.#isPaused) return
      const bytes = this.#sent[0]!
      if (bytes === null) {
        this.#arrivedCount = 0
        other.#end()
        other.#reader.onClose(null)
        return
      }
      const count = bytes.copy(other.#reader.nextBuffer(), 0, 0, this.#network.pieceBytes(bytes.length))
      if (count < bytes.length) this.#sent[0] = bytes.subarray(count)
      else {
        this.#sent.shift()
        this.#arrivedCount--
      }
      this.#kernelBytes -= count
      other.#reader.onRead(count)
      if (!this.#isClosed) this.#send()
    }
  }
}
