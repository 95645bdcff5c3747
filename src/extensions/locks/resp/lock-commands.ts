import type { RespCall, RespCommand } from '../../../endpoint/resp-command.ts'
import { type ErrorReply, respError } from '../../../endpoint/resp-reply.ts'
import { LOCK_NAME } from '../../../model/broker/fencing-token.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { respRejections } from '../../../state-machine/service/requests/rejection-messages.ts'
import { LOCK_DURATION_MS_MAX, LOCK_OWNER_LENGTH_MAX, LOCK_TTL_MS_MIN } from '../http/schemas.ts'
import type { LockRouter } from '../lock-router.ts'
import type { LockReply } from '../state/lock-command.ts'

const INVALID_NAME_ERROR = respError(
  'ERR invalid lock name: use up to 200 letters, digits, dots, colons, hyphens and underscores',
)
const INVALID_TTL_ERROR = respError(
  `ERR the lock TTL must be an integer from ${LOCK_TTL_MS_MIN} to ${LOCK_DURATION_MS_MAX} milliseconds`,
)
const INVALID_OWNER_ERROR = respError(
  `ERR the lock owner must be at most ${LOCK_OWNER_LENGTH_MAX} characters`,
)
const INVALID_TOKEN_ERROR = respError('ERR token must be the fencing token returned by LOCK.ACQUIRE')
const writePermission = (call: RespCall) => [
  { operation: 'write', type: 'lock', name: call.text(0) } as const,
]

const REJECTIONS = respRejections('locks', 'the lock service is overloaded with requests', 'applied')

/**
 * Returns the Redis commands LOCK.ACQUIRE, LOCK.RENEW and LOCK.RELEASE. They never wait for a lock; see
 * docs/guides/redis-service-commands.md.
 */
export function lockCommands(locks: LockRouter): readonly RespCommand[] {
  /** Renews or releases a lock. Returns 1, or 0 if the fencing token does not hold the lock. */
  const renewOrRelease = async (call: RespCall, kind: 'renew' | 'release'): Promise<ErrorReply | number> => {
    const name = call.text(0)
    const token = call.integer(1)
    if (!LOCK_NAME.test(name)) return INVALID_NAME_ERROR
    if (token === null || token < 1) return INVALID_TOKEN_ERROR
    const reply = await locks.submit({ kind, name, token }, { principal: call.principal })
    return isRejected(reply) ? REJECTIONS[reply.rejected] : Number(reply.kind !== 'lost')
  }
  return [
    {
      name: 'LOCK.ACQUIRE',
      usage: 'name milliseconds [owner]',
      summary: 'Acquires a lock with the given TTL and returns its fencing token, or nil if the lock is held',
      requires: writePermission,
      async handle(call) {
        const name = call.text(0)
        const ttlMs = call.integer(1)
        const owner = call.count === 3 ? call.text(2) : ''
        if (!LOCK_NAME.test(name)) return INVALID_NAME_ERROR
        if (ttlMs === null || ttlMs < LOCK_TTL_MS_MIN || ttlMs > LOCK_DURATION_MS_MAX)
          return INVALID_TTL_ERROR
        if (owner.length > LOCK_OWNER_LENGTH_MAX) return INVALID_OWNER_ERROR
        const options = { name, owner, data: '', limit: 1, ttlMs, delayMs: 0 }
        return acquireReply(await locks.tryAcquire(options, call.principal))
      },
    },
    {
      name: 'LOCK.RENEW',
      usage: 'name token',
      summary:
        'Extends the lease on a lock by its original TTL and returns 1, or 0 if the fencing token does not hold the lock',
      requires: writePermission,
      handle: (call) => renewOrRelease(call, 'renew'),
    },
    {
      name: 'LOCK.RELEASE',
      usage: 'name token',
      summary: 'Releases a lock and returns 1, or 0 if the fencing token does not hold the lock',
      requires: writePermission,
      handle: (call) => renewOrRelease(call, 'release'),
    },
  ]
}

function acquireReply(reply: LockReply | Rejected): ErrorReply | number | null {
  if (isRejected(reply)) return REJECTIONS[reply.rejected]
  if (reply.kind === 'held') return reply.grant.token
  return reply.kind === 'too-many' ? respError(`OOM ${reply.detail}`) : null
}
