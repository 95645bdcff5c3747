import { LOCK_NAME } from '../../base/fence.ts'
import { type RespCall, type RespCommand, type RespLine, respError } from '../../base/resp-command.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import { respRefusals } from '../../machine/system/refusal-texts.ts'
import type { LockReply } from './lock-command.ts'
import type { Locks } from './locks.ts'
import { DAY_MS, OWNER_MAX, TTL_MS_MIN } from './shapes.ts'

const NAME_FAULT = respError(
  'ERR invalid lock name: use up to 200 letters, digits, dots, colons, hyphens and underscores',
)
const TTL_FAULT = respError(
  `ERR the lock TTL must be an integer from ${TTL_MS_MIN} to ${DAY_MS} milliseconds`,
)
const OWNER_FAULT = respError(`ERR the lock owner must be at most ${OWNER_MAX} characters`)
const TOKEN_FAULT = respError('ERR token must be the fencing token returned by LOCK.ACQUIRE')
const USING = (call: RespCall) => [{ operation: 'write', type: 'lock', name: call.text(0) } as const]

const REFUSALS = respRefusals('locks', 'the lock service is overloaded with requests', 'applied')

/** Locks for clients of Redis, which do not wait for them; see docs/guides/redis-clients.md. */
export function lockCommands(locks: Locks): readonly RespCommand[] {
  /** Has a change of a lock that is held decided, and answers 1, or 0 where it is not held by that token. */
  const changeHeld = async (call: RespCall, kind: 'renew' | 'release'): Promise<RespLine | number> => {
    const [name, token] = [call.text(0), call.integer(1)]
    if (!LOCK_NAME.test(name)) return NAME_FAULT
    if (token === null || token < 1) return TOKEN_FAULT
    const reply = await locks.submit({ kind, name, token }, { principal: call.principal })
    return isRefused(reply) ? REFUSALS[reply.refused] : Number(reply.kind !== 'lost')
  }
  return [
    {
      name: 'LOCK.ACQUIRE',
      usage: 'name milliseconds [owner]',
      summary: 'Acquires a lock with the given TTL and returns its fencing token, or nil if the lock is held',
      needs: USING,
      async handle(call) {
        const [name, ttlMs, owner] = [call.text(0), call.integer(1), call.count === 3 ? call.text(2) : '']
        if (!LOCK_NAME.test(name)) return NAME_FAULT
        if (ttlMs === null || ttlMs < TTL_MS_MIN || ttlMs > DAY_MS) return TTL_FAULT
        if (owner.length > OWNER_MAX) return OWNER_FAULT
        const asked = { name, owner, data: '', limit: 1, ttlMs, delayMs: 0 }
        return tokenOf(await locks.tryAcquire(asked, call.principal))
      },
    },
    {
      name: 'LOCK.RENEW',
      usage: 'name token',
      summary:
        'Extends the lease on a lock by its original TTL and returns 1, or 0 if the fencing token does not hold the lock',
      needs: USING,
      handle: (call) => changeHeld(call, 'renew'),
    },
    {
      name: 'LOCK.RELEASE',
      usage: 'name token',
      summary: 'Releases a lock and returns 1, or 0 if the fencing token does not hold the lock',
      needs: USING,
      handle: (call) => changeHeld(call, 'release'),
    },
  ]
}

function tokenOf(reply: LockReply | Refused): RespLine | number | null {
  if (isRefused(reply)) return REFUSALS[reply.refused]
  if (reply.kind === 'held') return reply.held.token
  return reply.kind === 'too-many' ? respError(`OOM ${reply.detail}`) : null
}
