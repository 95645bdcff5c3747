import type { Environment } from '../../base/environment.ts'
import { PeriodicTask, sleep } from '../../base/timing.ts'
import { isStoreError, StoreError, type StoreLock } from './object-store.ts'

/** The S3 object that backs a lease. Writes are conditional on the object's version (compare-and-swap). */
interface LeaseObject {
  /** The repository URL, for use in messages. */
  readonly url: string
  /**
   * Returns the current holder, the object's version, and the time of its last write on the store's clock.
   * @throws StoreError `missing`
   */
  read(): Promise<{
    readonly holder: string
    readonly version: string
    readonly modifiedMs?: number | undefined
  }>
  /**
   * Writes the object if its version equals `version`, or creates it if `version` is null.
   * @throws StoreError `exists` or `missing` if the condition fails
   */
  write(text: string, version: string | null): Promise<unknown>
  /** Deletes the object if its version equals `version`. */
  delete(version: string): Promise<void>
}

const RENEW_INTERVAL_MS = 5_000
/** How long the holder may rely on the lease, measured from the start of the last successful renewal. */
const LEASE_VALIDITY_MS = 20_000
/** Another process may take over a lease that has not been renewed for this long. */
const TAKEOVER_AFTER_MS = 40_000
const POLL_INTERVAL_MS = 1_000

/**
 * A lock backed by an S3 object that the holder rewrites periodically. Waiting processes time the renewals
 * with their own monotonic clocks, so hosts need no clock synchronization. The holder recognizes the object by its
 * content, and reads it before each write, because a write that seemed to fail may have changed its version.
 *
 * Two processes can write concurrently only if a request is delayed by more than `TAKEOVER_AFTER_MS` minus
 * `LEASE_VALIDITY_MS`. Backups tolerate this, because only one process can commit a given sequence number.
 */
export class S3Lease implements StoreLock {
  readonly #object: LeaseObject
  readonly #environment: Environment
  readonly #holder: string
  #renewedAtMs: number
  #renewalCount = 0
  readonly #renewalTask: PeriodicTask
  #renewal: Promise<void> = Promise.resolve()
  #isReleased = false

  private constructor(
    object: LeaseObject,
    environment: Environment,
    acquired: { readonly holder: string; readonly sinceMs: number },
  ) {
    this.#object = object
    this.#environment = environment
    this.#holder = acquired.holder
    this.#renewedAtMs = acquired.sinceMs
    this.#renewalTask = new PeriodicTask(environment, RENEW_INTERVAL_MS, () => {
      this.#renewal = this.#renew()
      return this.#renewal
    }).start()
  }

  /** Acquires the lease, waiting up to `timeoutMs`. See `ObjectStore.lock`. */
  static async acquire(
    object: LeaseObject,
    environment: Environment,
    name: string,
    timeoutMs: number,
    onWait: (message: string) => void,
  ): Promise<S3Lease> {
    const deadlineMs = environment.monotonicMs() + timeoutMs
    const holder = `${name} (lease ${environment.randomBytes(8).toString('hex')})`
    /** The most recently observed version of the lock object, when that was first seen, and whether it is a new one. */
    let seen = { version: '', sinceMs: 0, isChanged: false }
    for (;;) {
      const current = await object.read().catch(nullOnConflict)
      const sinceMs = environment.monotonicMs()
      if (current !== null && seen.version !== current.version)
        seen = { version: current.version, sinceMs, isChanged: seen.version !== '' }
      if (current === null || current.holder === holder || sinceMs - seen.sinceMs >= TAKEOVER_AFTER_MS) {
        if ((await object.write(holder, current?.version ?? null).catch(nullOnConflict)) !== null)
          return new S3Lease(object, environment, { holder, sinceMs })
      }
      // A lock that looks abandoned is watched beyond the timeout. Otherwise short timeouts would never end it.
      const ageMs = environment.wallMs() - (current?.modifiedMs ?? Number.POSITIVE_INFINITY)
      const looksAbandoned = !seen.isChanged && ageMs >= TAKEOVER_AFTER_MS
      const message = `${object.url}: in use by ${current?.holder ?? 'another process'}`
      if (environment.monotonicMs() >= deadlineMs && !looksAbandoned) throw new StoreError('locked', message)
      onWait(message)
      await sleep(environment, POLL_INTERVAL_MS)
    }
  }

  get isHeld(): boolean {
    return !this.#isReleased && this.#isUnexpired
  }

  get #isUnexpired(): boolean {
    return this.#environment.monotonicMs() - this.#renewedAtMs < LEASE_VALIDITY_MS
  }

  /** Resolves to the object's version, or to null if another process has deleted it or taken it over. */
  async #ownVersion(): Promise<string | null> {
    const current = await this.#object.read().catch(nullOnConflict)
    return current?.holder.startsWith(this.#holder) ? current.version : null
  }

  async #renew(): Promise<void> {
    const sinceMs = this.#environment.monotonicMs()
    this.#renewalCount++
    try {
      // The content must change with each renewal, because the version (ETag) may be a hash of the content.
      const text = `${this.#holder}, renewed ${this.#renewalCount} times`
      const version = await this.#ownVersion()
      if (version !== null) await this.#object.write(text, version)
      this.#renewedAtMs = version === null ? Number.NEGATIVE_INFINITY : sinceMs
    } catch {
      // The renewal is retried while the lease is still valid.
    }
    if (!this.isHeld) this.#renewalTask.close()
  }

  async release(): Promise<void> {
    this.#renewalTask.close()
    const wasHeld = this.isHeld
    this.#isReleased = true
    if (!wasHeld) return
    // A pending renewal changes the version.
    await this.#renewal
    const version = await this.#ownVersion().catch(() => null)
    // An expired lease may belong to another process by now. If the deletion fails, the lease expires by
    // itself.
    if (version !== null && this.#isUnexpired) await this.#object.delete(version).catch(() => {})
  }
}

/** A `catch` handler that returns null if another process has created, changed or deleted the lock object. */
function nullOnConflict(error: unknown): null {
  if (isStoreError(error, 'exists', 'missing', 'locked')) return null
  throw error
}
