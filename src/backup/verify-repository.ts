import { sumBy } from '../base/collections.ts'
import { uuidToString } from '../base/uuid.ts'
import { METADATA_TOPIC_ID } from '../broker/metadata/internal-topics.ts'
import { ERASURES_PREFIX, listErasures, readErasures } from '../storage/erasure/erasure-objects.ts'
import { addChecksums } from '../storage/log/range-checksum.ts'
import { StoreError } from '../storage/objects/object-store.ts'
import { areBatchesValid, type BatchRange, checksumOf, isGapless } from './repository/batch-ranges.ts'
import type { BackupManifest, ManifestHeader, ManifestPartition } from './repository/manifest.ts'
import { LiveExtents, partitionRefKey } from './repository/pack-file-compaction.ts'
import { corruptPackError, type Extent, type PackRef, readExtents } from './repository/pack-file-writer.ts'
import { PackReader } from './repository/pack-reader.ts'
import { mapConcurrently, type Repository } from './repository/repository.ts'
import { erasedIdsOf } from './repository/stored-erasures.ts'

type PackError = readonly [packName: string, message: string]

/** The result of verifying a backup repository. */
interface VerificationResult {
  readonly backupCount: number
  /** Backups that could not copy the newest records of some partitions, oldest first. */
  readonly partial: readonly ManifestHeader[]
  readonly packCount: number
  readonly byteLength: number
  /** The estimated size of the deleted records that the newest backup's pack files still hold. */
  readonly deletedBytes: number
  /** Error messages. Empty if the repository is intact. */
  readonly errors: readonly string[]
}

/**
 * Verifies that every backup has exactly the records of its source: a compacted partition must have its
 * leader's checksum, and any other a record at every offset. If `isQuick` is true, relies on the pack indexes
 * for this. Otherwise also checks them against all record data.
 */
export async function verifyRepository(
  repository: Repository,
  isQuick: boolean,
  onProgress: (doneBytes: number, totalBytes: number) => void = () => {},
): Promise<VerificationResult> {
  const { store } = repository
  const errors: string[] = []
  const headers = await repository.listHeaders((message) => errors.push(message))
  const listed = await repository.read(headers, (message) => errors.push(message))
  const corruptCount = errors.length
  const packs = new Map<string, PackRef>()
  for (const backup of listed) for (const pack of backup.packs) packs.set(pack.name, pack)
  const totalBytes = [...packs.values()].reduce((sum, { byteLength }) => sum + byteLength, 0)
  const lost = await repository.findLostPacks([...packs.values()])
  const packErrors: PackError[] = [...lost]
  const extents = new Map<string, readonly Extent[]>()
  await mapConcurrently([...packs.values()], async (pack) => {
    const { name } = pack
    if (!lost.has(name))
      await collectStoreError(
        packErrors,
        name,
        async () => void extents.set(name, await readExtents(store, pack)),
      )
  })
  if (!isQuick) {
    let doneBytes = 0
    for (const [name, packExtents] of extents) {
      const reader = new PackReader(store, packs.get(name)!)
      for (const extent of packExtents)
        await collectStoreError(packErrors, name, async () => {
          if (!matchesIndex(packs.get(name)!, extent, await reader.readRange(extent)))
            throw corruptPackError(
              store,
              packs.get(name)!,
              `the batches of partition ${extent.partition} of topic ${extent.topicId}`,
            )
          doneBytes += extent.byteLength
          onProgress(doneBytes, totalBytes)
        })
    }
  }
  const stored = await listErasures(store)
  // Verification takes no lock, so a prune may have deleted backups and their packs meanwhile.
  const remaining = new Set((await repository.listHeaders(() => {})).map(({ sequence }) => sequence))
  const backups = listed.filter((backup) => remaining.has(backup.sequence) || backup === listed.at(-1))
  const backupCount = backups.length + corruptCount
  const needed = new Set(backups.flatMap((backup) => backup.packs.map(({ name }) => name)))
  for (const [name, message] of packErrors) if (needed.has(name)) errors.push(message)
  if (errors.length === 0) for (const backup of backups) errors.push(...compareWithSource(backup, extents))
  errors.push(...(await checkErasures(repository, backups, stored)))
  const partial = backups.filter(({ behindCount }) => behindCount > 0)
  const newest = backups.at(-1)
  const live = new LiveExtents(newest?.partitions ?? [])
  const deletedBytes = sumBy(newest?.packs ?? [], (pack) =>
    live.deletedBytes(pack, extents.get(pack.name) ?? []),
  )
  return { backupCount, partial, packCount: packs.size, byteLength: totalBytes, deletedBytes, errors }
}

/** Returns an error message for each erasure request that is corrupt, or missing although a backup needs it. */
async function checkErasures(
  { store }: Repository,
  backups: readonly BackupManifest[],
  stored: ReadonlyMap<string, number>,
): Promise<string[]> {
  const errors: PackError[] = []
  for (const [id, byteLength] of stored)
    await collectStoreError(errors, id, async () => void (await readErasures(store, [[id, byteLength]])))
  const erasedInOldest = backups.length === 0 ? null : erasedIdsOf(backups[0]!)
  for (const [id] of backups.at(-1)?.erasures ?? [])
    if (!stored.has(id) && !erasedInOldest?.has(id))
      errors.push([
        id,
        `${store.url}/${ERASURES_PREFIX}${id} is missing, so older backups would be restored with erased records`,
      ])
  return errors.map(([, message]) => message)
}

function matchesIndex({ kind }: PackRef, extent: Extent, range: BatchRange): boolean {
  if (!areBatchesValid(range.bytes) || checksumOf(range.bytes) !== extent.checksum) return false
  return kind === 'compacted' || extent.topicId === uuidToString(METADATA_TOPIC_ID) || isGapless(range)
}

async function collectStoreError(
  errors: PackError[],
  name: string,
  work: () => Promise<void>,
): Promise<void> {
  try {
    await work()
  } catch (error) {
    if (!(error instanceof StoreError) || error.kind === 'unavailable') throw error
    errors.push([name, error.message])
  }
}

/** Returns error messages for the partitions of a backup whose records differ from those of the source. */
function compareWithSource(
  backup: BackupManifest,
  extents: ReadonlyMap<string, readonly Extent[]>,
): string[] {
  const live = new LiveExtents(backup.partitions)
  const endOffsets = new Map(
    backup.partitions.map((partition) => [partitionRefKey(partition), partition.startOffset]),
  )
  const checksums = new Map<ManifestPartition, number>()
  const errors: string[] = []
  for (const pack of backup.packs)
    for (const extent of extents.get(pack.name)!) {
      const owner = live.ownerOf(pack, extent)
      if (owner === null) continue
      checksums.set(owner, addChecksums(checksums.get(owner) ?? 0, extent.checksum))
      const end = endOffsets.get(partitionRefKey(extent))!
      // The first extent may begin before the partition's current start offset.
      if (extent.from < end && end > owner.startOffset)
        errors.push(
          `backup ${backup.sequence} has duplicate or out-of-order records in ${owner.topic} [${owner.partition}] from offset ${extent.from}`,
        )
      else if (extent.from <= end) endOffsets.set(partitionRefKey(extent), extent.to)
    }
  for (const partition of backup.partitions) {
    const end = endOffsets.get(partitionRefKey(partition))!
    if (end !== partition.endOffset)
      errors.push(
        `backup ${backup.sequence} is missing records of ${partition.topic} [${partition.partition}] from offset ${end}`,
      )
    else if (
      partition.checksum !== null &&
      !partition.isBehind &&
      partition.checksum !== (checksums.get(partition) ?? 0)
    )
      errors.push(
        `backup ${backup.sequence} has other records in ${partition.topic} [${partition.partition}] than the cluster had`,
      )
  }
  return errors
}
