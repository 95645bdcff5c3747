import { LockLostError, LockTimeoutError, type MillraceError } from '../errors.ts'
import type { Lock } from '../generated/paths.ts'
import {
  type AcquiredLock,
  holdLock,
  isLockHeld,
  type LockGrant,
  type LockRequests,
  waitForLock,
} from '../held-lock.ts'
import { DEFAULT_LEASE_MS, leaseTiming } from '../lease.ts'
import { backoffMs, onAbort, sleep } from '../time.ts'
import { logError, processName, uniqueId } from '../transport/node-runtime.ts'
import { rejectUnknownOptions } from '../transport/options.ts'
import { isPermanent, type ListFilter, LONG_POLL_MS_MAX, type Transport } from '../transport/transport.ts'

/** The options for acquiring a distributed lock. */
export interface AcquireOptions {
  /** The name of the holder, which other clients can read. Default: the host name and process ID. */
  readonly owner?: string | undefined
  /** More information for other clients, such as the holder's address. */
  readonly data?: string | undefined
  /** How long the lock outlives a crashed holder, from 1 s to 1 day. Default: 30 s. */
  readonly ttlMs?: number | undefined
  /** How long the lock stays unavailable after it expires. Default: 0. */
  readonly delayMs?: number | undefined
  /** The maximum number of concurrent holders, for a semaphore. Default: 1. */
  readonly limit?: number | undefined
  /** How long to wait for the lock. Default: no limit. */
  readonly waitMs?: number | undefined
  /** Cancels the wait for the lock, or ends an election. */
  readonly signal?: AbortSignal | undefined
}

interface ElectionOptions extends Omit<AcquireOptions, 'waitMs'> {
  /** Receives the errors after which the election continues. Default: log them to stderr. */
  readonly onError?: ((error: unknown) => void) | undefined
}

type LockedWork<Result> = (lock: Omit<AcquiredLock, 'release'>) => Result | Promise<Result>

/** How long a release is retried: long enough for a failover. After that, the lock is left to expire. */
const RELEASE_MS_MAX = 5_000
/** Longer than one poll, so that the broker keeps the waiter's position for the next poll. */
const WAIT_MS_MAX = 60_000
/** How long a closing client waits for a leader's callback to end, and for the release of its lock. */
const RESIGN_MS_MAX = 3_000

/** Distributed locks and leader election. A lock does not have to be created first. */
export class Locks {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  /**
   * Waits for a lock, renews it while `work` runs, and then releases it.
   * @throws LockTimeoutError if the lock is still held after `waitMs`
   * @throws LockLostError if the lock was lost before `work` ended
   */
  async withLock<Result>(
    name: string,
    work: LockedWork<Result>,
    options: AcquireOptions = {},
  ): Promise<Result> {
    return runAndRelease(await this.acquire(name, options), work)
  }

  /**
   * Waits for a lock, and renews it until you call `release` or leave the scope of `await using`.
   * @throws LockTimeoutError if the lock is still held after `waitMs`
   */
  async acquire(name: string, options: AcquireOptions = {}): Promise<AcquiredLock & AsyncDisposable> {
    rejectUnknownOptions(options, ['owner', 'data', 'ttlMs', 'delayMs', 'limit', 'waitMs', 'signal'])
    const { waitMs = Number.POSITIVE_INFINITY, signal } = options
    const { closed } = this.#transport
    const requests = this.#requestsFor(name, options)
    try {
      signal?.throwIfAborted()
      const granted = waitForLock(requests, waitMs, [signal, closed])
      const lock = holdLock(requests, await unlessAborted(granted, requests, signal), closed)
      return { ...lock, [Symbol.asyncDispose]: lock.release }
    } catch (error) {
      if (!isLockHeld(error)) throw error
      throw new LockTimeoutError(`lock ${name} was still held after ${waitMs} ms`, {
        problem: error as MillraceError,
      })
    }
  }

  /** Acquires a lock without waiting, and renews it until you release it. Returns null if the lock is held. */
  tryAcquire(
    name: string,
    options: Omit<AcquireOptions, 'waitMs'> = {},
  ): Promise<(AcquiredLock & AsyncDisposable) | null> {
    return this.acquire(name, { ...options, waitMs: 0 }).catch((error) =>
      error instanceof LockTimeoutError ? null : Promise.reject(error),
    )
  }

  /**
   * Runs `lead` whenever this process is the leader, which is the holder of lock `name`. The signal that `lead`
   * receives aborts when it must stop. After a lost lock or an outage, the process is a candidate again.
   *
   * Resolves when `options.signal` aborts, the client closes, or `lead` returns while it is the leader. Rejects
   * if `lead` throws while it is the leader, or on a permanent error such as a missing permission.
   */
  async elect(name: string, lead: LockedWork<unknown>, options: ElectionOptions = {}): Promise<void> {
    const { runtime, stoppers } = this.#transport
    const [stopping, ended] = [new AbortController(), new AbortController()]
    const stop = (): Promise<void> => {
      stopping.abort(new LockLostError(`lost lock ${name}: the client was closed`))
      return sleep(runtime, RESIGN_MS_MAX, ended.signal)
    }
    const unsubscribe = onAbort([options.signal], (reason) => stopping.abort(reason))
    stoppers.add(stop)
    try {
      await this.#campaign(name, lead, { ...options, signal: stopping.signal })
    } finally {
      unsubscribe()
      stoppers.delete(stop)
      ended.abort()
    }
  }

  async #campaign(name: string, lead: LockedWork<unknown>, options: ElectionOptions): Promise<void> {
    const { onError = (error) => logError(`election ${name}`, error), ...lockOptions } = options
    const stops = [options.signal, this.#transport.closed]
    for (let retryCount = 0; ; retryCount++) {
      let lock: AcquiredLock | undefined
      try {
        lock = await this.acquire(name, lockOptions)
        const term = new AbortController()
        const unsubscribe = onAbort([lock.signal, options.signal], (reason) => term.abort(reason))
        await runAndRelease(lock, ({ token }) => lead({ name, token, signal: term.signal })).finally(
          unsubscribe,
        )
        return
      } catch (error) {
        if (stops.some((signal) => signal?.aborted)) return
        if (lock === undefined ? isPermanent(error) : !(error instanceof LockLostError)) throw error
        onError(error)
      }
      await sleep(this.#transport.runtime, backoffMs(retryCount), ...stops)
    }
  }

  /** Returns the holders of a lock. In an election, the holder is the leader. */
  get(name: string): Promise<Lock> {
    return this.#transport.call('get', '/v1/locks/{name}', { path: { name } })
  }

  /** Yields the locks that are held. */
  list(filter: ListFilter<'/v1/locks'> = {}): AsyncGenerator<Lock> {
    return this.#transport.list('/v1/locks', 'locks', { query: filter })
  }

  #requestsFor(name: string, options: AcquireOptions): LockRequests {
    const { owner = processName(), data, ttlMs = DEFAULT_LEASE_MS, delayMs, limit, signal } = options
    const transport = this.#transport
    const path = { name }
    const { attemptTimeoutMs } = leaseTiming(ttlMs)
    const request = { request_id: uniqueId(), owner, data, ttl_ms: ttlMs, delay_ms: delayMs, limit }
    const unkeyed = { resend: 'as-is', isUrgent: true } as const
    return {
      time: transport.runtime,
      ttlMs,
      acquire(remainingMs) {
        const waitMs = Math.min(remainingMs, LONG_POLL_MS_MAX)
        const body = { ...request, wait_ms: Math.min(remainingMs, WAIT_MS_MAX) }
        // A waiting request with a key would outlive its connection, and win the lock for a client that is gone.
        const policy = waitMs === 0 ? {} : { ...unkeyed, waitMs, retryTimeoutMs: 0, signal }
        return transport.call('put', '/v1/locks/{name}', { path, body }, policy)
      },
      renew: (token) =>
        transport.call(
          'post',
          '/v1/locks/{name}/renew',
          { path, body: { token } },
          { ...unkeyed, attemptTimeoutMs },
        ),
      release: (token) =>
        transport.call(
          'delete',
          '/v1/locks/{name}',
          { path, query: { token } },
          { attemptTimeoutMs, retryTimeoutMs: Math.min(ttlMs / 2, RELEASE_MS_MAX) },
        ),
    }
  }
}

/** Rejects as soon as `signal` aborts. If the lock is granted after that, releases it. */
function unlessAborted(
  granted: Promise<LockGrant>,
  requests: LockRequests,
  signal?: AbortSignal,
): Promise<LockGrant> {
  return new Promise((resolve, reject) => {
    const unsubscribe = onAbort([signal], reject)
    granted
      .then((grant) => (signal?.aborted ? requests.release(grant.token) : resolve(grant)))
      .catch(reject)
      .finally(unsubscribe)
  })
}

async function runAndRelease<Result>(lock: AcquiredLock, work: LockedWork<Result>): Promise<Result> {
  try {
    return await work(lock)
  } finally {
    await lock.release()
  }
}
