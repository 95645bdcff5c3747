import { precondition } from '../../base/assert.ts'
import type { BytePart, ByteSource } from '../../base/byte-source.ts'
import type { RecordsSource } from '../../protocol/schema.ts'
import type { EncodedFrame } from '../../protocol/writer.ts'
import type { ConnectionInfo, RequestContext } from './handler.ts'
import type { OutgoingResponse } from './socket-response-writer.ts'

/** The callbacks through which an in-flight request notifies its connection. */
export interface ExchangeOwner {
  readonly info: ConnectionInfo
  /** Called when the request has an outcome. Its response may still have to wait for earlier responses. */
  onSettled(exchange: KafkaExchange): void
  /** Reports an unexpected exception and closes the connection. Default: the exception propagates. */
  onInternalError?(error: unknown): void
  /** Charges `bytes` of memory to the request, in addition to its frame, until the request finishes. */
  onCharged(exchange: KafkaExchange, bytes: number): void
  /**
   * Moves a request that is about to wait, such as a long poll, from the request memory budget to the limit
   * for waiting requests. Returns false if that limit is reached. See `RequestContext.tryPark`.
   */
  tryPark(exchange: KafkaExchange, retainedBytes: number): boolean
  /** Called when the response has been sent or dropped. Releases the request's memory. */
  onFinished(exchange: KafkaExchange): void
}

type Outcome = 'pending' | 'response' | 'no-response' | 'close'

const NO_PARTS: readonly BytePart[] = []

/** One in-flight Kafka request and its response. */
export class KafkaExchange implements RequestContext, OutgoingResponse {
  readonly #owner: ExchangeOwner
  /** The bytes reserved for this request in the request memory budget. */
  leasedBytes: number
  /** Whether the request is charged to the memory budget for unauthenticated clients. */
  isUnauthenticated = false
  /** The memory that this request retains while it is parked, as charged to the limit for parked requests. */
  parkedBytes = 0
  /** The user that is charged for `parkedBytes`. */
  parkedUser: string | null = null
  apiVersion = 0
  clientId: string | null = null
  correlationId = 0
  outcome: Outcome = 'pending'
  parts: readonly BytePart[] = NO_PARTS
  byteLength = 0
  /** The response bytes that are in memory only for this client: everything except the records. */
  unsharedBytes = 0
  /** Whether the response has been passed to the writer and counts toward the limit on unread responses. */
  isCountedAsUnread = false
  muteMs = 0
  /** The size of the request if quotas are active, otherwise 0. */
  requestBytes = 0
  /** The monotonic time at which handling started. Only set if request timing is enabled. */
  startedMs = 0
  #buffer: Buffer | null

  /**
   * Creates the state of one in-flight Kafka request. `buffer` contains the request and is recycled when the
   * request finishes. Pass null if it must not be reused.
   */
  constructor(owner: ExchangeOwner, leasedBytes: number, buffer: Buffer | null) {
    this.#owner = owner
    this.leasedBytes = leasedBytes
    this.#buffer = buffer
  }

  get connection(): ConnectionInfo {
    return this.#owner.info
  }

  muteAfterResponse(muteMs: number): void {
    if (muteMs > this.muteMs) this.muteMs = muteMs
  }

  keepFrame(): void {
    this.#buffer = null
  }

  /**
   * Charges the memory of the decoded request, in addition to its frame. Call before the exchange settles.
   */
  charge(bytes: number): void {
    this.leasedBytes += bytes
    this.#owner.onCharged(this, bytes)
  }

  tryPark(retainedBytes: number): boolean {
    return this.#owner.tryPark(this, retainedBytes)
  }

  /**
   * Returns the recyclable request buffer on the first call, and otherwise null. Call when the exchange has
   * finished.
   */
  takeBuffer(): Buffer | null {
    const buffer = this.#buffer
    this.#buffer = null
    return buffer
  }

  /**
   * Settles the request with a response, and takes ownership of the frame's file regions. Exactly one of
   * `respond`, `skipResponse` and `closeConnection` must be called.
   */
  respond(frame: EncodedFrame): void {
    precondition(this.outcome === 'pending', 'a Kafka request must not be completed twice')
    this.outcome = 'response'
    this.parts = flatten(frame.pieces)
    this.byteLength = frame.byteLength
    for (const piece of frame.pieces) if (Buffer.isBuffer(piece)) this.unsharedBytes += piece.length
    this.#owner.onSettled(this)
  }

  skipResponse(): void {
    precondition(this.outcome === 'pending', 'a Kafka request must not be completed twice')
    this.outcome = 'no-response'
    this.#owner.onSettled(this)
  }

  closeConnection(): void {
    precondition(this.outcome === 'pending', 'a Kafka request must not be completed twice')
    this.outcome = 'close'
    this.#owner.onSettled(this)
  }

  /** Closes the connection after an unexpected exception, even if the request has settled. */
  abort(error: unknown): void {
    if (this.#owner.onInternalError === undefined) throw error
    this.#owner.onInternalError(error)
    if (this.outcome === 'pending') this.closeConnection()
  }

  onDone(): void {
    this.parts = NO_PARTS
    this.#owner.onFinished(this)
  }
}

function flatten(pieces: EncodedFrame['pieces']): readonly BytePart[] {
  if (pieces.every((piece) => Buffer.isBuffer(piece))) return pieces
  const parts: BytePart[] = []
  for (const piece of pieces) {
    if (Buffer.isBuffer(piece)) parts.push(piece)
    else for (const part of sourceParts(piece)) if (part.byteLength > 0) parts.push(part)
  }
  return parts
}

function sourceParts(source: RecordsSource): ByteSource['parts'] {
  precondition(
    'parts' in source && Array.isArray(source.parts),
    'the records in a response must be a Buffer or a ByteSource',
  )
  return source.parts
}
