import type { Environment } from '../../base/environment.ts'
import { withTimeout } from '../../base/timing.ts'
import { createDataKey, listWrappedKeys, unwrapDataKey } from '../../storage/objects/data-encryption-key.ts'
import { EncryptedStore } from '../../storage/objects/encrypted-store.ts'
import {
  isStoreError,
  nullIfObjectMissing,
  type ObjectStore,
  type StoredObject,
  StoreError,
} from '../../storage/objects/object-store.ts'
import { LINEAGE_MAX } from '../metadata/cluster-lineage.ts'

/** The object that makes a bucket or directory an archive. It holds a random ID. */
export const IDENTITY_KEY = 'archive-id'
/** The object in a cluster's folder that names the cluster which has taken over its objects. */
export const ADOPTER_NAME = 'adopted-by'

const ID_BYTES = 16
const SHORT_TEXT = /^[\w-]{1,64}$/
const TIMEOUTS_MS = { put: 120_000, get: 30_000, list: 30_000, delete: 30_000 } as const
const TIMED_OUT = Symbol('timed out')

type Operation = keyof typeof TIMEOUTS_MS

/** The requests of one type that a broker has sent to its archive. */
interface RequestCounts {
  count: number
  /** Excludes the responses that an object does not exist, or already exists. */
  failures: number
  bytes: number
}

/**
 * The bucket or directory of an archive, with timeouts, request counts and optional encryption. `identify` must
 * succeed before any other method is called. Every method throws StoreError on failure.
 *
 * Each write and deletion first reads who owns the key, and is `rejected` unless that is this cluster. The result is never
 * cached, because nothing notifies a cluster of its adoption.
 */
export class ArchiveStore {
  readonly url: string
  readonly requests: Readonly<Record<Operation, RequestCounts>>
  readonly environment: Environment
  readonly #plain: MeteredStore
  readonly #key: Buffer | null
  readonly #clusterId: () => string | null
  #store: ObjectStore
  #dataKey: Buffer | null = null
  #isIdentified = false

  /**
   * @param key The operator's encryption key, or null for an archive that is not encrypted.
   * @param clusterId Returns the cluster that writes. Without it, the store owns no object.
   */
  constructor(
    store: ObjectStore,
    key: Buffer | null,
    environment: Environment,
    clusterId = (): string | null => null,
  ) {
    this.#clusterId = clusterId
    this.url = store.url
    this.#plain = new MeteredStore(store, environment)
    this.#store = this.#plain
    this.requests = this.#plain.requests
    this.#key = key
    this.environment = environment
  }

  /**
   * Resolves to the archive's ID, and rejects any other than `expectedId`. If that is null, it accepts any archive, and
   * by default creates one if there is none. An empty bucket or a failed mount thus never looks like an archive without records.
   */
  async identify(expectedId: string | null, mayCreate = expectedId === null): Promise<string> {
    try {
      const store = this.#isIdentified ? this.#store : await this.#unlock(mayCreate)
      const newId = () => this.environment.randomBytes(ID_BYTES).toString('hex')
      const id = mayCreate ? await claim(store, IDENTITY_KEY, newId()) : await readText(store, IDENTITY_KEY)
      if (id === null) throw this.#otherArchiveError(`it has no object ${IDENTITY_KEY}`)
      if (expectedId !== null && id !== expectedId)
        throw this.#otherArchiveError(`its ID is ${id} instead of ${expectedId}`)
      this.#store = store
      this.#isIdentified = true
      return id
    } catch (error) {
      this.#isIdentified = false
      throw error
    }
  }

  #otherArchiveError(reason: string): StoreError {
    const advice = 'check the URL of the archive, and that a directory is mounted'
    return new StoreError('rejected', `${this.url} is not the archive of this cluster: ${reason}; ${advice}`)
  }

  async #unlock(mayCreate: boolean): Promise<ObjectStore> {
    const store = this.#plain
    const key = this.#key
    const randomBytes = (count: number) => this.environment.randomBytes(count)
    if ((await listWrappedKeys(store)).length === 0) {
      if (key === null) return store
      if ((await store.get(IDENTITY_KEY, 0, 1).catch(nullIfObjectMissing)) === null) {
        if (!mayCreate) throw this.#otherArchiveError(`it has no object ${IDENTITY_KEY}`)
        await createDataKey(store, key, randomBytes)
      }
    }
    const names = await listWrappedKeys(store)
    if (key === null)
      throw new StoreError('rejected', `the archive ${this.url} is encrypted: specify its key file`)
    if (names.length === 0)
      throw new StoreError('rejected', `the archive ${this.url} is not encrypted: remove the key file option`)
    this.#dataKey = await unwrapDataKey(store, names, key, randomBytes).catch((error: unknown) => {
      // The operator's key may have been rotated since the broker started. That does not change the data key.
      if (this.#dataKey !== null && isStoreError(error, 'rejected')) return this.#dataKey
      throw error
    })
    return new EncryptedStore(store, this.#dataKey, randomBytes, this.environment)
  }

  /** Rejects a store without conditional writes, in which two leaders could replace records. See `ObjectStore.probe`. */
  probe(): Promise<void> {
    return this.#plain.probe()
  }

  /** Resolves to false if the key is in use. */
  async putIfAbsent(key: string, content: readonly Buffer[]): Promise<boolean> {
    await this.requireOwner(key)
    return putIfAbsent(this.#store, key, content)
  }

  versionOf(key: string): Promise<string> {
    return this.#store.versionOf(key)
  }

  /** Atomically replaces an object. Fails if it no longer has this version, so a late write undoes nothing. */
  async replace(key: string, content: readonly Buffer[], version: string): Promise<void> {
    await this.requireOwner(key)
    return this.#store.put(key, content, undefined, version)
  }

  get(...args: Parameters<ObjectStore['get']>): Promise<Buffer> {
    return this.#store.get(...args)
  }

  scan(prefix: string): AsyncIterable<readonly StoredObject[]> {
    return this.#store.scan(prefix)
  }

  async delete(key: string): Promise<void> {
    await this.requireOwner(key)
    return this.#store.delete(key)
  }

  /** Rejects unless this cluster may change `key`, which starts with the ID of the cluster that wrote it. */
  async requireOwner(key: string): Promise<void> {
    const writer = key.split('/', 1)[0]!
    const owner = await this.ownerOf(writer)
    if (owner === this.#clusterId()) return
    const advice =
      writer === this.#clusterId()
        ? `the cluster ${owner} has adopted the archive, so this one changes nothing there; move the clients to that cluster, or undo the adoption`
        : "erase the key there, or run 'millrace archive adopt' if that cluster is gone"
    throw new StoreError('rejected', `another cluster owns ${this.url}/${key}: ${advice}`)
  }

  /** Resolves to the only cluster that may change the objects under the ID `clusterId`. */
  async ownerOf(clusterId: string): Promise<string> {
    return (await this.adoptersOf(clusterId)).at(-1) ?? clusterId
  }

  /** Resolves to the clusters that have adopted the objects of `clusterId`, one after the other. */
  async adoptersOf(clusterId: string): Promise<string[]> {
    for (const adopters: string[] = []; adopters.length <= LINEAGE_MAX; ) {
      const adopter = await readText(this.#store, `${adopters.at(-1) ?? clusterId}/${ADOPTER_NAME}`)
      if (adopter === null) return adopters
      adopters.push(adopter)
    }
    throw new StoreError('corrupt', `the objects named ${ADOPTER_NAME} in ${this.url} form a loop`)
  }

  /** Transfers all objects that `owner` owns. Resolves to their new owner, which differs if another was first. */
  transferOwnership(owner: string, adopter: string): Promise<string> {
    return claim(this.#store, `${owner}/${ADOPTER_NAME}`, adopter)
  }

  /** Cancels all requests, and rejects later ones. */
  close(): void {
    this.#plain.close()
  }
}

async function putIfAbsent(
  store: ObjectStore,
  key: string,
  content: Buffer | readonly Buffer[],
): Promise<boolean> {
  try {
    await store.put(key, content)
    return true
  } catch (error) {
    if (isStoreError(error, 'exists')) return false
    throw error
  }
}

async function readText(store: ObjectStore, key: string): Promise<string | null> {
  const text = (await store.get(key, 0, 65).catch(nullIfObjectMissing))?.toString() ?? null
  if (text === null || SHORT_TEXT.test(text)) return text
  throw new StoreError('corrupt', `${store.url}/${key} is corrupt: it does not hold an ID`)
}

/** Stores `text` unless the object exists. Resolves to the object's content. */
async function claim(store: ObjectStore, key: string, text: string): Promise<string> {
  const existing = await readText(store, key)
  if (existing !== null) return existing
  if (await putIfAbsent(store, key, Buffer.from(text))) return text
  const winner = await readText(store, key)
  if (winner === null) throw new StoreError('unavailable', `another process is writing ${store.url}/${key}`)
  return winner
}

/** Counts the requests to another store, and cancels those that take too long. */
class MeteredStore implements ObjectStore {
  readonly url: string
  readonly requests = {
    put: { count: 0, failures: 0, bytes: 0 },
    get: { count: 0, failures: 0, bytes: 0 },
    list: { count: 0, failures: 0, bytes: 0 },
    delete: { count: 0, failures: 0, bytes: 0 },
  }
  readonly lock: ObjectStore['lock']
  readonly probe = () => this.#request('put', '', (signal) => this.#store.probe(signal))
  readonly listUploads: ObjectStore['listUploads'] = (prefix) => this.#store.listUploads(prefix)
  readonly #store: ObjectStore
  readonly #environment: Environment
  readonly #running = new Set<AbortController>()
  #isClosed = false

  constructor(store: ObjectStore, environment: Environment) {
    this.url = store.url
    this.lock = (...args) => store.lock(...args)
    this.#store = store
    this.#environment = environment
  }

  versionOf(key: string): Promise<string> {
    return this.#request('get', key, (signal) => this.#store.versionOf(key, signal))
  }

  async put(...[key, content, , replacedVersion]: Parameters<ObjectStore['put']>): Promise<void> {
    await this.#request('put', key, (signal) => this.#store.put(key, content, signal, replacedVersion))
    for (const part of [content].flat()) if (Buffer.isBuffer(part)) this.requests.put.bytes += part.length
  }

  async get(...[key, position, byteLength, , spare]: Parameters<ObjectStore['get']>): Promise<Buffer> {
    const bytes = await this.#request('get', key, (signal) =>
      this.#store.get(key, position, byteLength, signal, spare),
    )
    this.requests.get.bytes += bytes.length
    return bytes
  }

  async *scan(prefix: string): AsyncGenerator<readonly StoredObject[]> {
    const controller = new AbortController()
    const pages = this.#store.scan(prefix, controller.signal)[Symbol.asyncIterator]()
    for (;;) {
      const page = await this.#request('list', prefix, () => pages.next(), controller)
      if (page.done) break
      yield page.value
    }
    // The last step has sent no request.
    this.requests.list.count--
  }

  delete(key: string): Promise<void> {
    return this.#request('delete', key, (signal) => this.#store.delete(key, signal))
  }

  close(): void {
    this.#isClosed = true
    for (const controller of this.#running) controller.abort()
    this.#store.close?.()
  }

  async #request<Result>(
    operation: Operation,
    key: string,
    send: (signal: AbortSignal) => Promise<Result>,
    controller = new AbortController(),
  ): Promise<Result> {
    if (this.#isClosed) throw new StoreError('unavailable', 'the broker is shutting down')
    const counts = this.requests[operation]
    const timeoutMs = TIMEOUTS_MS[operation]
    counts.count++
    this.#running.add(controller)
    try {
      const result = await withTimeout(this.#environment, timeoutMs, send(controller.signal), TIMED_OUT)
      if (result !== TIMED_OUT) return result as Result
      controller.abort()
      throw new StoreError('unavailable', `${this.url}/${key}: no response within ${timeoutMs / 1000} s`)
    } catch (error) {
      if (!isStoreError(error, 'missing', 'exists')) counts.failures++
      throw error
    } finally {
      this.#running.delete(controller)
    }
  }
}
