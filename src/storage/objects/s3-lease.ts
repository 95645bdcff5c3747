import type { Environment } from '../../base/environment.ts'
import { PeriodicTask, sleep } from '../../base/timing.ts'
import { isStoreError, listObjects, type ObjectStore, StoreError, type StoreLock } from './object-store.ts'

/** The S3 object that backs a lease. Writes are conditional on the object's version (compare-and-swap). */
interface LeaseObject {
  /** The repository, which also has the renewals. */
  readonly store: Pick<ObjectStore, 'url' | 'put' | 'scan' | 'delete'>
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

const RENEWALS_PREFIX = 'locks/'
const CONCURRENT_DELETIONS = 8
const RENEW_INTERVAL_MS = 5_000
/** How long the holder may rely on the lease, measured from the start of the last successful renewal. */
const LEASE_VALIDITY_MS = 20_000
/** Another process may take over a lease that has not been renewed for this long. */
const TAKEOVER_AFTER_MS = 40_000
const POLL_INTERVAL_MS = 1_000
/** For each store, the holder whose expired lease this process has given up. It need not wait for that one. */
const expiredHolders = new WeakMap<LeaseObject['store'], string>()

/**
 * A lock backed by an S3 object, which names its holder. Each renewal is a new object that replaces the previous one,
 * because a bucket with versioning limits the versions of one key. Waiting processes time the renewals with their own
 * monotonic clocks, so hosts need no clock synchronization. The holder recognizes the object by its content.
 *
 * Two processes can write concurrently only if a request is delayed by more than `TAKEOVER_AFTER_MS` minus
 * `LEASE_VALIDITY_MS`. Backups tolerate this, because only one process can commit a given sequence number.
 */
export class S3Lease implements StoreLock {
  readonly #object: LeaseObject
  readonly #environment: Environment
  readonly #holder: string
  #renewedAtMs: number
  /** The keys of this holder's last renewal, and of those that earlier holders have left. */
  readonly #renewalKeys: string[]
  readonly #renewalTask: PeriodicTask
  #renewal: Promise<void> = Promise.resolve()
  #isReleased = false

  private constructor(
    object: LeaseObject,
    environment: Environment,
    acquired: { readonly holder: string; readonly sinceMs: number; readonly renewalKeys: string[] },
  ) {
    this.#object = object
    this.#environment = environment
    this.#holder = acquired.holder
    this.#renewalKeys = acquired.renewalKeys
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
    /** The most recently observed state of the lock and its renewals, when that was first seen, and whether it is a new one. */
    let seen = { state: '', sinceMs: 0, isChanged: false }
    for (;;) {
      const isExpired = environment.monotonicMs() - seen.sinceMs >= TAKEOVER_AFTER_MS
      const renewalKeys = (await listObjects(object.store, RENEWALS_PREFIX)).map(({ key }) => key)
      const current = await object.read().catch(nullOnConflict)
      const sinceMs = environment.monotonicMs()
      const state = [current?.version, ...renewalKeys].join()
      const isUnchanged = state === seen.state
      if (current !== null && !isUnchanged) seen = { state, sinceMs, isChanged: seen.state !== '' }
      const isOwn = [holder, expiredHolders.get(object.store)].includes(current?.holder ?? '')
      if (current === null || isOwn || (isUnchanged && isExpired)) {
        if ((await object.write(holder, current?.version ?? null).catch(nullOnConflict)) !== null)
          return new S3Lease(object, environment, { holder, sinceMs, renewalKeys })
      }
      // A lock that looks abandoned is watched beyond the timeout. Otherwise short timeouts would never end it.
      const ageMs = environment.wallMs() - (current?.modifiedMs ?? Number.POSITIVE_INFINITY)
      const looksAbandoned = !seen.isChanged && ageMs >= TAKEOVER_AFTER_MS
      const message = `${object.store.url}: in use by ${current?.holder ?? 'another process'}`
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

  async confirm(): Promise<boolean> {
    if ((await this.#ownVersion()) === null) this.#renewedAtMs = Number.NEGATIVE_INFINITY
    return this.isHeld
  }

  /** Resolves to the object's version, or to null if another process has deleted it or taken it over. */
  async #ownVersion(): Promise<string | null> {
    const current = await this.#object.read().catch(nullOnConflict)
    return current?.holder === this.#holder ? current.version : null
  }

  async #renew(): Promise<void> {
    const sinceMs = this.#environment.monotonicMs()
    const key = RENEWALS_PREFIX + this.#environment.randomBytes(12).toString('hex')
    try {
      await this.#object.store.put(key, Buffer.from(this.#holder))
      // An expired lease stays expired: a waiting process may have decided to take it over.
      if (await this.confirm()) this.#renewedAtMs = sinceMs
      await this.#deleteRenewals()
    } catch {
      // The renewal is retried while the lease is still valid.
    }
    this.#renewalKeys.push(key)
    if (!this.isHeld) this.#renewalTask.close()
  }

  /** The next holder deletes the renewals for which this fails. */
  async #deleteRenewals(): Promise<void> {
    const keys = this.#renewalKeys.splice(0, CONCURRENT_DELETIONS)
    await Promise.allSettled(keys.map((key) => this.#object.store.delete(key)))
  }

  async release(): Promise<void> {
    this.#renewalTask.close()
    const wasHeld = this.isHeld
    this.#isReleased = true
    if (!this.#isUnexpired) expiredHolders.set(this.#object.store, this.#holder)
    if (!wasHeld) return
    await this.#renewal
    await this.#deleteRenewals()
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
