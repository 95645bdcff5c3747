import { createRequire } from 'node:module'
import type { Redis } from 'ioredis'
import { type LockOptions, MultiSemaphore, Mutex, RedlockMutex, Semaphore } from 'redis-semaphore'
import type { Clients } from './deployments.ts'

/** An acquired lock. */
export interface Lease {
  /** Restarts the lease. Rejects if the lock was lost. */
  extend(): Promise<unknown>
  release(): Promise<unknown>
}

/** A lock library, with retries and automatic renewal turned off. */
export interface LockLibrary {
  /** How many clients can hold one lock at a time. */
  readonly holdersMax: number
  /** Resolves to null if the lock is held. */
  tryAcquire(clients: Clients, key: string, ttlMs: number): Promise<Lease | null>
}

/** The part of redlock that the tests use. Neither version exports its types. */
type Redlock<Release extends string> = new (
  clients: Redis[],
  options: { retryCount: number },
) => { acquire(keys: string[], ttlMs: number): Promise<RedlockLease<Release>> }

type RedlockLease<Release extends string> = Record<Release, () => Promise<unknown>> & {
  extend(ttlMs: number): Promise<RedlockLease<Release>>
}

const require = createRequire(import.meta.url)

/** The lock libraries by name. */
export const LOCKS: Record<string, LockLibrary> = {
  'redlock 5': redlock(require('redlock').default, 'release'),
  'redlock 4': redlock(require('redlock4'), 'unlock'),
  'redis-semaphore Mutex': semaphore(1, (redis, key, options) => new Mutex(redis, key, options)),
  'redis-semaphore RedlockMutex': semaphore(
    1,
    (redis, key, options) => new RedlockMutex([redis], key, options),
  ),
  'redis-semaphore Semaphore': semaphore(2, (redis, key, options) => new Semaphore(redis, key, 2, options)),
  'redis-semaphore MultiSemaphore': semaphore(
    2,
    (redis, key, options) => new MultiSemaphore(redis, key, 7, 3, options),
  ),
}

function redlock<Release extends string>(Library: Redlock<Release>, release: Release): LockLibrary {
  return {
    holdersMax: 1,
    async tryAcquire({ ioredis }, key, ttlMs) {
      // redlock reports a held lock and a failed command with the same error.
      let lock = await new Library([ioredis], { retryCount: 0 }).acquire([key], ttlMs).catch(() => null)
      if (lock === null) return null
      return {
        async extend() {
          lock = await lock!.extend(ttlMs)
        },
        release: () => lock![release](),
      }
    },
  }
}

function semaphore(
  holdersMax: number,
  create: (redis: Redis, key: string, options: LockOptions) => Mutex | RedlockMutex,
): LockLibrary {
  return {
    holdersMax,
    async tryAcquire({ ioredis }, key, ttlMs) {
      const options = { lockTimeout: ttlMs, acquireAttemptsLimit: 1, retryInterval: 0, refreshInterval: 0 }
      const lock = create(ioredis, key, options)
      if (!(await lock.tryAcquire())) return null
      return {
        async extend() {
          // Adopting a lock runs the same script as automatic renewal.
          const adopted = { ...options, identifier: lock.identifier, acquiredExternally: true } as const
          await create(ioredis, key, adopted).acquire()
        },
        release: () => lock.release(),
      }
    },
  }
}
