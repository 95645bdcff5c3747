import { createServer, type Server, type Socket } from 'node:net'
import { addTo } from '../../../base/collections.ts'
import type { Logger } from '../../../base/logger.ts'
import { boundPort, listenOn } from '../../../base/node-network.ts'
import type { BoundAddress } from '../../../broker/broker-settings.ts'
import { openFilesMax } from '../../../broker/net/open-file-limit.ts'
import { LISTEN_BACKLOG } from '../../../gateway/admission/admission-control.ts'
import type { BrokerProcess } from './broker-process.ts'

/** The maximum number of accepted connections that wait for a busy process. Each holds a file descriptor. */
const WAITING_MAX = 4096

/** Returns the address at which a process serves a shared listener's connections, if it does so now. */
type OwnAddress = (process: BrokerProcess) => BoundAddress | null | undefined

/** The addresses that a host's processes share. Accepts connections, and hands each one to a process unread. */
export class SharedListeners {
  readonly #processes: readonly BrokerProcess[]
  readonly #logger: Logger
  readonly #servers: Server[] = []
  readonly #waitingByHost = new Map<string | undefined, number>()
  #freeCount: number

  constructor(
    processes: readonly BrokerProcess[],
    logger: Logger,
    waitingMax = Math.min(WAITING_MAX, openFilesMax() / 2),
  ) {
    this.#freeCount = waitingMax
    this.#processes = processes
    this.#logger = logger
  }

  get ports(): number[] {
    return this.#servers.map(boundPort)
  }

  /** Starts listening, and resolves to the bound address. Rejects with the operating system's error. */
  async open({ host, port }: BoundAddress, ownAddress: OwnAddress): Promise<BoundAddress> {
    const rotation = [...this.#processes]
    const server = createServer({ pauseOnConnect: true }, (socket) =>
      this.#admit(socket, () => handOff(socket, rotation, ownAddress)),
    )
    await listenOn(server, { host, port, backlog: LISTEN_BACKLOG }, ({ message }) =>
      this.#logger.error('failed to accept a connection', { port, reason: message }),
    )
    this.#servers.push(server)
    return { host, port: boundPort(server) }
  }

  /** Closes a connection if its client already has as many waiting as there are free places, so others still fit. */
  async #admit(socket: Socket, handOff: () => Promise<void>): Promise<void> {
    const host = socket.remoteAddress
    if ((this.#waitingByHost.get(host) ?? 0) >= this.#freeCount) return void socket.destroy()
    addTo(this.#waitingByHost, host, 1)
    this.#freeCount--
    await handOff()
    addTo(this.#waitingByHost, host, -1)
    this.#freeCount++
  }

  close(): void {
    for (const server of this.#servers) server.close()
  }
}

/**
 * Hands a connection to the first process in `rotation` that is ready and not stalled, and moves that process to
 * the end. A process that is starting or stopping gets a connection only if none is ready, for health checks.
 */
async function handOff(socket: Socket, rotation: BrokerProcess[], ownAddress: OwnAddress): Promise<void> {
  const candidates = rotation.filter(ownAddress)
  const ready = candidates.filter(({ addresses }) => addresses !== null)
  const chosen = ready.find(({ isStalled }) => !isStalled) ?? ready[0] ?? candidates[0]
  if (chosen === undefined) return void socket.destroy()
  rotation.push(...rotation.splice(rotation.indexOf(chosen), 1))
  await chosen.handOff(socket, ownAddress(chosen)!.port)
}
