import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { pageQuery } from '../../base/json-shapes.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import { allowedPage, cutPage } from '../../machine/system/allowed-page.ts'
import { lockBody } from './lock-body.ts'
import type { LockReply, LockState } from './lock-command.ts'
import type { Locks } from './locks.ts'
import { UNANSWERED_MS_MAX } from './machine.ts'
import { problem, refusedProblem } from './problem.ts'
import { DOCS } from './route-docs.ts'
import { ASK, HELD, LOCK, LOCK_PARAMETERS, LOCKS, RELEASED, RENEWAL, TOKEN_QUERY, WATCHED } from './shapes.ts'
import { watchLock } from './watch-lock.ts'

/** The body of a request for a lock: see ASK. */
interface AskBody {
  readonly owner: string
  readonly data: string
  readonly ttl_ms: number
  readonly delay_ms: number
  readonly limit: number
  readonly wait_ms: number
}

const OF_ALL = { group: 'Locks' } as const
const USING = { operation: 'write', type: 'lock', by: 'name' } as const
const LOOKING = { operation: 'describe', type: 'lock', by: 'name' } as const

/** The HTTP routes of locks; see docs/guides/locks.md. */
export function lockRoutes(locks: Locks): readonly HttpRoute[] {
  const ofOne = { path: '/v1/locks/:name', parameters: LOCK_PARAMETERS, needs: USING, ...OF_ALL } as const
  return [
    {
      method: 'GET',
      path: '/v1/locks',
      ...OF_ALL,
      needs: 'admission',
      operation: 'listLocks',
      ...DOCS.listLocks,
      query: pageQuery('locks'),
      answers: { 200: LOCKS },
      handle: (request) => list(locks, request),
    },
    {
      method: 'PUT',
      ...ofOne,
      waits: (body) => (body as AskBody).wait_ms > 0,
      operation: 'acquireLock',
      ...DOCS.acquireLock,
      body: ASK,
      answers: { 200: HELD },
      handle: (request) => acquire(locks, request),
    },
    {
      method: 'GET',
      ...ofOne,
      needs: LOOKING,
      operation: 'getLock',
      ...DOCS.getLock,
      answers: { 200: LOCK },
      async handle({ parameters }) {
        const lock = await locks.show(parameters['name']!)
        return isRefused(lock) ? refusedProblem(lock) : jsonAnswer(200, lockBody(lock))
      },
    },
    {
      method: 'DELETE',
      ...ofOne,
      operation: 'releaseLock',
      ...DOCS.releaseLock,
      query: TOKEN_QUERY,
      answers: { 200: RELEASED },
      handle: (request) => release(locks, request),
    },
    {
      method: 'POST',
      ...ofOne,
      path: `${ofOne.path}/renew`,
      operation: 'renewLock',
      ...DOCS.renewLock,
      body: RENEWAL,
      answers: { 200: HELD },
      handle: (request) => renew(locks, request),
    },
    {
      method: 'GET',
      ...ofOne,
      path: `${ofOne.path}/watch`,
      waits: true,
      needs: LOOKING,
      operation: 'watchLock',
      ...DOCS.watchLock,
      answers: { 200: WATCHED },
      handle: (request) => watchLock(locks, request),
    },
  ]
}

async function acquire(locks: Locks, request: HttpRequest): Promise<HttpAnswer> {
  const name = request.parameters['name']!
  const { owner, data, limit, ttl_ms: ttlMs, delay_ms: delayMs, wait_ms: waitMs } = request.body as AskBody
  if (request.idempotency !== undefined && waitMs > UNANSWERED_MS_MAX)
    return problem(
      'bad-request',
      `wait_ms (how long to wait for the lock) must be at most ${UNANSWERED_MS_MAX} if the request has an Idempotency-Key header`,
    )
  return answerOf(name, await locks.acquire({ name, owner, data, limit, ttlMs, delayMs }, waitMs, request))
}

async function renew(locks: Locks, request: HttpRequest): Promise<HttpAnswer> {
  const name = request.parameters['name']!
  const { token } = request.body as { readonly token: number }
  return answerOf(name, await locks.submit({ kind: 'renew', name, token }, request))
}

async function release(locks: Locks, request: HttpRequest): Promise<HttpAnswer> {
  const name = request.parameters['name']!
  if (request.query['token'] === undefined)
    return problem(
      'bad-request',
      'missing query parameter token: pass the fencing token that you received when you acquired the lock',
    )
  const token = Number(request.query['token'])
  const reply = await locks.submit({ kind: 'release', name, token }, request)
  const isDone = !isRefused(reply) && reply.kind === 'released'
  return isDone ? jsonAnswer(200, { name, token }) : answerOf(name, reply)
}

function nameOf({ name }: LockState): string {
  return name
}

async function list(locks: Locks, request: HttpRequest): Promise<HttpAnswer> {
  const { query, sees } = request
  const { prefix, cursor } = query as { readonly prefix: string; readonly cursor: string }
  const found = await allowedPage(
    { prefix, after: cursor, limit: Number(query['limit']) },
    {
      read: async (asked) =>
        cutPage(await locks.list({ ...asked, limit: asked.limit + 1 }, request), asked.limit, nameOf),
      nameOf,
      isAllowed: (name) => sees('describe', 'lock', name),
    },
  )
  if (isRefused(found)) return refusedProblem(found)
  return jsonAnswer(200, { locks: found.items.map(lockBody), next: found.next })
}

function answerOf(name: string, reply: LockReply | Refused): HttpAnswer {
  if (isRefused(reply)) return refusedProblem(reply)
  switch (reply.kind) {
    case 'held':
      return jsonAnswer(200, { name, token: reply.held.token, expires_in_ms: reply.held.expiresInMs })
    case 'busy': {
      const { holders, waiting } = lockBody(reply.lock)
      return problem('lock-held', `lock ${name} is already held; set wait_ms to wait for it`, {
        holders,
        waiting,
      })
    }
    case 'too-many':
      return problem('too-many-locks', `cannot acquire lock ${name}: ${reply.detail}`)
    case 'lost':
      return problem(
        'lock-lost',
        `this fencing token does not hold lock ${name}: the token is wrong, or its lease expired or was released; use the token from your latest acquire, or acquire the lock again`,
      )
    default:
      return problem('not-ready', `the wait for lock ${name} was interrupted: try again`)
  }
}
