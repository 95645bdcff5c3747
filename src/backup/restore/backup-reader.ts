import { uuidFromString } from '../../base/uuid.ts'
import { METADATA_TOPIC, METADATA_TOPIC_ID } from '../../broker/metadata/internal-topics.ts'
import { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { writeFenceOf } from '../../broker/metadata/write-fence.ts'
import { upgradeBatch } from '../../storage/migration/upgrade-batch.ts'
import { type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import { type BackupManifest, type ManifestPartition, packKindOf } from '../repository/manifest.ts'
import { LiveExtents, partitionRefKey } from '../repository/pack-file-compaction.ts'
import { type Extent, PACK_KINDS, type PackRef, readExtents } from '../repository/pack-file-writer.ts'
import { PackReader } from '../repository/pack-reader.ts'
import { applyMetadataBatch, validateRestoredMetadata } from './restored-metadata.ts'
import { splitBatches } from './split-batches.ts'

/** An extent is verified in memory before it is used. It exceeds 2 MiB only if one batch does. */
const EXTENT_BYTES_MAX = 1024 * 1024 * 1024

/**
 * Reads the records of some partitions of a backup, each from a given offset to its end. The work depends on
 * the amount of these records, not on the size of the backup.
 */
export class BackupReader {
  /** The size of the extents that `batches` reads. */
  byteLength = 0
  readonly #store: ObjectStore
  readonly #fromOffsets: ReadonlyMap<ManifestPartition, number>
  readonly #live: LiveExtents
  /** The packs that have needed records, newest first. */
  readonly #packs: PackRef[] = []

  private constructor(store: ObjectStore, fromOffsets: ReadonlyMap<ManifestPartition, number>) {
    this.#store = store
    this.#fromOffsets = fromOffsets
    this.#live = new LiveExtents([...fromOffsets.keys()])
  }

  /**
   * Finds the needed packs. It reads their indexes from the newest back, until it has reached every offset.
   * @throws StoreError
   */
  static async open(
    store: ObjectStore,
    { packs }: Pick<BackupManifest, 'packs'>,
    fromOffsets: ReadonlyMap<ManifestPartition, number>,
  ): Promise<BackupReader> {
    const needed = [...fromOffsets].filter(([{ endOffset }, from]) => from < endOffset)
    const reader = new BackupReader(store, new Map(needed))
    for (const kind of PACK_KINDS) {
      const pending = new Map(needed.filter(([entry]) => packKindOf(entry) === kind))
      for (const pack of packs.filter((one) => one.kind === kind).reverse()) {
        if (pending.size === 0) break
        const extents = await reader.#neededExtents(pack)
        if (extents.length > 0) reader.#packs.push(pack)
        for (const { extent, entry } of extents) {
          reader.byteLength += extent.byteLength
          if (extent.from <= fromOffsets.get(entry)!) pending.delete(entry)
        }
      }
      for (const [entry, from] of pending)
        throw corruptPartitionError(entry, `records are missing at offset ${from}`)
    }
    return reader
  }

  async #neededExtents(pack: PackRef): Promise<{ extent: Extent; entry: ManifestPartition }[]> {
    return (await readExtents(this.#store, pack)).flatMap((extent) => {
      const entry = this.#live.ownerOf(pack, extent)
      return entry === null || extent.to <= this.#fromOffsets.get(entry)! ? [] : [{ extent, entry }]
    })
  }

  /**
   * Yields each partition's batches in offset order, with the partition's key. The first ones can lie before
   * the requested offset.
   * @throws StoreError
   */
  async *batches(): AsyncGenerator<readonly [key: string, batch: Buffer]> {
    for (const pack of this.#packs.toReversed()) {
      const reader = new PackReader(this.#store, pack)
      for (const { extent, entry } of await this.#neededExtents(pack)) {
        if (extent.byteLength > EXTENT_BYTES_MAX) throw corruptPartitionError(entry, 'an extent is too large')
        const { bytes } = await reader.readRange(extent)
        const key = partitionRefKey(entry)
        for await (const batch of splitBatches([bytes], `${entry.topic} [${entry.partition}]`))
          yield [key, entry.needsUpgrade ? upgradeBatch(entry.topic, batch) : batch]
      }
    }
  }
}

export function corruptPartitionError({ topic, partition }: ManifestPartition, reason: string): StoreError {
  return new StoreError('corrupt', `the backup of partition ${topic} [${partition}] is corrupt: ${reason}`)
}

/** Returns a backup's entry for the metadata log. @throws StoreError `corrupt` if it has none */
export function metadataEntryOf({ partitions }: Pick<BackupManifest, 'partitions'>): ManifestPartition {
  const entry = partitions.find(({ topic }) => topic === METADATA_TOPIC)
  if (entry?.partition === 0 && uuidFromString(entry.topicId) === METADATA_TOPIC_ID) return entry
  throw new StoreError(
    'corrupt',
    'the backup cannot be restored because it does not contain the cluster metadata log',
  )
}

/** Replays the backed-up metadata log, and returns the cluster metadata at the time of the backup. */
export async function readMetadata(
  store: ObjectStore,
  backup: Pick<BackupManifest, 'clusterId' | 'partitions' | 'packs'>,
): Promise<MetadataState> {
  const entry = metadataEntryOf(backup)
  const state = new MetadataState(backup.clusterId, -1)
  const reader = await BackupReader.open(store, backup, new Map([[entry, entry.startOffset]]))
  for await (const [, batch] of reader.batches()) applyMetadataBatch(state, batch, entry.startOffset)
  validateRestoredMetadata(state, backup.partitions)
  return state
}

/** Returns whether a backup has every write that its cluster acknowledged, because it was fenced before. */
export function isFinalBackup({ behindCount }: BackupManifest, metadata: MetadataState): boolean {
  const fence = writeFenceOf(metadata)
  return behindCount === 0 && fence?.isConfirmed === true && !fence.allowsLinks
}
