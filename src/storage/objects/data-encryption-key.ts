import { BACKUP_KEY_BYTES, deriveKey, EncryptedStore } from './encrypted-store.ts'
import { isStoreError, listObjects, type ObjectStore, StoreError } from './object-store.ts'

/**
 * An encrypted repository has one random data key. It is stored as `keys/KEY_ID-RANDOM`, wrapped (encrypted)
 * with the operator's key, whose ID is in the name. There are several such objects only during a rotation.
 */
const KEYS_PREFIX = 'keys/'
const WRAPPED_KEY = /^keys\/([0-9a-f]{16})-[0-9a-f]{16}$/
const ID_BYTES = 8
/** Maximum number of key IDs in an error message. */
const LISTED_KEY_IDS_MAX = 4

type RandomBytes = (count: number) => Buffer

/** Returns a fingerprint that identifies an operator's key and reveals nothing about the key. */
export function keyIdOf(key: Buffer): string {
  return deriveKey(key, 'key id').toString('hex', 0, ID_BYTES)
}

/**
 * Returns the object names of a repository's wrapped data keys. The list is empty if the repository is not
 * encrypted.
 */
export async function listWrappedKeys(store: ObjectStore): Promise<string[]> {
  return (await listObjects(store, KEYS_PREFIX))
    .map(({ key }) => key)
    .filter((name) => WRAPPED_KEY.test(name))
}

/** Stores `dataKey` wrapped with `key` under a new name, and checks that it can be read back. */
export async function wrapDataKey(
  store: ObjectStore,
  dataKey: Buffer,
  key: Buffer,
  randomBytes: RandomBytes,
): Promise<void> {
  const name = `${KEYS_PREFIX}${keyIdOf(key)}-${randomBytes(ID_BYTES).toString('hex')}`
  await new EncryptedStore(store, key, randomBytes).put(name, dataKey)
  await unwrapDataKey(store, [name], key, randomBytes)
}

/** Gives a new store a random data key. If several processes do that with the same `key`, only one succeeds. */
export async function createDataKey(
  store: ObjectStore,
  key: Buffer,
  randomBytes: RandomBytes,
): Promise<void> {
  const name = `${KEYS_PREFIX}${keyIdOf(key)}-${'00'.repeat(ID_BYTES)}`
  try {
    await new EncryptedStore(store, key, randomBytes).put(name, randomBytes(BACKUP_KEY_BYTES))
  } catch (error) {
    if (!isStoreError(error, 'exists')) throw error
  }
}

/**
 * Decrypts the repository's data key with the operator's `key`.
 * @throws StoreError `rejected` for a wrong key, `corrupt` for a modified wrapped key
 */
export async function unwrapDataKey(
  store: ObjectStore,
  names: readonly string[],
  key: Buffer,
  randomBytes: RandomBytes,
): Promise<Buffer> {
  const wrapped = new EncryptedStore(store, key, randomBytes)
  const dataKeys: Buffer[] = []
  for (const name of namesWrappedWith(key, names)) dataKeys.push(await wrapped.get(name, 0, BACKUP_KEY_BYTES))
  const [dataKey] = dataKeys
  if (dataKey === undefined) {
    const ids = [...new Set(names.map(keyIdFromName))].slice(0, LISTED_KEY_IDS_MAX).join(' or ')
    throw new StoreError(
      'rejected',
      `wrong encryption key for backup repository ${store.url}: the given key has ID ${keyIdOf(key)}, but the repository requires key ${ids}`,
    )
  }
  if (!dataKeys.every((candidate) => candidate.equals(dataKey)))
    throw new StoreError(
      'corrupt',
      `${store.url}/${KEYS_PREFIX} holds the keys of more than one repository; move the files that were copied there to another location, and keep them, because no backup is readable without its key`,
    )
  return dataKey
}

/**
 * Makes `newKey` the only key that opens the repository. No backup is rewritten. If a crash interrupts the
 * rotation, at least one of the two keys works, and repeating the call completes it.
 *
 * It needs no lock: it deletes only objects that it listed before it wrote its own, so two concurrent
 * rotations cannot delete each other's.
 */
export async function rotateKey(
  store: ObjectStore,
  oldKey: Buffer,
  newKey: Buffer,
  randomBytes: RandomBytes,
): Promise<void> {
  if (oldKey.equals(newKey))
    throw new StoreError('rejected', 'the new encryption key is the same as the old one')
  const names = await listWrappedKeys(store)
  if (names.length === 0)
    throw new StoreError(
      'rejected',
      `cannot rotate the key: ${store.url} is not an encrypted backup repository`,
    )
  const isRepeated =
    namesWrappedWith(oldKey, names).length === 0 && namesWrappedWith(newKey, names).length > 0
  const dataKey = await unwrapDataKey(store, names, isRepeated ? newKey : oldKey, randomBytes)
  await wrapDataKey(store, dataKey, newKey, randomBytes)
  for (const name of names) await store.delete(name)
}

function namesWrappedWith(key: Buffer, names: readonly string[]): readonly string[] {
  const id = keyIdOf(key)
  return names.filter((name) => keyIdFromName(name) === id)
}

function keyIdFromName(name: string): string {
  return WRAPPED_KEY.exec(name)![1]!
}
