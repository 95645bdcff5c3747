import { chunksOf } from '../base/collections.ts'
import {
  CHECKSUM_RANGES_MAX,
  type SnapshotPartition,
  type SnapshotRange,
} from '../model/broker/cluster-snapshot.ts'
import { addChecksums } from '../storage/log/range-checksum.ts'
import type { BackupDraft } from './backup-draft.ts'
import { type ClusterSnapshotApi, PartitionReadError } from './cluster-source.ts'
import type { BatchRange } from './repository/batch-ranges.ts'
import { type PackRewriter, partitionRefKey } from './repository/pack-file-compaction.ts'
import { type PackRef, readExtents } from './repository/pack-file-writer.ts'
import { mapConcurrently } from './repository/repository.ts'

/** How often one snapshot's changed ranges are copied again while compaction keeps changing more. */
const ROUNDS_MAX = 3

/** Partitions that could not be copied as the cluster snapshot describes them, each with its error. */
export type FailedReads = Map<SnapshotPartition, PartitionReadError>

/** A range of a partition, with the checksum of what the backup holds for it. */
interface StoredRange {
  readonly partition: SnapshotPartition
  readonly from: number
  readonly to: number
  readonly checksum: number
}

/** A `StoredRange` that is one extent of a pack file. */
interface StoredExtent extends StoredRange {
  readonly pack: PackRef
}

interface FollowerOptions {
  readonly draft: BackupDraft
  readonly api: ClusterSnapshotApi
  readonly failed: FailedReads
  read(partition: SnapshotPartition, from: number, to: number): AsyncIterable<BatchRange>
}

/**
 * Makes the compacted partitions of a backup equal to their leaders' logs. It compares checksums and copies
 * the extents that differ again, so it assumes nothing about configs, clocks or which replica leads.
 */
export class CompactionFollower {
  readonly #options: FollowerOptions

  constructor(options: FollowerOptions) {
    this.#options = options
  }

  /** Afterwards, each partition either has its leader's checksum or is in `failed`. */
  async follow(partitions: readonly SnapshotPartition[]): Promise<void> {
    let changed = await this.#findChangedPartitions(partitions)
    for (let round = 0; round < ROUNDS_MAX && changed.length > 0; round++) {
      await this.#copyChangedExtents(changed)
      changed = await this.#findChangedPartitions(changed)
    }
    for (const partition of changed) this.#fail(partition, 'overtaken')
  }

  async #findChangedPartitions(partitions: readonly SnapshotPartition[]): Promise<SnapshotPartition[]> {
    const { draft, failed } = this.#options
    const ranges = partitions
      .filter((partition) => !failed.has(partition))
      .map((partition) => {
        const checksum = draft.get(partition)!.checksum!
        return { partition, from: partition.startOffset, to: partition.endOffset, checksum }
      })
    return (await this.#findChanged(ranges)).map(({ partition }) => partition)
  }

  /** Returns the ranges for which the leader has another checksum. */
  async #findChanged<Range extends StoredRange>(ranges: readonly Range[]): Promise<Range[]> {
    const changed: Range[] = []
    for (let pending of chunksOf(ranges, CHECKSUM_RANGES_MAX))
      while (pending.length > 0) {
        const queries = pending.map(({ partition, from, to }): SnapshotRange => ({ ...partition, from, to }))
        const checksums = await this.#options.api.checksums(queries)
        for (const [index, range] of pending.entries()) {
          const checksum = checksums[index]
          if (checksum === 'overtaken' || checksum === 'unavailable') this.#fail(range.partition, checksum)
          else if (checksum !== 'pending' && checksum !== range.checksum) changed.push(range)
        }
        pending = pending.filter((_, index) => checksums[index] === 'pending')
      }
    return changed
  }

  async #copyChangedExtents(partitions: readonly SnapshotPartition[]): Promise<void> {
    const { draft } = this.#options
    const rewriter = draft.rewriter()
    const changed = await this.#findChanged(await this.#listExtents(partitions, rewriter))
    for (const pack of new Set(changed.map((extent) => extent.pack)))
      await this.#replaceExtents(
        pack,
        changed.filter((extent) => extent.pack === pack),
        rewriter,
      )
    for (const partition of partitions) draft.update(partition, { checksum: 0 })
    for (const { partition, checksum } of await this.#listExtents(partitions, rewriter))
      draft.update(partition, { checksum: addChecksums(draft.get(partition)!.checksum!, checksum) })
  }

  async #listExtents(
    partitions: readonly SnapshotPartition[],
    { live }: PackRewriter,
  ): Promise<StoredExtent[]> {
    const { store, packs } = this.#options.draft
    const byKey = new Map(partitions.map((partition) => [partitionRefKey(partition), partition]))
    const compacted = packs.filter(({ kind }) => kind === 'compacted')
    const extents = await mapConcurrently(compacted, async (pack) =>
      (await readExtents(store, pack)).flatMap((extent) => {
        const partition = byKey.get(partitionRefKey(extent))
        if (partition === undefined || live.ownerOf(pack, extent) === null) return []
        const { from, to, checksum } = extent
        return [{ pack, partition, from: Math.max(from, partition.startOffset), to, checksum }]
      }),
    )
    return extents.flat()
  }

  /** Replaces a pack with one that has the leaders' current batches for `extents`. */
  async #replaceExtents(
    pack: PackRef,
    extents: readonly StoredExtent[],
    rewriter: PackRewriter,
  ): Promise<void> {
    const { draft, failed, read } = this.#options
    const readable = extents.filter(({ partition }) => !failed.has(partition))
    if (readable.length === 0) return
    const byEnd = new Map(
      readable.map((extent) => [`${partitionRefKey(extent.partition)}@${extent.to}`, extent]),
    )
    let current: StoredExtent | undefined
    try {
      const rewritten = await rewriter.rewrite([pack], 0, (extent) => {
        current = byEnd.get(`${partitionRefKey(extent)}@${extent.to}`)
        return current === undefined ? null : read(current.partition, current.from, current.to)
      })
      draft.packs.splice(draft.packs.indexOf(pack), 1, ...rewritten)
    } catch (error) {
      if (!(error instanceof PartitionReadError)) throw error
      failed.set(current!.partition, error)
      await this.#replaceExtents(pack, readable, rewriter)
    }
  }

  #fail(partition: SnapshotPartition, reason: 'overtaken' | 'unavailable'): void {
    const event = reason === 'overtaken' ? 'was compacted or trimmed' : 'became unavailable'
    const message = `partition ${partition.topic} [${partition.partition}] ${event} while the backup was reading it`
    this.#options.failed.set(partition, new PartitionReadError(message))
  }
}
