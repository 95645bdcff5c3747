import { groupBy } from '../../base/collections.ts'
import type { ArchiveState } from '../../broker/archive/archive-state.ts'
import { findDamage } from '../../broker/archive/check-archive.ts'
import type { PartitionIndex } from '../../broker/archive/partition-index.ts'
import type { ArchiveDeletion } from '../../broker/metadata/archive-entry.ts'
import { StoreError } from '../../storage/objects/object-store.ts'
import type { BackupManifest, ManifestPartition } from '../repository/manifest.ts'
import { hasSameMetadataLog } from '../track-deleted-topics.ts'
import { type BackupView, openView, type PartitionView } from './backup-view.ts'
import { findFork, readDigests } from './find-fork.ts'
import { openFolder, type ScannedFolder } from './scan-archive.ts'
import type { SelectedBackups } from './select-backups.ts'
import {
  type Cursor,
  type HistoryItem,
  type OffsetRange,
  type PartitionSources,
  type ReadOptions,
  readSources,
  type Source,
} from './source-reader.ts'

/** One partition of a `TopicHistory`. */
interface PartitionHistory extends PartitionSources {
  readonly start: number
  /** The offset from which a source does not know the aborted transactions, or timestamps select the records. */
  readonly scanStart: number
  /** The end of the backup before the requested time. All records below it are recovered, whatever their timestamps. */
  readonly copiedEnd: number
  /** The highest offset that the partition is known to have reached. There can be gaps below it. */
  readonly end: number
  /** Whether a backup proves that the partition had no further records at the requested time. */
  readonly isEndKnown: boolean
  /** The offsets at which the history leaves older records for those that a rollback has put in their place. */
  readonly forks: readonly number[]
  /** Offsets for which a source has other records than this history, or null. */
  readonly conflict: OffsetRange | null
}

/** The records of one topic in its backups and the archive, as one log per partition. */
export class TopicHistory {
  /** The topic's config overrides, or null if no backup has the topic. */
  readonly configs: ReadonlyMap<string, string> | null
  readonly partitions: readonly PartitionHistory[]
  /** The backups that provide records or locate them, oldest first. */
  readonly backups: readonly BackupManifest[]
  readonly #options: ReadOptions

  private constructor(
    options: ReadOptions,
    views: readonly BackupView[],
    backups: readonly BackupManifest[],
    partitions: readonly PartitionHistory[],
  ) {
    this.#options = options
    this.configs = views[0]!.configs
    this.backups = backups
    this.partitions = partitions
  }

  /**
   * Joins the sources of each partition. A resumed recovery passes the `forks` of its first run.
   * @throws StoreError
   */
  static async open(
    options: ReadOptions,
    selected: SelectedBackups,
    forks: readonly (readonly number[])[] | null,
  ) {
    const { topicId, before, later, timestampMax } = selected
    const backups = before === null ? [...later] : [before, ...later]
    const views: BackupView[] = []
    for (const backup of backups) views.push(await openView(options, backup, topicId, backup !== before))
    const newer = foldersAfter(views.at(-1)!, backups.at(-1)!, selected.folders)
    const counts = [
      ...views.map(({ partitions }) => partitions.length),
      ...Array.from(newer.keys(), (index) => index + 1),
    ]
    const count = Math.max(forks?.length ?? 0, ...counts)
    if (count === 0)
      throw new StoreError('missing', `no records of the deleted topic ${options.topic} are left`)
    const joins: PartitionJoin[] = []
    for (let partition = 0; partition < count; partition++) {
      const join = new PartitionJoin(options, partition, selected, forks && (forks[partition] ?? []))
      for (const view of views.flatMap(({ partitions }) => partitions[partition] ?? []))
        await (view.backup === before ? join.begin(view) : join.continueWith(view))
      for (const folder of newer.get(partition) ?? []) await join.continueWithFolder(folder)
      joins.push(join)
    }
    const earlier = await fillHolesFromEarlierBackups(joins, selected)
    const isAtBackup = timestampMax === before?.takenAtMs
    return new TopicHistory(
      options,
      views,
      [...earlier, ...backups],
      joins.map((join) => join.finish(isAtBackup)),
    )
  }

  /** See `readSources`. `cursors` are indexed by partition. */
  read(cursors: readonly Cursor[]): AsyncGenerator<HistoryItem> {
    return readSources(
      this.#options,
      cursors.map((cursor, partition) => ({ ...this.partitions[partition]!, partition, cursor })),
    )
  }

  /** Resolves to a checksum of each partition's last record before its end, or null if that offset has no record. */
  async lastDigests(cursors: readonly { readonly end: number }[]): Promise<(number | null)[]> {
    const digests: (number | null)[] = cursors.map(() => null)
    const probes = cursors.map(({ end }, partition) => ({
      ...this.partitions[partition]!,
      partition,
      from: Math.max(0, end - 1),
      to: end,
    }))
    for await (const { partition, digest } of readDigests(this.#options, probes)) digests[partition] = digest
    return digests
  }
}

/**
 * Returns, by partition, the folders that continue a backup, except for the open ones that its view already has. An older folder
 * is either in that view too, or belongs to a history that a rollback discarded before the backup.
 */
function foldersAfter(view: BackupView, { takenAtMs }: BackupManifest, folders: readonly ScannedFolder[]) {
  const sinceMs = view.partitions.length === 0 ? 0 : Math.floor(takenAtMs)
  const isInView = ({ partition, path }: ScannedFolder) =>
    view.partitions[partition]?.archived?.source.index?.openFolder?.path === path
  const newer = folders.filter((folder) => folder.builtMs >= sinceMs && !isInView(folder))
  return groupBy(newer, ({ partition }) => partition)
}

/** Fills the holes of `joins` from the backups that precede `selected.before`. Resolves to those it used, oldest first. */
async function fillHolesFromEarlierBackups(
  joins: readonly PartitionJoin[],
  selected: SelectedBackups,
): Promise<BackupManifest[]> {
  const hasHoles = () => joins.some(({ holes }) => holes.length > 0)
  if (!hasHoles()) return []
  const used = new Set<BackupManifest>()
  for await (const backup of selected.earlier()) {
    // The offsets of a hole cannot be compared, and a rollback may have given them to other records.
    if (!hasSameMetadataLog(backup, selected.before!)) break
    for (const entry of backup.partitions.filter(({ topicId }) => topicId === selected.topicId))
      if (await joins[entry.partition]?.fillHoles(backup, entry)) used.add(backup)
    if (!hasHoles()) break
  }
  return [...used].reverse()
}

/** Builds the history of one partition from its views, oldest first. It never mixes records from both sides of a rollback. */
class PartitionJoin {
  /** The offsets for which the backup before the requested time refers to objects that the archive lacks. */
  holes: readonly OffsetRange[] = []
  readonly #options: ReadOptions
  readonly #partition: number
  readonly #selected: SelectedBackups
  readonly #resumedForks: readonly number[] | null
  #sources: Source[] = []
  /** The partition's entry in the backup before the requested time. */
  #base: ManifestPartition | null = null
  #start = 0
  #copiedEnd = 0
  #deletedEnd = 0
  #knownEnd: number | null = null
  readonly #forks: number[] = []
  #conflict: OffsetRange | null = null
  /** Whether a later backup or folder has a history that was not chosen. Still later folders continue that one. */
  #isSuperseded = false

  constructor(
    options: ReadOptions,
    partition: number,
    selected: SelectedBackups,
    resumedForks: readonly number[] | null,
  ) {
    this.#options = options
    this.#partition = partition
    this.#selected = selected
    this.#resumedForks = resumedForks
  }

  /** Adds the backup before the requested time, and what its folder in the archive has received since. */
  async begin({ backup, entry, archived }: PartitionView): Promise<void> {
    const local = backupSource(backup, entry!)
    this.#base = entry
    this.#start = archived?.source.from ?? local.from
    this.#copiedEnd = local.to
    this.#sources = [local]
    if (archived === null) return
    const { source, state } = archived
    // The empty log of a mirror that is being copied again starts at 0, also if the partition has deleted records.
    if (!isNotEmpty(local)) this.#start = Math.max(this.#start, state.startOffset)
    const referenced = { ...source, to: local.from }
    this.#sources.push(referenced)
    if (this.#selected.hasEarlier) this.holes = await findHoles(source.index, referenced)
    if (source.to > local.to) await this.#join([{ ...source, from: local.from }])
  }

  /** Adds a backup after the requested time. */
  async continueWith({ backup, entry, archived, abandoned }: PartitionView): Promise<void> {
    if (this.#knownEnd !== null) return
    const { before, timestampMax } = this.#selected
    const parts = archived === null ? abandoned : [...abandoned, archived]
    if (before === null && this.#sources.length === 0)
      for (const { state } of parts) this.#start = Math.max(this.#start, startOffsetAt(state, timestampMax))
    for (const { state, source } of abandoned)
      if (await this.#join([source])) this.#markDeleted(state.startOffset)
    if (entry === null) return
    const local = backupSource(backup, entry)
    const to = entry.isBehind ? Number.POSITIVE_INFINITY : local.to
    this.#isSuperseded = !(await this.#join(
      archived === null ? [local] : [local, ...clip([archived.source], to)],
    ))
    if (this.#isSuperseded) return
    this.#markDeleted(Math.min(local.from, archived?.state.startOffset ?? local.from))
    // After a rollback, the partition can have been longer at the requested time than in this backup.
    const isRolledBack =
      before !== null && !hasSameMetadataLog(before, backup) && local.to < endOf(this.#sources)
    if (!entry.isBehind && local.to >= this.#copiedEnd && !isRolledBack) this.#knownEnd = local.to
  }

  /** Adds a folder that is newer than all backups of the topic. */
  async continueWithFolder(folder: ScannedFolder): Promise<void> {
    if (this.#knownEnd !== null || this.#isSuperseded) return
    this.#isSuperseded = !(await this.#join([await openFolder(this.#options, folder)], folder))
  }

  /** Adds the records of an older backup that the archive lacks. Resolves to false if the backup has none. */
  async fillHoles(backup: BackupManifest, entry: ManifestPartition): Promise<boolean> {
    const local = backupSource(backup, entry)
    const fills = this.holes
      .map(({ from, to }) => ({ ...local, from: Math.max(from, local.from), to: Math.min(to, local.to) }))
      .filter(isNotEmpty)
    if (fills.length === 0 || (await this.#findFork([local])) !== null) return false
    this.#sources.push(...fills)
    this.holes = this.holes
      .flatMap(({ from, to }) => [
        { from, to: Math.min(to, local.from) },
        { from: Math.max(from, local.to), to },
      ])
      .filter(isNotEmpty)
    return true
  }

  /** `isAtBackup` is true if the requested time is exactly that of the backup before it. */
  finish(isAtBackup: boolean): PartitionHistory {
    const sources = this.#sources
    const start = this.#start
    const copiedEnd = Math.max(start, this.#copiedEnd)
    const isExact = isAtBackup && this.#base?.isBehind !== true
    const knownEnd = isExact ? copiedEnd : this.#knownEnd
    const backedUp = sources.filter(({ kind }) => kind === 'backup').map(({ from }) => from)
    return {
      sources,
      start,
      copiedEnd,
      forks: this.#forks,
      conflict: isExact ? null : this.#conflict,
      deleted: { from: this.#base?.startOffset ?? 0, to: this.#deletedEnd },
      scanStart: Math.min(copiedEnd, ...backedUp),
      end: Math.max(start, knownEnd ?? endOf(sources)),
      isEndKnown: knownEnd !== null,
    }
  }

  #markDeleted(endOffset: number): void {
    this.#deletedEnd = Math.max(this.#deletedEnd, endOffset)
  }

  /** Adds newer sources, unless they have other records for the same offsets. Resolves to whether it has added them. */
  async #join(newer: readonly Source[], folder?: ScannedFolder): Promise<boolean> {
    const fork = await this.#findFork(newer)
    if (fork !== null) {
      const { before, timestampMax } = this.#selected
      const { offset, timestamp } = fork
      // Only the timestamps show whether the rollback came before the requested time. In doubt, the older records stay,
      // because a later time selects the newer ones.
      const isInTime = timestamp > (before?.takenAtMs ?? 0) && timestamp <= timestampMax
      // A leader starts a folder only where the archive has all its earlier records, so no fork precedes that.
      const isChosen = folder
        ? isInTime || folder.builtMs <= timestampMax
        : isInTime && (fork.isExact || offset <= this.#start)
      const isTaken = this.#resumedForks?.includes(offset) ?? isChosen
      this.#conflict = { from: offset, to: endOf(isTaken ? this.#sources : newer) }
      if (!isTaken) return false
      this.#forks.push(offset)
      this.#sources = clip(this.#sources, offset)
      this.#copiedEnd = Math.min(this.#copiedEnd, offset)
    }
    this.#sources.push(...newer)
    return true
  }

  async #findFork(other: readonly Source[]) {
    const sources = this.#sources
    // An incremental backup has checked that it continues the log.
    const lineOf = (source: Source) => (source.kind === 'backup' ? source.entry.packOrderMin : Number.NaN)
    if ([...sources, ...other].every((source) => lineOf(source) === lineOf(other[0]!))) return null
    const startOf = (list: readonly Source[]) => Math.min(...list.map(({ from }) => from))
    const range = {
      from: Math.max(startOf(sources), startOf(other)),
      to: Math.min(endOf(sources), endOf(other)),
    }
    return findFork(this.#options, this.#partition, [sources, other], range)
  }
}

/** Returns the parts of a range for which the archive has no object with a valid header. @throws StoreError */
async function findHoles(index: PartitionIndex | null, { from, to }: OffsetRange): Promise<OffsetRange[]> {
  if (index === null) return [{ from, to }].filter(isNotEmpty)
  const holes: OffsetRange[] = []
  for await (const damage of findDamage(index, from, to))
    holes.push({ from: damage.startOffset, to: damage.endOffset })
  return holes
}

function backupSource(backup: BackupManifest, entry: ManifestPartition): Source {
  return { kind: 'backup', backup, entry, from: entry.startOffset, to: entry.endOffset }
}

/** Returns the highest start offset that a partition is known to have had at a time. */
function startOffsetAt({ startOffset, deletions }: ArchiveState, atMs: number): number {
  if (atMs === Number.POSITIVE_INFINITY) return startOffset
  // The deletion of a whole topic is beyond every start offset.
  const isKnown = (deletion: ArchiveDeletion) => deletion.kind === 'waiting' && deletion.sinceMs <= atMs
  return deletions.findLast((deletion) => isKnown(deletion) && deletion.offset <= startOffset)?.offset ?? 0
}

function clip(sources: readonly Source[], endOffset: number): Source[] {
  return sources
    .map((source) => ({ ...source, to: Math.min(source.to, endOffset) }))
    .filter(({ from, to }) => from <= to)
}

function endOf(sources: readonly Source[]): number {
  return Math.max(0, ...sources.map(({ to }) => to))
}

function isNotEmpty({ from, to }: OffsetRange): boolean {
  return from < to
}
