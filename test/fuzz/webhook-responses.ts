import { once } from 'node:events'
import { createServer, type Server, type Socket } from 'node:net'
import { type OutboundResponse, SEND_ERROR_CODES } from '../../src/base/http-sender.ts'
import { classifyResponse, parseRetryAfterMs } from '../../src/extensions/webhooks/worker/retry-policy.ts'
import { EgressFixture, REQUEST } from '../support/fixtures/egress-fixture.ts'
import { nextTurn } from '../support/runtime/wait.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { type FuzzInputs, type FuzzTarget, invariant } from './target.ts'

const PAUSE_MS_MAX = 7_200_000
const DAY_MS = 86_400_000
const NOW_MS = 1_767_225_600_000
/** The number of event loop iterations to wait before a request is timed out. */
const TURNS_MAX = 30
const RESTART_ITERATIONS = 200

const STATUSES = [
  '200 OK',
  '204 No Content',
  '302 Found',
  '410 Gone',
  '429 Slow',
  '503 Later',
  '500 No',
  '100 Go',
  '103 Soon',
  '999 X',
  '99 X',
]
const HEADERS = [
  ...[
    'content-length: 5',
    'content-length: 0',
    'content-length: 5, 5',
    'content-length: -1',
    'Content-Length: 99999999999',
  ],
  ...[
    'transfer-encoding: chunked',
    'transfer-encoding: gzip, chunked',
    'connection: close',
    'connection: upgrade',
    'upgrade: x',
  ],
  ...[
    'retry-after: 5',
    'Retry-After: 7',
    'retry-after: \xff',
    'set-cookie: a',
    'set-cookie: b',
    '__proto__: x',
    'location: http://127.0.0.1/',
  ],
  ...[
    'keep-alive: timeout=0',
    'content-encoding: gzip',
    `x: ${'y'.repeat(3_000)}`,
    ' folded',
    ': nothing',
    'x\0y: z',
  ],
]
const BODIES = [
  '',
  'hello',
  '5\r\nhello\r\n0\r\n\r\n',
  'ffffffffffffffff\r\n',
  '5;x=y\r\nhello\r\n0\r\nretry-after: 9\r\n\r\n',
  'z'.repeat(70_000),
]

/**
 * Fuzzes the HTTP responses of webhook receivers. Every request must complete, and other receivers must be
 * unaffected.
 */
export class WebhookResponsesTarget implements FuzzTarget {
  readonly name = 'answers'
  readonly weight = 1
  #receiver: Receiver | null = null
  #fixture: EgressFixture | null = null
  #iterations = 0

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    if (this.#iterations++ % RESTART_ITERATIONS === 0) await this.close()
    this.#receiver ??= await Receiver.open()
    this.#fixture ??= new EgressFixture(['127.0.0.0/8'])
    const fixture = this.#fixture
    const response = randomResponse(random)
    inputs.set('answer', response)
    const splitAt = random.below(response.length + 1)
    this.#receiver.response = [response.subarray(0, splitAt), response.subarray(splitAt)]
    this.#receiver.closesConnection = random.chance(0.5)
    const sending = fixture.sender.send({ ...REQUEST, url: `${this.#receiver.url}/hostile` })
    let outcome: Awaited<typeof sending> | null = null
    void sending.then((result) => {
      outcome = result
    })
    for (let turn = 0; outcome === null && turn < TURNS_MAX; turn++) await nextTurn()
    if (outcome === null) fixture.environment.advance(REQUEST.timeoutMs)
    const result = await sending
    const healthy = await fixture.sender.send({ ...REQUEST, url: `${this.#receiver.healthyUrl}/` })
    invariant('status' in healthy && healthy.body === 'well', 'a request to a healthy receiver must succeed')
    checkDateParsing(random)
    if ('status' in result) return checkResponse(result)
    invariant(SEND_ERROR_CODES.includes(result.error), `unknown send error ${result.error}`)
    return result.error
  }

  async close(): Promise<void> {
    const receiver = this.#receiver
    const fixture = this.#fixture
    this.#receiver = null
    this.#fixture = null
    await fixture?.sender.close()
    receiver?.close()
  }
}

function checkResponse({ status, headers, body }: OutboundResponse): string {
  invariant(Number.isInteger(status) && status >= 200 && status <= 999, `invalid status ${status}`)
  // A truncated or invalid character becomes U+FFFD, which takes three bytes.
  invariant(
    Buffer.byteLength(body) <= 3 * REQUEST.responseBytesMax,
    `the retained body is too long: ${body.length} characters`,
  )
  for (const [name, value] of Object.entries(headers))
    invariant(typeof value === 'string', `header ${name} must be a string`)
  const waitMs = parseRetryAfterMs(headers['retry-after'], NOW_MS)
  invariant(
    waitMs === null || (waitMs >= 0 && waitMs <= PAUSE_MS_MAX),
    `Retry-After is out of range: ${waitMs} ms`,
  )
  return classifyResponse(status, headers['retry-after'])
}

/** Checks Retry-After parsing with a valid HTTP date and a mutated one. */
function checkDateParsing(random: Random): void {
  const atMs = NOW_MS + Math.floor((random.next() * 4 - 2) * DAY_MS * random.pick([1, 1_000]))
  const text = new Date(atMs).toUTCString()
  const expected = Math.min(PAUSE_MS_MAX, Math.max(0, Math.floor(atMs / 1_000) * 1_000 - NOW_MS))
  invariant(parseRetryAfterMs(text, NOW_MS) === expected, `${text} was parsed incorrectly`)
  const changedMs = parseRetryAfterMs(mutated(random, Buffer.from(text)).toString('latin1'), NOW_MS)
  invariant(
    changedMs === null || (changedMs >= 0 && changedMs <= PAUSE_MS_MAX),
    `Retry-After is out of range: ${changedMs} ms`,
  )
}

function randomResponse(random: Random): Buffer {
  const parts = Array.from({ length: random.chance(0.8) ? 1 : 2 }, () => {
    const headers = HEADERS.filter(() => random.chance(0.05))
    return `HTTP/1.1 ${random.pick(STATUSES)}\r\n${headers.map((line) => `${line}\r\n`).join('')}\r\n${random.pick(BODIES)}`
  })
  const response = Buffer.from(parts.join(''), 'latin1')
  return random.chance(0.4) ? mutated(random, response) : response
}

/** Two HTTP servers: one sends a scripted response, and the other is healthy. */
class Receiver {
  response: readonly Buffer[] = []
  closesConnection = false
  readonly #sockets = new Set<Socket>()
  readonly #servers: Server[] = []

  static async open(): Promise<Receiver> {
    const receiver = new Receiver()
    await receiver.#listen(async (socket) => {
      const { response, closesConnection } = receiver
      for (const piece of response) {
        socket.write(piece)
        await nextTurn()
      }
      if (closesConnection) socket.end()
    })
    await receiver.#listen((socket) => socket.write('HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nwell'))
    return receiver
  }

  get url(): string {
    return this.#urlOf(0)
  }

  get healthyUrl(): string {
    return this.#urlOf(1)
  }

  #urlOf(index: number): string {
    return `http://127.0.0.1:${(this.#servers[index]!.address() as { port: number }).port}`
  }

  async #listen(onRequest: (socket: Socket) => unknown): Promise<void> {
    const server = createServer((socket) => {
      this.#sockets.add(socket)
      socket.on('error', () => {})
      socket.on('close', () => this.#sockets.delete(socket))
      // Each request fits in one chunk.
      socket.on('data', () => onRequest(socket))
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    this.#servers.push(server)
  }

  close(): void {
    for (const server of this.#servers) server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}
