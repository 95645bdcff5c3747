import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import type { DescriptorBudget } from '../../src/base/descriptor-budget.ts'
import { ManualEnvironment } from '../../src/base/environment.ts'
import type { SentRequest } from '../../src/base/http-sender.ts'
import { IpNetwork } from '../../src/base/ip-network.ts'
import { DirectSender } from '../../src/egress/direct-sender.ts'

/** A clock that a test moves, beside a real network. */
class NetworkEnvironment extends ManualEnvironment {
  override afterTurn(callback: () => void): void {
    setImmediate(callback)
  }
}

/** A DirectSender whose names a test gives, and a clock that only the test moves. */
export class EgressRig {
  readonly environment = new NetworkEnvironment()
  /** The addresses of names; null: the name servers can't be asked. */
  readonly names: Map<string, readonly string[] | null>
  /** The names that were looked up, one behind the other. */
  readonly lookedUp: string[] = []
  readonly sender: DirectSender
  ownPorts: readonly number[] | null = []

  constructor(
    allowed: readonly string[],
    names: Readonly<Record<string, readonly string[] | null>> = {},
    descriptors?: DescriptorBudget,
    started = Promise.resolve(),
  ) {
    this.names = new Map(Object.entries(names))
    this.sender = new DirectSender({
      environment: this.environment,
      descriptors,
      allowed: allowed.map((text) => IpNetwork.of(text)!),
      own: { ports: () => this.ownPorts, addresses: () => ['127.0.0.1', '::1'] },
      started,
      lookUp: async (name) => {
        this.lookedUp.push(name)
        const addresses = this.names.get(name) ?? null
        if (addresses === null) throw new Error('the name servers are away')
        return addresses
      },
    })
  }

  /** The status of the answer to a request, or its fault. */
  async outcome(url: string, more: Partial<SentRequest> = {}): Promise<number | string> {
    const answer = await this.sender.send({ ...REQUEST, url, ...more })
    return 'fault' in answer ? answer.fault : answer.status
  }
}

export const REQUEST = {
  method: 'POST',
  headers: { 'content-type': 'text/plain' },
  body: Buffer.from('hello'),
  timeoutMs: 5_000,
  answerBytesMax: 100,
} as const

/** A listener that counts who connects, on a free port of loopback, by IPv4 and where it is there by IPv6. */
export class Sentinel {
  connects = 0
  port = 0
  readonly #servers: Server[] = []

  static async open(): Promise<Sentinel> {
    const sentinel = new Sentinel()
    // All addresses: also those of 127.0.0.0/8 beside the first.
    await sentinel.#listen('::').catch(() => sentinel.#listen('0.0.0.0'))
    return sentinel
  }

  async #listen(host: string): Promise<void> {
    const server = createServer((socket) => {
      this.connects++
      socket.on('error', () => {})
      socket.once('data', () =>
        socket.end('HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n'),
      )
    })
    server.listen(0, host)
    await once(server, 'listening')
    this.#servers.push(server)
    this.port = (server.address() as { port: number }).port
  }

  close(): void {
    for (const server of this.#servers) server.close()
  }
}
