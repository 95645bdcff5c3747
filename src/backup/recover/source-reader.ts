import { groupBy } from '../../base/collections.ts'
import { readLatestBlock } from '../../broker/archive/archive-object.ts'
import type { ArchiveStore } from '../../broker/archive/archive-store.ts'
import type { PartitionIndex } from '../../broker/archive/partition-index.ts'
import { AbortedTransactionFilter } from '../../protocol/aborted-transaction-filter.ts'
import { batchBaseOffset, batchNextOffset } from '../../protocol/record-batch.ts'
import { isStoreError, type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import type { BackupManifest, ManifestPartition } from '../repository/manifest.ts'
import { partitionRefKey } from '../repository/pack-file-compaction.ts'
import { BackupReader, corruptPartitionError } from '../restore/backup-reader.ts'

/** The offsets `[from, to)`. */
export interface OffsetRange {
  readonly from: number
  readonly to: number
}

/** A place that should have a range of a partition's records. `index` is null if there is no archive to read. */
export type Source = OffsetRange &
  (
    | { readonly kind: 'backup'; readonly backup: BackupManifest; readonly entry: ManifestPartition }
    | { readonly kind: 'archive'; readonly index: PartitionIndex | null }
  )

/** The sources of one partition. Where they overlap, they have the same records, unless compaction has removed some. */
export interface PartitionSources {
  /** A backup is preferred to the archive, and an earlier element to a later one. */
  readonly sources: readonly Source[]
  /** The offsets that the cluster has deleted, possibly before their upload. An absent object is no damage there. */
  readonly deleted: OffsetRange
}

/** The part of a partition that is still to be read. The reader advances `offset`. The caller may lower `end`. */
export interface Cursor {
  offset: number
  end: number
}

/**
 * Why no source has a range of offsets.
 * - `deleted`: the cluster deleted the records, and neither a remaining backup nor an archived object has them.
 * - `archive`: the archive should have the records, but their object is missing or corrupt, or no archive was given.
 */
export type GapReason = 'deleted' | 'archive'

/** Consecutive offsets of a partition: a batch, which can have more offsets, or a gap. */
export type HistoryItem = OffsetRange & { readonly partition: number } & (
    | {
        readonly batch: Buffer
        /** Whether consumers see the batch. Only the archive knows that, so it is null for a backup. */
        readonly isVisible: boolean | null
        /** See `ObjectHeader.builtMs`. */
        readonly builtMs?: number
      }
    | { readonly batch: null; readonly reason: GapReason }
  )

/** The repository and archive from which sources are read. */
export interface ReadOptions {
  readonly topic: string
  readonly store: ObjectStore
  readonly archive: ArchiveStore | null
  /** Whether to yield an `archive` gap, instead of failing. */
  readonly skipsMissing: boolean
}

/** A partition that is being read. */
interface PartitionRead extends PartitionSources {
  readonly partition: number
  readonly cursor: Cursor
}

/**
 * Yields each partition's items in offset order until its cursor is at its end, and advances the cursor before each item.
 * @throws StoreError
 */
export async function* readSources(
  options: ReadOptions,
  reads: readonly PartitionRead[],
): AsyncGenerator<HistoryItem> {
  for (
    let pending = reads;
    pending.length > 0;
    pending = pending.filter(({ cursor }) => cursor.offset < cursor.end)
  ) {
    const due: BackupRead[] = []
    for (const read of pending)
      while (read.cursor.offset < read.cursor.end) {
        const source = sourcesAt(read).find((one) => one.kind === 'backup')
        if (source === undefined) yield* readArchive(options, read)
        else {
          due.push({ ...source, cursor: read.cursor })
          break
        }
      }
    // A pack file holds many partitions, so they are read together.
    for (const [backup, group] of groupBy(due, (read) => read.backup))
      yield* readBackup(options.store, backup, group)
  }
}

type BackupRead = Extract<Source, { kind: 'backup' }> & { readonly cursor: Cursor }

function sourcesAt({ sources, cursor: { offset } }: PartitionRead): Source[] {
  return sources.filter(({ from, to }) => from <= offset && offset < to)
}

async function* readBackup(
  store: ObjectStore,
  backup: BackupManifest,
  reads: readonly BackupRead[],
): AsyncGenerator<HistoryItem> {
  const byKey = new Map(reads.map((read) => [partitionRefKey(read.entry), read]))
  const reader = await BackupReader.open(
    store,
    backup,
    new Map(reads.map(({ entry, cursor }) => [entry, cursor.offset])),
  )
  const checkNoGap = ({ entry, cursor, to }: BackupRead, nextOffset: number): void => {
    if (entry.checksum === null && cursor.offset < Math.min(cursor.end, to, nextOffset))
      throw corruptPartitionError(entry, `records are missing at offset ${cursor.offset}`)
  }
  const unfinished = new Set(reads)
  for await (const [key, batch] of reader.batches()) {
    const read = byKey.get(key)!
    checkNoGap(read, batchBaseOffset(batch, 0))
    const range = advance(read.cursor, Math.min(read.to, batchNextOffset(batch, 0)))
    if (range !== null) yield { ...range, partition: read.entry.partition, batch, isVisible: null }
    if (read.cursor.offset >= Math.min(read.cursor.end, read.to)) unfinished.delete(read)
    if (unfinished.size === 0) return
  }
  for (const read of unfinished) {
    checkNoGap(read, read.to)
    advance(read.cursor, read.to)
  }
}

/** Advances the cursor, at most to the next offset at which other sources apply. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
async function* readArchive(options: ReadOptions, read: PartitionRead): AsyncGenerator<HistoryItem> {
  const { partition, cursor, sources, deleted } = read
  const { offset } = cursor
  const bounds = [...sources, deleted].flatMap(({ from, to }) => [from, to])
  let end = Math.min(cursor.end, ...bounds.filter((bound) => bound > offset))
  let damage: StoreError | null = null
  for (const source of sourcesAt(read)) {
    if (source.kind !== 'archive') continue
    try {
      if (source.index === null) throw new StoreError('rejected', 'no archive was given')
      return yield* readObjects(source.index, read, end)
    } catch (error) {
      if (
        !(error instanceof StoreError) ||
        (source.index !== null && !isStoreError(error, 'missing', 'corrupt'))
      )
        throw error
      // The next call tries every source at the new offset.
      if (cursor.offset > offset) return
      if (error.kind !== 'missing' || offset < deleted.from || offset >= deleted.to) damage = error
    }
  }
  for (const source of sourcesAt(read))
    if (source.kind === 'archive') end = Math.min(end, source.index?.nextObjectOffset(offset) ?? end)
  if (damage !== null && !options.skipsMissing)
    throw new StoreError(
      damage.kind,
      `cannot read offsets ${offset} to ${end - 1} of ${options.topic} [${partition}]: ${damage.message}; put the object back, or pass --skip-missing to continue without these records`,
    )
  yield { ...advance(cursor, end)!, partition, batch: null, reason: damage === null ? 'deleted' : 'archive' }
}

async function* readObjects(
  index: PartitionIndex,
  { partition, cursor }: PartitionRead,
  end: number,
): AsyncGenerator<HistoryItem> {
  for await (const [header, , objectEnd] of index.headers(cursor.offset, end))
    for (const [blockIndex, blockEntry] of header.blocks.entries()) {
      const blockEnd = Math.min(blockEntry.endOffset, objectEnd)
      if (blockEnd <= cursor.offset) continue
      const block = await readLatestBlock(index.store, header, blockIndex)
      const filter = new AbortedTransactionFilter(block.abortedBetween(blockEntry.firstOffset, blockEnd))
      for (const position of block.positions.keys()) {
        const batch = block.slice(position, position + 1)
        const isVisible = filter.accepts(batch, 0)
        const range = advance(cursor, Math.min(blockEnd, batchNextOffset(batch, 0)))
        if (range !== null) yield { ...range, partition, batch, isVisible, builtMs: header.builtMs }
      }
      advance(cursor, blockEnd)
      if (cursor.offset >= cursor.end) return
    }
}

/** Moves a cursor towards `offset`. Returns the range that it has passed, or null if it has not moved. */
function advance(cursor: Cursor, offset: number): OffsetRange | null {
  const from = cursor.offset
  const to = Math.min(offset, cursor.end)
  if (to <= from) return null
  cursor.offset = to
  return { from, to }
}
