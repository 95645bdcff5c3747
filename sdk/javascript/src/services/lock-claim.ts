import { ConflictError, LockLostError, LockTimeoutError, MillraceError } from '../errors.ts'
import type { HeldLock } from '../generated/paths.ts'
import { DEFAULT_LEASE_MS, Lease, leaseTiming } from '../lease.ts'
import { onAbort, sleep } from '../time.ts'
import { FOREIGN_TYPE } from '../transport/encoding.ts'
import { processName, uniqueId } from '../transport/node-runtime.ts'
import { wholeMs } from '../transport/spelling.ts'
import { isPermanent, LONG_POLL_MS_MAX, type Transport } from '../transport/transport.ts'

/** The options for acquiring a distributed lock. */
export interface AcquireOptions {
  /** The name of the holder, which other clients can read. Default: the host name, process ID and a random suffix. */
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

/** A granted lock. It is valid for at least one TTL from `leaseStartMs`, on the client's monotonic clock. */
interface LockGrant extends HeldLock {
  readonly leaseStartMs: number
}

const ACQUIRE_RETRY_MS = 500
/** How long a release is retried: long enough for a failover. After that, the lock is left to expire. */
const RELEASE_MS_MAX = 5_000
/** Longer than one poll, so that the broker keeps the waiter's position for the next poll. */
const WAIT_MS_MAX = 60_000
const GRANT = { requiredField: 'token' } as const
const UNKEYED = { ...GRANT, resend: 'as-is', isUrgent: true } as const

/** One acquisition of a distributed lock: the wait, the renewals and the release. */
export class LockClaim {
  readonly #transport: Transport
  readonly #path: { readonly name: string }
  readonly #options: AcquireOptions
  readonly #ttlMs: number
  readonly #requestId = uniqueId()

  constructor(transport: Transport, name: string, options: AcquireOptions) {
    this.#transport = transport
    this.#path = { name }
    this.#options = options
    this.#ttlMs = wholeMs('ttl_ms', options.ttlMs ?? DEFAULT_LEASE_MS)
  }

  /**
   * Waits for the lock. Rejects as soon as the signal aborts, and releases a lock that is granted after that.
   * @throws LockTimeoutError if the lock is still held after `waitMs`
   */
  wait(): Promise<LockGrant> {
    const { signal } = this.#options
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted()
      const unsubscribe = onAbort([signal], reject)
      this.#poll()
        .then((grant) => (signal?.aborted ? this.#release(grant.token) : resolve(grant)))
        .catch(reject)
        .finally(unsubscribe)
    })
  }

  /** Starts renewing the granted lock. The lock counts as lost when the client closes. */
  hold({ name, token, leaseStartMs: startMs }: LockGrant): AcquiredLock {
    const { runtime: time, closed } = this.#transport
    const lost = new AbortController()
    const onLost = (cause: string): void => {
      lease.close()
      lost.abort(new LockLostError(`lost lock ${name}: ${cause}`))
    }
    const renew = () =>
      this.#renew(token).then(
        () => true,
        (error) => (error instanceof ConflictError ? false : Promise.reject(error)),
      )
    const lease = new Lease({ time, durationMs: this.#ttlMs, startMs, renew, onLost })
    const unsubscribe = onAbort([closed], () => onLost('the client was closed'))
    const release = async (): Promise<void> => {
      unsubscribe()
      lease.checkExpiry()
      lease.close()
      await this.#release(token).catch((error) => {
        if (error?.type === 'lock-lost') onLost('it had expired or was released by another client')
      })
      lost.signal.throwIfAborted()
    }
    let released: Promise<void> | undefined
    return { name, token, signal: lost.signal, release: () => (released ??= release()) }
  }

  /** Requests the lock until it is granted. Once a broker has responded, continues through outages. */
  async #poll(): Promise<LockGrant> {
    const { runtime: time, closed } = this.#transport
    const { waitMs = Number.POSITIVE_INFINITY, signal } = this.#options
    const deadlineMs = time.monotonicMs() + waitMs
    for (let hasReachedBroker = false; ; ) {
      const sentMs = time.monotonicMs()
      try {
        const grant = await this.#acquire(hasReachedBroker ? Math.ceil(Math.max(0, deadlineMs - sentMs)) : 0)
        const receivedMs = time.monotonicMs()
        if (receivedMs - sentMs < leaseTiming(this.#ttlMs).renewAfterMs)
          return { ...grant, leaseStartMs: sentMs }
        // After a long wait the start of the lease is unknown, so renew it to get a known start.
        return { ...(await this.#renew(grant.token)), leaseStartMs: receivedMs }
      } catch (error) {
        const { status, type, problem }: Partial<MillraceError> = error instanceof MillraceError ? error : {}
        const isLate = time.monotonicMs() >= deadlineMs
        if (isLate && type === 'lock-held')
          throw new LockTimeoutError(`lock ${this.#path.name} was still held after ${waitMs} ms`, { problem })
        hasReachedBroker ||= status !== undefined && (type !== FOREIGN_TYPE || status > 501)
        const canRetry = hasReachedBroker && (status === 409 || !isPermanent(error))
        if (isLate || !canRetry) throw error
        if (type !== 'lock-held') await sleep(time, Math.min(ACQUIRE_RETRY_MS, waitMs), signal, closed)
        signal?.throwIfAborted()
        closed.throwIfAborted()
      }
    }
  }

  /** Sends one long poll, which may wait for less than `remainingMs`. */
  #acquire(remainingMs: number): Promise<HeldLock> {
    const { owner = processName(), data, delayMs, limit, signal } = this.#options
    const lock = { owner, data, ttl_ms: this.#ttlMs, delay_ms: wholeMs('delay_ms', delayMs), limit }
    const body = { request_id: this.#requestId, ...lock, wait_ms: Math.min(remainingMs, WAIT_MS_MAX) }
    const waitMs = Math.min(remainingMs, LONG_POLL_MS_MAX)
    // A waiting request with a key would outlive its connection, and win the lock for a client that is gone.
    const policy = waitMs === 0 ? GRANT : { ...UNKEYED, waitMs, retryTimeoutMs: 0, signal }
    return this.#transport.call('put', '/v1/locks/{name}', { path: this.#path, body }, policy)
  }

  #renew(token: number): Promise<HeldLock> {
    const input = { path: this.#path, body: { token } }
    const { attemptTimeoutMs } = leaseTiming(this.#ttlMs)
    return this.#transport.call('post', '/v1/locks/{name}/renew', input, { ...UNKEYED, attemptTimeoutMs })
  }

  #release(token: number): Promise<unknown> {
    const { attemptTimeoutMs } = leaseTiming(this.#ttlMs)
    const policy = { attemptTimeoutMs, retryTimeoutMs: Math.min(this.#ttlMs / 2, RELEASE_MS_MAX) }
    return this.#transport.call('delete', '/v1/locks/{name}', { path: this.#path, query: { token } }, policy)
  }
}
