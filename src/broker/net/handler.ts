import type { Caller } from '../../model/security/access-control.ts'
import type { ApiName, RequestOf, ResponseOf } from '../../protocol/api.ts'

/**
 * The handler result for a request that has no response (Produce with acks=0). The connection continues with
 * the next request.
 */
export const NO_RESPONSE: unique symbol = Symbol('no response')

/**
 * The handler result that closes the connection without a response. Responses to earlier requests are still
 * sent.
 */
export const CLOSE_CONNECTION: unique symbol = Symbol('close connection')

/** The result of a Kafka request handler: a response, NO_RESPONSE or CLOSE_CONNECTION. */
export type HandlerResult<A extends ApiName> = ResponseOf<A> | typeof NO_RESPONSE | typeof CLOSE_CONNECTION

/**
 * Handles the requests of one Kafka API. Handlers are called synchronously in the request order of a
 * connection, so work before the first `await` runs in that order. A request counts against the request
 * memory budget until its response is sent or the handler calls `tryPark`.
 *
 * The handler owns the request and its Buffers permanently, except for Produce. A Produce handler may modify
 * and write from the buffers only until it settles; then the frame is recycled. If the bytes are needed for
 * longer, such as for a batch that times out while waiting for the disk, the handler must call `keepFrame`
 * before it settles. The frame is also kept if the handler throws.
 *
 * The `records` of a response may be a Buffer or a `ByteSource`. The connection releases the file regions
 * whether or not they are sent.
 *
 * A throw or rejection is logged and closes the connection. It indicates a bug unless the error is a
 * `MalformedError` or `UnwritableError`. A failed assertion terminates the process.
 */
export type Handler<A extends ApiName> = (
  request: RequestOf<A>,
  context: RequestContext,
) => HandlerResult<A> | Promise<HandlerResult<A>>

/** The handlers of any subset of the Kafka APIs. Use it with `satisfies`, which keeps the subset. */
export type Handlers = Partial<HandlersFor<ApiName>>

/** A table with a handler for every served API. */
export type HandlersFor<Served extends ApiName> = { readonly [A in Served]: Handler<A> }

/**
 * The authorization check of one Kafka API. It passes the allowed part of the request to `handler` and adds
 * errors for the denied part to the response, or responds itself. The rules of `Handler` apply.
 */
export type Guard<A extends ApiName> = (
  request: RequestOf<A>,
  context: RequestContext,
  handler: Handler<A>,
) => HandlerResult<A> | Promise<HandlerResult<A>>

/** A table with an authorization check for every served API. */
export type GuardsFor<Served extends ApiName> = { readonly [A in Served]: Guard<A> }

/**
 * The header fields, connection and flow controls of a Kafka request. A handler must not retain the context
 * after responding.
 */
export interface RequestContext {
  readonly apiVersion: number
  readonly clientId: string | null
  readonly connection: ConnectionInfo
  /**
   * Stops reading from the connection for `muteMs` after this request's response is passed to the socket
   * (KIP-219). With several calls, the longest duration applies. The response itself is never delayed.
   */
  muteAfterResponse(muteMs: number): void
  /**
   * Parks a request that is about to wait for an external event, up to the client's timeout. The handler must
   * no longer reference the request frame.
   *
   * The request leaves the request memory budget, and `retainedBytes` count against the separate limit for
   * parked requests until the response is sent or the connection closes. Returns false and changes nothing if
   * that limit is reached; the handler must then respond immediately.
   */
  tryPark(retainedBytes: number): boolean
  /**
   * Prevents this Produce request's buffer from being recycled, because its bytes are still in use after the
   * response.
   */
  keepFrame(): void
}

/** The expiry time and revocation check of a SASL session. */
export interface SessionLifetime {
  /** When the session expires, on the monotonic clock. Infinite if it does not. */
  readonly expiresAtMs: number
  /** Returns whether the session's user, delegation token or cluster key was removed. */
  readonly isRevoked: (() => boolean) | undefined
}

/** The properties of a client connection that are available to request handlers. */
export interface ConnectionInfo extends Caller {
  /** The connection id, unique within this process. */
  readonly id: number
  /**
   * Whether the client authenticated with a delegation token. Such a client may not obtain further tokens.
   */
  readonly isTokenAuthenticated: boolean
  /**
   * The SASL session, if there is one. It is checked when a request arrives, so only a handler that waits
   * needs it.
   */
  readonly session?: SessionLifetime | undefined
  /**
   * The client's IP address, without a port. IPv4 addresses are in dotted form even on a dual-stack socket.
   */
  readonly clientHost: string
  readonly clientPort: number
  readonly localHost: string
  readonly localPort: number
  readonly listenerName: string
  /** Set if the admin API sent the request for its caller. */
  readonly originListener?: 'HTTP'
  /**
   * The software name that the client sent in ApiVersions v3 or later (KIP-511), or 'unknown'. Set by the
   * ApiVersions handler.
   */
  clientSoftwareName: string
  clientSoftwareVersion: string
  readonly closed: boolean
  /**
   * Calls `callback` once when the connection closes, or on the next tick if it is already closed. Returns an
   * unsubscribe function.
   */
  onClose(callback: () => void): () => void
}
