import { AssertionError } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { RoundRobin } from '../../base/round-robin.ts'
import { clippedText, isText, isWhole } from './fields.ts'
import { type Frame, FrameError, OWN_KINDS, packr } from './frame.ts'
import type { FrameConnection } from './frame-connection.ts'
import type { Shape } from './shapes.ts'

/** The unanswered requests of one name from or to a peer. A flood of one kind must not block the others. */
const OUTSTANDING_MAX = 1000
/** The same for the forwarded requests of one client. The listeners admit fewer from one user. */
const FORWARDED_MAX = 100_000
/** Unsent bytes above which forwarded requests and their responses wait, so that Raft messages still fit. */
const FORWARDING_BYTES_MAX = 256 * 1024
const FORWARDING_TURN_MS = 5
const CLIENT_LENGTH_MAX = 300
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
  /** See `shareOf`. */
  readonly share: string
  readonly timer: Timer
  readonly resolve: (answer: unknown) => void
  readonly reject: (error: PeerRequestError) => void
}

/**
 * The requests on one connection, in both directions. A request that is forwarded for a client waits in that client's
 * queue before it is sent, before it is handled, and before its response is sent (ADR 50).
 */
export class PeerRequests implements AskingConnection {
  readonly #connection: FrameConnection
  readonly #environment: Environment
  readonly #handlers: RequestHandlers
  readonly #from: number | null
  readonly #bodyBytesMax: number
  readonly #questions = new Map<number, Question>()
  readonly #onClose = new Set<() => void>()
  /** By share. */
  readonly #askedCounts = new Map<string, number>()
  readonly #servedCounts = new Map<string, number>()
  readonly #forwarded: RoundRobin
  #lastId = 0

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
    this.#forwarded = new RoundRobin(
      environment,
      FORWARDING_TURN_MS,
      () => connection.isClosed || connection.bufferedBytes >= FORWARDING_BYTES_MAX,
    )
  }

  /** Asks the other side. Rejects with a PeerRequestError. Requests with the same `client` are handled in order. */
  ask(name: string, body: unknown, timeoutMs: number, client?: string): Promise<unknown> {
    const connection = this.#connection
    if (connection.isClosed) return Promise.reject(unreachable(name))
    const queue = client?.slice(0, CLIENT_LENGTH_MAX)
    const [share, countMax] = shareOf(name, queue)
    const isBackedUp = queue === undefined && connection.bufferedBytes >= ASKING_BYTES_MAX
    if (isBackedUp || (this.#askedCounts.get(share) ?? 0) >= countMax)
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
      this.#questions.set(id, { name, share, timer, resolve, reject })
      addTo(this.#askedCounts, share, 1)
      if (queue === undefined) connection.send(OWN_KINDS.request, packr.pack([id, name]), [packed])
      else
        this.#forwarded.add(queue, () => {
          if (this.#questions.has(id))
            connection.send(OWN_KINDS.request, packr.pack([id, name, queue]), [packed])
        })
    })
  }

  /** Call when the connection has sent some of its buffered bytes. */
  relieved(): void {
    this.#forwarded.run()
  }

  /** Takes a frame of the kinds request, reply and failure. */
  take({ kind, fields, bytes }: Frame): void {
    const [id, second, third] = fields
    if (!isWhole(id, 1)) throw new FrameError('an inter-broker request or response has no id')
    if (kind === OWN_KINDS.request) {
      if (!isText(second, NAME_LENGTH_MAX)) throw new FrameError('an inter-broker request has no name')
      const body = bodyIn(bytes)
      if (!isText(third, CLIENT_LENGTH_MAX)) void this.#serve(id, second, body)
      else this.#forwarded.add(third, () => void this.#serve(id, second, body, third))
    } else if (kind === OWN_KINDS.reply) {
      const question = this.#end(id)
      question?.resolve(bodyIn(bytes))
    } else this.#fail(id, failureOf(second, third))
  }

  /** The connection is gone: whoever waits for an answer, or works for one, hears it at once. */
  close(): void {
    this.#forwarded.clear()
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

  async #serve(id: number, name: string, body: unknown, queue?: string): Promise<void> {
    const served = this.#handlers.byName.get(name)
    const [share, countMax] = shareOf(name, queue)
    if ((this.#servedCounts.get(share) ?? 0) >= countMax)
      this.#refuse(id, 'overloaded', `more than ${countMax} inter-broker requests are in flight`)
    else if (served === undefined)
      this.#refuse(id, 'unknown-request', `unsupported inter-broker request ${name}`)
    else if (!served.shape(body))
      this.#refuse(
        id,
        'invalid-request',
        `the inter-broker ${name} request is malformed or comes from an incompatible release`,
      )
    else {
      addTo(this.#servedCounts, share, 1)
      try {
        const result = await served.handler(body, this.#from, this)
        // A result shares its memory with the service's state until it is encoded.
        if (queue === undefined) this.#reply(id, name, result)
        else this.#forwarded.add(queue, () => this.#reply(id, name, result), true)
      } catch (error) {
        this.#failed(id, name, error)
      }
      addTo(this.#servedCounts, share, -1)
    }
  }

  #reply(id: number, name: string, result: unknown): void {
    try {
      const answer = packr.pack(result)
      if (answer.length > this.#bodyBytesMax)
        this.#refuse(id, 'too-large', `the response to the inter-broker ${name} request is too large`)
      else this.#answer(OWN_KINDS.reply, packr.pack([id]), answer)
    } catch (error) {
      this.#failed(id, name, error)
    }
  }

  #failed(id: number, name: string, error: unknown): void {
    if (error instanceof AssertionError) throw error
    if (error instanceof RequestRefusal) this.#refuse(id, error.refusal, error.message)
    else {
      this.#handlers.faulted(name, error)
      this.#refuse(id, 'fault', `the ${name} request failed with an internal error on the other broker`)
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
    addTo(this.#askedCounts, question.share, -1)
    question.timer.cancel()
    return question
  }
}

/** The key under which an unanswered request is counted, and the limit of that count. */
function shareOf(name: string, client: string | undefined): readonly [share: string, countMax: number] {
  return client === undefined ? [name, OUTSTANDING_MAX] : [`${name} ${client}`, FORWARDED_MAX]
}

function addTo(counts: Map<string, number>, key: string, change: number): void {
  const count = (counts.get(key) ?? 0) + change
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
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
