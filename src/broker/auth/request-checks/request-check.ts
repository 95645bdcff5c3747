import type { Environment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import {
  type Authorizer,
  CLUSTER_RESOURCE_NAME,
  type KAFKA_RESOURCE_TYPES,
  OPERATIONS,
  type Operation,
} from '../../../model/security/access-control.ts'
import type { Api, ApiName, RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES, standardError } from '../../../protocol/error-codes.ts'
import { AUTHORIZED_OPERATIONS_OMITTED } from '../../api/admin/authorized-operations.ts'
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
export type RequestCheck<A extends ApiName> = (
  dependencies: RequestCheckDependencies,
  api: Api<A>,
) => Guard<A>

/** The authorization checks for a subset of the Kafka APIs, by API name. */
export type RequestChecks = { readonly [A in ApiName]?: RequestCheck<A> }

/** The ACL operation and resource type that a request requires. The resource name comes from the request. */
export interface RequiredPermission {
  readonly operation: Operation
  readonly type: (typeof KAFKA_RESOURCE_TYPES)[number]
}

/** The permissions on a topic, by operation, such as `TOPIC.read`. */
export const TOPIC = permissionsOn('topic')
export const GROUP = permissionsOn('group')
export const CLUSTER = permissionsOn('cluster')
export const TRANSACTIONAL_ID = permissionsOn('transactional-id')

function permissionsOn(type: RequiredPermission['type']) {
  const entries = OPERATIONS.map((operation) => [operation, { operation, type }])
  return Object.fromEntries(entries) as Readonly<Record<Operation, RequiredPermission>>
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

/** Returns whether the client has the permission, without auditing the check. */
export function hasPermission(
  { authorizer }: RequestCheckDependencies,
  { connection }: RequestContext,
  { operation, type }: RequiredPermission,
  name: string,
): boolean {
  return (authorizer.unaudited ?? authorizer).allows(connection, operation, type, name)
}

/** Returns the fields in which the response to a denied request differs from the API's default response. */
type DeniedFields<A extends ApiName> = (
  errorCode: number,
  request: RequestOf<A>,
  apiVersion: number,
) => Partial<ResponseOf<A>>
type RequestItem<A extends ApiName, Field extends keyof RequestOf<A>> = ElementOf<RequestOf<A>[Field]>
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

/** Returns a response with a top-level error code, plus Kafka's standard message if it has that field. */
function topLevelError<A extends ApiName>(api: Api<A>, errorCode: number): ResponseOf<A> {
  const response = api.defaultResponse()
  return { ...response, ...('errorMessage' in response ? standardError(errorCode) : { errorCode }) }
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
 * Like `resolveTopicName`, for an API that has only topic IDs from version `since`. There, the zero ID is an
 * unknown ID, which clients retry. A denial would be fatal to them.
 */
export function resolveTopicIdSince(since: number) {
  return (
    topic: { readonly name: string; readonly topicId?: Uuid },
    dependencies: RequestCheckDependencies,
    { apiVersion }: RequestContext,
  ): string | null =>
    apiVersion >= since && topic.name === '' && topic.topicId === ZERO_UUID
      ? null
      : resolveTopicName(topic, dependencies)
}

/**
 * Returns a check that requires a permission on the one resource that `nameOf` selects. Without
 * `deniedFields`, a denied client gets a top-level error, so the API's response must have `errorCode`.
 */
export function requirePermission<A extends ApiName>(
  { operation, type }: RequiredPermission,
  nameOf: (request: RequestOf<A>) => string,
  deniedFields?: DeniedFields<A>,
): RequestCheck<A> {
  const errorCode = DENIAL_ERROR_CODES[type]
  return ({ authorizer }, api) =>
    (request, context, handler) => {
      if (authorizer.allows(context.connection, operation, type, nameOf(request)))
        return handler(request, context)
      if (deniedFields === undefined) return topLevelError(api, errorCode)
      return { ...api.defaultResponse(), ...deniedFields(errorCode, request, context.apiVersion) }
    }
}

/**
 * Like `requirePermission`, but checks the permission again before the response is sent. For requests that
 * can wait, such as JoinGroup.
 */
export function requirePermissionWithRecheck<A extends ApiName>(
  permission: RequiredPermission,
  nameOf: (request: RequestOf<A>) => string,
): RequestCheck<A> {
  return (dependencies, api) => (request, context, handler) => {
    const name = nameOf(request)
    const errorCode = authorizationErrorCode(dependencies, context, permission, name)
    if (errorCode !== ERROR_CODES.NONE) return topLevelError(api, errorCode)
    // The callback must not refer to the request, which would stay in memory during the wait.
    return mapResponse<A>(handler(request, context), (response) => {
      const recheckErrorCode = authorizationErrorCode(withoutAudit(dependencies), context, permission, name)
      return recheckErrorCode === ERROR_CODES.NONE ? response : topLevelError(api, recheckErrorCode)
    })
  }
}

/** Returns a check that requires permission for `operation` on the cluster resource. */
export function requireClusterPermission<A extends ApiName>(
  operation: Operation,
  deniedFields?: DeniedFields<A>,
): RequestCheck<A> {
  return requirePermission(CLUSTER[operation], () => CLUSTER_RESOURCE_NAME, deniedFields)
}

/** Returns a check that skips `check` if the client may perform `operation` on the cluster resource. */
export function unlessClusterPermission<A extends ApiName>(
  operation: Operation,
  check: RequestCheck<A>,
): RequestCheck<A> {
  return (dependencies, api) => {
    const guard = check(dependencies, api)
    return (request, context, handler) =>
      hasPermission(dependencies, context, CLUSTER[operation], CLUSTER_RESOURCE_NAME)
        ? handler(request, context)
        : guard(request, context, handler)
  }
}

/** Returns a check that applies `current` from API version `since`, and `legacy` to earlier versions. */
export function byVersion<A extends ApiName>(
  since: number,
  legacy: RequestCheck<A>,
  current: RequestCheck<A>,
): RequestCheck<A> {
  return (dependencies, api) => {
    const legacyGuard = legacy(dependencies, api)
    const currentGuard = current(dependencies, api)
    return (request, context, handler) =>
      (context.apiVersion < since ? legacyGuard : currentGuard)(request, context, handler)
  }
}

/**
 * Combines authorization checks in order. Each check receives the part of the request that the previous one
 * allowed.
 */
export function chainChecks<A extends ApiName>(...checks: readonly RequestCheck<A>[]): RequestCheck<A> {
  return (dependencies, api) =>
    checks
      .map((check) => check(dependencies, api))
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
  fields: readonly [RequestField, ResponseField],
  permission: RequiredPermission | ((item: RequestItem<A, RequestField>) => RequiredPermission),
  /**
   * Returns the item's resource name, or null if the resource does not exist. The handler then reports that
   * error.
   */
  nameOf: (
    item: RequestItem<A, RequestField>,
    dependencies: RequestCheckDependencies,
    context: RequestContext,
  ) => string | null,
  deniedResult: (
    item: RequestItem<A, RequestField>,
    errorCode: number,
    dependencies: RequestCheckDependencies,
    context: RequestContext,
  ) => ElementOf<ResponseOf<A>[ResponseField]>,
): RequestCheck<A> {
  const permissionFor = typeof permission === 'function' ? permission : () => permission
  return checkEach(fields, (item, dependencies, context) => {
    const name = nameOf(item, dependencies, context)
    if (name === null) return null
    const errorCode = authorizationErrorCode(dependencies, context, permissionFor(item), name)
    return errorCode === ERROR_CODES.NONE ? null : deniedResult(item, errorCode, dependencies, context)
  })
}

/**
 * Returns a check that removes the denied items from a list in the request, and appends their results to a list
 * in the response. `denialOf` returns null for an allowed item. The request is copied only if an item is denied.
 */
export function checkEach<
  A extends ApiName,
  RequestField extends keyof RequestOf<A>,
  ResponseField extends keyof ResponseOf<A>,
>(
  [requestField, responseField]: readonly [RequestField, ResponseField],
  denialOf: (
    item: RequestItem<A, RequestField>,
    dependencies: RequestCheckDependencies,
    context: RequestContext,
  ) => ElementOf<ResponseOf<A>[ResponseField]> | null,
): RequestCheck<A> {
  return (dependencies, api) => (request, context, handler) => {
    const items = (request[requestField] ?? []) as readonly RequestItem<A, RequestField>[]
    let denials: unknown[] | undefined
    for (let index = 0; index < items.length; index++) {
      const denial = denialOf(items[index]!, dependencies, context)
      if (denial === null) continue
      denials ??= items.map(() => null)
      denials[index] = denial
    }
    if (denials === undefined) return handler(request, context)
    const allowed = items.filter((_, index) => denials[index] === null)
    const allowedResponse =
      allowed.length === 0 ? api.defaultResponse() : handler({ ...request, [requestField]: allowed }, context)
    return appendDenials(allowedResponse, responseField, denials.filter(Boolean))
  }
}

/**
 * Returns a check that removes the items for which the client has no permission from a list in the response.
 */
export function filterResponseList<A extends ApiName, ResponseField extends keyof ResponseOf<A>>(
  responseField: ResponseField,
  permission: RequiredPermission,
  nameOf: (item: ElementOf<ResponseOf<A>[ResponseField]>) => string | null,
): RequestCheck<A> {
  return (dependencies) => (request, context, handler) =>
    mapResponse<A>(handler(request, context), async (response) => {
      const items = response[responseField] as readonly ElementOf<ResponseOf<A>[ResponseField]>[]
      const authorized = await filterAuthorized(dependencies, context, permission, items, nameOf)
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

/** Kafka's ACL operation code for the first entry of `OPERATIONS`. The other codes are consecutive. */
const FIRST_OPERATION_CODE = 3

/**
 * Reduces a Kafka authorized-operations bit field to the operations that the caller may perform on the
 * resource. These checks are not audited.
 */
export function filterAuthorizedOperations(
  dependencies: RequestCheckDependencies,
  context: RequestContext,
  type: RequiredPermission['type'],
  name: string,
  bits: number,
): number {
  if (bits === AUTHORIZED_OPERATIONS_OMITTED) return bits
  let allowed = 0
  for (const [index, operation] of OPERATIONS.entries()) {
    const bit = 1 << (FIRST_OPERATION_CODE + index)
    if ((bits & bit) !== 0 && hasPermission(dependencies, context, { operation, type }, name)) allowed |= bit
  }
  return allowed
}
