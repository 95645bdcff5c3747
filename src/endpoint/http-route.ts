import type { Readable } from 'node:stream'
import { stringifyJson } from '../base/exact-json.ts'
import type { Fence } from '../model/broker/fencing-token.ts'
import type { UserTraffic } from '../model/broker/user-traffic.ts'
import type { Caller, Operation, ResourceType } from '../model/security/access-control.ts'
import type { Permission, PermissionCheck } from '../model/security/permissions.ts'
import type { IdempotencyKey } from './idempotency-key.ts'
import type { JsonSchema } from './json-schemas.ts'

type ParameterValues = Readonly<Record<string, unknown>>

/**
 * An HTTP request as passed to a route handler. Path and query parameters have the types that their schemas
 * declare, or are strings if they have no schema. Do not retain the request after responding.
 */
export interface HttpRequest<Path = ParameterValues, Query = ParameterValues, Body = unknown> extends Caller {
  /** Checks a permission of the client, for cases that the route's `requires` cannot express. */
  readonly isAllowed: PermissionCheck
  /**
   * Checks a permission in order to filter a list. Unlike `isAllowed`, it writes no audit record, because no
   * request is denied.
   */
  readonly isVisible: PermissionCheck
  /** The values of the route's `:name` path parameters. */
  readonly parameters: Path
  readonly query: Query
  /**
   * The parsed JSON body, or undefined if the route has no body schema.
   */
  readonly body: Body
  /** The request headers, by lowercase name. */
  readonly headers?: Readonly<Record<string, string>>
  /**
   * The Idempotency-Key of a write request. Set only if the client sent one and the route has `isIdempotent`.
   */
  readonly idempotency?: IdempotencyKey | undefined
  /**
   * The lock and fencing token sent with a write request. The write must have no effect if the lock has a
   * newer holder.
   */
  readonly fence?: Fence | undefined
  /** The user's quotas and share of the event loop. */
  readonly traffic?: UserTraffic
  /**
   * Resolves when the streamed response data is no longer buffered, or the client has disconnected.
   */
  readonly flushed?: () => Promise<void>
  /**
   * Waits for the memory of a large response, whose body must then be a Buffer.
   * @throws ProblemError if the wait is too long
   */
  readonly reserveResponse?: (bytes: number) => Promise<void>
  /** The port that the client connected to. */
  readonly localPort?: number | undefined
  /**
   * Fires if the client disconnects before the response is sent. That can be before the handler starts, which
   * `addEventListener` misses and `addAbortListener` from `node:events` does not.
   */
  readonly aborted: AbortSignal
}

/**
 * The response of an HTTP route. A stream body is sent incrementally, and a stream error closes the
 * connection.
 */
export interface HttpResponse<Json = unknown> {
  readonly status: number
  readonly contentType: string
  readonly headers?: Readonly<Record<string, string>> | undefined
  readonly body: string | Buffer | Readable
  /** Never set. Lets the compiler check the value in `body` against the route's response schemas. */
  readonly jsonType?: Json
}

/** One example call for the API reference. A test validates each part against its schema. */
interface HttpExample {
  /** A value for every path parameter, and for any query parameter or header that the call needs. */
  readonly parameters?: Readonly<Record<string, string | number | boolean>>
  /** The request body. */
  readonly request?: unknown
  /** The body of the 2xx responses. A string if the media type is not JSON. */
  readonly response?: unknown
}

/**
 * The optional schemas and documentation of a route, published in `/openapi.json`. A request that violates
 * the schemas is rejected before the handler runs.
 */
interface HttpRouteSchema {
  /**
   * The OpenAPI `operationId`, such as `listLimits`, which names the method in generated clients. Default:
   * derived from the path.
   */
  readonly operation?: string
  /**
   * The operation's OpenAPI tag. Default: `Broker`. Each tag is described in `gateway/http/openapi-tags.ts`.
   */
  readonly group?: string
  /** A short imperative title without a final period, such as "List rate limits". */
  readonly summary?: string
  /**
   * The description of the operation, in full sentences (Markdown). The required permission is appended
   * automatically.
   */
  readonly description?: string
  /** Response descriptions by status. Default: the `description` of the schema in `responseSchemas`. */
  readonly responses?: Readonly<Record<number, string>>
  readonly example?: HttpExample
  /** Leaves the route out of the OpenAPI document. For static assets. */
  readonly isUnlisted?: boolean
  /** The schemas of the path parameters, by name. */
  readonly parameters?: Readonly<Record<string, JsonSchema>>
  /**
   * The schemas of the query parameters, by name. Unknown parameters are rejected, and missing ones get
   * their default.
   */
  readonly query?: Readonly<Record<string, JsonSchema>>
  /** Without a schema, a request with a body other than `{}` is rejected. */
  readonly body?: JsonSchema
  /**
   * The names of body fields, at any depth, that hold opaque JSON. The handler receives their values as
   * `RawJson`. See `parseJsonEnvelope`.
   */
  readonly rawJsonFields?: readonly string[]
  /** If true, a missing request body is treated as `{}`. */
  readonly isBodyOptional?: boolean
  /** Slow initialization that the handler would cause. It runs as a step of its own before the first request. */
  readonly warmUp?: () => void
  /**
   * The response body schemas by status, excluding problem responses. A schema with a `title` is published
   * once, under that name.
   */
  readonly responseSchemas?: Readonly<Record<number, JsonSchema>>
}

/**
 * The access check that runs before a route's handler:
 *
 * - `nothing`: the route is public, even if the listener requires authentication. It must not be added lazily.
 * - `authentication`: any client that the listener admits is served. The handler checks permissions itself.
 * - An operation on the cluster, or on the resource named by the path or query parameter `nameParameter`.
 */
type RouteAccess =
  | 'nothing'
  | 'authentication'
  | { readonly operation: Operation; readonly type: 'cluster' }
  | {
      readonly operation: Operation
      readonly type: Exclude<ResourceType, 'cluster'>
      readonly nameParameter: string
    }

/** An endpoint of the HTTP listener: its method, path, access check and handler. */
export interface HttpRoute extends HttpRouteSchema {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** The path pattern. A segment of the form `:name` matches any single segment. */
  readonly path: string
  readonly requires: RouteAccess
  /**
   * Returns further required permissions, e.g. on resources named in the body. The body has been validated.
   */
  extraPermissions?(request: HttpRequest): Iterable<Permission>
  /**
   * If true, the route writes detailed audit records of its changes. The permission check then audits only
   * denials.
   */
  readonly isSelfAuditing?: boolean
  /**
   * If true, a web console request without a session is served as `ANONYMOUS` instead of rejected. The route
   * must not be added lazily.
   */
  readonly allowsSignedOut?: boolean
  /**
   * Whether a request changes no data although its method is not GET, such as a search or a dry run. Browsers
   * can send such a request in spite of `console.read.only`.
   */
  readonly isReadOnly?: true | ((request: HttpRequest) => boolean)
  /**
   * Whether the client controls how long the response takes, either always or depending on the body. Limited
   * by `http.max.waiting.requests`.
   */
  readonly longPolls?: true | ((body: unknown) => boolean)
  /**
   * If true, a retry with the same Idempotency-Key gets the original response, and a request with a stale
   * fencing token is not executed. Other routes reject these headers.
   */
  readonly isIdempotent?: boolean
  /** If true, the route rejects the fencing headers in spite of `isIdempotent`. */
  readonly rejectsFencing?: boolean
  /** A larger body is rejected before it is parsed. `http.request.max.bytes` applies too. */
  readonly bodyBytesMax?: number
  /**
   * Returns the size limit of one of the `rawJsonFields`, and a hint on how to raise it. The body may be 1 MiB larger,
   * whatever `http.request.max.bytes` is.
   */
  readonly valueLimit?: () => { readonly bytes: number; readonly hint: string }
  /**
   * If true, responses have an ETag and the route supports If-Match and If-None-Match. See
   * `conditional-requests.ts`.
   */
  readonly isVersioned?: boolean
  /**
   * Counts the requests that the route's service has forwarded to other brokers. If the count grows while the
   * handler runs, the response gets the header `Millrace-Forwarded`, which makes an SDK refresh its routing map.
   */
  readonly forwardedCount?: () => number
  handle(request: HttpRequest): HttpResponse | Promise<HttpResponse>
}

/** Creates an HTTP response with a JSON body. */
export function jsonResponse<const Json>(
  status: number,
  value: Json,
  headers?: HttpResponse['headers'],
): HttpResponse<Json> {
  return { status, contentType: 'application/json', headers, body: `${stringifyJson(value)}\n` }
}
