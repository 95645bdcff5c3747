import { createServer, type IncomingHttpHeaders, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { chunksOf } from '../../../src/base/collections.ts'

interface ReceivedRequest {
  readonly method: string
  readonly path: string
  readonly headers: IncomingHttpHeaders
  /** The headers as they were sent, such as `X-Key: value`, decoded as UTF-8. */
  readonly headerLines: readonly string[]
  readonly body: string
}

interface ReceiverResponse {
  readonly status?: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

/** A local HTTP server that records webhook deliveries. */
export class WebhookReceiver {
  readonly received: ReceivedRequest[] = []
  /** Produces the response to a request. Default: 200. */
  respond: (request: ReceivedRequest) => ReceiverResponse | Promise<ReceiverResponse> = () => ({})
  readonly #server: Server
  readonly #waiting = new Set<() => void>()

  private constructor() {
    this.#server = createServer((request, response) => {
      const chunks: Buffer[] = []
      request.on('data', (chunk: Buffer) => chunks.push(chunk))
      request.on('end', async () => {
        const { method, url, headers, rawHeaders } = request
        const headerLines = [...chunksOf(rawHeaders, 2)].map((pair) =>
          Buffer.from(pair.join(': '), 'latin1').toString(),
        )
        const received = {
          method: method!,
          path: url!,
          headers,
          headerLines,
          body: Buffer.concat(chunks).toString(),
        }
        this.received.push(received)
        const { status = 200, headers: responseHeaders = {}, body = '' } = await this.respond(received)
        response.writeHead(status, responseHeaders).end(body)
        for (const check of this.#waiting) check()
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

  /** Waits for at least `count` requests to `path`, and returns them. */
  async waitForRequests(path: string, count: number): Promise<readonly ReceivedRequest[]> {
    const found = () => this.received.filter((one) => one.path === path)
    await new Promise<void>((resolve) => {
      const check = (): void => {
        if (found().length < count) return
        this.#waiting.delete(check)
        resolve()
      }
      this.#waiting.add(check)
      check()
    })
    return found()
  }

  close(): Promise<void> {
    this.#server.closeAllConnections()
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }
}
