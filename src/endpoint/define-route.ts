import type { Operation, ResourceType } from '../model/security/access-control.ts'
import type { Permission } from '../model/security/permissions.ts'
import { ProblemError } from './http-problem.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from './http-route.ts'
import type { ObjectOf, Serializable, Validated } from './json-schemas.ts'

type ParametersOf<Schemas, RequiredName> = Validated<ObjectOf<Schemas, RequiredName>>

/** The query parameters that a handler receives for these schemas. Those without a default are optional. */
export type QueryOf<Schemas> = ParametersOf<Schemas, never>

/** The schemas of a route without path or query parameters. */
export type NoParameters = Record<never, never>

/** The request that a handler receives, given the schemas of its path parameters, query and body. */
export type RequestOf<Path, Query = NoParameters, Body = unknown> = HttpRequest<
  ParametersOf<Path, keyof Path>,
  QueryOf<Query>,
  Validated<Body>
>

/**
 * An HTTP route whose handler also takes a context, such as the interface to a built-in service. `bindRoutes`
 * supplies the context.
 */
export interface UnboundRoute<Context> extends Omit<HttpRoute, 'handle'> {
  readonly handle: (request: HttpRequest, context: Context) => HttpResponse | Promise<HttpResponse>
}

interface RouteCallbacks<Request extends { readonly body: unknown }, Json, Context> {
  readonly extraPermissions?: (request: Request) => Iterable<Permission>
  readonly isReadOnly?: true | ((request: Request) => boolean)
  readonly longPolls?: true | ((body: Request['body']) => boolean)
  readonly handle: (request: Request, context: Context) => HttpResponse<Json> | Promise<HttpResponse<Json>>
}

interface RouteSchemas<Path, Query, Body, Responses> {
  readonly parameters?: Path
  readonly query?: Query
  readonly body?: Body
  readonly responseSchemas?: Responses
}

type RouteOptions = Omit<
  HttpRoute,
  | 'method'
  | 'path'
  | keyof RouteCallbacks<never, never, never>
  | keyof RouteSchemas<never, never, never, never>
>

/**
 * Defines an HTTP route whose handler is typed from its schemas: the request has validated `parameters`,
 * `query` and `body`, and a JSON response must match one of `responseSchemas`. See `HttpRoute` for the
 * fields. If the handler takes no context, the result is a complete `HttpRoute`.
 */
export function defineRoute<
  const Responses = { 200: unknown },
  const Path = NoParameters,
  const Query = NoParameters,
  const Body = unknown,
  Context = void,
>(
  method: HttpRoute['method'],
  path: string,
  definition: RouteOptions &
    RouteSchemas<Path, Query, Body, Responses> &
    RouteCallbacks<
      NoInfer<RequestOf<Path, Query, Body>>,
      NoInfer<Serializable<Responses[keyof Responses]>>,
      Context
    >,
): UnboundRoute<NoInfer<Context>> {
  // The listener validates each request against the schemas before it calls any of the callbacks.
  return { method, path, ...(definition as object) } as UnboundRoute<Context>
}

/**
 * Returns a function that builds the common HTTP route fields for an ACL operation: `shared`, plus the
 * required permission on the resource that the parameter `nameParameter` names.
 */
export function resourceAccess<const Shared extends Partial<HttpRoute>>(
  type: Exclude<ResourceType, 'cluster'>,
  nameParameter: string,
  shared: Shared,
) {
  return (operation: Operation) => ({ ...shared, requires: { operation, type, nameParameter } })
}

/**
 * Completes routes, keyed by operation ID, with their OpenAPI tag, their documentation and the context of
 * their handlers. A `ProblemError` from a handler becomes its response.
 */
export function bindRoutes<Context, Id extends string>(
  group: string,
  docs: Record<NoInfer<Id>, Pick<HttpRoute, 'summary' | 'description' | 'responses' | 'example'>>,
  context: Context,
  routes: Record<Id, UnboundRoute<NoInfer<Context>>>,
): readonly HttpRoute[] {
  return Object.entries<UnboundRoute<Context>>(routes).map(([operation, route]) => ({
    ...route,
    ...docs[operation as Id],
    group,
    operation,
    async handle(request) {
      try {
        return await route.handle(request, context)
      } catch (error) {
        if (error instanceof ProblemError) return error.response
        throw error
      }
    },
  }))
}
