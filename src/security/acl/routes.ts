import { defineProblems } from '../../extensions/api/http-problem.ts'
import {
  type HttpRequest,
  type HttpResponse,
  type HttpRoute,
  jsonResponse,
} from '../../extensions/api/http-route.ts'
import { pageQuery } from '../../extensions/api/json-schemas.ts'
import { RESOURCE_TYPES } from '../../extensions/declarations.ts'
import type { AuditLog } from '../audit/audit-log.ts'
import { type AclBinding, aclIdOf, validateAcl } from './acl-binding.ts'
import type { AclBindingFilter, AclStore } from './acl-store.ts'
import type { RoleStore } from './role-store.ts'
import { ACL_ROUTE_DOCS } from './route-docs.ts'
import {
  ACL_FILTER_QUERY,
  ACL_LIST,
  ACL_PAGE,
  ACL_PAGE_QUERY,
  ACLS_PER_REQUEST_MAX,
  ACLS_TO_ADD,
  ROLE,
  ROLE_MEMBER,
  ROLE_NAME,
  ROLE_PAGE,
  USER_NAME,
} from './schemas.ts'

const problem = defineProblems({
  'bad-request': { status: 400, title: 'Invalid request' },
  'no-authorizer': { status: 409, title: 'Authorization is not enabled' },
  'no-such-role': { status: 404, title: 'Role not found' },
  'not-ready': { status: 503, title: 'ACLs and roles are temporarily unavailable' },
})

/** The dependencies of the ACL and role routes. */
export interface AclRouteContext {
  readonly acls: AclStore
  readonly roles: RoleStore
  /** Records every change. Null if auditing is disabled. */
  readonly audit: AuditLog | null
}

type Handler = (context: AclRouteContext, request: HttpRequest) => Promise<HttpResponse>

const ROUTE_DEFAULTS = { group: 'Access' } as const
const DESCRIBE_ROUTE = { ...ROUTE_DEFAULTS, requires: { operation: 'describe', type: 'cluster' } } as const
const ALTER_ROUTE = {
  ...ROUTE_DEFAULTS,
  requires: { operation: 'alter', type: 'cluster' },
  isSelfAuditing: true,
} as const

/**
 * Returns the HTTP routes that manage roles and ACLs, for both Kafka resources and those of the built-in
 * services. `getContext` is called for each request. It returns undefined while the broker is starting, and
 * null if authorization is disabled.
 */
export function aclAndRoleRoutes(getContext: () => AclRouteContext | null | undefined): readonly HttpRoute[] {
  const handle = (handler: Handler) => (request: HttpRequest) => {
    const context = getContext()
    if (context === undefined) return problem('not-ready', 'the broker is still starting; retry shortly')
    if (context !== null) return handler(context, request)
    return problem(
      'no-authorizer',
      'ACLs and roles are disabled because authorizer.class.name is not set on the broker',
    )
  }
  return [...aclRoutes(handle), ...roleRoutes(handle)]
}

type HandlerAdapter = (handler: Handler) => HttpRoute['handle']

function aclRoutes(handle: HandlerAdapter): readonly HttpRoute[] {
  const path = '/v1/access/rules'
  return [
    {
      method: 'GET',
      path,
      ...DESCRIBE_ROUTE,
      operation: 'listAccessRules',
      ...ACL_ROUTE_DOCS.listAccessRules,
      query: ACL_PAGE_QUERY,
      responseSchemas: { 200: ACL_PAGE },
      handle: handle(listAcls),
    },
    {
      method: 'POST',
      path,
      ...ALTER_ROUTE,
      operation: 'addAccessRules',
      ...ACL_ROUTE_DOCS.addAccessRules,
      body: ACLS_TO_ADD,
      responseSchemas: { 200: ACL_LIST },
      handle: handle(addAcls),
    },
    {
      method: 'DELETE',
      path,
      ...ALTER_ROUTE,
      operation: 'deleteAccessRules',
      ...ACL_ROUTE_DOCS.deleteAccessRules,
      query: ACL_FILTER_QUERY,
      responseSchemas: { 200: ACL_LIST },
      handle: handle(deleteAcls),
    },
  ]
}

function roleRoutes(handle: HandlerAdapter): readonly HttpRoute[] {
  const roleRoute = { path: '/v1/access/roles/:role', ...ALTER_ROUTE } as const
  const memberRoute = { ...roleRoute, path: `${roleRoute.path}/members/:user` } as const
  const parameters = { role: ROLE_NAME }
  return [
    {
      method: 'GET',
      path: '/v1/access/roles',
      ...DESCRIBE_ROUTE,
      operation: 'listRoles',
      ...ACL_ROUTE_DOCS.listRoles,
      query: pageQuery('roles'),
      responseSchemas: { 200: ROLE_PAGE },
      handle: handle(listRoles),
    },
    {
      method: 'PUT',
      ...roleRoute,
      operation: 'createRole',
      ...ACL_ROUTE_DOCS.createRole,
      parameters,
      responseSchemas: { 200: ROLE },
      handle: handle((context, request) => changeRole(context, request, true)),
    },
    {
      method: 'DELETE',
      ...roleRoute,
      operation: 'deleteRole',
      ...ACL_ROUTE_DOCS.deleteRole,
      parameters,
      responseSchemas: { 200: ROLE },
      handle: handle((context, request) => changeRole(context, request, false)),
    },
    ...([true, false] as const).map(
      (isGrant): HttpRoute => ({
        method: isGrant ? 'PUT' : 'DELETE',
        ...memberRoute,
        operation: isGrant ? 'grantRole' : 'revokeRole',
        ...(isGrant ? ACL_ROUTE_DOCS.grantRole : ACL_ROUTE_DOCS.revokeRole),
        parameters: { ...parameters, user: USER_NAME },
        responseSchemas: { 200: ROLE_MEMBER },
        handle: handle((context, request) => changeMember(context, request, isGrant)),
      }),
    ),
  ]
}

async function listAcls({ acls }: AclRouteContext, { query }: HttpRequest): Promise<HttpResponse> {
  const limit = Number(query['limit'])
  // Fetch one extra ACL to detect whether there is a next page.
  const found = await acls.page(filterOf(query), query['cursor']!, limit + 1)
  const page = found.slice(0, limit)
  return jsonResponse(200, { rules: page, next: found.length > limit ? aclIdOf(page.at(-1)!) : null })
}

async function addAcls({ acls, audit }: AclRouteContext, request: HttpRequest): Promise<HttpResponse> {
  const { rules: requested } = request.body as { readonly rules: readonly AclBinding[] }
  const error = requested.map(validateAcl).find((result) => result !== null)
  if (error !== undefined) return problem('bad-request', error)
  audit?.recordChange(request, 'addAccessRules', requested.map(formatAcl))
  return changeResponse(requested, await acls.change(requested, true))
}

async function deleteAcls({ acls, audit }: AclRouteContext, request: HttpRequest): Promise<HttpResponse> {
  const { query } = request
  const { pattern, ...filters } = query
  if (Object.keys(filters).length === 0)
    return problem(
      'bad-request',
      'deleting ACLs requires at least one filter, such as principal, type or name',
    )
  const matching = await acls.find(filterOf(query), ACLS_PER_REQUEST_MAX)
  if (matching === null)
    return problem(
      'bad-request',
      `the filter matches more than ${ACLS_PER_REQUEST_MAX} ACLs; narrow it to delete fewer at a time`,
    )
  audit?.recordChange(request, 'deleteAccessRules', matching.map(formatAcl))
  return changeResponse(matching, await acls.change(matching, false))
}

function formatAcl({ principal, permission, operation, type, pattern, name }: AclBinding): string {
  return [principal, permission, operation, type, pattern === 'prefixed' ? `${name}*` : name].join(' ')
}

function changeResponse(rules: readonly AclBinding[], errors: readonly (string | null)[]): HttpResponse {
  const error = errors.find((result) => result !== null)
  return error === undefined ? jsonResponse(200, { rules }) : problem('not-ready', error ?? '')
}

function filterOf(query: HttpRequest['query']): AclBindingFilter {
  const { type, pattern, name = null, principal = null, host = null, operation = null } = query
  const { permission = null } = query
  // The cast is safe because the query schema has validated the values.
  return {
    types: type === undefined ? RESOURCE_TYPES : [type],
    ...{ pattern, name, principal, host, operation, permission },
  } as AclBindingFilter
}

async function listRoles({ roles }: AclRouteContext, { query }: HttpRequest): Promise<HttpResponse> {
  const limit = Number(query['limit'])
  const found = await roles.page({ prefix: query['prefix']!, after: query['cursor']!, limit: limit + 1 })
  const page = found.slice(0, limit)
  return jsonResponse(200, { roles: page, next: found.length > limit ? page.at(-1)!.name : null })
}

async function changeRole(
  { roles, audit }: AclRouteContext,
  request: HttpRequest,
  isCreate: boolean,
): Promise<HttpResponse> {
  const name = request.parameters['role']!
  if (!isCreate && !roles.has(name)) return noSuchRole(name)
  audit?.recordChange(request, isCreate ? 'createRole' : 'deleteRole', [name])
  const error = await (isCreate ? roles.create(name) : roles.delete(name))
  return error === null ? jsonResponse(200, { name }) : problem('not-ready', error)
}

async function changeMember(
  { roles, audit }: AclRouteContext,
  request: HttpRequest,
  isGrant: boolean,
): Promise<HttpResponse> {
  const { role, user } = request.parameters as { readonly role: string; readonly user: string }
  if (!roles.has(role)) return noSuchRole(role)
  audit?.recordChange(request, isGrant ? 'grantRole' : 'revokeRole', [`${role} ${user}`])
  const error = await roles.setMembership(role, user, isGrant)
  return error === null ? jsonResponse(200, { role, user }) : problem('not-ready', error)
}

function noSuchRole(role: string): HttpResponse {
  return problem('no-such-role', `role ${role} does not exist`)
}
