import { ERASURES_PREFIX, listErasures } from '../../storage/erasure/erasure-objects.ts'
import { listWrappedKeys, unwrapDataKey, wrapDataKey } from '../../storage/objects/data-encryption-key.ts'
import { BACKUP_KEY_BYTES, EncryptedStore } from '../../storage/objects/encrypted-store.ts'
import {
  isStoreError,
  listObjects,
  nullIfObjectMissing,
  type ObjectStore,
  type StoredObject,
  StoreError,
} from '../../storage/objects/object-store.ts'
import { DOCUMENT_BYTES_MAX } from './json-document.ts'
import {
  type BackupManifest,
  decodeManifest,
  decodeManifestHeader,
  encodeManifest,
  isManifestKey,
  MANIFEST_HEADER_BYTES_MAX,
  MANIFESTS_PREFIX,
  type ManifestHeader,
  manifestKey,
} from './manifest.ts'
import { isPackKey, PACKS_PREFIX, type PackRef } from './pack-file-writer.ts'
import { erasedIdsOf } from './stored-erasures.ts'

/** Maximum number of concurrent requests to the object store. */
const CONCURRENT_REQUESTS_MAX = 16

/** Runs `work` on each item with bounded concurrency, and returns the results in item order. */
export async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  let next = 0
  const workers = Array.from({ length: Math.min(CONCURRENT_REQUESTS_MAX, items.length) }, async () => {
    while (next < items.length) {
      const index = next++
      results[index] = await work(items[index]!)
    }
  })
  await Promise.all(workers)
  return results
}

type OnCorrupt = (message: string) => void

/**
 * Runs `read`. If the manifest is corrupt, calls `onCorrupt` and returns null.
 * @throws StoreError `corrupt` if there is no `onCorrupt` callback
 */
async function nullIfCorrupt<Result>(
  read: () => Promise<Result>,
  onCorrupt: OnCorrupt | undefined,
): Promise<Result | null> {
  try {
    return await read()
  } catch (error) {
    if (!isStoreError(error, 'corrupt')) throw error
    if (onCorrupt === undefined)
      throw new StoreError(
        'corrupt',
        `${error.message}. Move this backup manifest out of the repository to continue; no other backup depends on it`,
      )
    onCorrupt(error.message)
    return null
  }
}

/** Options of `Repository.open`. */
interface OpenOptions {
  /** The operator's encryption key, or null for an unencrypted repository. */
  readonly key: Buffer | null
  /**
   * If true, opening an empty backup repository with an encryption key creates its data key. The caller must
   * hold the store's lock.
   */
  readonly isForBackup: boolean
  readonly randomBytes: (count: number) => Buffer
}

/**
 * The backups of one cluster in an object store. Reads need no lock. To write or delete, the caller must hold
 * the store's lock.
 */
export class Repository {
  /**
   * The backup repository's object store. It encrypts and decrypts transparently if the repository is
   * encrypted.
   */
  readonly store: ObjectStore

  /** Uses `store` without decryption. Call `open` instead if the repository may be encrypted. */
  constructor(store: ObjectStore) {
    this.store = store
  }

  /**
   * Opens a repository. The caller's key decides whether it is encrypted, never the stored objects: with a
   * key, nothing unauthenticated is read and no plaintext is written. @throws StoreError
   */
  static async open(store: ObjectStore, { key, isForBackup, randomBytes }: OpenOptions): Promise<Repository> {
    const unencrypted = new Repository(store)
    const names = await listWrappedKeys(store)
    if (key === null) {
      if (names.length === 0) return unencrypted
      throw new StoreError(
        'rejected',
        `backup repository ${store.url} is encrypted; pass its key with --key-file or --key-command`,
      )
    }
    if (names.length === 0 && (await unencrypted.#listManifests()).length > 0)
      throw new StoreError(
        'rejected',
        `an encryption key was given, but backup repository ${store.url} is not encrypted. If it was encrypted before, its keys/ folder was deleted or its content was replaced. To start encrypting, use a new repository`,
      )
    const isNew = names.length === 0
    const dataKey = isNew
      ? randomBytes(BACKUP_KEY_BYTES)
      : await unwrapDataKey(store, names, key, randomBytes)
    if (isNew && isForBackup) await wrapDataKey(store, dataKey, key, randomBytes)
    return new Repository(new EncryptedStore(store, dataKey, randomBytes))
  }

  /**
   * Returns the manifest headers of all backups, oldest first. Skips manifests that are deleted concurrently
   * or reported to `onCorrupt`.
   * @throws StoreError `corrupt` if there is no `onCorrupt` callback. Pruning relies on this, because it must
   * see every backup that references a pack.
   */
  async listHeaders(onCorrupt?: OnCorrupt): Promise<ManifestHeader[]> {
    const headers = await mapConcurrently(await this.#listManifests(), async ({ key }) => {
      const bytes = await this.store.get(key, 0, MANIFEST_HEADER_BYTES_MAX).catch(nullIfObjectMissing)
      return bytes === null
        ? null
        : nullIfCorrupt(async () => decodeManifestHeader(bytes, this.store.url, key).header, onCorrupt)
    })
    return headers.filter((header) => header !== null)
  }

  async #listManifests(): Promise<StoredObject[]> {
    return (await listObjects(this.store, MANIFESTS_PREFIX)).filter(({ key }) => isManifestKey(key))
  }

  async #sizesByKey(prefix: string): Promise<ReadonlyMap<string, number>> {
    return new Map((await listObjects(this.store, prefix)).map(({ key, byteLength }) => [key, byteLength]))
  }

  #urlOf(key: string): string {
    return `${this.store.url}/${key}`
  }

  /**
   * Returns the manifest of the latest backup, or null if the repository has no backup. If that is still
   * `known`, it is not read again.
   */
  async latest(known: BackupManifest | null = null): Promise<BackupManifest | null> {
    const last = (await this.#listManifests()).at(-1)
    if (last === undefined) return null
    const isKnown = known !== null && last.key === manifestKey(known.sequence)
    return isKnown ? known : this.#readManifest(last.key, last.byteLength)
  }

  /**
   * Reads the full manifests of the listed backups. Skips corrupt manifests that are reported to `onCorrupt`.
   * @throws StoreError
   */
  async read(headers: readonly ManifestHeader[], onCorrupt?: OnCorrupt): Promise<BackupManifest[]> {
    const lengths = await this.#sizesByKey(MANIFESTS_PREFIX)
    const backups = await mapConcurrently(headers, ({ sequence }) => {
      const key = manifestKey(sequence)
      const byteLength = lengths.get(key)
      if (byteLength === undefined)
        throw new StoreError('missing', `backup ${this.#urlOf(key)} was deleted while it was being read`)
      return nullIfCorrupt(() => this.#readManifest(key, byteLength), onCorrupt)
    })
    return backups.filter((backup) => backup !== null)
  }

  /** Returns an error message, by pack name, for each pack file that is missing or has the wrong size. */
  async findLostPacks(packs: readonly PackRef[]): Promise<ReadonlyMap<string, string>> {
    const lengths = await this.#sizesByKey(PACKS_PREFIX)
    const lost = new Map<string, string>()
    for (const { name, byteLength, indexLength } of packs) {
      const key = `${PACKS_PREFIX}${name}`
      if (lengths.get(key) !== byteLength + indexLength)
        lost.set(name, `${this.#urlOf(key)} ${lengths.has(key) ? 'has the wrong size' : 'is missing'}`)
    }
    return lost
  }

  async #readManifest(key: string, byteLength: number): Promise<BackupManifest> {
    if (byteLength > DOCUMENT_BYTES_MAX)
      throw new StoreError(
        'corrupt',
        `${this.#urlOf(key)} is corrupt: a manifest has at most ${DOCUMENT_BYTES_MAX} bytes`,
      )
    return decodeManifest(await this.store.get(key, 0, byteLength), this.store.url, key)
  }

  /**
   * Adds a backup to the repository by writing its manifest atomically and durably.
   * @throws StoreError `exists` if another process has committed a backup with that sequence number
   */
  async commit(backup: BackupManifest): Promise<void> {
    const { store } = this
    const key = manifestKey(backup.sequence)
    const bytes = encodeManifest(backup)
    // A backup must not succeed if a restore would reject its manifest or could not decrypt it.
    decodeManifest(bytes, store.url, key)
    if (store instanceof EncryptedStore && (await listWrappedKeys(store)).length === 0)
      throw new StoreError(
        'missing',
        `the keys/ folder of backup repository ${store.url} was deleted, so its backups cannot be decrypted; restore that folder or back up to a new repository`,
      )
    await store.put(key, bytes)
  }

  /**
   * Deletes backups, then all pack files that no remaining backup references, including leftovers of
   * interrupted backups. A crash between the two steps leaves unreferenced packs, which the next call
   * deletes. An erasure request is deleted last, once no backup has its records. Returns the total size of the
   * deleted packs in bytes.
   */
  async delete(
    headers: readonly ManifestHeader[],
    isLockHeld: () => boolean | Promise<boolean>,
  ): Promise<number> {
    const deleteObject = async (key: string): Promise<void> => {
      if (!(await isLockHeld())) throw this.lostLockError()
      await this.store.delete(key)
    }
    const deleted = new Set(headers.map(({ sequence }) => manifestKey(sequence)))
    const retained = (await this.#listManifests()).filter(({ key }) => !deleted.has(key))
    const needed = new Set<string>()
    let obsoleteErasures = [...(await listErasures(this.store)).keys()]
    await mapConcurrently(retained, async ({ key, byteLength }) => {
      const backup = await nullIfCorrupt(() => this.#readManifest(key, byteLength), undefined)
      for (const { name } of backup!.packs) needed.add(`${PACKS_PREFIX}${name}`)
      const erased = erasedIdsOf(backup!)
      obsoleteErasures = obsoleteErasures.filter((id) => erased.has(id))
    })
    const unneeded = (await listObjects(this.store, PACKS_PREFIX)).filter(
      ({ key }) => isPackKey(key) && !needed.has(key),
    )
    await mapConcurrently([...deleted], deleteObject)
    await mapConcurrently(unneeded, ({ key }) => deleteObject(key))
    await mapConcurrently(obsoleteErasures, (id) => deleteObject(ERASURES_PREFIX + id))
    return unneeded.reduce((sum, { byteLength }) => sum + byteLength, 0)
  }

  /** Returns the error for a writer that no longer holds the store's lock. */
  lostLockError(): StoreError {
    const message = `lost the lock on backup repository ${this.store.url}; another process is writing to it`
    return new StoreError('locked', message)
  }
}
