import { getOrCreate, sumBy } from '../../../base/collections.ts'
import { DATABASE_COUNT } from '../../../endpoint/resp-database.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { FairCache } from '../fair-cache.ts'
import { LimitError } from '../limit-error.ts'
import { qualifiedKey } from '../store/byte-strings.ts'
import type { WatchToken } from './keyspace-command.ts'

const TOTAL_BYTES_MAX = 8 * 1024 * 1024
const CONNECTION_BYTES_MAX = 256 * 1024
const ENTRY_OVERHEAD_BYTES = 200

interface WatchedKey {
  version: number
  watcherCount: number
}

interface Watcher {
  /** The number of WATCH commands that were received. */
  count: number
  bytes: number
  /** By database, the flushes before the first WATCH of an existing key. A flush changes no missing key. */
  readonly flushCounts: Map<number, number>
  /** The version of each key when it was first watched. */
  readonly versions: Map<ByteString, number>
}

/**
 * The keys that connections watch, held only in the leader's memory. A transaction whose watch is missing is
 * aborted, which is always safe. That happens after a failover, or after an eviction when memory is full.
 */
export class Watches {
  readonly #keys = new Map<ByteString, WatchedKey>()
  readonly #watchers = new FairCache<Watcher>(TOTAL_BYTES_MAX, (watcher) => this.#release(watcher))
  readonly #flushCounts = new Array<number>(DATABASE_COUNT).fill(0)

  /**
   * Starts to watch `keys`. Repeating a call has no effect.
   * @throws LimitError if the connection watches too many keys
   */
  add(
    user: string,
    { id, count }: WatchToken,
    database: number,
    keys: readonly ByteString[],
    hasExistingKey: boolean,
  ): void {
    const watcher: Watcher = this.#watchers.get(user, id) ?? {
      count: 0,
      bytes: ENTRY_OVERHEAD_BYTES,
      flushCounts: new Map(),
      versions: new Map(),
    }
    if (watcher.count !== count - 1) return
    const added = [...new Set(keys)]
      .map((key) => qualifiedKey(database, key))
      .filter((key) => !watcher.versions.has(key))
    const bytes = watcher.bytes + sumBy(added, (key) => key.length + ENTRY_OVERHEAD_BYTES)
    if (bytes > CONNECTION_BYTES_MAX)
      throw new LimitError(
        `ERR the watched keys of one connection are limited to ${CONNECTION_BYTES_MAX} bytes of memory: watch fewer keys`,
      )
    for (const key of added) {
      const watched = getOrCreate(this.#keys, key, () => ({ version: 0, watcherCount: 0 }))
      watched.watcherCount++
      watcher.versions.set(key, watched.version)
    }
    if (hasExistingKey) getOrCreate(watcher.flushCounts, database, () => this.#flushCounts[database]!)
    watcher.count = count
    watcher.bytes = bytes
    this.#watchers.set(user, id, watcher, bytes)
  }

  /** Records that a key was written, deleted or expired. */
  onChange(database: number, key: ByteString): void {
    const watched = this.#keys.size === 0 ? undefined : this.#keys.get(qualifiedKey(database, key))
    if (watched !== undefined) watched.version++
  }

  onFlush(database: number): void {
    this.#flushCounts[database]!++
  }

  /** Returns the keys that any connection watches. */
  keys(): Iterable<ByteString> {
    return this.#keys.keys()
  }

  /** Returns the `qualifiedKey` of each key of a watch. */
  keysOf(user: string, { id }: WatchToken): Iterable<ByteString> {
    return this.#watchers.get(user, id)?.versions.keys() ?? []
  }

  remove(user: string, { id }: WatchToken): void {
    const watcher = this.#watchers.delete(user, id)
    if (watcher !== undefined) this.#release(watcher)
  }

  /** Returns true if this leader received all WATCH commands of a watch, and no key has changed. */
  isIntact(user: string, { id, count }: WatchToken): boolean {
    const watcher = this.#watchers.get(user, id)
    if (watcher === undefined) return false
    const isUnchanged = [...watcher.versions].every(
      ([key, version]) => this.#keys.get(key)!.version === version,
    )
    const isFlushed = [...watcher.flushCounts].some(
      ([database, flushCount]) => flushCount < this.#flushCounts[database]!,
    )
    return isUnchanged && !isFlushed && watcher.count === count
  }

  #release({ versions }: Watcher): void {
    for (const key of versions.keys()) if (--this.#keys.get(key)!.watcherCount === 0) this.#keys.delete(key)
  }
}
