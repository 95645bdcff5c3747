import { bindRoutes, defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { defineProblems, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../../endpoint/server-sent-events.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { trimPage } from '../../../state-machine/service/requests/acl-filtered-pagination.ts'
import { defineListRoute, replyUnwrapper } from '../../../state-machine/service/requests/crud-routes.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'
import type { LockRouter } from '../lock-router.ts'
import { type ActiveGrant, holdersKey, type LockReply, type LockState } from '../state/lock-command.ts'
import { LOCK_POLL_TIMEOUT_MS } from '../state/lock-machine.ts'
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

const REJECTIONS = rejectionMessages('locks', 'the lock service is overloaded with requests')

/** Creates an RFC 9457 error response for the lock API. */
const lockProblem = defineProblems({
  'lock-held': { status: 409, title: 'The lock is held by another client' },
  'lock-lost': { status: 409, title: 'The fencing token does not hold the lock' },
  'too-many-locks': { status: 503, title: 'Too many locks or waiting requests' },
  'not-ready': { status: 503, title: 'The lock service is temporarily unavailable' },
})

/** Returns the 503 response for a request that the lock service could not process. */
function locksUnavailableProblem({ rejected }: Rejected): ProblemResponse {
  return lockProblem('not-ready', `${REJECTIONS[rejected]}: try again`)
}

const unwrap = replyUnwrapper(locksUnavailableProblem)
const lockAccess = resourceAccess('lock', 'name', { parameters: LOCK_PARAMETERS })

/** Returns the HTTP routes of the distributed lock service; see docs/guides/locks.md. */
export function lockRoutes(locks: LockRouter): readonly HttpRoute[] {
  const routes = { listLocks, acquireLock, getLock, releaseLock, renewLock, watchLock }
  return bindRoutes('Locks', LOCK_ROUTE_DOCS, locks, routes)
}

const listLocks = defineListRoute('/v1/locks', {
  plural: 'locks',
  resourceType: 'lock',
  schema: LOCK_PAGE_SCHEMA,
  read: async (locks: LockRouter, page, request) =>
    trimPage(unwrap(await locks.list({ ...page, limit: page.limit + 1 }, request)), page.limit, nameOf),
  nameOf,
  toJson: lockResponseBody,
})

const acquireLock = defineRoute('PUT', '/v1/locks/:name', {
  ...lockAccess('write'),
  body: ACQUIRE_REQUEST_SCHEMA,
  responseSchemas: { 200: LOCK_GRANT_SCHEMA },
  longPolls: (body) => body.wait_ms > 0,
  async handle(request, locks: LockRouter) {
    const { name } = request.parameters
    const { owner, data, limit, ttl_ms: ttlMs, delay_ms: delayMs, wait_ms: waitMs } = request.body
    if (request.idempotency !== undefined && waitMs > LOCK_POLL_TIMEOUT_MS)
      return lockProblem(
        'bad-request',
        `wait_ms (how long to wait for the lock) must be at most ${LOCK_POLL_TIMEOUT_MS} if the request has an Idempotency-Key header`,
      )
    const { request_id: clientRequestId } = request.body
    const options = { name, owner, data, limit, ttlMs, delayMs, ...(clientRequestId && { clientRequestId }) }
    const reply = await locks.acquire(options, waitMs, request)
    return grantResponse(name, unwrap(reply))
  },
})

const getLock = defineRoute('GET', '/v1/locks/:name', {
  ...lockAccess('describe'),
  responseSchemas: { 200: LOCK_SCHEMA },
  handle: async ({ parameters }, locks: LockRouter) =>
    jsonResponse(200, lockResponseBody(unwrap(await locks.get(parameters.name)))),
})

const releaseLock = defineRoute('DELETE', '/v1/locks/:name', {
  ...lockAccess('write'),
  query: TOKEN_QUERY,
  responseSchemas: { 200: LOCK_RELEASED_SCHEMA },
  async handle(request, locks: LockRouter) {
    const { name } = request.parameters
    const { token } = request.query
    if (token === undefined)
      return lockProblem(
        'bad-request',
        'missing query parameter token: pass the fencing token that you received when you acquired the lock',
      )
    const reply = unwrap(await locks.submit({ kind: 'release', name, token }, request))
    return reply.kind === 'released' ? jsonResponse(200, { name, token }) : problemForReply(name, reply)
  },
})

const renewLock = defineRoute('POST', '/v1/locks/:name/renew', {
  ...lockAccess('write'),
  body: LOCK_RENEWAL_SCHEMA,
  responseSchemas: { 200: LOCK_GRANT_SCHEMA },
  async handle(request, locks: LockRouter) {
    const { name } = request.parameters
    const reply = await locks.submit({ kind: 'renew', name, token: request.body.token }, request)
    return grantResponse(name, unwrap(reply))
  },
})

const watchLock = defineRoute('GET', '/v1/locks/:name/watch', {
  ...lockAccess('describe'),
  responseSchemas: { 200: LOCK_STREAM_SCHEMA },
  longPolls: true,
  handle: async ({ parameters, aborted }, locks: LockRouter) =>
    eventStreamResponse(holderEvents(locks, unwrap(await locks.get(parameters.name)), aborted)),
})

function nameOf({ name }: LockState): string {
  return name
}

function grantResponse(name: string, reply: LockReply) {
  if (reply.kind !== 'held') return problemForReply(name, reply)
  return jsonResponse(200, { name, token: reply.grant.token, expires_in_ms: reply.grant.expiresInMs })
}

function problemForReply(name: string, reply: LockReply): ProblemResponse {
  switch (reply.kind) {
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

/**
 * Yields an event whenever the lock's holders change. Ends if the lock's state machine becomes unavailable;
 * the client then reconnects.
 */
async function* holderEvents(
  locks: LockRouter,
  initial: LockState,
  aborted: AbortSignal,
): AsyncGenerator<ServerSentEvent | null> {
  let lastSent: string | null = null
  let lock: LockState | Rejected = initial
  while (!aborted.aborted && !isRejected(lock)) {
    const key = holdersKey(lock.holders)
    yield key === lastSent ? null : { id: key, data: lockResponseBody(lock) }
    lastSent = key
    lock = await locks.waitForChange(initial.name, key)
  }
}

/** Converts a lock's state to its JSON form in HTTP responses. */
function lockResponseBody({ name, holders, waiting, waiters }: LockState) {
  return { name, holders: holders.map(holderBody), waiting, ...(waiters && { waiters }) }
}

function holderBody({ token, owner, data, limit, ttlMs, delayMs, expiresInMs }: ActiveGrant) {
  return { token, owner, data, limit, ttl_ms: ttlMs, delay_ms: delayMs, expires_in_ms: expiresInMs }
}
