import { ANONYMOUS, CLUSTER_NAME } from '../../base/access.ts'
import { notAllowed, problemsOf } from '../../base/http-problem.ts'
import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import type { ScopeRule } from '../../base/owner.ts'
import type { AuditLog } from '../audit/audit-log.ts'
import type { ApiKey, ApiKeys } from './api-keys.ts'
import { DOCS } from './route-docs.ts'
import { ID_PARAMETER, KEY, KEYS, MADE_KEY, NEW_KEY } from './shapes.ts'

const problem = problemsOf({
  'bad-request': { status: 400, title: 'Invalid request' },
  'api-key-not-allowed': { status: 403, title: 'An API key cannot create API keys' },
  'not-found': { status: 404, title: 'API key not found' },
  'too-many-keys': { status: 409, title: 'The user has too many API keys' },
  'not-ready': { status: 503, title: 'API keys are temporarily unavailable' },
})

interface NewKey {
  readonly owner?: string
  readonly description: string
  readonly expires_in_ms?: number
  readonly scope?: readonly ScopeRule[]
}

// Everybody has a say about their own keys, and about those of others with rights on the cluster.
const OF_ALL = { path: '/v1/api-keys', group: 'Access', needs: 'admission' } as const

/** The API keys of a broker. */
export interface KeyBook {
  readonly keys: ApiKeys
  /** Told of each change; null: there is none. */
  readonly audit: AuditLog | null
}

/** The HTTP routes of API keys. `book` is asked for them at each request; null: the broker is not that far yet. */
export function apiKeyRoutes(book: () => KeyBook | null): readonly HttpRoute[] {
  const handle =
    (act: (book: KeyBook, request: HttpRequest) => HttpAnswer | Promise<HttpAnswer>) =>
    (request: HttpRequest) => {
      const present = book()
      return present === null
        ? problem('not-ready', 'the broker is still starting; retry shortly')
        : act(present, request)
    }
  return [
    {
      method: 'GET',
      ...OF_ALL,
      operation: 'listApiKeys',
      ...DOCS.listApiKeys,
      answers: { 200: KEYS },
      handle: handle(({ keys }, request) => {
        const seesAll = request.sees('describe', 'cluster', CLUSTER_NAME)
        const shown = keys.list((owner) => seesAll || isOwn(request, owner))
        return jsonAnswer(200, { keys: shown.map(bodyOf) })
      }),
    },
    {
      method: 'POST',
      ...OF_ALL,
      operation: 'createApiKey',
      ...DOCS.createApiKey,
      body: NEW_KEY,
      isBodyOptional: true,
      answers: { 201: MADE_KEY },
      handle: handle(create),
    },
    {
      method: 'DELETE',
      ...OF_ALL,
      path: `${OF_ALL.path}/:id`,
      parameters: ID_PARAMETER,
      operation: 'revokeApiKey',
      ...DOCS.revokeApiKey,
      answers: { 200: KEY },
      handle: handle(revoke),
    },
  ]
}

async function create({ keys, audit }: KeyBook, request: HttpRequest): Promise<HttpAnswer> {
  const { principal, body } = request
  const { owner = principal.name, description, expires_in_ms: lifetimeMs, scope = null } = body as NewKey
  // Else one that ends soon, or may do little, could make one that does not, or may do more.
  if (principal.scope !== null)
    return problem(
      'api-key-not-allowed',
      'to create an API key, authenticate with a password, an OAuth token or a client certificate',
    )
  if (owner === ANONYMOUS.name)
    return problem(
      'bad-request',
      'an API key cannot belong to ANONYMOUS; authenticate, or set "owner" to a user name',
    )
  if (!isOwn(request, owner) && !mayChangeAll(request))
    return notAllowed(request, { operation: 'alter', type: 'cluster', name: CLUSTER_NAME })
  const made = await keys.create({ owner, description, lifetimeMs: lifetimeMs ?? null, scope }, principal)
  if (made === null)
    return problem('too-many-keys', `user ${owner} has reached the API key limit; revoke unused keys first`)
  if (typeof made === 'string') return problem('not-ready', made)
  audit?.noteChange(request, 'createApiKey', [nameOf(made.shown)])
  const answer = jsonAnswer(201, { ...bodyOf(made.shown), key: made.key })
  return { ...answer, headers: { 'cache-control': 'no-store' } }
}

async function revoke({ keys, audit }: KeyBook, request: HttpRequest): Promise<HttpAnswer> {
  const id = request.parameters['id']!
  const key = keys.list().find((one) => one.id === id)
  // Whether there is a key of somebody else is told to nobody.
  if (key === undefined || (!isOwn(request, key.owner) && !mayChangeAll(request)))
    return problem('not-found', `API key ${id} does not exist, or you do not have permission to revoke it`)
  audit?.noteChange(request, 'revokeApiKey', [nameOf(key)])
  const refusal = await keys.revoke(id)
  return refusal === null ? jsonAnswer(200, bodyOf(key)) : problem('not-ready', refusal)
}

/** Whether the client is this user itself. A key of the user is not: whoever finds one must not see the others, nor end them. */
function isOwn({ principal }: HttpRequest, owner: string): boolean {
  return principal !== ANONYMOUS && principal.scope === null && principal.name === owner
}

function mayChangeAll({ may }: HttpRequest): boolean {
  return may('alter', 'cluster', CLUSTER_NAME)
}

/** A key as the audit log names it. */
function nameOf({ id, owner }: ApiKey): string {
  return `${id} (owner ${owner})`
}

function bodyOf({ id, owner, description, createdMs, expiresMs, scope }: ApiKey): object {
  return {
    id,
    owner,
    description,
    created: new Date(createdMs).toISOString(),
    expires: expiresMs === null ? null : new Date(expiresMs).toISOString(),
    ...(scope === null ? {} : { scope }),
  }
}
