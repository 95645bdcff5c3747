import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { readAuthorizedPage, trimPage } from '../../../state-machine/service/authorized-page.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { pageQuery } from '../../api/json-schemas.ts'
import type { LockRouter } from '../lock-router.ts'
import type { LockReply, LockState } from '../state/lock-command.ts'
import { LOCK_POLL_TIMEOUT_MS } from '../state/lock-machine.ts'
import { lockResponseBody } from './lock-response-body.ts'
import { lockProblem, locksUnavailableProblem } from './problems.ts'
import { LOCK_ROUTE_DOCS } from './route-docs.ts'
import {
  ACQUIRE_REQUEST_SCHEMA,
  LOCK_GRANT_SCHEMA,
  LOCK_PAGE_SCHEMA,
  LOCK_PARAMETERS,
  LOCK_RELEASED_SCHEMA,
  LOCK_RENEWAL_SCHEMA,
  LOCK_SCHEMA,
  LOCK_STREAM_SCHEMA,
  TOKEN_QUERY,
} from './schemas.ts'
import { watchLock } from './watch-lock.ts'

/** The JSON body of a request to acquire a lock; see `ACQUIRE_REQUEST_SCHEMA`. */
interface AcquireBody {
  readonly owner: string
  readonly data: string
  readonly ttl_ms: number
  readonly delay_ms: number
  readonly limit: number
  readonly wait_ms: number
}

const ROUTE_DEFAULTS = { group: 'Locks' } as const
const WRITE_PERMISSION = { operation: 'write', type: 'lock', nameParameter: 'name' } as const
const DESCRIBE_PERMISSION = { operation: 'describe', type: 'lock', nameParameter: 'name' } as const

/** Returns the HTTP routes of the distributed lock service; see docs/guides/locks.md. */
export function lockRoutes(locks: LockRouter): readonly HttpRoute[] {
  const itemRoute = {
    path: '/v1/locks/:name',
    parameters: LOCK_PARAMETERS,
    requires: WRITE_PERMISSION,
    ...ROUTE_DEFAULTS,
  } as const
  return [
    {
      method: 'GET',
      path: '/v1/locks',
      ...ROUTE_DEFAULTS,
      requires: 'authentication',
      operation: 'listLocks',
      ...LOCK_ROUTE_DOCS.listLocks,
      query: pageQuery('locks'),
      responseSchemas: { 200: LOCK_PAGE_SCHEMA },
      handle: (request) => list(locks, request),
    },
    {
      method: 'PUT',
      ...itemRoute,
      longPolls: (body) => (body as AcquireBody).wait_ms > 0,
      operation: 'acquireLock',
      ...LOCK_ROUTE_DOCS.acquireLock,
      body: ACQUIRE_REQUEST_SCHEMA,
      responseSchemas: { 200: LOCK_GRANT_SCHEMA },
      handle: (request) => acquire(locks, request),
    },
    {
      method: 'GET',
      ...itemRoute,
      requires: DESCRIBE_PERMISSION,
      operation: 'getLock',
      ...LOCK_ROUTE_DOCS.getLock,
      responseSchemas: { 200: LOCK_SCHEMA },
      handle: (request) => get(locks, request),
    },
    {
      method: 'DELETE',
      ...itemRoute,
      operation: 'releaseLock',
      ...LOCK_ROUTE_DOCS.releaseLock,
      query: TOKEN_QUERY,
      responseSchemas: { 200: LOCK_RELEASED_SCHEMA },
      handle: (request) => release(locks, request),
    },
    {
      method: 'POST',
      ...itemRoute,
      path: `${itemRoute.path}/renew`,
      operation: 'renewLock',
      ...LOCK_ROUTE_DOCS.renewLock,
      body: LOCK_RENEWAL_SCHEMA,
      responseSchemas: { 200: LOCK_GRANT_SCHEMA },
      handle: (request) => renew(locks, request),
    },
    {
      method: 'GET',
      ...itemRoute,
      path: `${itemRoute.path}/watch`,
      longPolls: true,
      requires: DESCRIBE_PERMISSION,
      operation: 'watchLock',
      ...LOCK_ROUTE_DOCS.watchLock,
      responseSchemas: { 200: LOCK_STREAM_SCHEMA },
      handle: (request) => watchLock(locks, request),
    },
  ]
}

async function get(locks: LockRouter, { parameters }: HttpRequest): Promise<HttpResponse> {
  const lock = await locks.get(parameters['name']!)
  return isRejected(lock) ? locksUnavailableProblem(lock) : jsonResponse(200, lockResponseBody(lock))
}

async function acquire(locks: LockRouter, request: HttpRequest): Promise<HttpResponse> {
  const name = request.parameters['name']!
  const {
    owner,
    data,
    limit,
    ttl_ms: ttlMs,
    delay_ms: delayMs,
    wait_ms: waitMs,
  } = request.body as AcquireBody
  if (request.idempotency !== undefined && waitMs > LOCK_POLL_TIMEOUT_MS)
    return lockProblem(
      'bad-request',
      `wait_ms (how long to wait for the lock) must be at most ${LOCK_POLL_TIMEOUT_MS} if the request has an Idempotency-Key header`,
    )
  return toHttpResponse(
    name,
    await locks.acquire({ name, owner, data, limit, ttlMs, delayMs }, waitMs, request),
  )
}

async function renew(locks: LockRouter, request: HttpRequest): Promise<HttpResponse> {
  const name = request.parameters['name']!
  const { token } = request.body as { readonly token: number }
  return toHttpResponse(name, await locks.submit({ kind: 'renew', name, token }, request))
}

async function release(locks: LockRouter, request: HttpRequest): Promise<HttpResponse> {
  const name = request.parameters['name']!
  if (request.query['token'] === undefined)
    return lockProblem(
      'bad-request',
      'missing query parameter token: pass the fencing token that you received when you acquired the lock',
    )
  const token = Number(request.query['token'])
  const reply = await locks.submit({ kind: 'release', name, token }, request)
  const isDone = !isRejected(reply) && reply.kind === 'released'
  return isDone ? jsonResponse(200, { name, token }) : toHttpResponse(name, reply)
}

function nameOf({ name }: LockState): string {
  return name
}

async function list(locks: LockRouter, request: HttpRequest): Promise<HttpResponse> {
  const { query, isVisible } = request
  const { prefix, cursor } = query as { readonly prefix: string; readonly cursor: string }
  const found = await readAuthorizedPage(
    { prefix, after: cursor, limit: Number(query['limit']) },
    {
      read: async (requested) =>
        trimPage(
          await locks.list({ ...requested, limit: requested.limit + 1 }, request),
          requested.limit,
          nameOf,
        ),
      nameOf,
      isAllowed: (name) => isVisible('describe', 'lock', name),
    },
  )
  if (isRejected(found)) return locksUnavailableProblem(found)
  return jsonResponse(200, { locks: found.items.map(lockResponseBody), next: found.next })
}

function toHttpResponse(name: string, reply: LockReply | Rejected): HttpResponse {
  if (isRejected(reply)) return locksUnavailableProblem(reply)
  switch (reply.kind) {
    case 'held':
      return jsonResponse(200, { name, token: reply.grant.token, expires_in_ms: reply.grant.expiresInMs })
    case 'busy': {
      const { holders, waiting } = lockResponseBody(reply.lock)
      return lockProblem('lock-held', `lock ${name} is already held; set wait_ms to wait for it`, {
        holders,
        waiting,
      })
    }
    case 'too-many':
      return lockProblem('too-many-locks', `cannot acquire lock ${name}: ${reply.detail}`)
    case 'lost':
      return lockProblem(
        'lock-lost',
        `this fencing token does not hold lock ${name}: the token is wrong, or its lease expired or was released; use the token from your latest acquire, or acquire the lock again`,
      )
    default:
      return lockProblem('not-ready', `the wait for lock ${name} was interrupted: try again`)
  }
}
