import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { ByteCollector } from '../../base/byte-collector.ts'
import { mergeUnreadInput } from '../../base/merge-unread-input.ts'
import type { Principal } from '../../model/security/access-control.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { REQUEST_UNITS, UNIT_BYTES } from '../admission/fair-queue.ts'
import type { HttpRequestStats } from '../admission/http-request-stats.ts'
import type { Exchange } from './exchange.ts'

/** The listener of a connection. */
export interface ConnectionOwner {
  readonly stats: HttpRequestStats
  /** The open connections. A connection adds and removes itself. */
  readonly connections: Set<ClientConnection>
  /** Whether connections must close after their responses, because of a shutdown or an isolated broker. */
  isReleasing(): boolean
  /** Starts a request, in a time slice of its user. */
  start(exchange: Exchange): void
}

/** How long a connection may be idle, as advertised to clients. */
export const KEEP_ALIVE_MS = 75_000
/** An idle connection stays open a little longer than advertised, so that the client closes it first. */
const KEEP_ALIVE_MARGIN_MS = 1_000
/** The socket is paused while this much input waits. */
const WAITING_BYTES_MAX = 16 * 1024
/** The input that a parser gets at once. It cannot be interrupted, and this much can hold hundreds of requests. */
export const PIECE_BYTES = 4 * 1024
const SLICE_PIECES_MAX = 4

let idleSequence = 0

/**
 * The stream between a client's socket and the parser of HTTP or WebSocket. Input waits here as raw bytes until a
 * time slice of the user. Parsing thus counts toward the user's time, and waiting requests allocate no objects.
 */
export abstract class ClientConnection extends Duplex {
  readonly slot: ClientSlot
  readonly owner: ConnectionOwner
  readonly socket: Socket
  readonly localPort: number | undefined
  /** The user of requests that have no credentials of their own. */
  readonly principal: Principal
  /** The requests whose response has not been sent completely, oldest first. */
  readonly exchanges = new Set<Exchange>()
  #input: Buffer | null = null
  /** Holds `#input` if that came in several reads. */
  #merged: ByteCollector | null = null
  #hasEnded = false
  #isScheduled = false
  #hasPaused = false
  #isDetached = false
  #idleSince = ++idleSequence

  constructor(socket: Socket, slot: ClientSlot, principal: Principal, owner: ConnectionOwner) {
    super({ decodeStrings: false })
    this.socket = socket
    this.localPort = socket.localPort
    this.slot = slot
    this.principal = principal
    this.owner = owner
    owner.connections.add(this)
    slot.close = () => this.destroy()
    slot.idleSince = () => (this.#input !== null || this.#isBusy ? null : this.#idleSince)
    socket.on('data', this.#onData).on('end', this.#onEnd).on('timeout', this.#onTimeout)
    socket.on('error', this.#onClose).on('close', this.#onClose)
    socket.setTimeout(KEEP_ALIVE_MS + KEEP_ALIVE_MARGIN_MS)
    this.on('resume', this.schedule).on('drain', this.schedule)
    // After its first read, a flowing stream passes on what is pushed synchronously.
    this.read(0)
  }

  /** Returns how many bytes the parser may get now. After 0, call `schedule` once that changes. */
  protected abstract wantedBytes(): number

  /** Called after the parser has received input, with whether this is a time slice of the user. */
  protected abstract onParsed(hasSlice: boolean): void

  /** Closes the connection if it has no request in progress. */
  closeIfIdle(): void {
    if (this.exchanges.size === 0) this.destroy()
  }

  /** A client that is still sending its request may never finish it. */
  get #isBusy(): boolean {
    for (const exchange of this.exchanges) if (exchange.isReceived) return true
    return false
  }

  /** Called by an exchange that has closed. */
  onExchangeClosed(exchange: Exchange): void {
    this.exchanges.delete(exchange)
    this.#idleSince = ++idleSequence
    this.schedule()
  }

  /** Closes the connection because the client has exceeded the named limit. */
  abort(limit = MEMORY_LIMIT_NAME): void {
    if (!this.destroyed) this.slot.recordRejection(limit)
    this.destroy()
  }

  /** Ends this stream, and leaves the socket open for another protocol. */
  protected detach(): void {
    this.#isDetached = true
    this.socket.off('data', this.#onData).off('end', this.#onEnd).off('timeout', this.#onTimeout)
    this.destroy()
    this.socket.resume()
  }

  /** Queues the waiting input for a time slice, if the parser may get it. */
  schedule(): void {
    if (this.#isScheduled || !(this.#canParse || this.#hasEnded)) return
    this.#isScheduled = true
    this.slot.submit(REQUEST_UNITS + (this.#input?.length ?? 0) / UNIT_BYTES, this.#parseInSlice)
  }

  get #canParse(): boolean {
    if (this.destroyed || !this.readableFlowing) return false
    return this.#input !== null && this.wantedBytes() > 0
  }

  readonly #onData = (chunk: Buffer): void => {
    const fits = this.slot.fits(chunk.length)
    this.slot.add(chunk.length)
    if (this.#input === null) this.#input = chunk
    else {
      // One read can contain thousands of TLS records.
      if (this.#merged === null) {
        this.#merged = new ByteCollector()
        this.#merged.add(this.#input)
      }
      this.#merged.add(chunk)
      this.#input = this.#merged.bytes
    }
    // Input that exceeds the user's memory does not wait. Its request is rejected.
    if (!fits) this.#parse(false)
    if ((this.#input?.length ?? 0) >= WAITING_BYTES_MAX) {
      if (!this.#hasPaused) mergeUnreadInput(this.socket)
      this.#hasPaused = true
      this.socket.pause()
    }
    this.schedule()
  }

  readonly #parseInSlice = (): void => {
    this.#isScheduled = false
    this.#parse(true)
  }

  #parse(hasSlice: boolean): void {
    this.#merged = null
    this.slot.add(-(this.#input?.length ?? 0))
    // The parser may respond itself, as to each of many pings.
    this.cork()
    for (
      let left = hasSlice ? SLICE_PIECES_MAX : Infinity;
      left > 0 && this.#input && this.#canParse;
      left--
    ) {
      const input: Buffer = this.#input
      const length = this.wantedBytes()
      this.#input = length < input.length ? input.subarray(length) : null
      this.push(length < input.length ? input.subarray(0, length) : input)
    }
    this.uncork()
    if (this.destroyed) return
    if (this.#input === null && this.#hasPaused) this.socket.resume()
    this.onParsed(hasSlice)
    this.slot.add(this.#input?.length ?? 0)
    // A client that has ended its side gets no more responses, so input that is held back no longer matters.
    if (this.#hasEnded && !this.#canParse) {
      this.#hasEnded = false
      // The parser rejects a truncated request.
      if (this.#input === null) this.push(null)
      else this.end()
    } else this.schedule()
  }

  readonly #onEnd = (): void => {
    this.#hasEnded = true
    this.schedule()
  }

  readonly #onTimeout = (): void => this.closeIfIdle()
  readonly #onClose = (): void => void this.destroy()

  /** Input is pushed in time slices instead. */
  override _read(): void {}

  override _writev(chunks: { chunk: string | Buffer; encoding: BufferEncoding }[], done: () => void): void {
    // Node ends a response with an empty chunk, and a socket writes a single chunk faster.
    const last = chunks.findLastIndex(({ chunk }) => chunk.length > 0)
    if (last < 0) done()
    if (last > 0) this.socket.cork()
    for (let index = 0; index <= last; index++)
      this.socket.write(chunks[index]!.chunk, chunks[index]!.encoding, index === last ? done : undefined)
    if (last > 0) this.socket.uncork()
  }

  override _final(done: () => void): void {
    this.socket.destroySoon()
    done()
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.owner.connections.delete(this)
    this.slot.add(-(this.#input?.length ?? 0))
    this.#input = null
    if (!this.#isDetached) this.socket.destroy()
    for (const exchange of this.exchanges) exchange.close()
    done()
  }
}
