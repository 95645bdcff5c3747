import { LockLostError, LockTimeoutError } from '../errors.ts'
import type { Lock } from '../generated/models.ts'
import { backoffMs, onAbort, sleep } from '../time.ts'
import { logError } from '../transport/node-runtime.ts'
import { rejectUnknownOptions } from '../transport/options.ts'
import { isPermanent, type ListFilter, type Transport } from '../transport/transport.ts'
import { type AcquiredLock, type AcquireOptions, LockClaim } from './lock-claim.ts'

interface ElectionOptions extends Omit<AcquireOptions, 'waitMs'> {
  /** Receives the errors after which the election continues. Default: log them to stderr. */
  readonly onError?: ((error: unknown) => void) | undefined
}

type LockedWork<Result> = (lock: Omit<AcquiredLock, 'release'>) => Result | Promise<Result>

/** How long a closing client waits for a leader's callback to end, and for the release of its lock. */
const RESIGN_MS_MAX = 3_000
const LOCK_OPTIONS = ['owner', 'data', 'ttlMs', 'delayMs', 'limit', 'signal'] as const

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
    rejectUnknownOptions(options, [...LOCK_OPTIONS, 'waitMs'])
    const claim = new LockClaim(this.#transport, name, options)
    const lock = claim.hold(await claim.wait())
    return { ...lock, [Symbol.asyncDispose]: lock.release }
  }

  /** Acquires a lock without waiting, and renews it until you release it. Returns null if the lock is held. */
  async tryAcquire(
    name: string,
    options: Omit<AcquireOptions, 'waitMs'> = {},
  ): Promise<(AcquiredLock & AsyncDisposable) | null> {
    rejectUnknownOptions(options, LOCK_OPTIONS)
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
    rejectUnknownOptions(options, [...LOCK_OPTIONS, 'onError'])
    const { runtime, stoppers } = this.#transport
    const stopping = new AbortController()
    const ended = new AbortController()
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
  get(name: string, ...extra: []): Promise<Lock> {
    return this.#transport.request('get /v1/locks/{name}', { path: { name }, extra })
  }

  /** Yields the locks that are held. */
  list(filter: ListFilter<'/v1/locks'> = {}): AsyncGenerator<Lock> {
    return this.#transport.list('/v1/locks', 'locks', { query: filter })
  }
}

async function runAndRelease<Result>(lock: AcquiredLock, work: LockedWork<Result>): Promise<Result> {
  try {
    return await work(lock)
  } finally {
    await lock.release()
  }
}
