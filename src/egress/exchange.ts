import type { Dispatcher } from 'undici'
import type { Environment, Timer } from '../base/environment.ts'
import type { PendingRequest, SendFault, SentAnswer, SentRequest } from '../base/http-sender.ts'
import { faultOf } from './fault-of.ts'
import type { GivenLater } from './given-later.ts'

/** The first status of an answer that is the last one; what comes before it is news about the request. */
const FINAL_STATUS_MIN = 200
/** The most of such news: reading them costs as much as answers do, and a receiver could send them for as long as there is time. */
const NEWS_MAX = 20

/** The rest of an answer that is longer than what is wanted of it is read so far, so that the connection can be used again. */
const REST_BYTES_MAX = 64 * 1024
const REST_MS_MAX = 1_000

type Settle = (answer: SentAnswer | { readonly fault: SendFault }) => void

/** One request on its way, and as much of its answer as is wanted, within its time. It is told by undici what happens. */
export class Exchange implements Dispatcher.DispatchHandler, PendingRequest {
  readonly answer: Promise<SentAnswer | { readonly fault: SendFault }>
  readonly #timer: Timer
  readonly #later: GivenLater
  readonly #environment: Environment
  readonly #pending: Set<PendingRequest> | undefined
  /** Ends the reading of the rest; null: there was none. */
  #rest: Timer | null = null
  #settle: Settle | null = null
  #controller: Dispatcher.DispatchController | null = null
  /** It waits for a connection that this process could not open now. */
  isQueued = false
  /** Called when undici has done with it. */
  onDone: () => void = () => {}
  #newsCount = 0
  #status = 0
  #headers: Readonly<Record<string, string>> = {}
  #chunks: Buffer[] = []
  #bytesLeft: number

  constructor(
    { timeoutMs, answerBytesMax }: SentRequest,
    environment: Environment,
    later: GivenLater,
    pending: Set<PendingRequest> | undefined,
  ) {
    this.#pending = pending?.add(this)
    this.#later = later
    this.#environment = environment
    this.#bytesLeft = answerBytesMax
    this.answer = new Promise((resolve) => {
      this.#settle = resolve
    })
    this.#timer = environment.setTimer(timeoutMs, () => this.abandon())
  }

  abandon(): void {
    this.fail(this.isQueued ? 'overloaded' : 'timeout')
    this.#controller?.abort(new Error('timeout'))
  }

  /** The answer is there, or there will be none. */
  get isOver(): boolean {
    return this.#settle === null
  }

  fail(fault: SendFault): void {
    this.#end()?.({ fault })
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    // Nothing was sent yet. An abort would close a connection that others can use, and a throw does not.
    if (this.isOver) throw new Error('the webhook request timed out while waiting for a connection')
    this.#controller = controller
  }

  onResponseStart(
    controller: Dispatcher.DispatchController,
    status: number,
    headers: Record<string, unknown>,
  ): void {
    if (status < FINAL_STATUS_MIN) {
      this.#newsCount++
      if (this.#newsCount > NEWS_MAX)
        controller.abort(new Error('the webhook receiver sent too many informational (1xx) responses'))
      return
    }
    this.#status = status
    // undici has an array where a header came more than once.
    for (const name in headers) {
      const value = headers[name]
      if (Array.isArray(value)) headers[name] = value.join(', ')
    }
    this.#headers = headers as Record<string, string>
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Buffer): void {
    if (!this.isOver)
      this.#chunks.push(chunk.length > this.#bytesLeft ? chunk.subarray(0, this.#bytesLeft) : chunk)
    this.#bytesLeft -= chunk.length
    if (this.#bytesLeft >= 0) return
    const abort = (): void =>
      controller.abort(new Error('stopped reading the webhook response at its size limit'))
    if (!this.isOver) {
      this.#answered()
      this.#rest = this.#environment.setTimer(REST_MS_MAX, abort)
    }
    if (this.#bytesLeft < -REST_BYTES_MAX) abort()
  }

  onResponseEnd(): void {
    this.#answered()
    this.#done()
  }

  onResponseError(_: Dispatcher.DispatchController, error: Error): void {
    this.fail(faultOf(error))
    this.#done()
  }

  #done(): void {
    this.#rest?.cancel()
    this.onDone()
  }

  #answered(): void {
    const body = this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks)
    const answer = { status: this.#status, headers: this.#headers, body: body.toString() }
    const settle = this.#end()
    if (settle !== null) this.#later.add(() => settle(answer))
  }

  /** The way to give the answer; null: it was given. */
  #end(): Settle | null {
    const settle = this.#settle
    this.#settle = null
    this.#chunks = []
    this.#timer.cancel()
    this.#pending?.delete(this)
    return settle
  }
}
