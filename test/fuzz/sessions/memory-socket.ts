import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'

/** An in-memory socket for the broker's end of a connection. Writes reach the client synchronously. */
export class MemorySocket extends EventEmitter {
  readonly remoteAddress: string
  readonly remotePort = 50_000
  readonly localAddress = '127.0.0.1'
  readonly localPort = 9092
  /** Always 0, because writes are never buffered. */
  readonly writableLength = 0
  bytesRead = 0
  destroyed = false
  readonly #onWrite: (bytes: Buffer) => void
  readonly #unread: Buffer[] = []
  #isPaused = true

  /** `onWrite` receives the broker's output. The buffer is valid only during the call. */
  constructor(host: string, onWrite: (bytes: Buffer) => void) {
    super()
    this.remoteAddress = host
    this.#onWrite = onWrite
  }

  get asSocket(): Socket {
    return this as unknown as Socket
  }

  /** Delivers bytes from the client to the broker. */
  receive(bytes: Buffer): void {
    if (this.destroyed) return
    this.bytesRead += bytes.length
    this.#unread.push(bytes)
    this.#flow()
  }

  resume(): this {
    this.#isPaused = false
    process.nextTick(() => this.#flow())
    return this
  }

  pause(): this {
    this.#isPaused = true
    return this
  }

  #flow(): void {
    while (!this.#isPaused && !this.destroyed && this.#unread.length > 0)
      this.emit('data', this.#unread.shift())
  }

  cork(): void {}

  uncork(): void {}

  write(bytes: Buffer, callback?: (error?: Error | null) => void): boolean {
    if (!this.destroyed) this.#onWrite(bytes)
    if (callback !== undefined) process.nextTick(callback)
    return true
  }

  destroy(): this {
    if (this.destroyed) return this
    this.destroyed = true
    process.nextTick(() => this.emit('close'))
    return this
  }
}
