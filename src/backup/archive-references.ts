import { uuidToString } from '../base/uuid.ts'
import { nullIfDamaged, readHeader } from '../broker/archive/archive-object.ts'
import {
  type ArchiveMetadata,
  type ArchiveState,
  archiveStateOf,
  tieredPartitionsOf,
} from '../broker/archive/archive-state.ts'
import type { ArchiveStore } from '../broker/archive/archive-store.ts'
import { type ArchiveDamage, checkArchive } from '../broker/archive/check-archive.ts'
import { PartitionIndex } from '../broker/archive/partition-index.ts'
import type { TopicImage } from '../broker/metadata/metadata-image.ts'
import { nullIfObjectMissing } from '../storage/objects/object-store.ts'
import type { BackupManifest, ManifestHeader } from './repository/manifest.ts'
import { partitionRefKey } from './repository/pack-file-compaction.ts'
import type { Repository } from './repository/repository.ts'
import { readMetadata } from './restore/backup-reader.ts'

/** The cause of the damage that `isArchiveRewritten` finds. */
export const REWRITTEN = 'the archive has other records at these offsets, as after a rollback of the archive'

/** The records that backups need from the archive of tiered storage. */
export interface ArchiveReferences {
  /** The topics that have archived records in the newest of the backups. */
  readonly topics: readonly string[]
  /** The offsets that the archive lacks, each with the newest backup that needs them. Null if it was not checked. */
  readonly damage: readonly (ArchiveDamage & { readonly backup: number })[] | null
}

/**
 * Finds the archived records that the backups refer to, and checks the headers of their objects if `archive` is
 * given. `headers` are oldest first. Damage that affects several backups is listed once.
 * @throws StoreError
 */
export async function checkArchiveReferences(
  repository: Repository,
  headers: readonly ManifestHeader[],
  archive: ArchiveStore | null,
): Promise<ArchiveReferences> {
  const topics = new Set<string>()
  const finder = archive && new DamageFinder(archive)
  for (const header of headers.toReversed()) {
    // A prune may have deleted the backup meanwhile.
    const [backup] = (await repository.read([header]).catch(nullIfObjectMissing)) ?? []
    const metadata = backup && (await readMetadata(repository.store, backup).catch(nullIfObjectMissing))
    if (!backup || !metadata) continue
    const references: Reference[] = []
    for (const reference of referencesOf(backup, metadata)) {
      references.push(reference)
      if (header === headers.at(-1)) topics.add(reference.topic.name)
      await finder?.checkLastObject(header, reference)
    }
    if (finder === null) break
    await finder.checkCoverage(header, metadata, references)
  }
  return { topics: [...topics], damage: finder?.damage ?? null }
}

/** A partition whose offsets from `state.startOffset` to `localStart` a backup leaves to the archive. */
interface Reference {
  readonly topic: TopicImage
  readonly partition: number
  readonly state: ArchiveState
  /** The first offset that the backup itself has. */
  readonly localStart: number
}

function* referencesOf(backup: BackupManifest, metadata: ArchiveMetadata): Generator<Reference> {
  const entries = new Map(backup.partitions.map((entry) => [partitionRefKey(entry), entry]))
  for (const { topic, partition, name } of tieredPartitionsOf(metadata)) {
    const state = archiveStateOf(metadata, name)
    if (!state?.archiveId) continue
    yield { topic, partition, state, localStart: entries.get(keyOf(topic, partition))?.startOffset ?? 0 }
  }
}

function keyOf({ id }: TopicImage, partition: number): string {
  return partitionRefKey({ topicId: uuidToString(id), partition })
}

/** Checks backups against the archive, newest first, and skips the offsets that it has checked for a newer one. */
class DamageFinder {
  readonly damage: (ArchiveDamage & { readonly backup: number })[] = []
  readonly #archive: ArchiveStore
  /** By the path of the newest folder, because another folder can have other objects for the same offsets. */
  readonly #checked = new Map<string, { from: number; to: number }>()
  readonly #indexes = new Map<string, PartitionIndex>()

  constructor(archive: ArchiveStore) {
    this.#archive = archive
  }

  /** Reports all offsets of a reference if its last object was replaced. See `isArchiveRewritten`. */
  async checkLastObject(header: ManifestHeader, reference: Reference): Promise<void> {
    const { topic, partition, state, localStart } = reference
    if (state.lastVerified === undefined || state.startOffset >= localStart) return
    const folders = JSON.stringify(state.folders)
    if (!this.#indexes.has(folders))
      this.#indexes.set(
        folders,
        await PartitionIndex.load(this.#archive, { ...state, startOffset: 0 }, partition),
      )
    if (!(await isArchiveRewritten(this.#indexes.get(folders)!, state))) return
    const offsets = { startOffset: state.startOffset, endOffset: localStart }
    this.#add(header, { kind: 'missing', topic: topic.name, partition, ...offsets, message: REWRITTEN })
  }

  /** Reports the offsets of a backup's references for which the archive has no object with a valid header. */
  async checkCoverage(
    header: ManifestHeader,
    metadata: ArchiveMetadata,
    references: readonly Reference[],
  ): Promise<void> {
    const endOffsets = new Map<string, number>()
    for (const reference of references)
      endOffsets.set(keyOf(reference.topic, reference.partition), this.#markChecked(reference))
    const endOffsetOf = (topic: TopicImage, partition: number) =>
      endOffsets.get(keyOf(topic, partition)) ?? null
    for await (const range of checkArchive(this.#archive, metadata, { endOffsetOf })) this.#add(header, range)
  }

  /** Marks the offsets of a reference as checked. Returns the end of those that the newer backup has not covered. */
  #markChecked({ state, localStart }: Reference): number {
    const path = state.folders.at(-1)?.path
    if (path === undefined) return localStart
    const newer = this.#checked.get(path)
    this.#checked.set(path, { from: state.startOffset, to: localStart })
    return newer !== undefined && localStart <= newer.to ? Math.min(localStart, newer.from) : localStart
  }

  #add({ sequence }: ManifestHeader, range: ArchiveDamage): void {
    if (!this.damage.some((listed) => includes(listed, range)))
      this.damage.push({ ...range, backup: sequence })
  }
}

/**
 * Resolves to whether another object has taken the place of the last one that a backup refers to. The first such object is
 * unknown, so none of the partition's objects can be trusted. A missing or corrupt object is left to the other checks.
 * @throws StoreError
 */
export async function isArchiveRewritten(
  index: PartitionIndex,
  { lastVerified }: ArchiveState,
): Promise<boolean> {
  if (lastVerified === undefined) return false
  const object = index.findObject(lastVerified.endOffset - 1)
  const header = object && (await readHeader(index.store, object).catch(nullIfDamaged))
  return (
    header !== null &&
    header.endOffset >= lastVerified.endOffset &&
    header.timestampMs !== lastVerified.timestampMs
  )
}

function includes(outer: ArchiveDamage, inner: ArchiveDamage): boolean {
  const isSamePlace =
    outer.message === inner.message && outer.topic === inner.topic && outer.partition === inner.partition
  return isSamePlace && outer.startOffset <= inner.startOffset && inner.endOffset <= outer.endOffset
}
