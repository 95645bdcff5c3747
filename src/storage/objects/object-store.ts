/** An entry in an object store listing. */
export interface StoredObject {
  readonly key: string
  readonly byteLength: number
}

/** A streamed write that is running or was interrupted. The store keeps its bytes, but `scan` does not show them. */
export interface UnfinishedUpload {
  readonly key: string
  /** Deletes the bytes, which fails the write if it is still running. */
  abort(): Promise<void>
}

/** The bytes of an object: one buffer, consecutive parts, or a stream of unknown length. */
export type ObjectContent = Buffer | readonly Buffer[] | AsyncIterable<Buffer>

/** The exclusive write lock of a backup object store. */
export interface StoreLock {
  /**
   * Whether the lock is guaranteed to be still held. Writes and deletions are safe only while this is true.
   */
  readonly isHeld: boolean
  /**
   * Resolves to `isHeld` after a check with the store. Call it before a commit or a deletion, because release 0.1.0
   * sees no renewals in a bucket, and takes over a lock that is still held.
   */
  confirm(): Promise<boolean>
  release(): Promise<void>
}

/**
 * The storage of backups and of the archive: objects with slash-separated keys. Writes are atomic and
 * durable. Every method throws StoreError on failure. A cancelled write can still take effect.
 */
export interface ObjectStore {
  /** The store's directory path or S3 URL, for use in messages. */
  readonly url: string
  /**
   * Writes an object. Each chunk of a stream is valid only until the next chunk is requested. Other content must
   * not change, and is written with one request. With `replacedVersion`, such content atomically replaces the object.
   * A request can be repeated, so the store may take an object with the same bytes for its own. So if only one of several
   * writers may succeed, their content must differ. A stream needs a key that no other writer uses meanwhile.
   * @throws StoreError `exists` if the key is in use, or has another version; the existing object is unchanged
   * @throws StoreError `locked` if another process is writing the same key
   */
  put(key: string, content: ObjectContent, signal?: AbortSignal, replacedVersion?: string): Promise<void>
  /** Resolves to a text that changes when an archived object is replaced. */
  versionOf(key: string, signal?: AbortSignal): Promise<string>
  /**
   * Reads `byteLength` bytes at `position`, or fewer if the object ends first. The caller owns them. The store may
   * read into `spare`, which the caller must not reuse after a failure.
   */
  get(
    key: string,
    position: number,
    byteLength: number,
    signal?: AbortSignal,
    spare?: Buffer,
  ): Promise<Buffer>
  /**
   * Yields the objects whose keys start with `prefix`, in pages and in no particular order. `prefix` is empty or
   * ends with a slash.
   */
  scan(prefix: string, signal?: AbortSignal): AsyncIterable<readonly StoredObject[]>
  /** Lists the unfinished uploads in the folder `prefix`, which ends with a slash. */
  listUploads(prefix: string): Promise<readonly UnfinishedUpload[]>
  /**
   * Checks that the store enforces the conditions of `put`. It writes and deletes an object in `probes/`, so
   * readers must not call it. `put` and `lock` do. A success makes further calls free, and a refusal does for 10 minutes.
   * @throws UnsupportedStoreError
   */
  probe(signal?: AbortSignal): Promise<void>
  /** Deletes an object. Succeeds if the object does not exist. */
  delete(key: string, signal?: AbortSignal): Promise<void>
  /**
   * Acquires the write lock. `holder` identifies this process to other processes. While the lock is busy,
   * calls `onWait` with a message that names the current holder.
   * @throws StoreError `locked` after `timeoutMs`
   */
  lock(holder: string, timeoutMs: number, onWait: (message: string) => void): Promise<StoreLock>
  /** Closes the store's connections, if it has any. */
  close?(): void
}

/**
 * Why a backup store operation failed.
 * - `missing`, `exists`: the object does not exist, or already exists.
 * - `locked`: another process holds the write lock, or is writing the same key.
 * - `rejected`: a permanent failure, such as wrong credentials.
 * - `unavailable`: a transient failure; a retry may succeed.
 * - `corrupt`: the stored data differs from what was written.
 */
type StoreErrorKind = 'missing' | 'exists' | 'locked' | 'rejected' | 'unavailable' | 'corrupt'

/** A failure of a backup store or repository. The message includes the location. */
export class StoreError extends Error {
  override readonly name = 'StoreError'
  readonly kind: StoreErrorKind

  constructor(kind: StoreErrorKind, message: string, options: { cause?: unknown } = {}) {
    super(message, options)
    this.kind = kind
  }
}

/** The store lacks a feature that writers need. Other credentials or a retry would not help. */
export class UnsupportedStoreError extends StoreError {
  constructor(message: string) {
    super('rejected', message)
  }
}

/** A `catch` handler that returns null if an object does not exist, and rethrows any other error. */
export function nullIfObjectMissing(error: unknown): null {
  if (error instanceof StoreError && error.kind === 'missing') return null
  throw error
}

/** Returns the buffer for a read: the start of `spare` if that is large enough. */
export function readBuffer(byteLength: number, spare: Buffer | undefined): Buffer {
  return spare && spare.length >= byteLength
    ? spare.subarray(0, byteLength)
    : Buffer.allocUnsafeSlow(byteLength)
}

/** Replaces control characters, so that text from a repository cannot send escape sequences to a terminal. */
export function sanitizeForTerminal(text: string): string {
  return text.replace(/\p{Cc}/gu, '?')
}

export function isStoreError(error: unknown, ...kinds: readonly StoreErrorKind[]): error is StoreError {
  return error instanceof StoreError && kinds.includes(error.kind)
}

/** Returns all pages of `ObjectStore.scan` as one list, sorted by key. */
export async function listObjects(store: Pick<ObjectStore, 'scan'>, prefix: string): Promise<StoredObject[]> {
  const objects: StoredObject[] = []
  for await (const page of store.scan(prefix)) objects.push(...page)
  return objects.sort((a, b) => (a.key < b.key ? -1 : 1))
}
