import { getOrCreate } from '../../base/collections.ts'
import type { Erasure } from '../../model/broker/erasure.ts'
import { listErasures, readErasures } from '../../storage/erasure/erasure-objects.ts'
import type { ObjectStore } from '../../storage/objects/object-store.ts'
import type { BackupManifest } from './manifest.ts'

/** Returns the IDs of the requests of which a backup has no record. */
export function erasedIdsOf({ erasures = [] }: BackupManifest): Set<string> {
  return new Set(erasures.filter(([, cleanFrom]) => cleanFrom !== null).map(([id]) => id))
}

/**
 * Returns the requests whose records a backup can still have. A request does not apply to the backups that are
 * free of its records, because a cluster that was rolled back can have given its offsets to new records.
 * @throws StoreError
 */
export async function readErasuresFor(store: ObjectStore, backup: BackupManifest): Promise<Erasure[]> {
  const erased = erasedIdsOf(backup)
  const due = [...(await listErasures(store))].filter(([id]) => !erased.has(id))
  return coverEarlierBackup(await readErasures(store, due), backup)
}

/**
 * Extends the requests that were made after a backup to all its records. Their own end offsets are lower if a rollback
 * or an unsafe recovery has discarded some of those records in between.
 */
export function coverEarlierBackup(erasures: readonly Erasure[], backup: BackupManifest): Erasure[] {
  const knownIds = new Set(backup.erasures?.map(([id]) => id))
  const ends = new Map<string, number[]>()
  // A mirror can have later records of its source before its link has copied the request.
  for (const { topicId, partition, endOffset, mirroredEnd = 0 } of backup.partitions)
    getOrCreate(ends, topicId, () => [])[partition] = mirroredEnd > endOffset ? 0 : endOffset
  return erasures.map((erasure) => {
    if (erasure.kind === 'services' || knownIds.has(erasure.id)) return erasure
    const topics = erasure.topics.map((topic) => {
      const backedUp = ends.get(topic.id) ?? []
      const length = Math.max(topic.endOffsets.length, backedUp.length)
      const endOffsets = Array.from({ length }, (_, at) =>
        Math.max(topic.endOffsets[at] ?? 0, backedUp[at] ?? 0),
      )
      return { ...topic, endOffsets }
    })
    return { ...erasure, topics }
  })
}
