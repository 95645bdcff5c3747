import { AssertionError } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { clippedText, isText, isWhole } from './fields.ts'
import { type Frame, FrameError, OWN_KINDS, packr } from './frame.ts'
import type { FrameConnection } from './frame-connection.ts'
import type { Shape } from './shapes.ts'

/** Requests of one peer, or to one, that have no answer yet. */
const OUTSTANDING_MAX = 1000
/** Unsent bytes above which nothing more is asked. */
const ASKING_BYTES_MAX = 1024 * 1024
/** Unsent bytes above which somebody asks and does not read what he is told. */
const UNREAD_BYTES_MAX = 16 * 1024 * 1024
const NAME_LENGTH_MAX = 100
const BODY_BYTES_MAX = 16 * 1024 * 1024
const GUEST_BODY_BYTES_MAX = 1024 * 1024

/**
 * Why a request has no answer:
 * - `unreachable`: there is no connection, and it was not sent.
 * - `lost`: the connection was lost, or `timed-out`: whether it was carried out is not known.
 * - `overloaded`: too much is outstanding, and it was not sent.
 * - `too-large`: the request or its answer has more bytes than a frame may have: of a guest 1 MiB.
 * - `refused`: by its handler, which gives `refusal` and a message.
 */
type RequestFailure = 'unreachable' | 'lost' | 'timed-out' | 'overloaded' | 'too-large' | 'refused'

/** A request to another broker that has failed. */
export class PeerRequestError extends Error {
  override readonly name = 'PeerRequestError'
  readonly failure: RequestFailure
  /** The name that a handler has given to its refusal; '' where none has. */
  readonly refusal: string

  constructor(failure: RequestFailure, message: string, refusal = '') {
    super(message)
    this.failure = failure
    this.refusal = refusal
  }
}

/** Thrown by a handler that does not do what it was asked: the other side hears name and message. */
export class RequestRefusal extends Error {
  override readonly name = 'RequestRefusal'
  readonly refusal: string

  constructor(refusal: string, message: string) {
    super(message)
    this.refusal = refusal
  }
}

/** The connection over which a request has come. */
export interface AskingConnection {
  /** Calls back once when it is lost, and with it the way of the answer. To be called before anything is waited for. Returns the way to unsubscribe. */
  onClose(callback: () => void): () => void
}

/**
 * Answers requests of one name. Bodies and answers are plain data: null, numbers, texts, booleans, Buffers, arrays, objects. `from`:
 * the node that asks; null: a guest.
 */
export type RequestHandler<Body> = (
  body: Body,
  from: number | null,
  connection: AskingConnection,
) => Promise<unknown>

/** The handler of one name, and what its requests are to look like: others are refused as 'invalid-request'. */
export interface ServedRequest {
  readonly shape: Shape<unknown>
  readonly handler: RequestHandler<unknown>
}

export function servedRequest<Body>(shape: Shape<Body>, handler: RequestHandler<Body>): ServedRequest {
  return { shape, handler: handler as RequestHandler<unknown> }
}

/** The handlers of one kind of peers, and who hears of their faults. */
export interface RequestHandlers {
  readonly byName: ReadonlyMap<string, ServedRequest>
  readonly faulted: (name: string, error: unknown) => void
}

interface Question {
  readonly name: string
  readonly timer: Timer
  readonly resolve: (answer: unknown) => void
  readonly reject: (error: PeerRequestError) => void
}

/** The requests on one connection, in both directions: as long as it is there. */
export class PeerRequests implements AskingConnection {
  readonly #connection: FrameConnection
  readonly #environment: Environment
  readonly #handlers: RequestHandlers
  readonly #from: number | null
  readonly #bodyBytesMax: number
  readonly #questions = new Map<number, Question>()
  readonly #onClose = new Set<() => void>()
  #lastId = 0
  #servedCount = 0

  constructor(
    connection: FrameConnection,
    environment: Environment,
    handlers: RequestHandlers,
    from: number | null,
  ) {
    this.#connection = connection
    this.#environment = environment
    this.#handlers = handlers
    this.#from = from
    this.#bodyBytesMax = from === null ? GUEST_BODY_BYTES_MAX : BODY_BYTES_MAX
  }

  /** Asks the other side. Rejects with a PeerRequestError. */
  ask(name: string, body: unknown, timeoutMs: number): Promise<unknown> {
    const connection = this.#connection
    if (connection.isClosed) return Promise.reject(unreachable(name))
    if (this.#questions.size >= OUTSTANDING_MAX || connection.bufferedBytes >= ASKING_BYTES_MAX)
      return Promise.reject(
        new PeerRequestError(
          'overloaded',
          `cannot send the ${name} request: too many inter-broker requests are in flight`,
        ),
      )
    const id = ++this.#lastId
    const packed = packr.pack(body)
    if (packed.length > this.#bodyBytesMax)
      return Promise.reject(
        new PeerRequestError('too-large', `the inter-broker ${name} request is too large`),
      )
    return new Promise((resolve, reject) => {
      const timer = this.#environment.setTimer(timeoutMs, () =>
        this.#fail(
          id,
          new PeerRequestError(
            'timed-out',
            `the inter-broker ${name} request timed out after ${timeoutMs} ms`,
          ),
        ),
      )
      this.#questions.set(id, { name, timer, resolve, reject })
      connection.send(OWN_KINDS.request, packr.pack([id, name]), [packed])
    })
  }

  /** Takes a frame of the kinds request, reply and failure. */
  take({ kind, fields, bytes }: Frame): void {
    const [id, second, third] = fields
    if (!isWhole(id, 1)) throw new FrameError('an inter-broker request or response has no id')
    if (kind === OWN_KINDS.request) {
      if (!isText(second, NAME_LENGTH_MAX)) throw new FrameError('an inter-broker request has no name')
      void this.#serve(id, second, bodyIn(bytes))
    } else if (kind === OWN_KINDS.reply) {
      const question = this.#end(id)
      question?.resolve(bodyIn(bytes))
    } else this.#fail(id, failureOf(second, third))
  }

  /** The connection is gone: whoever waits for an answer, or works for one, hears it at once. */
  close(): void {
    for (const [id, { name }] of this.#questions)
      this.#fail(
        id,
        new PeerRequestError(
          'lost',
          `the connection was lost before the response to the inter-broker ${name} request arrived`,
        ),
      )
    const callbacks = [...this.#onClose]
    this.#onClose.clear()
    for (const callback of callbacks) callback()
  }

  onClose(callback: () => void): () => void {
    this.#onClose.add(callback)
    return () => this.#onClose.delete(callback)
  }

  async #serve(id: number, name: string, body: unknown): Promise<void> {
    const served = this.#handlers.byName.get(name)
    if (this.#servedCount >= OUTSTANDING_MAX)
      this.#refuse(id, 'overloaded', `more than ${OUTSTANDING_MAX} inter-broker requests are in flight`)
    else if (served === undefined)
      this.#refuse(id, 'unknown-request', `unsupported inter-broker request ${name}`)
    else if (!served.shape(body))
      this.#refuse(
        id,
        'invalid-request',
        `the inter-broker ${name} request is malformed or comes from an incompatible release`,
      )
    else {
      this.#servedCount++
      try {
        const answer = packr.pack(await served.handler(body, this.#from, this))
        if (answer.length > this.#bodyBytesMax)
          this.#refuse(id, 'too-large', `the response to the inter-broker ${name} request is too large`)
        else this.#answer(OWN_KINDS.reply, packr.pack([id]), answer)
      } catch (error) {
        if (error instanceof AssertionError) throw error
        if (error instanceof RequestRefusal) this.#refuse(id, error.refusal, error.message)
        else {
          this.#handlers.faulted(name, error)
          this.#refuse(id, 'fault', `the ${name} request failed with an internal error on the other broker`)
        }
      }
      this.#servedCount--
    }
  }

  #refuse(id: number, refusal: string, message: string): void {
    this.#answer(OWN_KINDS.failure, packr.pack([id, refusal, clippedText(message)]))
  }

  #answer(kind: number, control: Buffer, body: Buffer | null = null): void {
    const connection = this.#connection
    if (connection.isClosed) return
    if (connection.bufferedBytes > UNREAD_BYTES_MAX)
      connection.giveUp(new Error('the other broker keeps sending requests without reading the responses'))
    else connection.send(kind, control, body === null ? undefined : [body])
  }

  #fail(id: number, error: PeerRequestError): void {
    this.#end(id)?.reject(error)
  }

  #end(id: number): Question | null {
    const question = this.#questions.get(id)
    if (question === undefined) return null
    this.#questions.delete(id)
    question.timer.cancel()
    return question
  }
}

/** The body of a request or an answer. @throws FrameError */
function bodyIn(bytes: Buffer): unknown {
  try {
    return packr.unpack(bytes)
  } catch {
    throw new FrameError('an inter-broker request or response has a malformed body')
  }
}

/** The error for a request that was never sent, so the caller can safely retry it. */
export function unreachable(name: string): PeerRequestError {
  return new PeerRequestError(
    'unreachable',
    `cannot send the ${name} request: not connected to the other broker`,
  )
}

function failureOf(refusal: unknown, message: unknown): PeerRequestError {
  const text = clippedText(message)
  if (refusal === 'overloaded' || refusal === 'too-large') return new PeerRequestError(refusal, text)
  return new PeerRequestError('refused', text, clippedText(refusal))
}
