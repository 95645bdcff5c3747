import type { Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { bindRoutes, defineRoute } from '../../endpoint/define-route.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import {
  arrayOf,
  boolean,
  enumOf,
  exactObject,
  type JsonOf,
  object,
  string,
} from '../../endpoint/json-schemas.ts'
import {
  type ApiKeyScope,
  type Caller,
  CLUSTER_RESOURCE_NAME,
  OPERATIONS,
  type Operation,
} from '../../model/security/access-control.ts'
import type { ApiKeys } from '../api-keys/api-keys.ts'
import { createApiKeyScope } from '../api-keys/key-scope.ts'
import type { AclAuthorizer } from './acl-authorizer.ts'
import { ACL, ACL_PROPERTIES, USER_NAME } from './schemas.ts'

const CHECKS_MAX = 100
/** The operations that no client may perform on an internal topic, whatever its ACLs. */
const TOPIC_CHANGES: readonly Operation[] = ['write', 'create', 'delete', 'alter']

interface CheckRouteContext {
  readonly environment: Environment
  /**
   * Returns the ACL authorizer, or null if authorization is disabled. Throws while the broker is starting.
   */
  readonly getAuthorizer: () => AclAuthorizer | null
  readonly getApiKeys: () => ApiKeys | undefined
  /** Returns whether a topic belongs to the broker. */
  readonly isReservedTopic: (name: string) => boolean
}

const CHECK = exactObject('AccessCheck', {
  description: 'An operation on a resource.',
  properties: {
    operation: enumOf(OPERATIONS, 'The operation.'),
    type: { ...ACL_PROPERTIES.type, description: 'The resource type.' },
    name: {
      ...ACL_PROPERTIES.name,
      description: 'The resource name. If omitted, any resource of the type is sufficient.',
    },
  },
  required: ['operation', 'type'],
})
const CHECKS = exactObject('AccessChecks', {
  description: 'The permissions to check.',
  properties: {
    user: { ...USER_NAME, description: 'The user, without `User:`. Default: you, with your API key scope.' },
    host: { ...ACL_PROPERTIES.host, description: 'The IP address of the client. Default: yours.' },
    checks: arrayOf(CHECK, 'The operations.', { minItems: 1, maxItems: CHECKS_MAX }),
  },
  required: ['checks'],
})
type Check = JsonOf<typeof CHECK>
const DECISION = object('AccessDecision', {
  description: 'Whether an operation is allowed, and why.',
  properties: {
    allowed: boolean('Whether the operation is allowed.'),
    reason: enumOf(
      [
        'internal-topic',
        'authorization-disabled',
        'key-scope',
        'super-user',
        'acl',
        'protected-topic',
        'default',
      ],
      'What decided. `internal-topic`: no client may change the topic. `acl`: the ACL in `rule`, whose principal can be a role. `protected-topic`: the topic needs an ACL with its exact name. `default`: no ACL matched. The last three require a resource name and `describe` permission on the cluster, and are otherwise omitted.',
    ),
    rule: ACL,
    denied_keys: arrayOf(
      string('The ID of an API key.'),
      'With `user`: the API keys of the user whose scope denies this allowed operation. Omitted if there are none.',
    ),
  },
  required: ['allowed'],
})
const DECISIONS = object('AccessDecisions', {
  description: 'The results of the permission checks.',
  properties: { results: arrayOf(DECISION, 'One result for each check, in the same order.') },
})

const EXAMPLE = { operation: 'read', type: 'topic', name: 'orders' }
const EXAMPLE_RULE = {
  ...EXAMPLE,
  pattern: 'literal',
  principal: 'Role:reader',
  host: '*',
  permission: 'allow',
}
const DOCS = {
  checkAccess: {
    summary: 'Check permissions',
    description:
      'Returns whether a user may perform each operation, and which rule decides. You can always check your own permissions. Setting `user` or `host` requires `describe` permission on the cluster.',
    example: {
      request: { user: 'alice', checks: [EXAMPLE] },
      response: { results: [{ allowed: true, reason: 'acl', rule: EXAMPLE_RULE }] },
    },
  },
}

/**
 * Returns the route `POST /v1/access/checks`, which reports whether operations would be allowed, without
 * performing them.
 */
export function accessCheckRoutes(context: CheckRouteContext): readonly HttpRoute[] {
  return bindRoutes('Access', DOCS, context, { checkAccess })
}

const checkAccess = defineRoute('POST', '/v1/access/checks', {
  requires: 'authentication',
  isReadOnly: true,
  body: CHECKS,
  responseSchemas: { 200: DECISIONS },
  extraPermissions: ({ body: { user, host } }) =>
    (user ?? host) === undefined
      ? []
      : [{ operation: 'describe', type: 'cluster', name: CLUSTER_RESOURCE_NAME }],
  async handle({ body, principal, clientHost, isVisible }, context: CheckRouteContext) {
    const subject = {
      principal: body.user === undefined ? principal : { name: body.user, scope: null },
      clientHost: body.host ?? clientHost,
    }
    const showsAcls = isVisible('describe', 'cluster', CLUSTER_RESOURCE_NAME)
    const slice = new TimeSlice(context.environment)
    const keys = []
    for (const { id, scope } of context.getApiKeys()?.list((owner) => owner === body.user) ?? []) {
      if (scope !== null) keys.push({ id, scope: createApiKeyScope(scope) })
      if (slice.isExpired) await slice.next()
    }
    const results = []
    for (const check of body.checks) {
      const ways = waysToAllow(check)
      const decisions = ways.map((way) => decide(context, subject, way, showsAcls))
      const allowedWays = isInternalChange(context, check)
        ? []
        : ways.filter((_, at) => decisions[at]!.allowed)
      const decision = decisions[ways.indexOf(allowedWays[0] ?? check)]!
      const denied = keys.filter(({ scope }) => !allowedWays.some((way) => isInScope(scope, way)))
      const hasDeniedKeys = decision.allowed && denied.length > 0
      results.push({ ...decision, ...(hasDeniedKeys && { denied_keys: denied.map(({ id }) => id) }) })
      if (slice.isExpired) await slice.next()
    }
    return jsonResponse(200, { results })
  },
})

/** Returns a check, and then the other permission that Kafka accepts instead of it, if there is one. */
function waysToAllow(check: Check): readonly Check[] {
  const { operation, type } = check
  if (type === 'topic' && (operation === 'create' || operation === 'delete'))
    return [check, { operation, type: 'cluster' }]
  if (type === 'cluster' && operation === 'idempotent-write')
    return [check, { operation: 'write', type: 'topic' }]
  return [check]
}

function nameOf({ type, name }: Check): string | undefined {
  return type === 'cluster' ? CLUSTER_RESOURCE_NAME : name
}

function isInScope(scope: ApiKeyScope, check: Check): boolean {
  const { operation, type } = check
  const name = nameOf(check)
  return name === undefined ? scope.includesAny(operation, type) : scope.includes(operation, type, name)
}

function isInternalChange(
  { isReservedTopic }: CheckRouteContext,
  { operation, type, name = '' }: Check,
): boolean {
  return type === 'topic' && TOPIC_CHANGES.includes(operation) && isReservedTopic(name)
}

function decide(
  context: CheckRouteContext,
  subject: Caller,
  check: Check,
  showsAcls: boolean,
): JsonOf<typeof DECISION> {
  const { operation, type } = check
  const name = nameOf(check)
  const { name: user, scope } = subject.principal
  const authorizer = context.getAuthorizer()
  if (isInternalChange(context, check)) return { allowed: false, reason: 'internal-topic' }
  if (scope !== null && !isInScope(scope, check)) return { allowed: false, reason: 'key-scope' }
  if (authorizer === null) return { allowed: true, reason: 'authorization-disabled' }
  if (authorizer.isSuperUser(user)) return { allowed: true, reason: 'super-user' }
  if (name === undefined) return { allowed: authorizer.allowsAny(subject, operation, type) }
  const allowed = authorizer.allows(subject, operation, type, name)
  return { allowed, ...(showsAcls && authorizer.explain(subject, operation, type, name)) }
}
