import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { ReceivedRequest } from './history.ts'

/**
 * Receiver behaviours, used as webhook id prefixes:
 * - `steady` accepts everything.
 * - `moody` randomly rejects, resets the connection or does not respond.
 * - `choosy` always rejects certain records.
 */
export const BEHAVIOURS = ['steady', 'moody', 'choosy'] as const

type Outcome = 'accepted' | 'rejected' | 'reset' | 'silent'

const REJECT_PROBABILITY = 0.02
const RESET_PROBABILITY = 0.02
const SILENT_PROBABILITY = 0.002
/** The `choosy` receiver rejects one in this many records. */
const REJECT_EVERY = 50
const IDLE_MS_MAX = 60_000

/** The HTTP server for all webhooks. Records each request and whether it was accepted. */
export class Receiver {
  /** The webhook requests received so far, in arrival order. */
  readonly requests: ReceivedRequest[] = []
  /** Messages that were accepted or are always rejected. */
  readonly #finished = new Set<string>()
  readonly #random: () => number
  readonly #host: string
  readonly #server: Server
  #logicalTime = 0

  private constructor(host: string, random: () => number) {
    this.#host = host
    this.#random = random
    this.#server = createServer({ keepAliveTimeout: IDLE_MS_MAX }, (request, response) => {
      // A broker may be killed in the middle of a request.
      this.#handle(request, response).catch(() => response.destroy())
    })
  }

  /** Listens on a free port of `host`. */
  static async start(host: string, random: () => number): Promise<Receiver> {
    const receiver = new Receiver(host, random)
    await new Promise<void>((resolve) => receiver.#server.listen(0, host, resolve))
    return receiver
  }

  get finishedCount(): number {
    return this.#finished.size
  }

  urlOf(webhook: string): string {
    return `http://${this.#host}:${(this.#server.address() as AddressInfo).port}/${webhook}`
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const name = String(await buffer(request))
    const webhook = request.url!.slice(1)
    const received = {
      webhook,
      messageId: String(request.headers['webhook-id']),
      name,
      receivedAt: this.#logicalTime++,
      receivedMs: Date.now(),
      acceptedAt: Number.POSITIVE_INFINITY,
    }
    this.requests.push(received)
    const isAlwaysRejected = webhook.startsWith('choosy') && Number(name) % REJECT_EVERY === 0
    const outcome = isAlwaysRejected
      ? 'rejected'
      : webhook.startsWith('moody')
        ? this.#randomOutcome()
        : 'accepted'
    if (outcome === 'accepted') received.acceptedAt = this.#logicalTime++
    if (outcome === 'accepted' || isAlwaysRejected) this.#finished.add(`${webhook} ${name}`)
    if (outcome === 'reset') request.socket.resetAndDestroy()
    else if (outcome !== 'silent') response.writeHead(outcome === 'accepted' ? 200 : 500).end()
  }

  #randomOutcome(): Outcome {
    const roll = this.#random()
    if (roll < REJECT_PROBABILITY) return 'rejected'
    if (roll < REJECT_PROBABILITY + RESET_PROBABILITY) return 'reset'
    return roll < REJECT_PROBABILITY + RESET_PROBABILITY + SILENT_PROBABILITY ? 'silent' : 'accepted'
  }
}
