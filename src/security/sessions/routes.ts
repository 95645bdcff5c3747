import { VERSION } from '../../base/version.ts'
import { bindRoutes, defineRoute } from '../../endpoint/define-route.ts'
import { defineProblems, failWith } from '../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { arrayOf, boolean, enumOf, nullableString, object, string } from '../../endpoint/json-schemas.ts'
import { ANONYMOUS, type Caller } from '../../model/security/access-control.ts'
import type { AclAuthorizer } from '../acl/acl-authorizer.ts'
import type { AuditLog } from '../audit/audit-log.ts'
import { credentialKindOf, type Sessions } from './sessions.ts'

const problem = defineProblems({
  'sessions-disabled': { status: 409, title: 'Sessions are not enabled' },
  'session-not-allowed': { status: 403, title: 'A session cannot create sessions' },
  'tls-required': { status: 403, title: 'Sessions require TLS' },
  'not-ready': { status: 503, title: 'Sessions are temporarily unavailable' },
})

/** The origins from which browsers accept a `Secure` cookie. */
const SECURE_ORIGIN = /^https:|^http:\/\/(?:(?:.+\.)?localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?$/

/** The dependencies of the session routes. */
export interface SessionRouteContext {
  /**
   * The web console's login sessions. Null if the console is disabled, or if the HTTP listener takes no
   * passwords.
   */
  readonly sessions: Sessions | null
  readonly aclAuthorizer: AclAuthorizer | null
  readonly audit: AuditLog | null
  readonly recordLogin: (caller: Caller, credentialKind: string) => void
  readonly clusterId: string
  readonly hasAuthenticator: boolean
  readonly isEncrypted: boolean
  readonly isReadOnly: boolean
  readonly isExportAllowed: boolean
}

type ContextGetter = () => SessionRouteContext

const IDENTITY = object('Identity', {
  description: 'The caller, and the settings that determine what the console offers.',
  properties: {
    user: nullableString('The user name, or `ANONYMOUS`. Null if the console must sign in first.'),
    credential: enumOf(
      ['none', 'password', 'api-key', 'jwt', 'certificate'],
      'How the caller authenticated.',
    ),
    session: boolean('Whether the request used a session cookie.'),
    expires_at: nullableString('When the session or credential expires (ISO 8601), or null if it does not.'),
    roles: arrayOf(string('A role name.'), 'The roles of the user.'),
    super_user: boolean('Whether the user is in `super.users`. The scope of an API key still applies.'),
    authentication: boolean('Whether this listener identifies its callers.'),
    authorization: boolean('Whether the broker enforces ACLs.'),
    read_only: boolean('Whether the broker rejects changes from browsers (`console.read.only`).'),
    export_allowed: boolean('Whether the console offers to export records (`console.export.enable`).'),
    cluster_id: nullableString('The cluster ID. Null if `user` is null.'),
    version: string('The Millrace version of this broker.'),
  },
})
const SESSION = object('Session', {
  description: 'The new session. Its secret is in the Set-Cookie header.',
  properties: { user: string('The user name.'), expires_at: string('When the session expires (ISO 8601).') },
})
const ENDED_SESSION = object('EndedSession', {
  description: 'The result of signing out.',
  properties: { ended: boolean('False if the request did not use a session.') },
})

const EXAMPLE = { user: 'alice', expires_at: '2026-01-31T20:00:00.000Z' }
const DOCS = {
  getIdentity: {
    summary: 'Describe the caller',
    description:
      'Returns the user that your credentials belong to. A request with the header `Millrace-Console` and no valid session gets a null `user` instead of status 401.',
    example: {
      response: {
        ...EXAMPLE,
        credential: 'password',
        session: true,
        roles: ['reader'],
        super_user: false,
        authentication: true,
        authorization: true,
        read_only: false,
        export_allowed: true,
        cluster_id: 'q1Sh-9_ISia_zwGINzRvyQ',
        version: VERSION,
      },
    },
  },
  createSession: {
    summary: 'Sign in',
    description:
      'Exchanges the password, API key or JWT in the Authorization header for a session cookie that every broker accepts. Send the cookie with the header `Millrace-Console: 1`, and with `Origin` for any method other than GET. Requires TLS, except on localhost.',
    example: { response: EXAMPLE },
  },
  deleteSession: {
    summary: 'Sign out',
    description: 'Ends the session of the request on all brokers, and clears its cookie.',
    example: { response: { ended: true } },
  },
}

/** Returns the routes to sign in, sign out and describe the caller. `getContext` throws during startup. */
export function sessionRoutes(getContext: ContextGetter): readonly HttpRoute[] {
  return bindRoutes('Access', DOCS, getContext, { getIdentity, createSession, deleteSession })
}

const getIdentity = defineRoute('GET', '/v1/me', {
  requires: 'authentication',
  allowsSignedOut: true,
  responseSchemas: { 200: IDENTITY },
  handle({ principal }, getContext: ContextGetter) {
    const { aclAuthorizer, hasAuthenticator, clusterId, isReadOnly, isExportAllowed } = getContext()
    const { name, session, expiresMs = Number.NaN } = principal
    const isAnonymous = principal === ANONYMOUS
    const isSignedOut = isAnonymous && hasAuthenticator
    const acls = isSignedOut ? null : aclAuthorizer
    const credential = hasAuthenticator ? credentialKindOf(principal) : 'certificate'
    return jsonResponse(200, {
      user: isSignedOut ? null : name,
      credential: isAnonymous ? 'none' : credential,
      session: session !== undefined,
      expires_at: new Date(expiresMs).toJSON(),
      roles: acls?.rolesOf(name) ?? [],
      super_user: acls?.isSuperUser(name) ?? false,
      authentication: hasAuthenticator || !isAnonymous,
      authorization: aclAuthorizer !== null,
      read_only: isReadOnly,
      export_allowed: isExportAllowed,
      cluster_id: isSignedOut ? null : clusterId,
      version: VERSION,
    })
  },
})

const createSession = defineRoute('POST', '/v1/sessions', {
  requires: 'authentication',
  isReadOnly: true,
  responseSchemas: { 201: SESSION },
  async handle({ principal, clientHost, headers = {} }, getContext: ContextGetter) {
    const context = getContext()
    const sessions = requireSessions(context)
    if (principal.session !== undefined)
      return problem('session-not-allowed', 'send a password, API key or JWT in the Authorization header')
    const { host, origin = `${context.isEncrypted ? 'https' : 'http'}://${host}` } = headers
    if (!SECURE_ORIGIN.test(origin))
      return problem('tls-required', `${origin} is not encrypted: enable TLS, or connect through localhost`)
    const created = await sessions.create(principal)
    if (typeof created === 'string') return problem('not-ready', created)
    context.recordLogin({ principal, clientHost }, credentialKindOf(principal))
    const expires_at = new Date(created.expiresMs).toISOString()
    return jsonResponse(201, { user: principal.name, expires_at }, { 'set-cookie': created.setCookie })
  },
})

const deleteSession = defineRoute('DELETE', '/v1/sessions/current', {
  requires: 'authentication',
  isReadOnly: true,
  responseSchemas: { 200: ENDED_SESSION },
  async handle(request, getContext: ContextGetter) {
    const context = getContext()
    const result = await requireSessions(context).end(request.principal)
    if (typeof result === 'string') return problem('not-ready', result)
    const ended = request.principal.session !== undefined
    if (ended) context.audit?.recordChange(request, 'deleteSession', [request.principal.name])
    return jsonResponse(200, { ended }, { 'set-cookie': result.setCookie })
  },
})

function requireSessions({ sessions }: SessionRouteContext): Sessions {
  const detail = 'sessions require console.enable=true and an HTTP listener with a SASL security protocol'
  return sessions ?? failWith(problem('sessions-disabled', detail))
}
