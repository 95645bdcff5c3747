import {
  Agent,
  type ClientRequest,
  request as httpRequest,
  type IncomingMessage,
  type RequestOptions,
} from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import { urlToHttpOptions } from 'node:url'
import type { Environment } from './base/environment.ts'

/** The most checks of one request, which is what a broker takes, and the most characters of their texts. */
const CHECKS_MAX = 1000
const CHARACTERS_MAX = 200_000
/** Requests under way. What is asked meanwhile goes together with the next one. */
const REQUESTS_MAX = 2
/** Checks that wait for one of these to come back. More are not taken. */
const WAITING_MAX = 100_000

/** The calls of the system that fail where nothing was asked yet. */
const NOT_CONNECTED: ReadonlySet<string> = new Set(['connect', 'getaddrinfo'])

/** The answer to a check as a broker gives it. */
export interface CheckAnswer {
  /** Missing where the check is wrong, such as for a limit that is not there. */
  readonly allowed?: boolean
  readonly remaining?: number | null
  readonly reset_ms?: number
  readonly retry_after_ms?: number | null
  readonly lease?: string
  readonly error?: string
}

/** Takes the answer to a check, or why there is none. */
type Answered = (answer: CheckAnswer | string) => void

interface Question {
  readonly check: string
  readonly answered: Answered
}

interface LimitConnectionOptions {
  /** The path for checks at each broker, with the domain. */
  readonly urls: readonly URL[]
  readonly timeoutMs: number
  readonly environment: Environment
  /** The authorities of the brokers' certificates, as PEM; left out: those that Node knows. */
  readonly ca?: string | Buffer | undefined
  /** A token or an API key that says who asks; a user and its password may stand in the URLs. */
  readonly token?: string | undefined
}

/** The brokers that may be asked: always the same one, as long as it answers. */
class Brokers {
  readonly #all: readonly RequestOptions[]
  #at = 0

  constructor(urls: readonly URL[], agentOf: (url: URL) => Agent) {
    this.#all = urls.map((url) => ({ ...urlToHttpOptions(url), agent: agentOf(url), method: 'POST' }))
  }

  get count(): number {
    return this.#all.length
  }

  get asked(): RequestOptions {
    return this.#all[this.#at]!
  }

  /** This one does not answer: the next one is asked from now on. */
  leave(broker: RequestOptions): void {
    if (broker === this.asked) this.#at = (this.#at + 1) % this.#all.length
  }
}

/** The way to the limiter of a broker: the checks of one turn of the event loop are one request, on connections that stay open. */
export class LimitConnection {
  readonly #options: LimitConnectionOptions
  readonly #agents: readonly [plain: Agent, encrypted: Agent]
  readonly #brokers: Brokers
  readonly #underWay = new Set<CheckRequest>()
  #waiting: Question[] = []
  #isDue = false
  #isClosed = false

  constructor(options: LimitConnectionOptions) {
    this.#options = options
    const connections = { keepAlive: true, noDelay: true, maxSockets: REQUESTS_MAX }
    const [plain, encrypted] = [new Agent(connections), new TlsAgent({ ...connections, ca: options.ca })]
    this.#agents = [plain, encrypted]
    this.#brokers = new Brokers(options.urls, ({ protocol }) => (protocol === 'https:' ? encrypted : plain))
  }

  /** Asks a check, which is JSON. `answered` is called once, after twice the time for an answer at most. */
  ask(check: string, answered: Answered): void {
    if (this.#isClosed) answered('the rate limiter was closed')
    else if (this.#waiting.length >= WAITING_MAX)
      answered(`too many pending rate limit checks (the maximum is ${WAITING_MAX})`)
    else {
      this.#waiting.push({ check, answered })
      this.#flushSoon()
    }
  }

  /** Closes the connections. Checks that are not answered hear so. */
  close(): void {
    this.#isClosed = true
    for (const request of this.#underWay) request.end('the rate limiter was closed')
    this.#answerWaiting('the rate limiter was closed')
    for (const agent of this.#agents) agent.destroy()
  }

  #flushSoon(): void {
    if (this.#isDue) return
    this.#isDue = true
    this.#options.environment.afterTurn(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isDue = false
    while (this.#waiting.length > 0 && this.#underWay.size < REQUESTS_MAX) {
      const request = new CheckRequest(this.#nextQuestions(), this.#brokers, this.#options, (isLate) => {
        this.#underWay.delete(request)
        // Whoever waits has done so for less time than this request, and would not be answered either.
        if (isLate) this.#answerWaiting('the request to the broker timed out')
        if (this.#waiting.length > 0) this.#flushSoon()
      })
      this.#underWay.add(request)
    }
  }

  #nextQuestions(): readonly Question[] {
    let count = 0
    for (let characters = 0; count < this.#waiting.length && count < CHECKS_MAX; count++) {
      characters += this.#waiting[count]!.check.length
      if (characters > CHARACTERS_MAX && count > 0) break
    }
    return this.#waiting.splice(0, count)
  }

  #answerWaiting(error: string): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const { answered } of waiting) answered(error)
  }
}

/** One request under way, with the checks that it asks. */
class CheckRequest {
  readonly #questions: readonly Question[]
  readonly #brokers: Brokers
  readonly #ended: (isLate: boolean) => void
  readonly #body: string
  readonly #timer: { cancel(): void }
  readonly #login: Readonly<Record<string, string>>
  #broker: RequestOptions
  #request: ClientRequest
  /** The brokers that could not be connected to. */
  #missedCount = 0
  #isEnded = false

  constructor(
    questions: readonly Question[],
    brokers: Brokers,
    { timeoutMs, environment, token }: LimitConnectionOptions,
    ended: (isLate: boolean) => void,
  ) {
    this.#questions = questions
    this.#brokers = brokers
    this.#ended = ended
    this.#body = `[${questions.map(({ check }) => check).join(',')}]`
    this.#broker = brokers.asked
    this.#login = token === undefined ? {} : { authorization: `Bearer ${token}` }
    this.#timer = environment.setTimer(timeoutMs, () => {
      brokers.leave(this.#broker)
      this.end('the request to the broker timed out', true)
    })
    this.#request = this.#send()
  }

  /** Gives it up: its checks hear this error. */
  end(error: string, isLate = false): void {
    this.#settle(() => error, isLate)
    this.#request.destroy()
  }

  #send(): ClientRequest {
    this.#broker = this.#brokers.asked
    const length = Buffer.byteLength(this.#body)
    const headers = { 'content-type': 'application/json', 'content-length': length, ...this.#login }
    const request = httpRequest({ ...this.#broker, headers })
    request.on('response', (response) => this.#read(response))
    request.on('error', (error: NodeJS.ErrnoException) => {
      if (this.#isEnded) return
      // The broker had closed the connection before it got this.
      const wasClosed = request.reusedSocket && error.code === 'ECONNRESET'
      if (!wasClosed) this.#brokers.leave(this.#broker)
      const isElsewhere = NOT_CONNECTED.has(error.syscall ?? '') && ++this.#missedCount < this.#brokers.count
      if (wasClosed || isElsewhere) this.#request = this.#send()
      else this.end(`cannot reach the broker: ${error.message}`)
    })
    request.end(this.#body)
    return request
  }

  #read(response: IncomingMessage): void {
    let text = ''
    response.setEncoding('utf8')
    response.on('data', (chunk: string) => {
      text += chunk
    })
    response.on('error', (error) => this.end(`cannot reach the broker: ${error.message}`))
    response.on('end', () => {
      const results = response.statusCode === 200 ? resultsOf(text) : null
      if (results?.length === this.#questions.length) this.#settle((index) => results[index]!)
      else this.#settle(() => `the broker returned HTTP status ${response.statusCode}: ${text.slice(0, 200)}`)
    })
  }

  #settle(answerOf: (index: number) => CheckAnswer | string, isLate = false): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#timer.cancel()
    this.#ended(isLate)
    for (const [index, { answered }] of this.#questions.entries()) answered(answerOf(index))
  }
}

/** The results in an answer; null: it is none of a limiter. */
function resultsOf(text: string): readonly CheckAnswer[] | null {
  try {
    const { results } = JSON.parse(text) as { readonly results?: unknown }
    return Array.isArray(results) ? (results as readonly CheckAnswer[]) : null
  } catch {
    return null
  }
}
