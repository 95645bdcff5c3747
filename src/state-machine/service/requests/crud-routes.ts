import type { PageRequest } from '../../../base/page-collector.ts'
import { conditionalGetResponse, versionedResponse } from '../../../endpoint/conditional-requests.ts'
import {
  defineRoute,
  type NoParameters,
  type RequestOf,
  type UnboundRoute,
} from '../../../endpoint/define-route.ts'
import { failWith, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { type JsonOf, type JsonSchema, pageQuery, type Validated } from '../../../endpoint/json-schemas.ts'
import type { Operation, ResourceType } from '../../../model/security/access-control.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { isRejected, type Rejected } from '../../pending-requests.ts'
import { type ItemPage, readAuthorizedPage } from './acl-filtered-pagination.ts'
import { changesSchema, patchResource, type StoredResource, type Versioned } from './patch-route.ts'

/** The estimated size of a listed item, for fair scheduling. */
const ITEM_BYTES = 256

/** The operations on one resource. Each reports an error with `failWith`. */
interface CrudHandlers<Request, Body, Json, SavedJson, Context> {
  /** Reads the resource for a GET request. Set `isAlwaysSent` in the result to ignore If-None-Match. */
  read(request: Request, context: Context): Promise<StoredResource<Json> & { isAlwaysSent?: boolean }>
  /** Replaces the definition. If `kept` is set, the resource keeps that owner. See `StoredResource.ownership`. */
  save(
    request: Request & { body: Body },
    context: Context,
    kept?: { readonly owner: Owner | undefined },
  ): Promise<Versioned<SavedJson> & { isNew: boolean }>
  /** Deletes the resource for a DELETE request, and resolves to its last state. */
  remove(request: Request, context: Context): Promise<Json>
  /** Whether the client controls how long saving this body takes. See `HttpRoute.longPolls`. */
  isSlowToSave?(body: Body): boolean
}

interface CrudSchemas<Shared, Body, Schema, SavedSchema> {
  /** The result of `resourceAccess`. */
  readonly access: (operation: Operation) => Shared
  readonly body: Body
  readonly schema: Schema
  /** The title of the schema of a PATCH body. Default: `Changes`. */
  readonly changesTitle?: string
  /** The schema of the response to a PUT. Default: `schema`. */
  readonly savedSchema?: SavedSchema
}

/**
 * Defines the routes of a versioned resource: GET requires the `describe` permission, PUT and PATCH `alter`, and
 * DELETE `delete`. `save` and `remove` must pass `parseVersionCondition(request)` to the state machine.
 */
export function defineCrudRoutes<Context, Path, Body, Schema, SavedSchema = Schema, Query = NoParameters>(
  path: string,
  resource: CrudSchemas<{ parameters: Path; query?: Query }, Body, Schema, SavedSchema> &
    CrudHandlers<
      NoInfer<RequestOf<Path, Query>>,
      NoInfer<Validated<Body>>,
      NoInfer<JsonOf<Schema>>,
      NoInfer<JsonOf<SavedSchema>>,
      Context
    >,
) {
  // The listener validates each request against the schemas before it calls a handler.
  return crudRoutes<Context>(path, resource as never)
}

function crudRoutes<Context>(
  path: string,
  resource: CrudSchemas<Pick<HttpRoute, 'requires'>, JsonSchema, JsonSchema, JsonSchema> &
    CrudHandlers<HttpRequest, unknown, unknown, unknown, Context>,
): Record<'get' | 'put' | 'patch' | 'delete', UnboundRoute<Context>> {
  const { access, body, schema, savedSchema = schema, changesTitle = 'Changes', isSlowToSave } = resource
  const route = (method: HttpRoute['method'], operation: Operation) =>
    ({ method, path, ...access(operation), isVersioned: true, responseSchemas: { 200: schema } }) as const
  return {
    get: {
      ...route('GET', 'describe'),
      async handle(request, context) {
        const { json, version, isAlwaysSent } = await resource.read(request, context)
        return isAlwaysSent
          ? versionedResponse(200, json, version)
          : conditionalGetResponse(request, json, version)
      },
    },
    put: {
      ...route('PUT', 'alter'),
      body,
      responseSchemas: { 200: savedSchema, 201: savedSchema },
      ...(isSlowToSave && { longPolls: isSlowToSave }),
      async handle(request, context) {
        const { json, version, isNew } = await resource.save(request, context)
        return versionedResponse(isNew ? 201 : 200, json, version)
      },
    },
    patch: {
      ...route('PATCH', 'alter'),
      body: changesSchema(changesTitle, body),
      responseSchemas: { 200: savedSchema, 201: savedSchema },
      ...(isSlowToSave && { longPolls: isSlowToSave }),
      async handle(request, context) {
        const { json, version, isNew } = await patchResource(resource, request, context)
        return versionedResponse(isNew ? 201 : 200, json, version)
      },
    },
    delete: {
      ...route('DELETE', 'delete'),
      handle: async (request, context) => jsonResponse(200, await resource.remove(request, context)),
    },
  }
}

interface ListDefinition<Plural extends string, Schema, Item, Context, Subset> {
  /** The name of the response field that holds the items, such as `locks`. */
  readonly plural: Plural
  readonly resourceType: ResourceType
  readonly schema: { readonly properties: Record<NoInfer<Plural>, unknown> } & Schema
  /** The schema of the query parameter `only`, which selects a subset of the items. */
  readonly only?: { readonly type: 'string'; readonly enum: readonly Subset[] }
  /** The schemas of further query parameters, which `read` takes from the request. */
  readonly filters?: Readonly<Record<string, JsonSchema>>
  /** Reads one page. If the service is unavailable, it ends the request with `failWith`. */
  read(
    context: Context,
    page: PageRequest,
    request: HttpRequest,
    only: NoInfer<Subset> | undefined,
  ): Promise<ItemPage<Item>>
  nameOf(item: Item): string
  toJson(item: Item, context: Context): NoInfer<ItemOf<JsonOf<Schema>, Plural>>
}

type ItemOf<Page, Key extends string> = Page extends Record<Key, readonly (infer Item)[]> ? Item : never

/**
 * Defines the route that lists resources by name, in pages. It omits those that the client may not describe.
 */
export function defineListRoute<Plural extends string, Schema, Item, Context, Subset = never>(
  path: string,
  list: ListDefinition<Plural, Schema, Item, Context, Subset>,
): UnboundRoute<Context> {
  return defineRoute('GET', path, {
    requires: 'authentication',
    query: {
      ...pageQuery(list.plural),
      ...((list.only && { only: list.only }) as object),
      ...(list.filters as object),
    },
    responseSchemas: { 200: list.schema as unknown },
    async handle(request, context: Context) {
      const { prefix, cursor: after, limit } = request.query
      const { only } = request.query as { readonly only?: Subset }
      const requested = { prefix, after, limit }
      const found = await readAuthorizedPage(requested, {
        async read(page) {
          // A scan past other users' items can take many pages, and a local read does not yield.
          if (page !== requested) await request.traffic?.nextSlice(page.limit * ITEM_BYTES)
          return list.read(context, page, request, only)
        },
        nameOf: list.nameOf,
        isAllowed: (name) => request.isVisible('describe', list.resourceType, name),
      })
      const items = found.items.map((item): unknown => list.toJson(item, context))
      return jsonResponse(200, { [list.plural]: items, next: found.next })
    },
  })
}

/**
 * Returns a function that unwraps a state machine's reply. If the state machine rejected the request, the
 * function ends the HTTP request with the `unavailable` response.
 */
export function replyUnwrapper(unavailable: (rejection: Rejected) => ProblemResponse) {
  return <Reply>(reply: Reply | Rejected): Reply => (isRejected(reply) ? failWith(unavailable(reply)) : reply)
}
