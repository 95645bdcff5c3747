import { deriveKey, EncryptedStore, KEY_BYTES } from '../store/encrypted-store.ts'
import { type ObjectStore, StoreError } from '../store/object-store.ts'

/**
 * An encrypted repository has one random data key. It is stored as `keys/KEY_ID-RANDOM`, wrapped (encrypted) with the
 * operator's key, whose ID is in the name. There are several such objects only during a rotation.
 */
const KEYS = 'keys/'
const WRAPPED_KEY = /^keys\/([0-9a-f]{16})-[0-9a-f]{16}$/
const ID_BYTES = 8
/** The most key IDs that an error lists. */
const SHOWN_MAX = 4

type RandomBytes = (count: number) => Buffer

/** A fingerprint that identifies an operator's key and reveals nothing about it. */
export function keyIdOf(key: Buffer): string {
  return deriveKey(key, 'key id').toString('hex', 0, ID_BYTES)
}

/** The names of a repository's wrapped data keys. Empty if the repository is not encrypted. */
export async function listWrappedKeys(store: ObjectStore): Promise<string[]> {
  return (await store.list(KEYS)).map(({ key }) => key).filter((name) => WRAPPED_KEY.test(name))
}

/** Stores `dataKey` wrapped with `key` under a new name, and checks that it can be read back. */
export async function wrapDataKey(
  store: ObjectStore,
  dataKey: Buffer,
  key: Buffer,
  randomBytes: RandomBytes,
): Promise<void> {
  const name = `${KEYS}${keyIdOf(key)}-${randomBytes(ID_BYTES).toString('hex')}`
  await new EncryptedStore(store, key, randomBytes).put(name, dataKey)
  await unwrapDataKey(store, [name], key, randomBytes)
}

/** Returns the data key. @throws StoreError `refused` for a wrong key, `damaged` for a modified wrapped key */
export async function unwrapDataKey(
  store: ObjectStore,
  names: readonly string[],
  key: Buffer,
  randomBytes: RandomBytes,
): Promise<Buffer> {
  const wrapped = new EncryptedStore(store, key, randomBytes)
  const dataKeys: Buffer[] = []
  for (const name of namesFor(key, names)) dataKeys.push(await wrapped.get(name, 0, KEY_BYTES))
  const [dataKey] = dataKeys
  if (dataKey === undefined) {
    const ids = [...new Set(names.map(idIn))].slice(0, SHOWN_MAX).join(' or ')
    throw new StoreError(
      'refused',
      `wrong encryption key for backup repository ${store.url}: the given key has ID ${keyIdOf(key)}, but the repository requires key ${ids}`,
    )
  }
  if (!dataKeys.every((other) => other.equals(dataKey)))
    throw new StoreError(
      'damaged',
      `${store.url}/${KEYS} holds the keys of more than one repository; remove the files that were copied there`,
    )
  return dataKey
}

/**
 * Makes `newKey` the only key that opens the repository. No backup is rewritten. If a crash interrupts the rotation, at
 * least one of the two keys works, and repeating the call completes it.
 *
 * It needs no lock: it deletes only objects that it listed before it wrote its own, so two concurrent rotations cannot
 * delete each other's.
 */
export async function rotateKey(
  store: ObjectStore,
  oldKey: Buffer,
  newKey: Buffer,
  randomBytes: RandomBytes,
): Promise<void> {
  if (oldKey.equals(newKey))
    throw new StoreError('refused', 'the new encryption key is the same as the old one')
  const names = await listWrappedKeys(store)
  if (names.length === 0)
    throw new StoreError(
      'refused',
      `cannot rotate the key: ${store.url} is not an encrypted backup repository`,
    )
  const isRepeated = namesFor(oldKey, names).length === 0 && namesFor(newKey, names).length > 0
  const dataKey = await unwrapDataKey(store, names, isRepeated ? newKey : oldKey, randomBytes)
  await wrapDataKey(store, dataKey, newKey, randomBytes)
  for (const name of names) await store.delete(name)
}

function namesFor(key: Buffer, names: readonly string[]): readonly string[] {
  const id = keyIdOf(key)
  return names.filter((name) => idIn(name) === id)
}

function idIn(name: string): string {
  return WRAPPED_KEY.exec(name)![1]!
}
