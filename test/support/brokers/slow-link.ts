import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

/** A TCP proxy to a local port that adds a round trip time, like the network between two regions. */
export class SlowLink {
  /** The port to which new connections go. */
  targetPort: number
  readonly #oneWayMs: number
  readonly #server = createServer({ noDelay: true }, (socket) => this.#accept(socket))
  readonly #sockets = new Set<Socket>()
  #isCut = false
  #dropsResponses = false

  private constructor(targetPort: number, roundTripMs: number) {
    this.targetPort = targetPort
    this.#oneWayMs = roundTripMs / 2
  }

  static async open(targetPort: number, roundTripMs: number): Promise<SlowLink> {
    const link = new SlowLink(targetPort, roundTripMs)
    await once(link.#server.listen(0, '127.0.0.1'), 'listening')
    return link
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** Closes all connections, and every new one until `heal` is called. */
  cut(): void {
    this.#isCut = true
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Discards all that the target sends until `heal` is called. Call `cut` before that. */
  dropResponses(): void {
    this.#dropsResponses = true
  }

  heal(): void {
    this.#dropsResponses = false
    this.#isCut = false
  }

  close(): void {
    this.cut()
    this.#server.close()
  }

  #accept(client: Socket): void {
    if (this.#isCut) return void client.destroy()
    const server = connect({ port: this.targetPort, host: '127.0.0.1', noDelay: true })
    this.#relay(client, server)
    this.#relay(server, client, () => this.#dropsResponses)
  }

  /** Timers of equal duration fire in order, so the bytes keep theirs. */
  #relay(from: Socket, to: Socket, isDropping = () => false): void {
    this.#sockets.add(from)
    from.on('data', (chunk) =>
      setTimeout(() => to.writable && !isDropping() && to.write(chunk), this.#oneWayMs),
    )
    from.on('error', () => {})
    from.on('close', () => {
      this.#sockets.delete(from)
      setTimeout(() => to.destroySoon(), this.#oneWayMs)
    })
  }
}
