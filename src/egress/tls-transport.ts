import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'

/** Runs `step` now, or in a later event loop iteration if this one has no time left. */
export type Schedule = (step: () => void) => void

/** The `onread` buffer of every TCP socket below a `TlsTransport`. Its size bounds the work of one step. */
export const READ_BUFFER = Buffer.allocUnsafeSlow(16 * 1024)
/** Java has this limit for each handshake message. A usual certificate chain has 5 KB. */
const HANDSHAKE_BYTES_MAX = 32 * 1024
/** Parsing this much of a response takes too little time to be worth measuring. */
const UNTIMED_BYTES_MAX = 512

const HANDSHAKE_TOO_LARGE_ERROR = Object.assign(
  new Error(`the server's TLS handshake exceeds ${HANDSHAKE_BYTES_MAX} bytes`),
  { code: 'ERR_TLS_HANDSHAKE_TOO_LARGE' },
)

/**
 * The stream between a TCP socket and its TLS socket, which passes the server's bytes on in scheduled steps.
 * Without it, Node.js processes up to 2 MiB from every readable socket in one event loop iteration.
 *
 * For speed, data bypasses the buffers of `Duplex` in both directions.
 */
export class TlsTransport extends Duplex {
  readonly #tcp: Socket
  readonly #schedule: Schedule
  readonly tls: Socket
  #isSecure = false
  #hasQueuedStep = false

  /** Starts TLS on `tcp`, which must have been paused since it connected. */
  constructor(tcp: Socket, schedule: Schedule, startTls: (transport: Duplex) => Socket) {
    super()
    this.#tcp = tcp
    this.#schedule = schedule
    this.write = tcp.write.bind(tcp)
    this.on('resume', () => this._read())
    this.tls = startTls(this).once('secureConnect', () => {
      this.#isSecure = true
    })
    tcp.on('end', () => this.push(null)).on('error', (error) => this.tls.destroy(error))
  }

  /** Takes `count` bytes from `READ_BUFFER`. Returns whether the TCP socket may continue to read. */
  receive(count: number): boolean {
    let chunk = READ_BUFFER.subarray(0, count)
    this.#hasQueuedStep = true
    this.#schedule(() => {
      this.#hasQueuedStep = false
      this.#process(chunk)
      this._read()
    })
    if (this.#hasQueuedStep) chunk = Buffer.from(chunk)
    return this.#canRead
  }

  #process(chunk: Buffer): void {
    const { tls } = this
    if (!this.#isSecure && this.#tcp.bytesRead > HANDSHAKE_BYTES_MAX) tls.destroy(HANDSHAKE_TOO_LARGE_ERROR)
    if (!tls.destroyed) this.emit('data', chunk)
    // Otherwise undici parses in the next tick, which does not count as time of this step.
    if (!tls.destroyed && tls.readableLength > UNTIMED_BYTES_MAX) tls.emit('readable')
  }

  get #canRead(): boolean {
    return !this.#hasQueuedStep && !this.isPaused()
  }

  override _read(): void {
    if (this.#canRead) this.#tcp.resume()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#tcp.destroy()
    done(error)
  }
}
