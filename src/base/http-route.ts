import type { Readable } from 'node:stream'
import type { Caller, Operation, ResourceType } from './access.ts'
import type { Fence } from './fence.ts'
import type { IdempotencyKey } from './idempotency-key.ts'
import type { May, Right } from './rights.ts'
import type { UserTraffic } from './user-traffic.ts'

/** An HTTP request as a route sees it. Not to be kept after its answer. */
export interface HttpRequest extends Caller {
  /** Tells what the client may do, where that depends on more than the route `needs`. */
  readonly may: May
  /** The same for parts of a list, which are left out where it says no: that is no refusal, and no note is taken of it. */
  readonly sees: May
  /** The parts of the path that the route names with a colon. */
  readonly parameters: Readonly<Record<string, string>>
  readonly query: Readonly<Record<string, string>>
  /** Parsed JSON; undefined where there is none. Of the shape that the route says, else nobody has checked it. */
  readonly body: unknown
  /** By names in lower case. */
  readonly headers?: Readonly<Record<string, string>>
  /** Of a request that changes something, where it has one and the route `isDecidedOnce`. */
  readonly idempotency?: IdempotencyKey
  /** The lock that such a request names, if it does: nothing is to come of it where a later holder is known. */
  readonly fence?: Fence
  /** The user's quotas and share of the event loop. Absent for a plain route. */
  readonly traffic?: UserTraffic
  /** Resolves when what a stream has produced is no longer buffered, or the client is gone. Absent for a plain route. */
  readonly flushed?: () => Promise<void>
  /** Fires when the client is gone before it was answered. */
  readonly aborted: AbortSignal
}

/** The answer of a route. A stream is sent as it comes; whatever fails in it ends the connection. */
export interface HttpAnswer {
  readonly status: number
  readonly contentType: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body: string | Buffer | Readable
}

/**
 * A JSON Schema. Its `description` is what readers of the API's description are told. `x-also` is the schema of another form that is taken
 * too: our own client knows it, where generated ones would have to wrap each value for the sake of it.
 */
export type JsonSchema = Readonly<Record<string, unknown>> & { readonly [DESCRIBED_AS]?: JsonSchema }

/**
 * The place in a schema for the one that describes it. Values are checked by lists of types, whose faults can be said in a sentence;
 * programs that make clients need a name for each choice that there is.
 */
export const DESCRIBED_AS = Symbol('described as')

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
 * The shape of what a route takes and answers. All of it may be left out. A request that has not the shape is refused before the
 * route is asked, and the description of the API (`/openapi.json`) tells it.
 */
interface HttpShape {
  /** The name of the operation in clients that are made of the description, such as `listLimits`; one of the path if not said. */
  readonly operation?: string
  /** The operation's OpenAPI tag. Default: `Broker`. Each tag is described in `gateway/http/openapi-tags.ts`. */
  readonly group?: string
  /** A short imperative title without a final period, such as "List rate limits". */
  readonly summary?: string
  /** The description of the operation, in full sentences (Markdown). The required permission is appended automatically. */
  readonly description?: string
  /** Response descriptions by status. Default: the `description` of the schema in `answers`. */
  readonly responses?: Readonly<Record<number, string>>
  readonly example?: HttpExample
  /** Leaves the route out of the OpenAPI document. For static assets. */
  readonly isUnlisted?: boolean
  /** The parts of the path by name. */
  readonly parameters?: Readonly<Record<string, JsonSchema>>
  /** The query's values by name; any other name is refused then. A default is put in where a value is missing. */
  readonly query?: Readonly<Record<string, JsonSchema>>
  readonly body?: JsonSchema
  /** A request without a body counts as one with an empty object. */
  readonly isBodyOptional?: boolean
  /** The route says what is wrong with path, body and texts of the query, in better words than a schema: their shape is only told. */
  readonly readsItself?: boolean
  /** The answers by status, but for problems. A schema with a `title` is told once, under that name. */
  readonly answers?: Readonly<Record<number, JsonSchema>>
}

/**
 * The right that a client needs before a route is asked:
 *
 * - `nothing`: everybody is served, also where others have to say who they are.
 * - `admission`: whoever is let in is served. The route looks itself at what it may show.
 * - A right on the resource that is named by the part of the path, or the value of the query, of the name `by`.
 */
type HttpNeeds =
  | 'nothing'
  | 'admission'
  | { readonly operation: Operation; readonly type: 'cluster' }
  | { readonly operation: Operation; readonly type: Exclude<ResourceType, 'cluster'>; readonly by: string }

/** One path of the HTTP listener. */
export interface HttpRoute extends HttpShape {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE'
  /** Parts that begin with a colon match one part of any name. */
  readonly path: string
  readonly needs: HttpNeeds
  /** The other rights that it takes, such as those on what the body names, whose shape has been looked at unless it `readsItself`. */
  needsToo?(request: HttpRequest): Iterable<Right>
  /** It has its changes noted itself, with what they are: the use of a right for it is not noted then, only the lack of one. */
  readonly notesChanges?: boolean
  /** Served at once and by itself: a GET without parameters and query, whose answer is no stream. */
  readonly isPlain?: boolean
  /** The answer may take as long as its client likes, always or where the body says so. Limited by `http.max.waiting.requests`. */
  readonly waits?: true | ((body: unknown) => boolean)
  /**
   * Answers a request that comes again under its Idempotency-Key as the first one, and carries out none of a lock's former holder. Other
   * routes refuse such headers.
   */
  readonly isDecidedOnce?: boolean
  /** Its answer has an ETag, and it heeds If-Match and If-None-Match: see `http-version.ts`. */
  readonly isVersioned?: boolean
  handle(request: HttpRequest): HttpAnswer | Promise<HttpAnswer>
}

/** An answer in JSON. */
export function jsonAnswer(status: number, value: object): HttpAnswer {
  return { status, contentType: 'application/json', body: `${JSON.stringify(value)}\n` }
}
