import type { HeldLock, Paths } from './generated/paths.ts'
import type { HttpClient } from './http-client.ts'
import { HttpProblemError } from './http-problem-error.ts'

/** The clock and timers that `withLock` uses. Replace them in tests. */
export interface ClientTime {
  /** Returns the time of a monotonic clock, in milliseconds. */
  monotonicMs(): number
  setTimer(delayMs: number, callback: () => void): { cancel(): void }
}

/** Options for `withLock`. Without `wait_ms`, it waits for the lock indefinitely. See docs/guides/locks.md. */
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

const TTL_MS = 30_000
/** Node gives up a request after 5 minutes without an answer. */
const WAIT_MS_MAX = 240_000
const AGAIN_MS = 500
/** The parts of a lock's time after which it is renewed, after which another try is made, and after which it counts as lost. */
const RENEW_SHARE = 1 / 3
const RETRY_SHARE = 1 / 10
const LOST_SHARE = 3 / 4

const MACHINE_TIME: ClientTime = {
  monotonicMs: () => performance.now(),
  setTimer(delayMs, callback) {
    const timer = setTimeout(callback, Math.max(0, Math.ceil(delayMs)))
    return { cancel: () => clearTimeout(timer) }
  },
}

/**
 * Waits for a distributed lock, renews it while `work` runs, and then releases it. Rejects with the error that
 * `work` throws, or with an `HttpProblemError` if the lock cannot be acquired.
 */
export async function withLock<Result>(
  client: HttpClient,
  name: string,
  options: LockOptions,
  work: (lock: LockHandle) => Promise<Result>,
): Promise<Result> {
  const { token, sinceMs } = await acquireLock(client, name, options)
  const keeper = new LockKeeper(client, name, token, options)
  keeper.renewed(sinceMs)
  try {
    return await work({ token, lost: keeper.lost })
  } finally {
    keeper.close()
    // Where nobody hears it, the lock is free when its time is over.
    await client.DELETE('/v1/locks/{name}', { params: { path: { name }, query: { token } } }).catch(() => {})
  }
}

/** A lock as it was given. `sinceMs`: the time from which on it is held for its whole time, at least. */
interface AcquiredLock extends HeldLock {
  readonly sinceMs: number
}

/** Waits for a lock. Rejects as `withLock` does. */
export async function acquireLock(
  client: HttpClient,
  name: string,
  { signal, time = MACHINE_TIME, wait_ms: waitMs = Number.POSITIVE_INFINITY, ...ask }: LockOptions,
): Promise<AcquiredLock> {
  const params = { path: { name } }
  const endMs = time.monotonicMs() + waitMs
  for (let hasHeard = false; ; ) {
    const askedMs = time.monotonicMs()
    const body = { ...ask, wait_ms: Math.ceil(Math.min(Math.max(0, endMs - askedMs), WAIT_MS_MAX)) }
    try {
      const { data } = await client.PUT('/v1/locks/{name}', { params, body, signal: signal ?? null })
      const heardMs = time.monotonicMs()
      // Where it has waited, nobody knows for how long it has the lock already.
      if (heardMs - askedMs < (ask.ttl_ms ?? TTL_MS) * RETRY_SHARE) return { ...data, sinceMs: askedMs }
      const { token } = data
      const renewed = await client.POST('/v1/locks/{name}/renew', { params, body: { token } })
      return { ...renewed.data, sinceMs: heardMs }
    } catch (error) {
      const isAnswer = error instanceof HttpProblemError
      hasHeard ||= isAnswer
      const isFinal = isAnswer ? error.status !== 503 && error.status !== 409 : !hasHeard
      if (isFinal || signal?.aborted === true || time.monotonicMs() >= endMs) throw error
    }
    await new Promise<void>((resolve) => time.setTimer(Math.min(AGAIN_MS, waitMs), resolve))
  }
}

/** Renews a lock, and tells when it is lost. Counts from when the last request was sent that was answered well. */
class LockKeeper {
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
    this.#ttlMs = options.ttl_ms ?? TTL_MS
    this.#time = options.time ?? MACHINE_TIME
  }

  get lost(): AbortSignal {
    return this.#lost.signal
  }

  renewed(sinceMs: number): void {
    this.#cancel()
    const after = (share: number) => sinceMs + this.#ttlMs * share - this.#time.monotonicMs()
    this.#timers = [
      this.#time.setTimer(after(LOST_SHARE), () => this.#lose()),
      this.#time.setTimer(after(RENEW_SHARE), () => void this.#renew()),
    ]
  }

  async #renew(): Promise<void> {
    const sinceMs = this.#time.monotonicMs()
    const given = new AbortController()
    // A broker that does not answer may have been followed by another.
    const again = this.#time.setTimer(this.#ttlMs * RETRY_SHARE, () => given.abort())
    const params = { path: { name: this.#name } }
    const body = { token: this.#token }
    try {
      await this.#client.POST('/v1/locks/{name}/renew', { params, body, signal: given.signal })
      if (!this.#isClosed) this.renewed(sinceMs)
    } catch (error) {
      if (this.#isClosed) return
      if (error instanceof HttpProblemError && error.status === 409) this.#lose()
      else
        this.#timers = [
          ...this.#timers,
          this.#time.setTimer(this.#ttlMs * RETRY_SHARE, () => void this.#renew()),
        ]
    } finally {
      again.cancel()
    }
  }

  #lose(): void {
    this.close()
    this.#lost.abort()
  }

  #cancel(): void {
    for (const timer of this.#timers) timer.cancel()
  }

  close(): void {
    this.#isClosed = true
    this.#cancel()
  }
}
