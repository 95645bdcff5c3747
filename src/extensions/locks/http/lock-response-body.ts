import type { ActiveGrant, LockState } from '../state/lock-command.ts'

/** Converts a lock's state to its JSON form in HTTP responses. */
export function lockResponseBody({ name, holders, waiting }: LockState) {
  return { name, holders: holders.map(holderBody), waiting }
}

function holderBody({ token, owner, data, limit, ttlMs, delayMs, expiresInMs }: ActiveGrant): object {
  return { token, owner, data, limit, ttl_ms: ttlMs, delay_ms: delayMs, expires_in_ms: expiresInMs }
}
