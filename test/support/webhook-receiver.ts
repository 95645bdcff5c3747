import { createServer, type IncomingHttpHeaders, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'

/** A request that a receiver has had. */
interface Received {
  readonly method: string
  readonly path: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

interface ReceiverAnswer {
  readonly status?: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

/** A receiver of webhooks on a free port of this machine. */
export class WebhookReceiver {
  readonly received: Received[] = []
  /** Answers 200 where a test does not want it otherwise. */
  answer: (request: Received) => ReceiverAnswer | Promise<ReceiverAnswer> = () => ({})
  readonly #server: Server
  readonly #waiting = new Set<() => void>()

  private constructor() {
    this.#server = createServer((request, response) => {
      const chunks: Buffer[] = []
      request.on('data', (chunk: Buffer) => chunks.push(chunk))
      request.on('end', async () => {
        const { method, url, headers } = request
        const received = { method: method!, path: url!, headers, body: Buffer.concat(chunks).toString() }
        this.received.push(received)
        const { status = 200, headers: own = {}, body = '' } = await this.answer(received)
        response.writeHead(status, own).end(body)
        for (const look of this.#waiting) look()
      })
    })
  }

  static async open(): Promise<WebhookReceiver> {
    const receiver = new WebhookReceiver()
    await new Promise<void>((resolve) => receiver.#server.listen(0, '127.0.0.1', resolve))
    return receiver
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** The requests to a path, once there are so many. */
  async at(path: string, count: number): Promise<readonly Received[]> {
    const found = () => this.received.filter((one) => one.path === path)
    await new Promise<void>((resolve) => {
      const look = (): void => {
        if (found().length < count) return
        this.#waiting.delete(look)
        resolve()
      }
      this.#waiting.add(look)
      look()
    })
    return found()
  }

  close(): Promise<void> {
    this.#server.closeAllConnections()
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }
}
