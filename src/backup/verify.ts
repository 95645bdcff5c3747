import type { Backup, BackupHead } from './repository/manifest.ts'
import { type Extent, type PackRef, readExtents } from './repository/pack.ts'
import { PackReader } from './repository/pack-reader.ts'
import { keyOf, LiveExtents } from './repository/pack-upkeep.ts'
import { inFew, type Repository } from './repository/repository.ts'
import { StoreError } from './store/object-store.ts'

/** The result of looking through a repository. */
interface Verified {
  readonly backupCount: number
  /** The backups that are behind the cluster in some partitions, oldest first. */
  readonly partial: readonly BackupHead[]
  readonly packCount: number
  readonly byteLength: number
  /** In words; empty: all is as it was written. */
  readonly faults: readonly string[]
}

/**
 * Looks whether each backup has all of its records. `isQuick`: by what packs say of themselves; else every byte is read and compared with its
 * digest.
 */
export async function verify(
  repository: Repository,
  isQuick: boolean,
  onProgress: (doneBytes: number, totalBytes: number) => void = () => {},
): Promise<Verified> {
  const { store } = repository
  const faults: string[] = []
  const heads = await repository.heads((fault) => faults.push(fault))
  const backups = await repository.read(heads, (fault) => faults.push(fault))
  const backupCount = backups.length + faults.length
  const packs = new Map<string, PackRef>()
  for (const backup of backups) for (const pack of backup.packs) packs.set(pack.name, pack)
  const totalBytes = [...packs.values()].reduce((sum, { byteLength }) => sum + byteLength, 0)
  const lost = await repository.lostPacks([...packs.values()])
  faults.push(...lost.values())
  const extents = new Map<string, readonly Extent[]>()
  await inFew([...packs.values()], async (pack) => {
    const { name } = pack
    if (!lost.has(name))
      await noting(faults, async () => void extents.set(name, await readExtents(store, pack)))
  })
  if (!isQuick) {
    let doneBytes = 0
    for (const [name, list] of extents) {
      const reader = new PackReader(store, packs.get(name)!)
      for (const extent of list)
        await noting(faults, async () => {
          for await (const bytes of reader.read(extent)) {
            doneBytes += bytes.length
            onProgress(doneBytes, totalBytes)
          }
        })
    }
  }
  if (faults.length === 0) for (const backup of backups) faults.push(...gapsOf(backup, extents))
  const partial = backups.filter(({ behindCount }) => behindCount > 0)
  return { backupCount, partial, packCount: packs.size, byteLength: totalBytes, faults }
}

async function noting(faults: string[], work: () => Promise<void>): Promise<void> {
  try {
    await work()
  } catch (error) {
    if (!(error instanceof StoreError) || error.fault === 'unavailable') throw error
    faults.push(error.message)
  }
}

/** The partitions of a backup that lack records, or have some that don't follow on the others, in words. */
function gapsOf(backup: Backup, extents: ReadonlyMap<string, readonly Extent[]>): string[] {
  const live = new LiveExtents(backup.partitions)
  const ends = new Map(backup.partitions.map((partition) => [keyOf(partition), partition.startOffset]))
  const faults: string[] = []
  for (const pack of backup.packs)
    for (const extent of extents.get(pack.name)!) {
      const owner = live.ownerOf(pack, extent)
      if (owner === null) continue
      const end = ends.get(keyOf(extent))!
      // The first one may begin before the log does by now.
      if (extent.from < end && end > owner.startOffset)
        faults.push(
          `backup ${backup.sequence} has duplicate or out-of-order records in ${owner.topic} [${owner.partition}] from offset ${extent.from}`,
        )
      else if (extent.from <= end) ends.set(keyOf(extent), extent.to)
    }
  for (const partition of backup.partitions) {
    const end = ends.get(keyOf(partition))!
    if (end !== partition.endOffset)
      faults.push(
        `backup ${backup.sequence} is missing records of ${partition.topic} [${partition.partition}] from offset ${end}`,
      )
  }
  return faults
}
