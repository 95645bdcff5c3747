import type { HeldLock, Paths } from './generated/paths.ts'
import type { HttpClient } from './http-client.ts'
import { HttpProblemError } from './http-problem-error.ts'

/** The clock and timers that `withLock` uses. Replace them in tests. */
export interface ClientTime {
  /** Returns the time of a monotonic clock, in milliseconds. */
  monotonicMs(): number
  setTimer(delayMs: number, callback: () => void): { cancel(): void }
}

/**
 * Options for `withLock`. Without `wait_ms`, it waits for the lock indefinitely. See docs/guides/locks.md.
 */
export type LockOptions = Paths['/v1/locks/{name}']['put']['requestBody']['content']['application/json'] & {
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

const DEFAULT_TTL_MS = 30_000
/** The maximum wait in one lock request. Node aborts a request after 5 minutes without a response. */
const WAIT_MS_MAX = 240_000
const ACQUIRE_RETRY_MS = 500
/**
 * The fraction of a lock's TTL after which it is renewed. Failed renewals are retried after `RETRY_FRACTION`,
 * and the lock counts as lost after `LOST_FRACTION`.
 */
const RENEW_FRACTION = 1 / 3
const RETRY_FRACTION = 1 / 10
const LOST_FRACTION = 3 / 4

const SYSTEM_TIME: ClientTime = {
  monotonicMs: () => performance.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, Math.max(0, Math.ceil(delayMs)))
    return { cancel: () => clearTimeout(timer) }
  },
}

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
  const { token, leaseStartMs } = await acquireLock(client, name, options)
  const renewer = new LockRenewer(client, name, token, options)
  renewer.scheduleRenewal(leaseStartMs)
  try {
    return await work({ token, lost: renewer.lost })
  } finally {
    renewer.close()
    // If the release fails, the lock expires after its TTL.
    await client.DELETE('/v1/locks/{name}', { params: { path: { name }, query: { token } } }).catch(() => {})
  }
}

/**
 * An acquired lock. It is valid for at least one TTL from `leaseStartMs`, on the client's monotonic clock.
 */
interface AcquiredLock extends HeldLock {
  readonly leaseStartMs: number
}

/**
 * Waits for a distributed lock and acquires it. The caller must renew and release it.
 * @throws HttpProblemError if the lock cannot be acquired
 */
export async function acquireLock(
  client: HttpClient,
  name: string,
  { signal, time = SYSTEM_TIME, wait_ms: waitMs = Number.POSITIVE_INFINITY, ...request }: LockOptions,
): Promise<AcquiredLock> {
  const params = { path: { name } }
  const deadlineMs = time.monotonicMs() + waitMs
  for (let hasReachedBroker = false; ; ) {
    const sentMs = time.monotonicMs()
    const body = { ...request, wait_ms: Math.ceil(Math.min(Math.max(0, deadlineMs - sentMs), WAIT_MS_MAX)) }
    try {
      const { data } = await client.PUT('/v1/locks/{name}', { params, body, signal: signal ?? null })
      const receivedMs = time.monotonicMs()
      // After a long wait the start of the lease is unknown, so renew it to get a known start.
      if (receivedMs - sentMs < (request.ttl_ms ?? DEFAULT_TTL_MS) * RETRY_FRACTION)
        return { ...data, leaseStartMs: sentMs }
      const { token } = data
      const renewed = await client.POST('/v1/locks/{name}/renew', { params, body: { token } })
      return { ...renewed.data, leaseStartMs: receivedMs }
    } catch (error) {
      const isHttpError = error instanceof HttpProblemError
      hasReachedBroker ||= isHttpError
      const isFinal = isHttpError ? error.status !== 503 && error.status !== 409 : !hasReachedBroker
      if (isFinal || signal?.aborted === true || time.monotonicMs() >= deadlineMs) throw error
    }
    await new Promise<void>((resolve) => time.setTimer(Math.min(ACQUIRE_RETRY_MS, waitMs), resolve))
  }
}

/**
 * Renews a lock periodically, and aborts `lost` if the lock is lost. The lease is measured from when the last
 * successful request was sent.
 */
class LockRenewer {
  readonly #client: HttpClient
  readonly #name: string
  readonly #token: number
  readonly #ttlMs: number
  readonly #time: ClientTime
  readonly #lost = new AbortController()
  #timers: readonly { cancel(): void }[] = []
  #isClosed = false

  constructor(client: HttpClient, name: string, token: number, options: LockOptions) {
    this.#client = client
    this.#name = name
    this.#token = token
    this.#ttlMs = options.ttl_ms ?? DEFAULT_TTL_MS
    this.#time = options.time ?? SYSTEM_TIME
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  scheduleRenewal(leaseStartMs: number): void {
    this.#cancelTimers()
    const delayUntil = (fraction: number) => leaseStartMs + this.#ttlMs * fraction - this.#time.monotonicMs()
    this.#timers = [
      this.#time.setTimer(delayUntil(LOST_FRACTION), () => this.#markLost()),
      this.#time.setTimer(delayUntil(RENEW_FRACTION), () => void this.#renew()),
    ]
  }

  async #renew(): Promise<void> {
    const leaseStartMs = this.#time.monotonicMs()
    const controller = new AbortController()
    // Time out early, because another broker may have taken over from an unresponsive one.
    const timeout = this.#time.setTimer(this.#ttlMs * RETRY_FRACTION, () => controller.abort())
    const params = { path: { name: this.#name } }
    const body = { token: this.#token }
    try {
      await this.#client.POST('/v1/locks/{name}/renew', { params, body, signal: controller.signal })
      if (!this.#isClosed) this.scheduleRenewal(leaseStartMs)
    } catch (error) {
      if (this.#isClosed) return
      if (error instanceof HttpProblemError && error.status === 409) this.#markLost()
      else
        this.#timers = [
          ...this.#timers,
          this.#time.setTimer(this.#ttlMs * RETRY_FRACTION, () => void this.#renew()),
        ]
    } finally {
      timeout.cancel()
    }
  }

  #markLost(): void {
    this.close()
    this.#lost.abort()
  }

  #cancelTimers(): void {
    for (const timer of this.#timers) timer.cancel()
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTimers()
  }
}
