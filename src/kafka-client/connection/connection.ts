import type { Socket } from 'node:net'
import { AssertionError } from '../../base/assert.ts'
import type { ByteAccount } from '../../base/byte-account.ts'
import { channelBinding } from '../../base/channel-binding.ts'
import type { Timer } from '../../base/environment.ts'
import {
  API_TABLE,
  type Api,
  type ApiName,
  decodeResponse,
  encodeRequest,
  type IncomingResponseOf,
  type OutgoingRequestOf,
} from '../../protocol/api.ts'
import type { FrameAllocator } from '../../protocol/frame-splitter.ts'
import { MalformedError, Reader } from '../../protocol/reader.ts'
import { type EncodedFrame, UnwritableError } from '../../protocol/writer.ts'
import {
  type ClientError,
  ConnectionError,
  InvalidResponseError,
  SecurityError,
  TimeoutError,
  UnsupportedError,
} from '../client-error.ts'
import { type Address, formatAddress } from './address.ts'
import { ResponseReader } from './response-reader.ts'
import { openSocket, type SocketOptions, toConnectionError } from './socket.ts'

/** The range of versions that a broker advertises for one API. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

/** Options for `Connection.open`. */
export interface ConnectionOptions extends SocketOptions {
  readonly clientId: string
  /** The default request timeout. */
  readonly requestTimeoutMs: number
  readonly responseLimits?: ResponseLimits
}

/** The limits on the responses of a cluster that is not trusted. */
export interface ResponseLimits {
  /** Returns the maximum size and number of array elements of one response. */
  of(api: string): { readonly bytesMax: number; readonly elementsMax: number }
  /** Shared by all connections, and charged for each response while it arrives. */
  readonly memory: ByteAccount
  /** Receives the estimated memory of each decoded response. */
  onDecoded?(api: string, bytes: number): void
}

/** The fields of a request. Omitted top-level fields have their schema defaults. */
export type RequestFields<Name extends ApiName> = Partial<OutgoingRequestOf<Name>>

/** Options for a single Kafka request. */
export interface RequestOptions {
  readonly timeoutMs?: number
  /** The highest API version to use, even if both sides support a later one. */
  readonly versionMax?: number
  /**
   * Marks an authentication request, which is sent while other requests wait for authentication to finish.
   */
  readonly isLogin?: boolean
  /** Provides the buffer for a large response. Default: a new buffer is allocated. */
  readonly bufferPool?: FrameAllocator
}

/** An authenticated session that expires and requires re-authentication (KIP-368). */
interface SaslSession {
  /** The monotonic time from which the next request triggers re-authentication and waits for it. */
  readonly renewalMs: number
  readonly renew: () => Promise<void>
}

/**
 * Delivers a request frame to a broker and resolves to the response frame, which is empty for a Produce with
 * acks=0. Frames have no size prefix, and belong to their receiver.
 */
export type RoundTrip = (request: Buffer, aborted: AbortSignal) => Promise<Buffer>

/** The sending side of a connection. */
interface Wire {
  write(frame: EncodedFrame, done?: (error?: Error | null) => void): void
  destroy(): void
  channelBinding(): Buffer
}

const SIZE_BYTES = 4
/** The estimated memory of a decoded array element. */
const ELEMENT_BYTES = 100
/** V8 hashes very long strings by their length, so many of them make a Map quadratic. */
const LONG_STRINGS_MAX = 16

interface InFlightRequest {
  readonly correlationId: number
  readonly apiName: string
  readonly bufferPool: FrameAllocator | null
  /**
   * Decodes the response frame and resolves the request.
   * @throws MalformedError if the frame cannot be decoded
   */
  readonly onResponse: (frame: Buffer) => void
  readonly fail: (error: ClientError) => void
  readonly timer: Timer
}

/**
 * A pipelined Kafka protocol connection to one broker. Requests are sent in call order, and responses arrive
 * in the same order. Any failure closes the connection and fails all in-flight requests. This includes a
 * timeout, because later responses would be delayed too.
 *
 * Requests reject with `ConnectionError`, `TimeoutError` or `InvalidResponseError`. The caller must check the
 * error codes in responses.
 */
export class Connection {
  readonly address: Address
  readonly #wire: Wire
  readonly #options: ConnectionOptions
  readonly #inFlight: InFlightRequest[] = []
  readonly #closeListeners: (() => void)[] = []
  #versions: ReadonlyMap<number, VersionRange> = new Map()
  #correlationId = 0
  #session: SaslSession | null = null
  /** Requests queued until re-authentication finishes, in order, or null if none is in progress. */
  #deferredSends: (() => void)[] | null = null
  /** Whether the broker has responded to any request other than ApiVersions. */
  #hasServedRequest = false
  #closeError: ClientError | null = null
  /** The size of the arriving response, as charged to `ResponseLimits.memory`. */
  #chargedBytes = 0

  private constructor(wire: Wire, options: ConnectionOptions) {
    this.address = options.address
    this.#wire = wire
    this.#options = options
  }

  /**
   * Connects without negotiating API versions or authenticating. See `openNegotiated`.
   * @throws ConnectionError if the broker is unreachable
   */
  static async open(options: ConnectionOptions): Promise<Connection> {
    const reader = new ResponseReader()
    const socket = await openSocket(options, reader)
    const connection = new Connection(socketWire(socket), options)
    reader.onBytes = () => connection.#receive(reader)
    reader.admit = (bytes) => connection.#admit(bytes)
    reader.bufferPool = () => connection.#inFlight[0]?.bufferPool ?? null
    socket.setNoDelay(true)
    socket.on('data', (chunk: Buffer) => reader.push(chunk))
    socket.on('error', (error) => connection.#fail(toConnectionError(options.address, error, { sent: true })))
    socket.on('close', () => connection.#fail(connection.#brokerClosedError()))
    return connection
  }

  /** Creates a connection without a socket, which passes one request at a time to `roundTrip`. */
  static over(roundTrip: RoundTrip, options: ConnectionOptions): Connection {
    const closed = new AbortController()
    let previous = Promise.resolve()
    const write: Wire['write'] = ({ pieces }, done) => {
      const request = Buffer.concat(pieces as Buffer[]).subarray(SIZE_BYTES)
      previous = previous.then(async () => {
        try {
          closed.signal.throwIfAborted()
          const response = await roundTrip(request, closed.signal)
          if (response.length > 0) connection.#handleResponse(response)
        } catch (cause) {
          if (cause instanceof AssertionError) throw cause
          connection.#fail(
            new ConnectionError(options.address, (cause as Error).message, { sent: true, cause }),
          )
        }
        done?.(connection.#closeError)
      })
    }
    const destroy = () => closed.abort(connection.#closeError)
    const connection: Connection = new Connection(
      { write, destroy, channelBinding: () => Buffer.alloc(0) },
      options,
    )
    return connection
  }

  /** The error that closed the connection, or null while it is open. */
  get closeError(): ClientError | null {
    return this.#closeError
  }

  /** The number of in-flight requests. */
  get pendingCount(): number {
    return this.#inFlight.length
  }

  /** Stores the broker's advertised API versions, from which `request` selects a version. */
  setVersions(versions: ReadonlyMap<number, VersionRange>): void {
    this.#versions = versions
  }

  /**
   * Sets up re-authentication (KIP-368): `session.renew` is called before the first request after
   * `session.renewalMs`.
   */
  setSession(session: SaslSession): void {
    this.#session = session
  }

  /** Calls `callback` once when the connection closes, or immediately if it is already closed. */
  onClose(callback: () => void): void {
    if (this.#closeError !== null) callback()
    else this.#closeListeners.push(callback)
  }

  /**
   * Returns the highest version of an API that both the client and the broker support, up to `versionMax`.
   * @throws UnsupportedError if there is no common version
   */
  versionOf(api: ApiName, versionMax = Number.POSITIVE_INFINITY): number {
    const clientApi = API_TABLE[api]
    const brokerRange = this.#versions.get(clientApi.key)
    if (brokerRange === undefined) throw new UnsupportedError(`the broker does not support the ${api} API`)
    const version = Math.min(clientApi.versionMax, brokerRange.max, versionMax)
    if (version < Math.max(clientApi.versionMin, brokerRange.min))
      throw new UnsupportedError(
        `the broker supports ${api} versions ${brokerRange.min} to ${brokerRange.max}, but this client supports ${clientApi.versionMin} to ${Math.min(clientApi.versionMax, versionMax)}`,
      )
    return version
  }

  /** Returns whether the client and the broker have a version of the API in common. */
  supports(api: ApiName): boolean {
    const clientApi = API_TABLE[api]
    const brokerRange = this.#versions.get(clientApi.key)
    return (
      brokerRange !== undefined &&
      brokerRange.max >= clientApi.versionMin &&
      brokerRange.min <= clientApi.versionMax
    )
  }

  /**
   * Sends a request in the highest common API version and resolves to the response. The caller owns the
   * response's buffers.
   */
  request<Name extends ApiName>(
    api: Name,
    body: RequestFields<Name>,
    options: RequestOptions = {},
  ): Promise<IncomingResponseOf<Name>> {
    const version = this.versionOf(api, options.versionMax)
    const limits = this.#options.responseLimits
    const decode = (frame: Buffer, correlationId: number) => {
      const table = API_TABLE[api] as Api<Name>
      if (limits === undefined) return decodeResponse(table, version, correlationId, frame)
      const { elementsMax } = limits.of(api)
      const reader = new Reader(frame).limit(elementsMax, LONG_STRINGS_MAX)
      const response = decodeResponse(table, version, correlationId, frame, reader)
      limits.onDecoded?.(api, frame.length + (elementsMax - reader.elementsLeft) * ELEMENT_BYTES)
      return response
    }
    return this.requestRaw(api, version, body, decode, options)
  }

  /**
   * Sends a request in a specific API version. Resolves to the result of `decode`, which receives the
   * response frame without its size prefix.
   */
  requestRaw<Name extends ApiName, Result>(
    api: Name,
    version: number,
    body: RequestFields<Name>,
    decode: (frame: Buffer, correlationId: number) => Result,
    options: RequestOptions = {},
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      const correlationId = this.#nextCorrelationId()
      const frame = this.#encode(api, version, correlationId, body)
      if (this.#closeError !== null) return reject(notSentError(this.address, this.#closeError))
      const timeoutMs = options.timeoutMs ?? this.#options.requestTimeoutMs
      const pending: InFlightRequest = {
        correlationId,
        apiName: api,
        bufferPool: options.bufferPool ?? null,
        onResponse: (bytes) => resolve(decode(bytes, correlationId)),
        fail: reject,
        timer: this.#options.environment.setTimer(timeoutMs, () =>
          this.#fail(
            new TimeoutError(`${formatAddress(this.address)}: no response to ${api} within ${timeoutMs} ms`),
          ),
        ),
      }
      this.#options.stalls?.record(
        pending,
        STALL_MESSAGES[api] ??
          `${formatAddress(this.address)} has not responded to ${api} yet: check the broker's log`,
      )
      this.#sendWhenAuthenticated(options, () => {
        this.#inFlight.push(pending)
        this.#wire.write(frame)
      })
    })
  }

  /**
   * The TLS channel binding data (RFC 9266), known only to the two endpoints. Empty on a plaintext
   * connection.
   */
  get channelBinding(): Buffer {
    return this.#wire.channelBinding()
  }

  /**
   * Sends a request that has no response (Produce with acks=0). Resolves when it is written to the socket.
   */
  async sendOneWay<Name extends ApiName>(
    api: Name,
    body: RequestFields<Name>,
    options: RequestOptions = {},
  ): Promise<void> {
    const frame = this.#encode(api, this.versionOf(api, options.versionMax), this.#nextCorrelationId(), body)
    if (this.#closeError !== null) throw notSentError(this.address, this.#closeError)
    await new Promise<void>((resolve, reject) => {
      const onWritten = (error?: Error | null): void => {
        if (error) reject(toConnectionError(this.address, error, { sent: true }))
        else resolve()
      }
      this.#sendWhenAuthenticated(options, () => this.#wire.write(frame, onWritten))
    })
  }

  /** Closes the connection. Pending requests fail with a `ConnectionError`. */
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
    body: RequestFields<Name>,
  ): EncodedFrame {
    try {
      const table = API_TABLE[api] as Api<Name>
      const request = { ...table.defaultRequest(), ...body }
      return encodeRequest(table, version, correlationId, this.#options.clientId, request)
    } catch (error) {
      if (error instanceof UnwritableError)
        throw new UnsupportedError(`${error.message}; the broker supports no newer version of ${api}`, {
          cause: error,
        })
      throw error
    }
  }

  /** Calls `send` immediately, or after re-authentication if that is due or in progress. */
  #sendWhenAuthenticated({ isLogin = false }: RequestOptions, send: () => void): void {
    const session = this.#session
    if (!isLogin && session !== null && this.#options.environment.monotonicMs() >= session.renewalMs)
      this.#reauthenticate(session)
    if (isLogin || this.#deferredSends === null) send()
    else this.#deferredSends.push(send)
  }

  #reauthenticate(session: SaslSession): void {
    this.#session = null
    this.#deferredSends = []
    session.renew().then(
      () => this.#flushDeferredSends(),
      (error: ClientError) => this.#fail(error),
    )
  }

  #flushDeferredSends(): void {
    const sends = this.#deferredSends ?? []
    this.#deferredSends = null
    for (const send of sends) send()
  }

  /** Charges a response that starts to arrive. If it exceeds a limit, closes the connection and returns false. */
  #admit(bytes: number): boolean {
    const limits = this.#options.responseLimits
    if (limits === undefined) return true
    const api = this.#inFlight[0]?.apiName ?? 'no request'
    const { bytesMax } = limits.of(api)
    if (bytes <= bytesMax && limits.memory.fits(bytes)) {
      this.#charge(bytes)
      return true
    }
    const reason =
      bytes > bytesMax
        ? `the response to ${api} has ${bytes} bytes, more than the limit of ${bytesMax}`
        : `the cluster's responses need more than ${limits.memory.capacityBytes} bytes of memory`
    this.#fail(new InvalidResponseError(`${formatAddress(this.address)}: ${reason}`))
    return false
  }

  #charge(bytes: number): void {
    this.#options.responseLimits?.memory.add(bytes - this.#chargedBytes)
    this.#chargedBytes = bytes
  }

  #receive(reader: ResponseReader): void {
    while (this.#closeError === null) {
      const step = reader.next()
      if (step === null) return
      this.#charge(0)
      if (step.kind === 'invalid') this.#fail(invalidSizeError(this.address, step.size))
      else this.#handleResponse(step.frame)
    }
  }

  #handleResponse(frame: Buffer): void {
    const pending = this.#inFlight[0]
    try {
      const correlationId = new Reader(frame).int32()
      if (correlationId !== pending?.correlationId)
        throw new MalformedError(
          `got correlation id ${correlationId}, expected ${pending?.correlationId ?? 'no response'}`,
        )
      pending.onResponse(frame)
      this.#inFlight.shift()
      this.#hasServedRequest ||= pending.apiName !== 'ApiVersions'
      this.#stopTracking(pending)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      const subject = pending === undefined ? '' : ` to ${pending.apiName}`
      this.#fail(new InvalidResponseError(`the broker's response${subject} is malformed: ${error.message}`))
    }
  }

  /**
   * Builds the error for a connection that the broker closed. A close at the first request suggests that the
   * listener requires TLS or authentication.
   */
  #brokerClosedError(): ConnectionError {
    const reason = 'the broker closed the connection'
    const firstApi = this.#hasServedRequest ? undefined : this.#inFlight[0]?.apiName
    const requirement =
      firstApi === 'ApiVersions' && !this.#options.ssl ? 'TLS' : firstApi === 'Metadata' && 'authentication'
    if (!requirement) return new ConnectionError(this.address, reason, { sent: true })
    return new SecurityError(this.address, `${reason} immediately: the listener may require ${requirement}`, {
      sent: true,
      isPermanent: false,
    })
  }

  #stopTracking(pending: InFlightRequest): void {
    pending.timer.cancel()
    this.#options.stalls?.clear(pending)
  }

  #fail(error: ClientError): void {
    if (this.#closeError !== null) return
    this.#closeError = error
    this.#charge(0)
    this.#wire.destroy()
    // Move deferred requests to the in-flight list so that they fail too. The destroyed socket sends nothing.
    this.#flushDeferredSends()
    for (const pending of this.#inFlight.splice(0)) {
      this.#stopTracking(pending)
      pending.fail(error)
    }
    for (const listener of this.#closeListeners.splice(0)) listener()
  }
}

function socketWire(socket: Socket): Wire {
  return {
    write({ pieces }, done) {
      socket.cork()
      const last = pieces.length - 1
      for (const [index, piece] of pieces.entries())
        socket.write(piece as Buffer, index === last ? done : undefined)
      socket.uncork()
    },
    destroy: () => socket.destroy(),
    channelBinding: () => channelBinding(socket),
  }
}

/** Progress messages for requests that are expected to block while they wait for other group members. */
const STALL_MESSAGES: Partial<Record<ApiName, string>> = {
  JoinGroup: 'the group is rebalancing and is waiting for all members to rejoin',
  SyncGroup: 'the group leader has not assigned the partitions yet',
}

function notSentError(address: Address, cause: ClientError): ConnectionError {
  return new ConnectionError(address, `the connection is closed: ${cause.message}`, { sent: false, cause })
}

/**
 * The first four bytes of an HTTP response, read as a Kafka frame size. Detects a connection to an HTTP port.
 */
const HTTP_PREFIX_AS_SIZE = Buffer.from('HTTP').readInt32BE()
/**
 * The first two bytes of a TLS alert record (RFC 8446, 5.1), which a TLS listener sends in response to
 * plaintext.
 */
const TLS_ALERT = 0x1503

function invalidSizeError(address: Address, size: number): ClientError {
  if (size >>> 16 === TLS_ALERT)
    return new SecurityError(address, 'the listener requires TLS, but this client connected without TLS', {
      sent: true,
      isPermanent: true,
    })
  const reason =
    size === HTTP_PREFIX_AS_SIZE
      ? 'is an HTTP port: use the Kafka port instead (default: 9092)'
      : `does not appear to be a Kafka listener: it sent an invalid frame size of ${size} bytes`
  return new InvalidResponseError(`${formatAddress(address)} ${reason}`)
}
