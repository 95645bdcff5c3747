import { uuidFromString } from '../../base/uuid.ts'
import { readLatestBlock } from '../../broker/archive/archive-object.ts'
import { archiveStateName, archiveStateOf, writerOf } from '../../broker/archive/archive-state.ts'
import type { ArchiveStore } from '../../broker/archive/archive-store.ts'
import { PartitionIndex } from '../../broker/archive/partition-index.ts'
import { archiveEpochOf } from '../../broker/options/tiered-configs.ts'
import { AbortedTransactionFilter } from '../../protocol/aborted-transaction-filter.ts'
import { batchBaseOffset, batchLeaderEpoch, batchNextOffset } from '../../protocol/record-batch.ts'
import { isStoreError, type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import type { BackupManifest, ManifestPartition } from '../repository/manifest.ts'
import { partitionRefKey } from '../repository/pack-file-compaction.ts'
import { mapConcurrently } from '../repository/repository.ts'
import { BackupReader, corruptPartitionError, readMetadata } from '../restore/backup-reader.ts'
import type { SelectedBackups } from './select-backups.ts'

/** The part of a partition that is still to be read. The reader advances `offset`. The caller may lower `end`. */
export interface Cursor {
  offset: number
  end: number
}

/** The offsets `[from, to)` of a partition. */
export interface HistoryItem {
  readonly partition: number
  readonly from: number
  readonly to: number
  /** The batch with these offsets, which can have more. Null if the archive lacks them and they are skipped. */
  readonly batch: Buffer | null
  /** True if the archive shows that consumers do not see the batch. False does not imply that they do. */
  readonly isHidden: boolean
}

/** The repository and archive from which a history is read. */
interface HistoryOptions {
  readonly store: ObjectStore
  readonly archive: ArchiveStore | null
  /** Whether to skip the offsets that the archive lacks, instead of failing. */
  readonly skipsMissing: boolean
}

/** A partition as one backup describes it. The archive has the offsets from `startOffset` to the entry's start. */
interface BackedUpPartition {
  readonly entry: ManifestPartition
  readonly startOffset: number
  readonly index: PartitionIndex | null
  /** The end of the records that the backup's cluster has archived by now, or 0. */
  readonly archivedEnd: number
}

interface BackedUpTopic {
  readonly backup: BackupManifest
  readonly configs: ReadonlyMap<string, string>
  readonly partitions: readonly BackedUpPartition[]
}

/** The records of one topic in up to two backups and the archive, as one log per partition. */
export class TopicHistory {
  /** The topic's config overrides. */
  readonly configs: ReadonlyMap<string, string>
  /**
   * For each partition: its start offset, the range that the backup before the requested time has copied, and the
   * end of the records that continue it without a gap.
   */
  readonly partitions: readonly { start: number; copiedStart: number; copiedEnd: number; end: number }[]
  readonly #options: HistoryOptions
  readonly #topics: readonly BackedUpTopic[]

  private constructor(options: HistoryOptions, topics: readonly BackedUpTopic[], hasBefore: boolean) {
    this.#options = options
    this.#topics = topics
    this.configs = topics[0]!.configs
    this.partitions = topics.at(-1)!.partitions.map((last, partition) => {
      const first = topics[0]!.partitions[partition]
      const { startOffset: start, entry, archivedEnd } = first ?? last
      const copiedEnd = entry.endOffset
      const isContinued = last.startOffset <= copiedEnd
      const end = Math.max(copiedEnd, archivedEnd, isContinued ? last.entry.endOffset : 0)
      return hasBefore && first !== undefined
        ? { start, copiedStart: entry.startOffset, copiedEnd, end }
        : { start, copiedStart: start, copiedEnd: start, end }
    })
  }

  /** Reads the metadata of the backups, and lists the topic's archived objects. @throws StoreError */
  static async open(options: HistoryOptions, { topicId, before, after }: SelectedBackups) {
    const topics: BackedUpTopic[] = []
    for (const backup of [before, after])
      if (backup !== null) topics.push(await openTopic(options, backup, topicId, topics.length === 0))
    return new TopicHistory(options, topics, before !== null)
  }

  /**
   * Yields the batches of each partition in offset order, and advances its cursor before each one. A cursor stays
   * below its end if nothing continues it.
   * @throws StoreError
   */
  async *read(cursors: readonly Cursor[]): AsyncGenerator<HistoryItem> {
    for (const topic of this.#topics) {
      for (const source of topic.partitions)
        yield* this.#readArchive(source, cursors[source.entry.partition], source.entry.startOffset, -1)
      yield* this.#readBackup(topic, cursors)
    }
    // A lower leader epoch means that an unsafe recovery has given these offsets to other records.
    for (const source of this.#topics[0]!.partitions) {
      const { entry, archivedEnd } = source
      yield* this.#readArchive(source, cursors[entry.partition], archivedEnd, entry.lastEpoch)
    }
  }

  async *#readBackup({ backup, partitions }: BackedUpTopic, cursors: readonly Cursor[]) {
    const entries = partitions.flatMap(({ entry }) => {
      const { offset = 0, end = 0 } = cursors[entry.partition] ?? {}
      return entry.startOffset <= offset && offset < Math.min(end, entry.endOffset) ? [entry] : []
    })
    const byKey = new Map(entries.map((entry) => [partitionRefKey(entry), entry]))
    const fromOffsets = new Map(entries.map((entry) => [entry, cursors[entry.partition]!.offset]))
    const reader = await BackupReader.open(this.#options.store, backup, fromOffsets)
    const checkNoGap = (entry: ManifestPartition, nextOffset: number): void => {
      const { offset, end } = cursors[entry.partition]!
      if (entry.checksum === null && offset < Math.min(end, nextOffset))
        throw corruptPartitionError(entry, `records are missing at offset ${offset}`)
    }
    for await (const [key, batch] of reader.batches()) {
      const entry = byKey.get(key)!
      checkNoGap(entry, batchBaseOffset(batch, 0))
      const range = advance(cursors[entry.partition]!, Math.min(entry.endOffset, batchNextOffset(batch, 0)))
      if (range !== null) yield { ...range, partition: entry.partition, batch, isHidden: false }
    }
    for (const entry of entries) {
      checkNoGap(entry, entry.endOffset)
      advance(cursors[entry.partition]!, entry.endOffset)
    }
  }

  async *#readArchive(source: BackedUpPartition, cursor: Cursor | undefined, end: number, epochMin: number) {
    const { index, startOffset, entry } = source
    if (cursor === undefined || cursor.offset < startOffset) return
    while (cursor.offset < Math.min(end, cursor.end)) {
      let nextOffset = end
      try {
        if (index !== null) return yield* this.#readObjects(source, cursor, end, epochMin)
      } catch (error) {
        if (!isStoreError(error, 'missing', 'corrupt')) throw error
        index!.every(cursor.offset, (_, firstOffset) => {
          if (firstOffset > cursor.offset) nextOffset = Math.min(end, firstOffset)
          return firstOffset <= cursor.offset
        })
        if (!this.#options.skipsMissing)
          throw new StoreError(
            error.kind,
            `cannot read offsets ${cursor.offset} to ${nextOffset - 1} of ${entry.topic} [${entry.partition}]: ${error.message}; put the object back, or pass --skip-missing to continue without these records`,
          )
      }
      yield { ...advance(cursor, nextOffset)!, partition: entry.partition, batch: null, isHidden: true }
    }
  }

  async *#readObjects({ index, entry }: BackedUpPartition, cursor: Cursor, end: number, epochMin: number) {
    for await (const [header, , objectEnd] of index!.headers(cursor.offset, end))
      for (const [blockIndex, blockEntry] of header.blocks.entries()) {
        const blockEnd = Math.min(blockEntry.endOffset, objectEnd)
        if (blockEnd <= cursor.offset) continue
        const block = await readLatestBlock(this.#options.archive!, header, blockIndex)
        const filter = new AbortedTransactionFilter(block.abortedBetween(blockEntry.firstOffset, blockEnd))
        for (const position of block.positions.keys()) {
          const batch = block.slice(position, position + 1)
          const isHidden = !filter.accepts(batch, 0)
          const to = Math.min(blockEnd, batchNextOffset(batch, 0))
          if (to > cursor.offset && batchLeaderEpoch(batch, 0) < epochMin) return
          const range = advance(cursor, to)
          if (range !== null) yield { ...range, partition: entry.partition, batch, isHidden }
        }
        advance(cursor, blockEnd)
        if (cursor.offset >= cursor.end) return
      }
  }
}

/** Moves a cursor towards `offset`. Returns the range that it has passed, or null if it has not moved. */
function advance(cursor: Cursor, offset: number): { from: number; to: number } | null {
  const [from, to] = [cursor.offset, Math.min(offset, cursor.end)]
  if (to <= from) return null
  cursor.offset = to
  return { from, to }
}

async function openTopic(
  { store, archive, skipsMissing }: HistoryOptions,
  backup: BackupManifest,
  topicId: string,
  isContinuedByArchive: boolean,
): Promise<BackedUpTopic> {
  const metadata = await readMetadata(store, backup)
  const topic = metadata.topicsById.get(uuidFromString(topicId)!)
  const entries = backup.partitions.filter((entry) => entry.topicId === topicId)
  entries.sort((a, b) => a.partition - b.partition)
  if (topic?.partitions.length !== entries.length || entries.at(-1)!.partition !== entries.length - 1)
    throw corruptPartitionError(entries[0]!, 'the cluster metadata lists other partitions')
  const epoch = archiveEpochOf(topic.configs)
  const partitions = await mapConcurrently(entries, async (entry) => {
    const name = epoch === null ? null : archiveStateName(topic.id, epoch, entry.partition)
    const state = name === null ? null : archiveStateOf(metadata, name)
    if (state?.archiveId && archive === null && !skipsMissing)
      throw new StoreError(
        'rejected',
        `topic ${topic.name} is tiered, so backup ${backup.sequence} has only its local records: pass the cluster's remote.storage.url with --archive`,
      )
    const index = archive && (await PartitionIndex.load(archive, state, entry.partition))
    // After a restore, the original cluster can continue its folder with records that this one never had.
    const folder = state?.folders.at(-1)
    const isContinued = isContinuedByArchive && folder !== undefined && writerOf(folder) === backup.clusterId
    const archivedEnd = isContinued ? (index?.endOffset ?? 0) : 0
    const startOffset = Math.min(state?.startOffset ?? entry.startOffset, entry.startOffset)
    return { entry, startOffset, index, archivedEnd }
  })
  return { backup, configs: topic.configs, partitions }
}
