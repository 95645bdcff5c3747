import { Unpackr } from 'msgpackr'
import { AssertionError } from '../../base/assert.ts'
import { addTo, getOrCreate } from '../../base/collections.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { packLarge } from '../../base/message-pack.ts'
import {
  isBoundedString,
  isIntegerAtLeast,
  type PeerSchema,
  truncatePeerMessage,
} from '../../base/peer-schemas.ts'
import { RoundRobin } from '../../base/round-robin.ts'
import { SERVICE_MESSAGE_BYTES_MAX } from '../../model/broker/large-values.ts'
import { type Frame, FrameError, packr, TRANSPORT_FRAME_KINDS } from './frame.ts'
import type { FrameConnection } from './frame-connection.ts'

/**
 * The maximum number of in-flight requests per name, peer and direction. A flood of one kind must not block
 * the others.
 */
const OUTSTANDING_MAX = 1000
/** The in-flight limit for the requests forwarded for one client. The listeners admit fewer from one user. */
const FORWARDED_MAX = 100_000
/** Unsent bytes above which forwarded requests and their responses wait, so that Raft messages still fit. */
const FORWARDING_BYTES_MAX = 256 * 1024
const FORWARDING_SLICE_MS = 5
const CLIENT_LENGTH_MAX = 300
/** New requests fail as overloaded once the connection has this many unsent bytes. */
const REQUEST_BACKLOG_BYTES_MAX = 1024 * 1024
/** Above this many unsent bytes, the peer is assumed not to read its responses and is disconnected. */
const UNREAD_BYTES_MAX = 16 * 1024 * 1024
const NAME_LENGTH_MAX = 100
const BODY_BYTES_MAX = 16 * 1024 * 1024
const NON_MEMBER_BODY_BYTES_MAX = 1024 * 1024
/** A message up to this size is its frame's header. A larger one is the payload, which is sent without a copy. */
const INLINE_BYTES_MAX = 8 * 1024
const EMPTY_HEADER = packr.pack([])
/** Decodes a message that has its own buffer. Its Buffers are views, so a handler must copy a small one to keep it. */
const inPlaceUnpackr = new Unpackr({ useRecords: false, int64AsType: 'number' })
/** The feature of a broker that accepts a forwarded message in parts, up to SERVICE_MESSAGE_BYTES_MAX. */
export const PARTS_FEATURE = 'parts'

/**
 * Why an inter-broker request failed:
 * - `unreachable`: there is no connection, and the request was not sent.
 * - `lost`, `timed-out`: the request may or may not have been executed.
 * - `overloaded`: too many requests are in flight, and this one was not executed.
 * - `too-large`: the request or its response exceeds the size limit, which is 1 MiB for non-members.
 * - `rejected`: the receiver returned a `rejection` code and a message.
 */
type RequestFailure = 'unreachable' | 'lost' | 'timed-out' | 'overloaded' | 'too-large' | 'rejected'

/** The error of a failed request to another broker. */
export class PeerRequestError extends Error {
  override readonly name = 'PeerRequestError'
  readonly failure: RequestFailure
  /** The error code with which the receiver rejected the request, or '' for other failures. */
  readonly rejection: string

  constructor(failure: RequestFailure, message: string, rejection = '') {
    super(message)
    this.failure = failure
    this.rejection = rejection
  }
}

/**
 * Thrown by a handler to reject an inter-broker request. The requester receives the `rejection` code and the
 * message.
 */
export class PeerRequestRejection extends Error {
  override readonly name = 'PeerRequestRejection'
  readonly rejection: string

  constructor(rejection: string, message: string) {
    super(message)
    this.rejection = rejection
  }
}

/** The connection on which an inter-broker request arrived. */
export interface RequesterConnection {
  /**
   * Calls `callback` once if the connection is lost, after which no response can be delivered. Register
   * before the handler's first `await`. Returns an unsubscribe function.
   */
  onClose(callback: () => void): () => void
}

/**
 * Handles one type of inter-broker request. Bodies and responses are plain data: null, numbers, strings,
 * booleans, Buffers, arrays and objects. `from` is the sender's node id, or null for a non-member.
 */
export type PeerRequestHandler<Body> = (
  body: Body,
  from: number | null,
  connection: RequesterConnection,
) => Promise<unknown>

/**
 * An inter-broker request handler with its body schema. Requests that do not match are rejected as
 * 'invalid-request'.
 */
export interface PeerRoute {
  readonly schema: PeerSchema<unknown>
  readonly handler: PeerRequestHandler<unknown>
}

/** The request handlers for either members or non-members, and a callback for their unexpected errors. */
export interface PeerRequestHandlers {
  readonly byName: ReadonlyMap<string, PeerRoute>
  readonly onError: (name: string, error: unknown) => void
}

interface PendingRequest {
  readonly name: string
  /** The client's queue, or else the name. Requests with the same key share an in-flight limit. */
  readonly limitKey: string
  /** Null for a forwarded request, whose deadline `tick` checks. */
  readonly timer: Timer | null
  readonly timeoutMs: number
  readonly sentMs: number
  readonly isAbandoned: (() => boolean) | undefined
  /** The result of `isAbandoned` in the previous tick. */
  wasAbandoned?: boolean
  readonly resolve: (response: unknown) => void
  readonly reject: (error: PeerRequestError) => void
}

/**
 * The request/response layer of one inter-broker connection, in both directions. A request forwarded for a
 * client waits in that client's queue before it is sent, before it is handled, and before its response is
 * sent (ADR 50).
 *
 * Each message is one MessagePack array, so it takes one call to encode and one to decode (ADR 94):
 *
 *     request    [id, name, body, client or null]
 *     response   [id, body]
 *     failure    [id, rejection, message]
 *
 * A large forwarded message travels in parts, each with the header [kind, id, total bytes]. Raft's heartbeats and
 * other clients' messages are sent between them.
 */
export class PeerRequests implements RequesterConnection {
  readonly #connection: FrameConnection
  readonly #environment: Environment
  readonly #handlers: PeerRequestHandlers
  readonly #from: number | null
  readonly #acceptsParts: boolean
  /** The messages whose last part has not arrived, by kind and id. */
  readonly #partial = new Map<string, { readonly message: Buffer; end: number }>()
  readonly #pending = new Map<number, PendingRequest>()
  readonly #closeCallbacks = new Set<() => void>()
  /** The number of in-flight requests by limit key. */
  readonly #outgoingCounts = new Map<string, number>()
  readonly #incomingCounts = new Map<string, number>()
  readonly #forwarded: RoundRobin
  #lastId = 0

  constructor(
    connection: FrameConnection,
    environment: Environment,
    handlers: PeerRequestHandlers,
    from: number | null,
    peerFeatures: readonly string[] = [],
  ) {
    this.#connection = connection
    this.#environment = environment
    this.#handlers = handlers
    this.#from = from
    this.#acceptsParts = peerFeatures.includes(PARTS_FEATURE)
    this.#forwarded = new RoundRobin(
      environment,
      FORWARDING_SLICE_MS,
      () => connection.isClosed || connection.bufferedBytes >= FORWARDING_BYTES_MAX,
    )
  }

  /**
   * Sends a request and resolves with the response. Rejects with a PeerRequestError. Requests with the same
   * `client` are handled in order, and time out up to a second late.
   * @param isAbandoned Called once per second. If it returns true twice in a row, the request fails as 'lost'. The
   * second in between lets the last responses of a leader that hands over its partition arrive.
   */
  request(
    name: string,
    body: unknown,
    timeoutMs: number,
    client?: string,
    isAbandoned?: () => boolean,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const connection = this.#connection
      if (connection.isClosed) throw peerUnreachableError(name)
      const queue = client?.slice(0, CLIENT_LENGTH_MAX) ?? null
      const limitKey = queue ?? name
      const isBackedUp = queue === null && connection.bufferedBytes >= REQUEST_BACKLOG_BYTES_MAX
      if (isBackedUp || (this.#outgoingCounts.get(limitKey) ?? 0) >= inFlightMaxOf(queue))
        throw new PeerRequestError(
          'overloaded',
          `cannot send the ${name} request: too many inter-broker requests are in flight`,
        )
      const id = ++this.#lastId
      const message = packLarge(packr, [id, name, body, queue])
      if (message.length > this.#bodyBytesMax(queue))
        throw new PeerRequestError('too-large', `the inter-broker ${name} request is too large`)
      const environment = this.#environment
      const timer = queue === null ? environment.setTimer(timeoutMs, () => this.#timeOut(id)) : null
      const sentMs = environment.monotonicMs()
      this.#pending.set(id, { name, limitKey, timer, timeoutMs, sentMs, isAbandoned, resolve, reject })
      addTo(this.#outgoingCounts, limitKey, 1)
      if (queue === null) this.#send(TRANSPORT_FRAME_KINDS.request, message)
      else
        this.#forwarded.add(queue, () => {
          if (this.#pending.has(id)) this.#sendInParts(TRANSPORT_FRAME_KINDS.request, id, message, queue)
        })
    })
  }

  /** Fails the forwarded requests that have timed out, and the abandoned ones. Call once per second. */
  tick(): void {
    const nowMs = this.#environment.monotonicMs()
    for (const [id, request] of this.#pending) {
      const { name, timer, sentMs, timeoutMs, isAbandoned, wasAbandoned } = request
      request.wasAbandoned = isAbandoned?.() === true
      if (timer === null && nowMs - sentMs >= timeoutMs) this.#timeOut(id)
      else if (wasAbandoned && request.wasAbandoned)
        this.#fail(id, 'lost', `the inter-broker ${name} request was abandoned before its response arrived`)
    }
  }

  /** Call when the connection has sent some of its buffered bytes. */
  onWritten(): void {
    this.#forwarded.run()
  }

  /** Handles an incoming request, response, failure or part frame. */
  handleFrame(frame: Frame): void {
    if (frame.kind === TRANSPORT_FRAME_KINDS.part) this.#handlePart(frame)
    else
      this.#handleMessage(
        frame.kind,
        frame.bytes.length === 0 ? frame.fields : decodeMessage(frame.bytes, packr),
      )
  }

  #handlePart({ fields: [kind, id, totalBytes], bytes, release }: Frame): void {
    if (
      !isIntegerAtLeast(kind, 0) ||
      !isIntegerAtLeast(totalBytes, 1) ||
      totalBytes > SERVICE_MESSAGE_BYTES_MAX
    )
      throw new FrameError('a part of an inter-broker message has an invalid header')
    const key = `${kind} ${id}`
    const partial = getOrCreate(this.#partial, key, () => ({
      message: Buffer.allocUnsafe(totalBytes),
      end: 0,
    }))
    partial.end += bytes.copy(partial.message, partial.end)
    release?.()
    if (partial.end < partial.message.length) return
    this.#partial.delete(key)
    this.#handleMessage(kind, decodeMessage(partial.message, inPlaceUnpackr))
  }

  #handleMessage(kind: number, [id, second, third, client]: readonly unknown[]): void {
    if (!isIntegerAtLeast(id, 1)) throw new FrameError('an inter-broker request or response has no id')
    if (kind === TRANSPORT_FRAME_KINDS.request) {
      if (!isBoundedString(second, NAME_LENGTH_MAX))
        throw new FrameError('an inter-broker request has no name')
      if (!isBoundedString(client, CLIENT_LENGTH_MAX)) void this.#serve(id, second, third, null)
      else this.#forwarded.add(client, () => void this.#serve(id, second, third, client))
    } else if (kind === TRANSPORT_FRAME_KINDS.response) this.#removePending(id)?.resolve(second)
    else if (second === 'overloaded' || second === 'too-large')
      this.#fail(id, second, truncatePeerMessage(third))
    else this.#fail(id, 'rejected', truncatePeerMessage(third), truncatePeerMessage(second))
  }

  /** Fails all pending requests and notifies the running handlers. Call when the connection closes. */
  close(): void {
    this.#forwarded.clear()
    for (const [id, { name }] of this.#pending)
      this.#fail(
        id,
        'lost',
        `the connection was lost before the response to the inter-broker ${name} request arrived`,
      )
    const callbacks = [...this.#closeCallbacks]
    this.#closeCallbacks.clear()
    for (const callback of callbacks) callback()
  }

  onClose(callback: () => void): () => void {
    this.#closeCallbacks.add(callback)
    return () => this.#closeCallbacks.delete(callback)
  }

  async #serve(id: number, name: string, body: unknown, queue: string | null): Promise<void> {
    const route = this.#handlers.byName.get(name)
    const limitKey = queue ?? name
    const countMax = inFlightMaxOf(queue)
    if ((this.#incomingCounts.get(limitKey) ?? 0) >= countMax)
      this.#reject(id, 'overloaded', `more than ${countMax} inter-broker requests are in flight`)
    else if (route === undefined)
      this.#reject(id, 'unknown-request', `unsupported inter-broker request ${name}`)
    else {
      addTo(this.#incomingCounts, limitKey, 1)
      try {
        if (!route.schema(body))
          throw new PeerRequestRejection(
            'invalid-request',
            `the inter-broker ${name} request is malformed or comes from an incompatible release`,
          )
        const result = await route.handler(body, this.#from, this)
        // A result shares its memory with the service's state until it is encoded.
        if (queue === null) this.#respond(id, name, result, null)
        else this.#forwarded.add(queue, () => this.#respond(id, name, result, queue), true)
      } catch (error) {
        this.#respondWithError(id, name, error)
      }
      addTo(this.#incomingCounts, limitKey, -1)
    }
  }

  #respond(id: number, name: string, result: unknown, queue: string | null): void {
    try {
      const response = packLarge(packr, [id, result])
      if (response.length > this.#bodyBytesMax(queue))
        this.#reject(id, 'too-large', `the response to the inter-broker ${name} request is too large`)
      else if (queue === null) this.#sendResponseFrame(TRANSPORT_FRAME_KINDS.response, response)
      else this.#sendInParts(TRANSPORT_FRAME_KINDS.response, id, response, queue)
    } catch (error) {
      this.#respondWithError(id, name, error)
    }
  }

  #respondWithError(id: number, name: string, error: unknown): void {
    if (error instanceof AssertionError) throw error
    if (error instanceof PeerRequestRejection) this.#reject(id, error.rejection, error.message)
    else {
      this.#handlers.onError(name, error)
      this.#reject(id, 'fault', `the ${name} request failed with an internal error on the other broker`)
    }
  }

  #reject(id: number, rejection: string, message: string): void {
    this.#sendResponseFrame(
      TRANSPORT_FRAME_KINDS.failure,
      packr.pack([id, rejection, truncatePeerMessage(message)]),
    )
  }

  #sendResponseFrame(kind: number, message: Buffer): void {
    const connection = this.#connection
    if (connection.isClosed) return
    if (connection.bufferedBytes > UNREAD_BYTES_MAX)
      connection.abort(new Error('the other broker keeps sending requests without reading the responses'))
    else this.#send(kind, message)
  }

  #bodyBytesMax(queue: string | null): number {
    if (this.#from === null) return NON_MEMBER_BODY_BYTES_MAX
    return queue !== null && this.#acceptsParts ? SERVICE_MESSAGE_BYTES_MAX : BODY_BYTES_MAX
  }

  /** Sends a forwarded message from `start` on, with one part in each turn of its client's queue. */
  #sendInParts(kind: number, id: number, message: Buffer, queue: string, start = 0): void {
    if (message.length <= FORWARDING_BYTES_MAX || !this.#acceptsParts) this.#send(kind, message)
    else {
      const end = start + FORWARDING_BYTES_MAX
      const header = packr.pack([kind, id, message.length])
      this.#connection.send(TRANSPORT_FRAME_KINDS.part, header, [message.subarray(start, end)])
      // The rest is urgent, so that the client's next request cannot overtake it.
      if (end < message.length)
        this.#forwarded.add(queue, () => this.#sendInParts(kind, id, message, queue, end), true)
    }
  }

  #send(kind: number, message: Buffer): void {
    if (message.length <= INLINE_BYTES_MAX) this.#connection.send(kind, message)
    else this.#connection.send(kind, EMPTY_HEADER, [message])
  }

  #timeOut(id: number): void {
    const { name, timeoutMs } = this.#pending.get(id)!
    this.#fail(id, 'timed-out', `the inter-broker ${name} request timed out after ${timeoutMs} ms`)
  }

  #fail(id: number, failure: RequestFailure, message: string, rejection?: string): void {
    this.#removePending(id)?.reject(new PeerRequestError(failure, message, rejection))
  }

  #removePending(id: number): PendingRequest | null {
    const pending = this.#pending.get(id)
    if (pending === undefined) return null
    this.#pending.delete(id)
    addTo(this.#outgoingCounts, pending.limitKey, -1)
    pending.timer?.cancel()
    return pending
  }
}

function inFlightMaxOf(client: string | null): number {
  return client === null ? OUTSTANDING_MAX : FORWARDED_MAX
}

/**
 * Decodes a message that was sent as a frame's payload.
 * @throws FrameError if the message is malformed.
 */
function decodeMessage(bytes: Buffer, unpackr: Unpackr): readonly unknown[] {
  try {
    const message: unknown = unpackr.unpack(bytes)
    return Array.isArray(message) ? message : []
  } catch {
    throw new FrameError('an inter-broker request or response has a malformed body')
  }
}

/** Returns the error for a request that was never sent, so the caller can safely retry it. */
export function peerUnreachableError(name: string): PeerRequestError {
  return new PeerRequestError(
    'unreachable',
    `cannot send the ${name} request: not connected to the other broker`,
  )
}
