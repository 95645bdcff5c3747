import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { readInt32 } from '../../../src/base/bytes.ts'
import { LENGTH_BYTES } from '../../../src/broker/peers/frame.ts'
import { FrameReader } from '../../../src/broker/peers/frame-reader.ts'
import { decodeHello } from '../../../src/broker/peers/hello.ts'

/** The maximum size of the first frame on an inter-broker connection. */
const HELLO_BYTES_MAX = 4096

/** One direction between two brokers. */
interface Path {
  readonly from: number
  readonly to: number
}

/**
 * TCP relays that simulate network partitions between local brokers, without root. Each broker advertises its
 * relay in `peer.advertised.listener`, and the first frame identifies the caller. A blocked direction behaves
 * like packet loss: data arrives once it is unblocked, unless the brokers time out first.
 */
export class PeerLinks {
  readonly #relays = new Map<number, { readonly server: Server; target: number }>()
  readonly #blocked = new Map<string, Path>()
  readonly #links = new Set<Link>()
  readonly #delayMs: number

  /** `delayMs` delays all data in each direction. */
  constructor(delayMs = 0) {
    this.#delayMs = delayMs
  }

  /** Opens the relay for `node` on `port` (0 picks a free one). Rejects if the port is in use. */
  async open(node: number, port = 0): Promise<void> {
    const server = createServer({ allowHalfOpen: false, noDelay: true, pauseOnConnect: true }, (socket) =>
      this.#accept(node, socket),
    )
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen(port, '127.0.0.1', resolve)
    })
    this.#relays.set(node, { server, target: 0 })
  }

  /** Returns the relay address that `node` should advertise. */
  addressOf(node: number): string {
    return `127.0.0.1:${(this.#relays.get(node)!.server.address() as AddressInfo).port}`
  }

  /** Forwards new connections for `node` to `port`, the port of its `peer.listener`. */
  forward(node: number, port: number): void {
    this.#relays.get(node)!.target = port
  }

  /** Blocks one direction. */
  block(from: number, to: number): void {
    this.#blocked.set(`${from} ${to}`, { from, to })
    for (const link of this.#links) link.updateFlow()
  }

  /** Unblocks one direction. */
  unblock(from: number, to: number): void {
    this.#blocked.delete(`${from} ${to}`)
    for (const link of [...this.#links]) link.updateFlow()
  }

  get blocked(): readonly Path[] {
    return [...this.#blocked.values()]
  }

  async close(): Promise<void> {
    for (const link of [...this.#links]) link.destroy()
    const servers = [...this.#relays.values()].map(({ server }) => server)
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  }

  /** A broker without a node id is blocked from a peer only if all other brokers are. */
  #isBlocked(from: number | null, to: number | null): boolean {
    if (from !== null && to !== null) return this.#blocked.has(`${from} ${to}`)
    const known = from ?? to
    const others = [...this.#relays.keys()].filter((node) => node !== known)
    return (
      others.length > 0 &&
      others.every((node) => this.#blocked.has(from === null ? `${node} ${to}` : `${from} ${node}`))
    )
  }

  #accept(node: number, caller: Socket): void {
    const link = new Link(caller, node, {
      delayMs: this.#delayMs,
      target: () => this.#relays.get(node)!.target,
      isBlocked: (from, to) => this.#isBlocked(from, to),
      ended: () => this.#links.delete(link),
    })
    this.#links.add(link)
  }
}

interface LinkOwner {
  readonly delayMs: number
  target(): number
  isBlocked(from: number | null, to: number | null): boolean
  ended(): void
}

/** One connection from a broker to another broker's relay. */
class Link {
  readonly #owner: LinkOwner
  readonly #caller: Socket
  readonly #calleeNode: number
  /**
   * The node id of the connecting broker. Undefined until its HELLO frame arrives; null if it has no node id.
   */
  #callerNode: number | null | undefined = undefined
  #callee: Socket | null = null
  #hello: Buffer = Buffer.alloc(0)

  constructor(caller: Socket, calleeNode: number, owner: LinkOwner) {
    this.#owner = owner
    this.#caller = caller
    this.#calleeNode = calleeNode
    this.#watch(caller)
    caller.on('data', (chunk: Buffer) => {
      if (this.#callee === null) this.#readHello(chunk)
      else this.#forward(chunk, this.#callee)
    })
    caller.resume()
  }

  /** Pauses or resumes each direction, according to blocks and backpressure. */
  updateFlow(): void {
    const caller = this.#caller
    const callee = this.#callee
    const callerNode = this.#callerNode
    if (callee === null || callerNode === undefined) {
      if (caller.destroyed) this.destroy()
      else if (callerNode !== undefined && !this.#owner.isBlocked(callerNode, this.#calleeNode))
        this.#connect()
      return
    }
    const isForwardBlocked = this.#owner.isBlocked(callerNode, this.#calleeNode)
    const isReverseBlocked = this.#owner.isBlocked(this.#calleeNode, callerNode)
    setPaused(caller, isForwardBlocked || callee.writableNeedDrain)
    setPaused(callee, isReverseBlocked || caller.writableNeedDrain)
    // Like data, a close propagates only in an unblocked direction.
    if ((caller.destroyed && !isForwardBlocked) || (callee.destroyed && !isReverseBlocked)) this.destroy()
  }

  /** Closes both sockets after flushing their pending writes. */
  destroy(): void {
    this.#caller.destroySoon()
    this.#callee?.destroySoon()
    this.#owner.ended()
  }

  #readHello(chunk: Buffer): void {
    this.#hello = Buffer.concat([this.#hello, chunk])
    const { length } = this.#hello
    const isComplete = length >= LENGTH_BYTES && length >= LENGTH_BYTES + readInt32(this.#hello, 0)
    if (!isComplete && length < HELLO_BYTES_MAX) return
    this.#callerNode = nodeIn(this.#hello)
    this.#caller.pause()
    this.updateFlow()
  }

  #connect(): void {
    const callee = connect({ port: this.#owner.target(), host: '127.0.0.1', noDelay: true })
    this.#callee = callee
    this.#watch(callee)
    callee.on('data', (chunk: Buffer) => this.#forward(chunk, this.#caller))
    callee.write(this.#hello)
    this.updateFlow()
  }

  #forward(chunk: Buffer, to: Socket): void {
    const write = (): void => {
      if (!to.write(chunk)) this.updateFlow()
    }
    // Timers of equal duration fire in order.
    if (this.#owner.delayMs > 0) setTimeout(write, this.#owner.delayMs)
    else write()
  }

  #watch(socket: Socket): void {
    socket.on('error', () => {})
    socket.on('close', () => this.updateFlow())
    socket.on('drain', () => this.updateFlow())
  }
}

function setPaused(socket: Socket, isPaused: boolean): void {
  if (isPaused) socket.pause()
  else if (socket.isPaused()) socket.resume()
}

/** Returns the node id in a HELLO frame, or null if it has none or is invalid. */
function nodeIn(bytes: Buffer): number | null {
  const reader = new FrameReader(HELLO_BYTES_MAX)
  reader.filled(bytes.copy(reader.target()))
  try {
    return decodeHello(reader.next()?.fields ?? []).hello.nodeId
  } catch {
    return null
  }
}
