import type { LockRequest } from './generated/paths.ts'
import { holdLock, type LockGrant, type LockRequests, waitForLock } from './held-lock.ts'
import type { HttpClient } from './http-client.ts'
import { DEFAULT_LEASE_MS, leaseTiming } from './lease.ts'
import { type ClientTime, SYSTEM_TIME } from './time.ts'

/**
 * Options for `withLock`. Without `wait_ms`, it waits for the lock indefinitely. See docs/guides/locks.md.
 */
export type LockOptions = LockRequest & {
  /** Cancels the wait for the lock. */
  readonly signal?: AbortSignal
  /** The clock and timers. Default: the system clock. */
  readonly time?: ClientTime
}

/** The held lock that `withLock` passes to its callback. */
export interface LockHandle {
  /** The fencing token, which is larger than that of every earlier holder. Send it with each write. */
  readonly token: number
  /** Aborted when the lock is lost or could not be renewed in time. Stop the work immediately. */
  readonly lost: AbortSignal
}

/** The maximum wait in one lock request. Node aborts a request after 5 minutes without a response. */
const WAIT_MS_MAX = 240_000

/**
 * Waits for a distributed lock, renews it while `work` runs, and then releases it. Rejects with the error
 * that `work` throws, or with an `HttpProblemError` if the lock cannot be acquired.
 */
export async function withLock<Result>(
  client: HttpClient,
  name: string,
  options: LockOptions,
  work: (lock: LockHandle) => Promise<Result>,
): Promise<Result> {
  const lock = holdLock(lockRequests(client, name, options), await acquireLock(client, name, options))
  try {
    return await work({ token: lock.token, lost: lock.signal })
  } finally {
    // This function reports a lost lock only through `lost`.
    await lock.release().catch(() => {})
  }
}

/**
 * Waits for a distributed lock and acquires it. The caller must renew and release it.
 * @throws HttpProblemError if the lock cannot be acquired
 */
export function acquireLock(client: HttpClient, name: string, options: LockOptions): Promise<LockGrant> {
  const { wait_ms: waitMs = Number.POSITIVE_INFINITY, signal } = options
  return waitForLock(lockRequests(client, name, options), waitMs, [signal])
}

function lockRequests(
  client: HttpClient,
  name: string,
  { signal, time = SYSTEM_TIME, ...request }: LockOptions,
): LockRequests {
  const params = { path: { name } }
  const ttlMs = request.ttl_ms ?? DEFAULT_LEASE_MS
  return {
    time,
    ttlMs,
    async acquire(waitMs) {
      const body = { ...request, wait_ms: Math.min(waitMs, WAIT_MS_MAX) }
      return (await client.PUT('/v1/locks/{name}', { params, body, signal: signal ?? null })).data
    },
    renew(token) {
      const timeout = new AbortController()
      const timer = time.setTimer(leaseTiming(ttlMs).attemptTimeoutMs, () => timeout.abort())
      return client
        .POST('/v1/locks/{name}/renew', { params, body: { token }, signal: timeout.signal })
        .then(({ data }) => data)
        .finally(() => timer.cancel())
    },
    release: (token) => client.DELETE('/v1/locks/{name}', { params: { ...params, query: { token } } }),
  }
}
