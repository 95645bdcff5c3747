import type { Environment } from '../../src/base/environment.ts'
import type { Network, NetworkListener, Wire, WireReader } from '../../src/base/network.ts'

/** Bytes of one direction that are on their way or wait for their reader: the buffers of both kernels. */
const KERNEL_BYTES = 256 * 1024
/** No window opens for less (RFC 9293, 3.8.6.2): the pieces would become ever smaller. */
const WINDOW_BYTES = 64 * 1024

/** Settings of a simulated network. */
interface MemoryNetworkOptions {
  /** Of each direction of each path, until `setDelay`. */
  readonly delayMs?: number
  /** Bytes arrive in pieces of random sizes up to this; without it as they were written. */
  readonly pieceBytesMax?: number | undefined
  /** The most that chance adds to each delay; 0 if not said. */
  readonly jitterMs?: number
  /** The time of the process that runs on a host now; that of the network if not said. */
  readonly environmentOf?: (host: string) => Environment
}

/**
 * A network in memory between hosts that have names, on an environment's timers: with a manual one each run is the same. What TCP
 * promises holds here too: bytes that a cut swallows are sent again when it is healed.
 */
export class MemoryNetwork {
  readonly environment: Environment
  readonly #pieceBytesMax: number | null
  readonly #delayMs: number
  readonly #jitterMs: number
  readonly environmentOf: (host: string) => Environment
  readonly #delays = new Map<string, number>()
  readonly #cuts = new Set<string>()
  readonly #listeners = new Map<string, (wire: Wire) => void>()
  readonly #wires = new Set<MemoryWire>()
  #lastPort = 40_000

  constructor(environment: Environment, options: MemoryNetworkOptions = {}) {
    this.environment = environment
    this.#delayMs = options.delayMs ?? 0
    this.#jitterMs = options.jitterMs ?? 0
    this.environmentOf = options.environmentOf ?? (() => environment)
    this.#pieceBytesMax = options.pieceBytesMax ?? null
  }

  /** The network as `from` has it. It listens under that name whatever host it is told. */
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

  isCut(from: string, to: string): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(`${from} ${to}`)
  }

  /** From now on nothing that `from` sends reaches `to`, and nobody is told. */
  cut(from: string, to: string): void {
    this.#cuts.add(`${from} ${to}`)
  }

  heal(from: string, to: string): void {
    this.#cuts.delete(`${from} ${to}`)
    for (const wire of this.#wires) wire.wake()
  }

  /** Both hosts see their connections to each other as reset. */
  reset(one: string, other: string): void {
    const names = [`${one} ${other}`, `${other} ${one}`]
    for (const wire of [...this.#wires])
      if (names.includes(`${wire.from} ${wire.to}`)) wire.lose(failure('ECONNRESET'))
  }

  /** `host` has no power any more: it hears nothing, and the others hear nothing of it. */
  powerOff(host: string): void {
    this.#forgetListeners(host)
    for (const wire of [...this.#wires]) if (wire.from === host) wire.vanish()
  }

  /** `host` is there again: whoever still sends to what was there before is told that it is gone. */
  powerOn(host: string): void {
    for (const wire of [...this.#wires])
      if (wire.to === host && wire.isForsaken) wire.lose(failure('ECONNRESET'))
  }

  /** The process on `host` has ended, and its kernel closes what it had open. */
  endProcess(host: string): void {
    this.#forgetListeners(host)
    for (const wire of [...this.#wires]) if (wire.from === host) wire.abandon()
  }

  #forgetListeners(host: string): void {
    for (const address of [...this.#listeners.keys()])
      if (address.startsWith(`${host}:`)) this.#listeners.delete(address)
  }

  /** How many of `byteLength` bytes come by the next read. */
  pieceBytes(byteLength: number): number {
    if (this.#pieceBytesMax === null) return byteLength
    return Math.min(byteLength, 1 + Math.floor(this.environment.random() * this.#pieceBytesMax))
  }

  /** Connections that somebody has open. */
  get wireCount(): number {
    return this.#wires.size
  }

  forget(wire: MemoryWire): void {
    this.#wires.delete(wire)
  }

  async #listen(host: string, port: number, onWire: (wire: Wire) => void): Promise<NetworkListener> {
    const ownPort = port === 0 ? ++this.#lastPort : port
    const address = `${host}:${ownPort}`
    if (this.#listeners.has(address)) throw failure('EADDRINUSE')
    this.#listeners.set(address, onWire)
    return {
      port: ownPort,
      close: async () => {
        if (this.#listeners.get(address) === onWire) this.#listeners.delete(address)
      },
    }
  }

  #connect(from: string, to: string, port: number, timeoutMs: number): Promise<Wire> {
    const roundTripMs = this.delayOf(from, to) + this.delayOf(to, from)
    const own = this.environmentOf(from)
    return new Promise((resolve, reject) => {
      if (this.isCut(from, to) || this.isCut(to, from) || roundTripMs > timeoutMs) {
        own.setTimer(timeoutMs, () => reject(failure('ETIMEDOUT')))
        return
      }
      own.setTimer(roundTripMs, () => {
        const onWire = this.#listeners.get(`${to}:${port}`)
        if (onWire === undefined) {
          reject(failure('ECONNREFUSED'))
          return
        }
        const near = new MemoryWire(this, from, to, `${to}:${port}`)
        const far = new MemoryWire(this, to, from, `${from}:${++this.#lastPort}`)
        near.join(far)
        far.join(near)
        this.#wires.add(near).add(far)
        // A process that stands still has connections that it does not know of yet.
        far.environment.setTimer(0, () => onWire(far))
        resolve(near)
      })
    })
  }
}

function failure(code: string): Error {
  return Object.assign(new Error(code), { code })
}

interface Write {
  readonly pieces: readonly Buffer[]
  readonly written: () => void
  index: number
  position: number
}

/** One end of a connection. It owns what its side has written and the other has not read. */
class MemoryWire implements Wire {
  readonly remoteAddress: string
  readonly from: string
  readonly to: string
  /** The time of the process that has this end. */
  readonly environment: Environment
  bufferedBytes = 0
  readonly #network: MemoryNetwork
  #other: MemoryWire | null = null
  #reader: WireReader | null = null
  #isPaused = false
  #isClosed = false
  #isGone = false
  readonly #writes: Write[] = []
  /** Sent, and not read; the first `#arrivedCount` have arrived. null: the end. */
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
    this.#other = other
  }

  start(reader: WireReader): void {
    this.#reader = reader
    this.#soon(() => this.#other?.deliver())
  }

  write(pieces: readonly Buffer[], written: () => void): void {
    if (this.#isClosed) {
      this.#soon(written)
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

  /** Looks again, soon, whether the other side's bytes can be had. */
  wake(): void {
    this.#soon(() => this.#other?.deliver())
  }

  destroy(): void {
    if (this.#isClosed) return
    this.#end()
    this.#transmit(null)
  }

  /** The connection is reset. */
  lose(error: Error): void {
    if (this.#isClosed) return
    this.#end()
    this.#soon(() => this.#reader?.closed(error))
  }

  /** Nobody is there any more, and the other side is not told. */
  vanish(): void {
    if (!this.#isClosed) this.#end()
    this.#isGone = true
    this.#arrivedCount = 0
    this.#reader = null
  }

  /** The other side has vanished. */
  get isForsaken(): boolean {
    const other = this.#other!
    return other.#isGone
  }

  /** The process that had it is no more: the other side gets what was sent, and the end. */
  abandon(): void {
    this.#reader = null
    this.destroy()
  }

  #end(): void {
    this.#isClosed = true
    this.bufferedBytes = 0
    for (const { written } of this.#writes.splice(0)) this.#soon(written)
    this.#network.forget(this)
  }

  #soon(callback: () => void): void {
    this.environment.setTimer(0, callback)
  }

  /** Hands to the kernel what it has room for. */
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
      this.#soon(write.written)
    }
  }

  #transmit(bytes: Buffer | null): void {
    const { length } = bytes ?? { length: 0 }
    this.#kernelBytes += length
    this.bufferedBytes -= length
    this.#sent.push(bytes)
    this.#other!.environment.setTimer(this.#network.delayOf(this.from, this.to), () => {
      this.#arrivedCount++
      this.deliver()
    })
  }

  /** Hands to the other side's reader what has arrived. */
  deliver(): void {
    const other = this.#other!
    while (this.#arrivedCount > 0) {
      if (this.#network.isCut(this.from, this.to)) return
      if (other.#isClosed || other.#reader === null || other.#isPaused) return
      const bytes = this.#sent[0]!
      if (bytes === null) {
        this.#arrivedCount = 0
        other.#end()
        other.#reader.closed(null)
        return
      }
      const count = bytes.copy(other.#reader.target(), 0, 0, this.#network.pieceBytes(bytes.length))
      if (count < bytes.length) this.#sent[0] = bytes.subarray(count)
      else {
        this.#sent.shift()
        this.#arrivedCount--
      }
      this.#kernelBytes -= count
      other.#reader.filled(count)
      if (!this.#isClosed) this.#send()
    }
  }
}
