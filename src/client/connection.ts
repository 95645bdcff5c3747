import type { Socket } from 'node:net'
import { channelBinding } from '../base/channel-binding.ts'
import type { Timer } from '../base/environment.ts'
import {
  API_TABLE,
  type Api,
  type ApiName,
  decodeResponse,
  encodeRequest,
  type IncomingResponseOf,
  type OutgoingRequestOf,
} from '../protocol/api.ts'
import type { FrameBuffers } from '../protocol/frame-splitter.ts'
import { MalformedError, Reader } from '../protocol/reader.ts'
import { UnwritableError, type WrittenFrame } from '../protocol/writer.ts'
import { type Address, formatAddress } from './address.ts'
import { AnswerReader } from './answer-reader.ts'
import {
  BadAnswerError,
  type ClientError,
  ConnectionError,
  SecurityError,
  TimeoutError,
  UnsupportedError,
} from './client-error.ts'
import { connectionBroke, openSocket, type SocketOptions } from './socket.ts'

/** The versions of one API that a broker said it has. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

/** Options of opening a connection. */
export interface ConnectionOptions extends SocketOptions {
  readonly clientId: string
  /** The timeout of requests that name none of their own. */
  readonly requestTimeoutMs: number
}

/** Options of sending one request. */
export interface RequestOptions {
  readonly timeoutMs?: number
  /** Versions beyond these are not used though both sides have them. */
  readonly versionMax?: number
  /** Part of a login, for whose end other requests wait. */
  readonly isLogin?: boolean
  /** For an answer that is large; left out: it gets memory of its own. */
  readonly memory?: FrameBuffers
}

/** A login that has an end. */
interface Session {
  /** On the environment's monotonic clock: the next request from then on waits for another login. */
  readonly renewalMs: number
  readonly renew: () => Promise<void>
}

interface Pending {
  readonly correlationId: number
  readonly description: string
  readonly memory: FrameBuffers | null
  /** Reads the frame and settles the request; throws MalformedError. */
  readonly answer: (frame: Buffer) => void
  readonly fail: (error: ClientError) => void
  readonly timer: Timer
}

/**
 * One connection to one broker. Requests leave in the order in which they were made, any number of them in flight, and
 * the answers come in that order. The first failure of any kind (also a request that takes too long, since what follows
 * it would be late too) closes the connection and fails everything that was under way.
 *
 * Errors: ConnectionError, TimeoutError, BadAnswerError. Error codes inside answers are the caller's to look at.
 */
export class Connection {
  readonly address: Address
  readonly #socket: Socket
  readonly #options: ConnectionOptions
  readonly #reader: AnswerReader
  readonly #pending: Pending[] = []
  readonly #closeListeners: (() => void)[] = []
  #versions: ReadonlyMap<number, VersionRange> = new Map()
  #correlationId = 0
  #session: Session | null = null
  /** Requests that wait for a login, in their order; null: there is none under way. */
  #held: (() => void)[] | null = null
  /** The first answers tell versions; whether one to anything else has come. */
  #isServed = false
  #closedBy: ClientError | null = null

  private constructor(socket: Socket, reader: AnswerReader, options: ConnectionOptions) {
    this.address = options.address
    this.#socket = socket
    this.#options = options
    this.#reader = reader
    reader.onBytes = () => this.#receive()
    reader.memory = () => this.#pending[0]?.memory ?? null
    socket.setNoDelay(true)
    socket.on('data', (chunk: Buffer) => reader.push(chunk))
    socket.on('error', (error) => this.#fail(connectionBroke(options.address, error, { sent: true })))
    socket.on('close', () => this.#fail(this.#closedByBroker()))
  }

  /** Connects. Nothing is known of the broker yet: see negotiate.ts. Throws ConnectionError. */
  static async open(options: ConnectionOptions): Promise<Connection> {
    const reader = new AnswerReader()
    return new Connection(await openSocket(options, reader), reader, options)
  }

  /** Why the connection is of no more use; null while it is. */
  get closedBy(): ClientError | null {
    return this.#closedBy
  }

  /** Requests that wait for their answer. */
  get pendingCount(): number {
    return this.#pending.length
  }

  /** The versions that the broker advertised, by API key. */
  get versions(): ReadonlyMap<number, VersionRange> {
    return this.#versions
  }

  /** Takes what the broker advertised: from now on `request` chooses by it. */
  setVersions(versions: ReadonlyMap<number, VersionRange>): void {
    this.#versions = versions
  }

  /** Takes the end of a login: before the first request that leaves after `renewalMs`, `renew` is called, which logs in anew (KIP-368). */
  setSession(session: Session): void {
    this.#session = session
  }

  /** Calls back once when the connection ends, at once when it has. */
  onClose(callback: () => void): void {
    if (this.#closedBy !== null) callback()
    else this.#closeListeners.push(callback)
  }

  /** The highest version of an API that both sides have. Throws UnsupportedError. */
  versionOf(api: ApiName, versionMax = Number.POSITIVE_INFINITY): number {
    const own = API_TABLE[api]
    const theirs = this.#versions.get(own.key)
    if (theirs === undefined) throw new UnsupportedError(`the broker does not support the ${api} API`)
    const version = Math.min(own.versionMax, theirs.max, versionMax)
    if (version < Math.max(own.versionMin, theirs.min))
      throw new UnsupportedError(
        `the broker supports ${api} versions ${theirs.min} to ${theirs.max}, but this client supports ${own.versionMin} to ${Math.min(own.versionMax, versionMax)}`,
      )
    return version
  }

  /** Whether the broker has a version of an API that this client has. */
  supports(api: ApiName): boolean {
    const own = API_TABLE[api]
    const theirs = this.#versions.get(own.key)
    return theirs !== undefined && theirs.max >= own.versionMin && theirs.min <= own.versionMax
  }

  /** Sends in the highest common version and resolves to the answer, whose bytes are the caller's. */
  request<Name extends ApiName>(
    api: Name,
    body: OutgoingRequestOf<Name>,
    options: RequestOptions = {},
  ): Promise<IncomingResponseOf<Name>> {
    const version = this.versionOf(api, options.versionMax)
    return this.requestRaw(
      api,
      version,
      body,
      (frame, correlationId) => decodeResponse(API_TABLE[api] as Api<Name>, version, correlationId, frame),
      options,
    )
  }

  /** Sends in `version` and resolves to what `decode` makes of the answer's frame (without its size). */
  requestRaw<Name extends ApiName, Answer>(
    api: Name,
    version: number,
    body: OutgoingRequestOf<Name>,
    decode: (frame: Buffer, correlationId: number) => Answer,
    options: RequestOptions = {},
  ): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const correlationId = this.#nextCorrelationId()
      const frame = this.#encode(api, version, correlationId, body)
      if (this.#closedBy !== null) return reject(unsent(this.address, this.#closedBy))
      const timeoutMs = options.timeoutMs ?? this.#options.requestTimeoutMs
      const pending: Pending = {
        correlationId,
        description: api,
        memory: options.memory ?? null,
        answer: (bytes) => resolve(decode(bytes, correlationId)),
        fail: reject,
        timer: this.#options.environment.setTimer(timeoutMs, () =>
          this.#fail(
            new TimeoutError(`${formatAddress(this.address)}: no response to ${api} within ${timeoutMs} ms`),
          ),
        ),
      }
      this.#options.obstacles?.meet(
        pending,
        UNANSWERED[api] ??
          `${formatAddress(this.address)} has not responded to ${api} yet: check the broker's log`,
      )
      this.#inTurn(options, () => {
        this.#pending.push(pending)
        this.#write(frame)
      })
    })
  }

  /** Bytes that only the two ends of an encrypted connection know (RFC 9266); none where it is not encrypted. */
  get channelBinding(): Buffer {
    return channelBinding(this.#socket)
  }

  /** Sends a request that has no answer (Produce with acks 0); resolves when the socket has taken it. */
  async sendOnly<Name extends ApiName>(
    api: Name,
    body: OutgoingRequestOf<Name>,
    options: RequestOptions = {},
  ): Promise<void> {
    const frame = this.#encode(api, this.versionOf(api, options.versionMax), this.#nextCorrelationId(), body)
    if (this.#closedBy !== null) throw unsent(this.address, this.#closedBy)
    await new Promise<void>((resolve, reject) => {
      const taken = (error?: Error | null): void => {
        if (error) reject(connectionBroke(this.address, error, { sent: true }))
        else resolve()
      }
      this.#inTurn(options, () => this.#write(frame, taken))
    })
  }

  /** Ends the connection; what waits fails with a ConnectionError. */
  close(): void {
    this.#fail(new ConnectionError(this.address, 'the connection was closed by this client', { sent: true }))
  }

  #nextCorrelationId(): number {
    this.#correlationId = (this.#correlationId + 1) & 0x7fffffff
    return this.#correlationId
  }

  #encode<Name extends ApiName>(
    api: Name,
    version: number,
    correlationId: number,
    body: OutgoingRequestOf<Name>,
  ): WrittenFrame {
    try {
      const table = API_TABLE[api] as Api<Name>
      return encodeRequest(table, version, correlationId, this.#options.clientId, body)
    } catch (error) {
      if (error instanceof UnwritableError)
        throw new UnsupportedError(`${error.message}; the broker supports no newer version of ${api}`, {
          cause: error,
        })
      throw error
    }
  }

  /** Sends a request now, or when the login that is under way, or due, is done. */
  #inTurn({ isLogin = false }: RequestOptions, send: () => void): void {
    const session = this.#session
    if (!isLogin && session !== null && this.#options.environment.monotonicMs() >= session.renewalMs)
      this.#renew(session)
    if (isLogin || this.#held === null) send()
    else this.#held.push(send)
  }

  #renew(session: Session): void {
    this.#session = null
    this.#held = []
    session.renew().then(
      () => this.#sendHeld(),
      (error: ClientError) => this.#fail(error),
    )
  }

  #sendHeld(): void {
    const held = this.#held ?? []
    this.#held = null
    for (const send of held) send()
  }

  #write(frame: WrittenFrame, done?: (error?: Error | null) => void): void {
    this.#socket.cork()
    const last = frame.pieces.length - 1
    for (const [index, piece] of frame.pieces.entries())
      this.#socket.write(piece as Buffer, index === last ? done : undefined)
    this.#socket.uncork()
  }

  #receive(): void {
    while (this.#closedBy === null) {
      const step = this.#reader.next()
      if (step === null) return
      if (step.kind === 'invalid') this.#fail(badSize(this.address, step.size))
      else this.#answer(step.frame)
    }
  }

  #answer(frame: Buffer): void {
    const pending = this.#pending[0]
    try {
      const answered = new Reader(frame).int32()
      if (answered !== pending?.correlationId)
        throw new MalformedError(
          `got correlation id ${answered}, expected ${pending?.correlationId ?? 'no response'}`,
        )
      pending.answer(frame)
      this.#pending.shift()
      this.#isServed ||= pending.description !== 'ApiVersions'
      this.#settled(pending)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      const subject = pending === undefined ? '' : ` to ${pending.description}`
      this.#fail(new BadAnswerError(`the broker's response${subject} is malformed: ${error.message}`))
    }
  }

  /** The error where the broker hangs up: one that wants TLS or a login does so at the first thing that it is asked. */
  #closedByBroker(): ConnectionError {
    const reason = 'the broker closed the connection'
    const first = this.#isServed ? undefined : this.#pending[0]?.description
    const wanted =
      first === 'ApiVersions' && !this.#options.ssl ? 'TLS' : first === 'Metadata' && 'authentication'
    if (!wanted) return new ConnectionError(this.address, reason, { sent: true })
    return new SecurityError(this.address, `${reason} immediately: the listener may require ${wanted}`, {
      sent: true,
      isLasting: false,
    })
  }

  #settled(pending: Pending): void {
    pending.timer.cancel()
    this.#options.obstacles?.clear(pending)
  }

  #fail(error: ClientError): void {
    if (this.#closedBy !== null) return
    this.#closedBy = error
    this.#socket.destroy()
    // Those that were held join the others: their socket takes nothing any more.
    this.#sendHeld()
    for (const pending of this.#pending.splice(0)) {
      this.#settled(pending)
      pending.fail(error)
    }
    for (const listener of this.#closeListeners.splice(0)) listener()
  }
}

/** Requests that wait for others by their nature. */
const UNANSWERED: Partial<Record<ApiName, string>> = {
  JoinGroup: 'the group is rebalancing and is waiting for all members to rejoin',
  SyncGroup: 'the group leader has not assigned the partitions yet',
}

function unsent(address: Address, cause: ClientError): ConnectionError {
  return new ConnectionError(address, `the connection is closed: ${cause.message}`, { sent: false, cause })
}

/** The first four letters of an answer over HTTP, taken for the size of a frame. */
const HTTP_SIZE = Buffer.from('HTTP').readInt32BE()
/** The first two bytes of an alert of TLS (RFC 8446, 5.1), which is how such a listener answers what is none. */
const TLS_ALERT = 0x1503

function badSize(address: Address, size: number): ClientError {
  if (size >>> 16 === TLS_ALERT)
    return new SecurityError(address, 'the listener requires TLS, but this client connected without TLS', {
      sent: true,
      isLasting: true,
    })
  const fault =
    size === HTTP_SIZE
      ? 'is an HTTP port: use the Kafka port instead (default: 9092)'
      : `does not appear to be a Kafka listener: it sent an invalid frame size of ${size} bytes`
  return new BadAnswerError(`${formatAddress(address)} ${fault}`)
}
