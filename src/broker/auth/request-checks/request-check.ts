import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import type { ApiName, RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES, errorMessage } from '../../../protocol/error-codes.ts'
import type { Authorizer, KAFKA_RESOURCE_TYPES, Operation } from '../../../security/model/access-control.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../security/model/access-control.ts'
import {
  CLOSE_CONNECTION,
  type Guard,
  type Handler,
  type HandlerResult,
  NO_RESPONSE,
  type RequestContext,
} from '../../net/handler.ts'

/** The broker components that authorization checks of Kafka requests use. */
export interface RequestCheckDependencies {
  readonly authorizer: Authorizer
  readonly environment: Environment
  readonly topics: {
    /** Returns the topic's ID, or null if the topic does not exist. */
    idOf(name: string): Uuid | null
    nameOf(id: Uuid): string | null
    names(): Iterable<string>
  }
  /** Returns whether Metadata requests may create missing topics (`auto.create.topics.enable`). */
  isAutoCreateEnabled(): boolean
}

/** The authorization rule of one Kafka API: a factory for the guard that wraps the API's handler. */
export type RequestCheck<A extends ApiName> = (dependencies: RequestCheckDependencies) => Guard<A>

/** The authorization checks for a subset of the Kafka APIs, by API name. */
export type RequestChecks = { readonly [A in ApiName]?: RequestCheck<A> }

/** The ACL operation and resource type that a request requires. The resource name comes from the request. */
export interface RequiredPermission {
  readonly operation: Operation
  readonly type: (typeof KAFKA_RESOURCE_TYPES)[number]
}

/** The Kafka error code for a denied operation, by resource type. */
const DENIAL_ERROR_CODES: { readonly [T in RequiredPermission['type']]: number } = {
  topic: ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
  group: ERROR_CODES.GROUP_AUTHORIZATION_FAILED,
  cluster: ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED,
  'transactional-id': ERROR_CODES.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  'delegation-token': ERROR_CODES.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  user: ERROR_CODES.CLUSTER_AUTHORIZATION_FAILED,
}

/**
 * Returns the dependencies with an authorizer that does not audit. Use it for checks that do not deny a
 * request, such as filtering a list.
 */
export function withoutAudit(dependencies: RequestCheckDependencies): RequestCheckDependencies {
  return { ...dependencies, authorizer: dependencies.authorizer.unaudited ?? dependencies.authorizer }
}

/**
 * Returns NONE if the client has the permission on the named resource, and the matching Kafka authorization
 * error code otherwise.
 */
export function authorizationErrorCode(
  { authorizer }: RequestCheckDependencies,
  { connection }: RequestContext,
  { operation, type }: RequiredPermission,
  name: string,
): number {
  return authorizer.allows(connection, operation, type, name) ? ERROR_CODES.NONE : DENIAL_ERROR_CODES[type]
}

type Outcome<A extends ApiName> = HandlerResult<A> | Promise<HandlerResult<A>>
type ElementOf<List> = NonNullable<List> extends readonly (infer Element)[] ? Element : never
type AnyList = readonly unknown[]

/**
 * Returns a check that allows every request, for APIs that are public or whose handler does its own
 * authorization.
 */
export function passThrough<A extends ApiName>(): RequestCheck<A> {
  return () => (request, context, handler) => handler(request, context)
}

/**
 * Returns a function that builds a response with a top-level error code, plus Kafka's standard message if the
 * response has an `errorMessage` field.
 */
export function topLevelError<Response extends { readonly errorCode: number }>(
  emptyResponse: () => Response,
): (errorCode: number) => Response {
  return (errorCode) => {
    const response = { ...emptyResponse(), errorCode }
    return 'errorMessage' in response ? { ...response, errorMessage: errorMessage(errorCode) } : response
  }
}

/**
 * Returns the name of a topic that a request identifies by name or ID, or null if the ID is unknown.
 *
 * If both are present, the ID wins, as it does in the handlers. Otherwise a client could pair an allowed name
 * with another topic's ID.
 */
export function resolveTopicName(
  { name, topicId }: { readonly name: string | null; readonly topicId?: Uuid },
  { topics }: RequestCheckDependencies,
): string | null {
  return topicId === undefined || topicId === ZERO_UUID ? name : topics.nameOf(topicId)
}

/**
 * Returns a check that requires a permission on the one resource that `nameOf` selects. If the client is
 * denied, `deniedResponse` builds the entire response.
 */
export function requirePermission<A extends ApiName>(
  permission: RequiredPermission,
  nameOf: (request: RequestOf<A>) => string,
  deniedResponse: (errorCode: number, request: RequestOf<A>, apiVersion: number) => ResponseOf<A>,
): RequestCheck<A> {
  return ({ authorizer }) =>
    (request, context, handler) =>
      authorizer.allows(context.connection, permission.operation, permission.type, nameOf(request))
        ? handler(request, context)
        : deniedResponse(DENIAL_ERROR_CODES[permission.type], request, context.apiVersion)
}

/**
 * Like `requirePermission`, but checks the permission again before the response is sent. For requests that
 * can wait, such as JoinGroup.
 */
export function requirePermissionWithRecheck<A extends ApiName>(
  permission: RequiredPermission,
  nameOf: (request: RequestOf<A>) => string,
  deniedResponse: (errorCode: number) => ResponseOf<A>,
): RequestCheck<A> {
  return (dependencies) => (request, context, handler) => {
    const name = nameOf(request)
    const errorCode = authorizationErrorCode(dependencies, context, permission, name)
    if (errorCode !== ERROR_CODES.NONE) return deniedResponse(errorCode)
    // The callback must not refer to the request, which would stay in memory during the wait.
    return mapResponse<A>(handler(request, context), (response) => {
      const recheckErrorCode = authorizationErrorCode(withoutAudit(dependencies), context, permission, name)
      return recheckErrorCode === ERROR_CODES.NONE ? response : deniedResponse(recheckErrorCode)
    })
  }
}

/** Returns a check that requires permission for `operation` on the cluster resource. */
export function requireClusterPermission<A extends ApiName>(
  operation: Operation,
  deniedResponse: (errorCode: number, request: RequestOf<A>, apiVersion: number) => ResponseOf<A>,
): RequestCheck<A> {
  return requirePermission({ operation, type: 'cluster' }, () => CLUSTER_RESOURCE_NAME, deniedResponse)
}

/** Returns a check that skips `check` if the client may perform `operation` on the cluster resource. */
export function unlessClusterPermission<A extends ApiName>(
  operation: Operation,
  check: RequestCheck<A>,
): RequestCheck<A> {
  return (dependencies) => {
    const guard = check(dependencies)
    const { authorizer } = withoutAudit(dependencies)
    return (request, context, handler) =>
      authorizer.allows(context.connection, operation, 'cluster', CLUSTER_RESOURCE_NAME)
        ? handler(request, context)
        : guard(request, context, handler)
  }
}

/**
 * Combines authorization checks in order. Each check receives the part of the request that the previous one
 * allowed.
 */
export function chainChecks<A extends ApiName>(...checks: readonly RequestCheck<A>[]): RequestCheck<A> {
  return (dependencies) =>
    checks
      .map((check) => check(dependencies))
      .reduceRight((nextGuard, guard) => (request, context, handler) => {
        const next: Handler<A> = (allowed) => nextGuard(allowed, context, handler)
        return guard(request, context, next)
      })
}

/**
 * Returns a check that authorizes each item in the list `requestField` separately. The handler receives only
 * the allowed items, and errors for the denied items are appended to the list `responseField`. The request is
 * not copied if all items are allowed.
 */
export function requireForEach<
  A extends ApiName,
  RequestField extends keyof RequestOf<A>,
  ResponseField extends keyof ResponseOf<A>,
>(
  [requestField, responseField]: readonly [RequestField, ResponseField],
  permission: RequiredPermission | ((item: ElementOf<RequestOf<A>[RequestField]>) => RequiredPermission),
  /**
   * Returns the item's resource name, or null if the resource does not exist. The handler then reports that
   * error.
   */
  nameOf: (
    item: ElementOf<RequestOf<A>[RequestField]>,
    dependencies: RequestCheckDependencies,
  ) => string | null,
  deniedResult: (
    item: ElementOf<RequestOf<A>[RequestField]>,
    errorCode: number,
    dependencies: RequestCheckDependencies,
  ) => ElementOf<ResponseOf<A>[ResponseField]>,
  emptyResponse: () => ResponseOf<A>,
): RequestCheck<A> {
  type Item = ElementOf<RequestOf<A>[RequestField]>
  const permissionFor = typeof permission === 'function' ? permission : () => permission
  return (dependencies) => {
    const isAllowed = (item: Item, { connection }: RequestContext): boolean => {
      const name = nameOf(item, dependencies)
      const { operation, type } = permissionFor(item)
      return name === null || dependencies.authorizer.allows(connection, operation, type, name)
    }
    return (request, context, handler) => {
      const items = (request[requestField] ?? []) as readonly Item[]
      const allowed = filterAllowed(items, (item) => isAllowed(item, context))
      if (allowed === items) return handler(request, context)
      const allowedSet = new Set(allowed)
      const denials = items
        .filter((item) => !allowedSet.has(item))
        .map((item) => deniedResult(item, DENIAL_ERROR_CODES[permissionFor(item).type], dependencies))
      const allowedResponse =
        allowed.length === 0 ? emptyResponse() : handler({ ...request, [requestField]: allowed }, context)
      return appendDenials(allowedResponse, responseField, denials)
    }
  }
}

/** Returns the allowed items. Returns the original array, without allocating, if all items are allowed. */
function filterAllowed<Item>(items: readonly Item[], isAllowed: (item: Item) => boolean): readonly Item[] {
  for (let index = 0; index < items.length; index++) {
    if (isAllowed(items[index]!)) continue
    const allowed = items.slice(0, index)
    for (const item of items.slice(index + 1)) if (isAllowed(item)) allowed.push(item)
    return allowed
  }
  return items
}

/**
 * Returns a check that removes the items for which the client has no permission from a list in the response.
 */
export function filterResponseList<A extends ApiName, ResponseField extends keyof ResponseOf<A>>(
  responseField: ResponseField,
  permission: RequiredPermission,
  nameOf: (
    item: ElementOf<ResponseOf<A>[ResponseField]>,
    dependencies: RequestCheckDependencies,
  ) => string | null,
): RequestCheck<A> {
  return (dependencies) => (request, context, handler) =>
    mapResponse<A>(handler(request, context), async (response) => {
      const items = response[responseField] as readonly ElementOf<ResponseOf<A>[ResponseField]>[]
      const authorized = await filterAuthorized(dependencies, context, permission, items, (item) =>
        nameOf(item, dependencies),
      )
      return { ...response, [responseField]: authorized }
    })
}

/**
 * Returns the items for which the client has the permission, without auditing. Yields to the event loop
 * periodically, because the list can be long.
 */
export async function filterAuthorized<Item>(
  dependencies: RequestCheckDependencies,
  { connection }: RequestContext,
  { operation, type }: RequiredPermission,
  items: Iterable<Item>,
  nameOf: (item: Item) => string | null,
): Promise<Item[]> {
  const { authorizer, environment } = withoutAudit(dependencies)
  const timeSlice = new TimeSlice(environment)
  const authorized: Item[] = []
  for (const item of items) {
    const name = nameOf(item)
    if (name !== null && authorizer.allows(connection, operation, type, name)) authorized.push(item)
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return authorized
}

/**
 * Applies `transform` to a handler's response, which may be a promise. `NO_RESPONSE` and `CLOSE_CONNECTION`
 * pass through unchanged.
 */
export function mapResponse<A extends ApiName>(
  outcome: Outcome<A>,
  transform: (response: ResponseOf<A>) => Outcome<A>,
): Outcome<A> {
  if (outcome instanceof Promise)
    return outcome.then((result) => (isResponse<A>(result) ? transform(result) : result))
  return isResponse<A>(outcome) ? transform(outcome) : outcome
}

/**
 * Appends the results for denied items to a response. If the request has no response (`acks=0`), closes the
 * connection instead, as Kafka does.
 */
function appendDenials<A extends ApiName>(
  outcome: Outcome<A>,
  responseField: keyof ResponseOf<A>,
  denials: AnyList,
): Outcome<A> {
  if (outcome instanceof Promise)
    return outcome.then((result) => appendDenials<A>(result, responseField, denials))
  if (!isResponse<A>(outcome)) return CLOSE_CONNECTION
  return { ...outcome, [responseField]: [...(outcome[responseField] as AnyList), ...denials] }
}

function isResponse<A extends ApiName>(result: HandlerResult<A>): result is ResponseOf<A> {
  return result !== NO_RESPONSE && result !== CLOSE_CONNECTION
}
