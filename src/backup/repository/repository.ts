import { EncryptedStore, KEY_BYTES } from '../store/encrypted-store.ts'
import { type ObjectStore, type StoredObject, StoreError } from '../store/object-store.ts'
import { listWrappedKeys, unwrapDataKey, wrapDataKey } from './data-key.ts'
import {
  BACKUPS,
  type Backup,
  type BackupHead,
  backupKey,
  decodeBackup,
  decodeHead,
  encodeBackup,
  HEAD_BYTES_MAX,
  isBackupKey,
} from './manifest.ts'
import { isPackKey, PACKS, type PackRef } from './pack.ts'
import { DOCUMENT_BYTES_MAX } from './untrusted.ts'

/** Objects that are asked for at a time. */
const ASKED_MAX = 16

/** The results of `work` on each item, in their order, a few at a time. */
export async function inFew<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  let next = 0
  const workers = Array.from({ length: Math.min(ASKED_MAX, items.length) }, async () => {
    while (next < items.length) {
      const at = next++
      results[at] = await work(items[at]!)
    }
  })
  await Promise.all(workers)
  return results
}

type OnDamaged = (message: string) => void

/** null: it is damaged, and `onDamaged` was told. @throws StoreError `damaged` where there is nobody to tell */
async function unlessDamaged<Result>(
  read: () => Promise<Result>,
  onDamaged: OnDamaged | undefined,
): Promise<Result | null> {
  try {
    return await read()
  } catch (error) {
    if (!(error instanceof StoreError) || error.fault !== 'damaged') throw error
    if (onDamaged === undefined)
      throw new StoreError(
        'damaged',
        `${error.message}. Delete this backup manifest to continue; no other backup depends on it`,
      )
    onDamaged(error.message)
    return null
  }
}

/** The key and intent with which a repository is opened. */
interface OpenOptions {
  /** The operator's encryption key, or null for an unencrypted repository. */
  readonly key: Buffer | null
  /** Creates the data key of an empty repository. The caller must hold the store's lock. */
  readonly isForBackup: boolean
  readonly randomBytes: (count: number) => Buffer
}

/** The backups of one cluster in a store. Reading needs no lock; who writes or deletes holds the store's. */
export class Repository {
  /** Encrypts and decrypts transparently if the repository is encrypted. */
  readonly store: ObjectStore

  /** Reads `store` as it is. Use `open` if it may be encrypted. */
  constructor(store: ObjectStore) {
    this.store = store
  }

  /**
   * Opens a repository. The caller's key decides whether it is encrypted, never the stored objects: with a key, nothing
   * unauthenticated is read and no plaintext is written. @throws StoreError
   */
  static async open(store: ObjectStore, { key, isForBackup, randomBytes }: OpenOptions): Promise<Repository> {
    const unencrypted = new Repository(store)
    const names = await listWrappedKeys(store)
    if (key === null) {
      if (names.length === 0) return unencrypted
      throw new StoreError(
        'refused',
        `backup repository ${store.url} is encrypted; pass its key with --key-file or --key-command`,
      )
    }
    if (names.length === 0 && (await unencrypted.#backups()).length > 0)
      throw new StoreError(
        'refused',
        `an encryption key was given, but backup repository ${store.url} is not encrypted. If it was encrypted before, its keys/ folder was deleted or its content was replaced. To start encrypting, use a new repository`,
      )
    const isNew = names.length === 0
    const dataKey = isNew ? randomBytes(KEY_BYTES) : await unwrapDataKey(store, names, key, randomBytes)
    if (isNew && isForBackup) await wrapDataKey(store, dataKey, key, randomBytes)
    return new Repository(new EncryptedStore(store, dataKey, randomBytes))
  }

  /**
   * The heads of all backups, oldest first. One that is deleted meanwhile is not among them, nor one of which `onDamaged` is told.
   * @throws StoreError `damaged` where nobody is told: whoever deletes packs has to know all backups that need them
   */
  async heads(onDamaged?: OnDamaged): Promise<BackupHead[]> {
    const heads = await inFew(await this.#backups(), async ({ key }) => {
      const bytes = await this.#unlessMissing(() => this.store.get(key, 0, HEAD_BYTES_MAX))
      return bytes === null
        ? null
        : unlessDamaged(async () => decodeHead(bytes, this.store.url, key).head, onDamaged)
    })
    return heads.filter((head) => head !== null)
  }

  async #backups(): Promise<StoredObject[]> {
    return (await this.store.list(BACKUPS)).filter(({ key }) => isBackupKey(key))
  }

  async #unlessMissing<Result>(read: () => Promise<Result>): Promise<Result | null> {
    try {
      return await read()
    } catch (error) {
      if (error instanceof StoreError && error.fault === 'missing') return null
      throw error
    }
  }

  #nameOf(key: string): string {
    return `${this.store.url}/${key}`
  }

  /** The last backup; null: there is none. */
  async latest(): Promise<Backup | null> {
    const last = (await this.#backups()).at(-1)
    return last === undefined ? null : this.#read(last.key, last.byteLength)
  }

  /** All of these backups, but those of which `onDamaged` is told. @throws StoreError */
  async read(heads: readonly BackupHead[], onDamaged?: OnDamaged): Promise<Backup[]> {
    const lengths = new Map((await this.store.list(BACKUPS)).map(({ key, byteLength }) => [key, byteLength]))
    const backups = await inFew(heads, ({ sequence }) => {
      const key = backupKey(sequence)
      const byteLength = lengths.get(key)
      if (byteLength === undefined)
        throw new StoreError('missing', `backup ${this.#nameOf(key)} was deleted while it was being read`)
      return unlessDamaged(() => this.#read(key, byteLength), onDamaged)
    })
    return backups.filter((backup) => backup !== null)
  }

  /** The packs that are gone or of another length, by their names, each with a sentence that says so. */
  async lostPacks(packs: readonly PackRef[]): Promise<ReadonlyMap<string, string>> {
    const lengths = new Map((await this.store.list(PACKS)).map(({ key, byteLength }) => [key, byteLength]))
    const lost = new Map<string, string>()
    for (const { name, byteLength, indexLength } of packs) {
      const key = `${PACKS}${name}`
      if (lengths.get(key) !== byteLength + indexLength)
        lost.set(name, `${this.#nameOf(key)} ${lengths.has(key) ? 'has the wrong size' : 'is missing'}`)
    }
    return lost
  }

  async #read(key: string, byteLength: number): Promise<Backup> {
    if (byteLength > DOCUMENT_BYTES_MAX)
      throw new StoreError(
        'damaged',
        `${this.#nameOf(key)} is corrupt: a manifest has at most ${DOCUMENT_BYTES_MAX} bytes`,
      )
    return decodeBackup(await this.store.get(key, 0, byteLength), this.store.url, key)
  }

  /** Makes a backup one of the repository's, at once and for good. `exists`: somebody else has written one of its number. */
  async commit(backup: Backup): Promise<void> {
    const { store } = this
    const key = backupKey(backup.sequence)
    const bytes = encodeBackup(backup)
    // A backup must not succeed if a restore would reject its manifest or could not decrypt it.
    decodeBackup(bytes, store.url, key)
    if (store instanceof EncryptedStore && (await listWrappedKeys(store)).length === 0)
      throw new StoreError(
        'missing',
        `the keys/ folder of backup repository ${store.url} was deleted, so its backups cannot be decrypted; restore that folder or back up to a new repository`,
      )
    await store.put(key, bytes)
  }

  /**
   * Deletes backups, and the packs that no other one needs: also those of a process that ended before its backup was done. A crash in between
   * leaves packs too many, which the next call deletes. Returns how many bytes went.
   */
  async delete(heads: readonly BackupHead[], isAllowed: () => boolean): Promise<number> {
    const assertAllowed = (): void => {
      if (!isAllowed())
        throw new StoreError(
          'locked',
          `lost the lock on backup repository ${this.store.url}; another process is writing to it`,
        )
    }
    const gone = new Set(heads.map(({ sequence }) => sequence))
    const kept = (await this.heads()).filter(({ sequence }) => !gone.has(sequence))
    const needed = new Set<string>()
    for (const { packs } of await this.read(kept)) for (const { name } of packs) needed.add(`${PACKS}${name}`)
    const unneeded = (await this.store.list(PACKS)).filter(({ key }) => isPackKey(key) && !needed.has(key))
    await inFew(heads, async ({ sequence }) => {
      assertAllowed()
      await this.store.delete(backupKey(sequence))
    })
    await inFew(unneeded, async ({ key }) => {
      assertAllowed()
      await this.store.delete(key)
    })
    return unneeded.reduce((sum, { byteLength }) => sum + byteLength, 0)
  }
}
