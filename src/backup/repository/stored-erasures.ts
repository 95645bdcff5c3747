import { sumBy } from '../../base/collections.ts'
import { tryOrNull } from '../../base/errors.ts'
import { bareErasure, type Erasure, isErasure, isErasureId } from '../../model/broker/erasure.ts'
import {
  listObjects,
  nullIfObjectMissing,
  type ObjectStore,
  StoreError,
} from '../../storage/objects/object-store.ts'
import type { BackupManifest } from './manifest.ts'
import { sha256Hex } from './pack-file-writer.ts'

/** Key prefix of one object per erasure request, which is named after the request's ID. */
export const ERASURES_PREFIX = 'erasures/'
const REQUEST_BYTES_MAX = 8 * 1024 * 1024
/** The maximum size of the requests that apply to one backup. They are all in memory during a restore. */
const TOTAL_BYTES_MAX = 256 * 1024 * 1024

/** Returns the size of each stored request, by ID. */
export async function listErasures(store: ObjectStore): Promise<Map<string, number>> {
  const objects = await listObjects(store, ERASURES_PREFIX)
  const sizes = objects.map(({ key, byteLength }) => [key.slice(ERASURES_PREFIX.length), byteLength] as const)
  return new Map(sizes.filter(([id]) => isErasureId(id)))
}

/** Returns the IDs of the requests of which a backup has no record. */
export function erasedIdsOf({ erasures = [] }: BackupManifest): Set<string> {
  return new Set(erasures.filter(([, cleanFrom]) => cleanFrom !== null).map(([id]) => id))
}

/** Stores a request as its SHA-256 in hex, a newline, and JSON. */
export function writeErasure(store: ObjectStore, erasure: Erasure): Promise<void> {
  const json = JSON.stringify(bareErasure(erasure))
  return store.put(ERASURES_PREFIX + erasure.id, Buffer.from(`${sha256Hex(Buffer.from(json))}\n${json}`))
}

/** Returns a stored request, or null if a prune has deleted it. @throws StoreError `corrupt` */
export async function readErasure(
  store: ObjectStore,
  id: string,
  byteLength: number,
): Promise<Erasure | null> {
  const key = ERASURES_PREFIX + id
  const bytes = await store.get(key, 0, Math.min(byteLength, REQUEST_BYTES_MAX)).catch(nullIfObjectMissing)
  if (bytes === null) return null
  const [digest, json = ''] = bytes.toString().split('\n', 2)
  const erasure = digest === sha256Hex(Buffer.from(json)) && tryOrNull((): unknown => JSON.parse(json))
  if (isErasure(erasure) && erasure.id === id) return erasure
  throw new StoreError(
    'corrupt',
    `${store.url}/${key} is corrupt: it is not an erasure request. If you delete it, older backups are restored with the erased records`,
  )
}

/**
 * Returns the requests whose records a backup can still have. A request does not apply to the backups that are
 * free of its records, because a cluster that was rolled back can have given its offsets to new records.
 * @throws StoreError
 */
export async function readErasuresFor(store: ObjectStore, backup: BackupManifest): Promise<Erasure[]> {
  const erased = erasedIdsOf(backup)
  const due = [...(await listErasures(store))].filter(([id]) => !erased.has(id))
  if (sumBy(due, ([, byteLength]) => byteLength) > TOTAL_BYTES_MAX)
    throw new StoreError(
      'rejected',
      `more than ${TOTAL_BYTES_MAX} bytes of erasure requests in ${store.url} apply to backup ${backup.sequence}; use a newer backup`,
    )
  const erasures: Erasure[] = []
  for (const [id, byteLength] of due) {
    const erasure = await readErasure(store, id, byteLength)
    if (erasure !== null) erasures.push(erasure)
  }
  return erasures
}
