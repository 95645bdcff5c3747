import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { eventTypeOf } from '../../extensions/webhooks/filter/parsed-record.ts'
import { type ReceivedDelivery, verifyDelivery } from './verify-delivery.ts'

/** Options of the local test receiver for webhooks. */
interface ReceiverOptions {
  /** Secrets or public keys for verifying signatures. If empty, signatures are not verified. */
  readonly secrets: readonly string[]
  /** The HTTP status to return for accepted deliveries. */
  readonly status: number
  /** The fraction of deliveries, from 0 to 1, that fail with status 500. */
  readonly failRate: number
  readonly delayMs: number
  /**
   * The URL to forward deliveries to, or null to disable forwarding. Its response status is returned to the
   * sender.
   */
  readonly forward: string | null
}

/** The outcome of one webhook delivery to the test receiver, as `webhook listen` prints it. */
export interface HandledDelivery {
  readonly atMs: number
  /** The HTTP status that the receiver returned. */
  readonly status: number
  /**
   * The message ID from the `webhook-id`, `ce-id` or `x-github-delivery` header, or null if all are missing.
   */
  readonly id: string | null
  readonly type: string | null
  readonly bytes: number
  /**
   * The name of the header with a matching signature, or null if none matched or verification is disabled.
   */
  readonly signedBy: string | null
  /** Why signature verification rejected the delivery, or null if it was accepted. */
  readonly problem: string | null
  /** How many deliveries with this message ID were received, including this one. */
  readonly times: number
}

const TOLERANCE_MS = 5 * 60_000
const BODY_BYTES_MAX = 100 * 1024 * 1024
/** Maximum number of message IDs kept for duplicate detection. They take about 100 MB. */
const IDS_MAX = 1_000_000

/** Headers that are not forwarded, because they are hop-by-hop or `fetch` sets them itself. */
const UNFORWARDED_HEADERS: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'expect',
  'host',
  'keep-alive',
  'transfer-encoding',
  'upgrade',
])

/**
 * The test server of `webhook listen`. It verifies signatures, detects duplicate message IDs and returns the
 * configured responses.
 */
export class WebhookReceiver {
  readonly #environment: Environment
  readonly #options: ReceiverOptions
  readonly #countsById = new Map<string, number>()
  readonly #onDelivery: (delivery: HandledDelivery) => void

  /** Creates a receiver that calls `onDelivery` just before it responds to each delivery. */
  constructor(
    environment: Environment,
    options: ReceiverOptions,
    onDelivery: (delivery: HandledDelivery) => void,
  ) {
    this.#environment = environment
    this.#options = options
    this.#onDelivery = onDelivery
  }

  /** Creates the HTTP server. The caller must call `listen` on it. */
  createServer(): Server {
    return createServer((request, response) => {
      this.#serve(request, response).catch(() => {
        // The sender disconnected during the request.
        response.destroy()
      })
    })
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method, headers } = request
    if (method === 'OPTIONS') {
      // Accept the CloudEvents webhook validation handshake.
      const origin = headers['webhook-request-origin'] ?? '*'
      response.writeHead(200, {
        allow: 'POST',
        'webhook-allowed-origin': origin,
        'webhook-allowed-rate': '*',
      })
    } else if (method !== 'POST') response.writeHead(405, { allow: 'POST, OPTIONS' })
    else {
      const body = await readBody(request)
      response.writeHead(
        body === null ? 413 : await this.#handleDelivery({ headers: flattenHeaders(headers), body }),
      )
    }
    response.end()
  }

  async #handleDelivery(delivery: ReceivedDelivery): Promise<number> {
    const { headers, body } = delivery
    const { secrets, delayMs } = this.#options
    const atMs = this.#environment.wallMs()
    const { signedBy, problem } =
      secrets.length === 0
        ? { signedBy: null, problem: null }
        : verifyDelivery(delivery, secrets, atMs, TOLERANCE_MS)
    const id = headers['webhook-id'] ?? headers['ce-id'] ?? headers['x-github-delivery'] ?? null
    const type = headers['webhook-event-type'] ?? headers['ce-type'] ?? headers['x-github-event']
    const times = id === null ? 1 : this.#countDelivery(id)
    if (delayMs > 0) await sleep(this.#environment, delayMs)
    const status = problem === null ? await this.#statusFor(delivery) : 401
    this.#onDelivery({
      atMs,
      status,
      id,
      type: type ?? eventTypeOf([], body),
      bytes: body.length,
      signedBy,
      problem,
      times,
    })
    return status
  }

  #countDelivery(id: string): number {
    const times = (this.#countsById.get(id) ?? 0) + 1
    this.#countsById.set(id, times)
    if (this.#countsById.size > IDS_MAX) {
      const [oldest] = this.#countsById.keys()
      this.#countsById.delete(oldest!)
    }
    return times
  }

  async #statusFor({ headers, body }: ReceivedDelivery): Promise<number> {
    const { failRate, status, forward } = this.#options
    if (this.#environment.random() < failRate) return 500
    if (forward === null) return status
    const forwardedHeaders = Object.entries(headers).flatMap(([name, value]): [string, string][] =>
      value === undefined || UNFORWARDED_HEADERS.has(name) ? [] : [[name, value]],
    )
    try {
      const response = await fetch(forward, {
        method: 'POST',
        headers: forwardedHeaders,
        body,
        redirect: 'manual',
      })
      await response.body?.cancel()
      return response.status
    } catch {
      return 502
    }
  }
}

/** Reads a request body. Returns null if it exceeds BODY_BYTES_MAX. */
async function readBody(request: IncomingMessage): Promise<Buffer | null> {
  const chunks: Buffer[] = []
  let byteCount = 0
  for await (const chunk of request) {
    byteCount += (chunk as Buffer).length
    if (byteCount <= BODY_BYTES_MAX) chunks.push(chunk as Buffer)
  }
  return byteCount <= BODY_BYTES_MAX ? Buffer.concat(chunks) : null
}

function flattenHeaders(headers: IncomingHttpHeaders): Readonly<Record<string, string | undefined>> {
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name, Array.isArray(value) ? value.join(', ') : value]),
  )
}
