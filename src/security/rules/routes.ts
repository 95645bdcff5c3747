import { RESOURCE_TYPES } from '../../base/access.ts'
import { problemsOf } from '../../base/http-problem.ts'
import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { pageQuery } from '../../base/json-shapes.ts'
import type { AuditLog } from '../audit/audit-log.ts'
import { type AccessRule, idOf, ruleFault } from './access-rule.ts'
import type { RoleBook } from './role-book.ts'
import { DOCS } from './route-docs.ts'
import type { RuleBook, RuleFilter } from './rule-book.ts'
import {
  MEMBER,
  ROLE,
  ROLE_NAME,
  ROLE_PAGE,
  RULE_PAGE,
  RULE_PAGE_QUERY,
  RULE_QUERY,
  RULES,
  RULES_MAX,
  RULES_TO_ADD,
  USER_NAME,
} from './shapes.ts'

const problem = problemsOf({
  'bad-request': { status: 400, title: 'Invalid request' },
  'no-authorizer': { status: 409, title: 'Authorization is not enabled' },
  'no-such-role': { status: 404, title: 'Role not found' },
  'not-ready': { status: 503, title: 'ACLs and roles are temporarily unavailable' },
})

/** The rules and roles of a broker. */
export interface AccessBooks {
  readonly rules: RuleBook
  readonly roles: RoleBook
  /** Told of each change; null: there is none. */
  readonly audit: AuditLog | null
}

type Act = (books: AccessBooks, request: HttpRequest) => Promise<HttpAnswer>

const OF_ALL = { group: 'Access' } as const
const TO_SEE = { ...OF_ALL, needs: { operation: 'describe', type: 'cluster' } } as const
const TO_CHANGE = { ...OF_ALL, needs: { operation: 'alter', type: 'cluster' }, notesChanges: true } as const

/**
 * The HTTP routes of rules and roles: those of Kafka's resources and of our own. `books` is asked for them at each request; undefined: the
 * broker is not that far yet, null: it has no authorizer.
 */
export function accessRoutes(books: () => AccessBooks | null | undefined): readonly HttpRoute[] {
  const handle = (act: Act) => (request: HttpRequest) => {
    const present = books()
    if (present === undefined) return problem('not-ready', 'the broker is still starting; retry shortly')
    if (present !== null) return act(present, request)
    return problem(
      'no-authorizer',
      'ACLs and roles are disabled because authorizer.class.name is not set on the broker',
    )
  }
  return [...ruleRoutes(handle), ...roleRoutes(handle)]
}

type Handled = (act: Act) => HttpRoute['handle']

function ruleRoutes(handle: Handled): readonly HttpRoute[] {
  const path = '/v1/access/rules'
  return [
    {
      method: 'GET',
      path,
      ...TO_SEE,
      operation: 'listAccessRules',
      ...DOCS.listAccessRules,
      query: RULE_PAGE_QUERY,
      answers: { 200: RULE_PAGE },
      handle: handle(listRules),
    },
    {
      method: 'POST',
      path,
      ...TO_CHANGE,
      operation: 'addAccessRules',
      ...DOCS.addAccessRules,
      body: RULES_TO_ADD,
      answers: { 200: RULES },
      handle: handle(addRules),
    },
    {
      method: 'DELETE',
      path,
      ...TO_CHANGE,
      operation: 'deleteAccessRules',
      ...DOCS.deleteAccessRules,
      query: RULE_QUERY,
      answers: { 200: RULES },
      handle: handle(deleteRules),
    },
  ]
}

function roleRoutes(handle: Handled): readonly HttpRoute[] {
  const ofOne = { path: '/v1/access/roles/:role', ...TO_CHANGE } as const
  const ofMember = { ...ofOne, path: `${ofOne.path}/members/:user` } as const
  const parameters = { role: ROLE_NAME }
  return [
    {
      method: 'GET',
      path: '/v1/access/roles',
      ...TO_SEE,
      operation: 'listRoles',
      ...DOCS.listRoles,
      query: pageQuery('roles'),
      answers: { 200: ROLE_PAGE },
      handle: handle(listRoles),
    },
    {
      method: 'PUT',
      ...ofOne,
      operation: 'createRole',
      ...DOCS.createRole,
      parameters,
      answers: { 200: ROLE },
      handle: handle((books, request) => changeRole(books, request, true)),
    },
    {
      method: 'DELETE',
      ...ofOne,
      operation: 'deleteRole',
      ...DOCS.deleteRole,
      parameters,
      answers: { 200: ROLE },
      handle: handle((books, request) => changeRole(books, request, false)),
    },
    ...([true, false] as const).map(
      (isGiven): HttpRoute => ({
        method: isGiven ? 'PUT' : 'DELETE',
        ...ofMember,
        operation: isGiven ? 'grantRole' : 'revokeRole',
        ...(isGiven ? DOCS.grantRole : DOCS.revokeRole),
        parameters: { ...parameters, user: USER_NAME },
        answers: { 200: MEMBER },
        handle: handle((books, request) => changeMember(books, request, isGiven)),
      }),
    ),
  ]
}

async function listRules({ rules }: AccessBooks, { query }: HttpRequest): Promise<HttpAnswer> {
  const limit = Number(query['limit'])
  // One more tells whether there is a next page.
  const found = await rules.page(filterOf(query), query['cursor']!, limit + 1)
  const shown = found.slice(0, limit)
  return jsonAnswer(200, { rules: shown, next: found.length > limit ? idOf(shown.at(-1)!) : null })
}

async function addRules({ rules, audit }: AccessBooks, request: HttpRequest): Promise<HttpAnswer> {
  const { rules: wanted } = request.body as { readonly rules: readonly AccessRule[] }
  const fault = wanted.map(ruleFault).find((one) => one !== null)
  if (fault !== undefined) return problem('bad-request', fault)
  audit?.noteChange(request, 'addAccessRules', wanted.map(textOf))
  return changed(wanted, await rules.change(wanted, true))
}

async function deleteRules({ rules, audit }: AccessBooks, request: HttpRequest): Promise<HttpAnswer> {
  const { query } = request
  const { pattern, ...chosen } = query
  if (Object.keys(chosen).length === 0)
    return problem(
      'bad-request',
      'deleting ACLs requires at least one filter, such as principal, type or name',
    )
  const meant = await rules.find(filterOf(query), RULES_MAX)
  if (meant === null)
    return problem(
      'bad-request',
      `the filter matches more than ${RULES_MAX} ACLs; narrow it to delete fewer at a time`,
    )
  audit?.noteChange(request, 'deleteAccessRules', meant.map(textOf))
  return changed(meant, await rules.change(meant, false))
}

function textOf({ principal, permission, operation, type, pattern, name }: AccessRule): string {
  return [principal, permission, operation, type, pattern === 'prefixed' ? `${name}*` : name].join(' ')
}

function changed(rules: readonly AccessRule[], refusals: readonly (string | null)[]): HttpAnswer {
  const refusal = refusals.find((one) => one !== null)
  return refusal === undefined ? jsonAnswer(200, { rules }) : problem('not-ready', refusal ?? '')
}

function filterOf(query: HttpRequest['query']): RuleFilter {
  const { type, pattern, name = null, principal = null, host = null, operation = null } = query
  const { permission = null } = query
  // The schema of the query has looked at the words.
  return {
    types: type === undefined ? RESOURCE_TYPES : [type],
    ...{ pattern, name, principal, host, operation, permission },
  } as RuleFilter
}

async function listRoles({ roles }: AccessBooks, { query }: HttpRequest): Promise<HttpAnswer> {
  const limit = Number(query['limit'])
  const found = await roles.page({ prefix: query['prefix']!, after: query['cursor']!, limit: limit + 1 })
  const shown = found.slice(0, limit)
  return jsonAnswer(200, { roles: shown, next: found.length > limit ? shown.at(-1)!.name : null })
}

async function changeRole(
  { roles, audit }: AccessBooks,
  request: HttpRequest,
  isCreated: boolean,
): Promise<HttpAnswer> {
  const name = request.parameters['role']!
  if (!isCreated && !roles.has(name)) return noSuchRole(name)
  audit?.noteChange(request, isCreated ? 'createRole' : 'deleteRole', [name])
  const refusal = await (isCreated ? roles.create(name) : roles.delete(name))
  return refusal === null ? jsonAnswer(200, { name }) : problem('not-ready', refusal)
}

async function changeMember(
  { roles, audit }: AccessBooks,
  request: HttpRequest,
  isGiven: boolean,
): Promise<HttpAnswer> {
  const { role, user } = request.parameters as { readonly role: string; readonly user: string }
  if (!roles.has(role)) return noSuchRole(role)
  audit?.noteChange(request, isGiven ? 'grantRole' : 'revokeRole', [`${role} ${user}`])
  const refusal = await roles.grant(role, user, isGiven)
  return refusal === null ? jsonAnswer(200, { role, user }) : problem('not-ready', refusal)
}

function noSuchRole(role: string): HttpAnswer {
  return problem('no-such-role', `role ${role} does not exist`)
}
