import { LockLostError, type MillraceError } from './errors.ts'
import type { HeldLock } from './generated/paths.ts'
import { Lease, leaseTiming } from './lease.ts'
import { type ClientTime, onAbort, sleep } from './time.ts'

/** The requests for one lock. `withLock` and `Millrace.locks` send them through different HTTP clients. */
export interface LockRequests {
  readonly time: ClientTime
  readonly ttlMs: number
  /** Requests the lock. May wait for less than `waitMs`, which can be infinite. */
  acquire(waitMs: number): Promise<HeldLock>
  renew(token: number): Promise<HeldLock>
  release(token: number): Promise<unknown>
}

/** A granted lock. It is valid for at least one TTL from `leaseStartMs`, on the client's monotonic clock. */
export interface LockGrant extends HeldLock {
  readonly leaseStartMs: number
}

const ACQUIRE_RETRY_MS = 500

/** Returns the fields that `HttpProblemError` and `MillraceError` share. Other errors have neither. */
function problemOf(error: unknown): Partial<Pick<MillraceError, 'status' | 'type'>> {
  return error ?? {}
}

function hasType(error: unknown, name: string): boolean {
  return String(problemOf(error).type).endsWith(name)
}

/** Returns whether a lock request failed because another client holds the lock. */
export function isLockHeld(error: unknown): boolean {
  return hasType(error, 'lock-held')
}

/**
 * Waits up to `waitMs` for a lock, or until a signal aborts. Once a broker has responded, the wait continues
 * through outages. Rejects with the error of the last request.
 */
export async function waitForLock(
  requests: LockRequests,
  waitMs: number,
  signals: readonly (AbortSignal | undefined)[],
): Promise<LockGrant> {
  const { time, ttlMs } = requests
  const deadlineMs = time.monotonicMs() + waitMs
  for (let hasReachedBroker = false; ; ) {
    const sentMs = time.monotonicMs()
    try {
      const grant = await requests.acquire(hasReachedBroker ? Math.ceil(Math.max(0, deadlineMs - sentMs)) : 0)
      const receivedMs = time.monotonicMs()
      if (receivedMs - sentMs < leaseTiming(ttlMs).renewAfterMs) return { ...grant, leaseStartMs: sentMs }
      // After a long wait the start of the lease is unknown, so renew it to get a known start.
      return { ...(await requests.renew(grant.token)), leaseStartMs: receivedMs }
    } catch (error) {
      const { status } = problemOf(error)
      hasReachedBroker ||= status !== undefined
      const canRetry = status === undefined ? hasReachedBroker : status === 409 || status > 501
      if (!canRetry || time.monotonicMs() >= deadlineMs) throw error
      if (!isLockHeld(error)) await sleep(time, Math.min(ACQUIRE_RETRY_MS, waitMs), ...signals)
      for (const signal of signals) signal?.throwIfAborted()
    }
  }
}

/** A distributed lock that this process holds. It is renewed in the background until you release it. */
export interface AcquiredLock {
  readonly name: string
  /** The fencing token, which is larger than that of every earlier holder. Send it with each write. */
  readonly token: number
  /** Aborts with a `LockLostError` when the lock is lost. Pass it to the work that needs the lock. */
  readonly signal: AbortSignal
  /**
   * Releases the lock. If no broker is reachable, the lock expires after its TTL instead.
   * @throws LockLostError if the lock was lost before this call
   */
  release(): Promise<void>
}

/** Starts renewing a granted lock. The lock counts as lost when `closed` aborts. */
export function holdLock(
  requests: LockRequests,
  { name, token, leaseStartMs }: LockGrant,
  closed?: AbortSignal,
): AcquiredLock {
  const lost = new AbortController()
  const onLost = (cause: string): void => {
    lease.close()
    lost.abort(new LockLostError(`lost lock ${name}: ${cause}`))
  }
  const renew = () =>
    requests.renew(token).then(
      () => true,
      (error) => (problemOf(error).status === 409 ? false : Promise.reject(error)),
    )
  const lease = new Lease({
    time: requests.time,
    durationMs: requests.ttlMs,
    startMs: leaseStartMs,
    renew,
    onLost,
  })
  const unsubscribe = onAbort([closed], () => onLost('the client was closed'))
  const release = async (): Promise<void> => {
    unsubscribe()
    lease.checkExpiry()
    lease.close()
    await requests.release(token).catch((error) => {
      if (hasType(error, 'lock-lost')) onLost('it had expired or was released by another client')
    })
    lost.signal.throwIfAborted()
  }
  let released: Promise<void> | undefined
  return { name, token, signal: lost.signal, release: () => (released ??= release()) }
}
