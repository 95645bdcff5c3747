import { erasuresOf } from '../broker/erasure/stored-erasure.ts'
import { ERASURES_PREFIX, encodeErasure, listErasures } from '../storage/erasure/erasure-objects.ts'
import type { ObjectStore } from '../storage/objects/object-store.ts'
import type { BackupManifest, ErasureEntry } from './repository/manifest.ts'
import { readMetadata } from './restore/backup-reader.ts'

/**
 * Stores the erasure requests in the metadata of a new backup, and returns the backup's `erasures`. `backup` has those of
 * the previous backup. If an entry gets the backup's number, the caller must remove all deleted records from the packs.
 */
export async function trackErasures(
  store: ObjectStore,
  backup: Omit<BackupManifest, 'byteLength' | 'sweep'>,
): Promise<ErasureEntry[]> {
  const known = new Map(erasuresOf(await readMetadata(store, backup)).map((one) => [one.id, one]))
  const stored = await listErasures(store)
  const entries = new Map(backup.erasures?.filter(([id]) => known.has(id) || stored.has(id)))
  const behind = new Set(backup.partitions.filter(({ isBehind }) => isBehind).map(({ topicId }) => topicId))
  for (const id of new Set([...stored.keys(), ...known.keys()])) {
    if ((entries.get(id) ?? null) !== null) continue
    const erasure = known.get(id)
    if (erasure !== undefined && !stored.has(id))
      await store.put(ERASURES_PREFIX + id, encodeErasure(erasure))
    // The backup equals the leaders' logs, except where it is behind. If the cluster no longer has a request, it has
    // completed it or was rolled back. After a rollback, the request must not erase the records that reuse its offsets.
    const isClean =
      erasure === undefined
        ? behind.size === 0
        : erasure.completion !== null && !erasure.topics.some((topic) => behind.has(topic.id))
    entries.set(id, isClean ? backup.sequence : null)
  }
  return [...entries]
}
