import { rethrowAssertion } from '../base/assert.ts'
import { sumBy } from '../base/collections.ts'
import type { Environment } from '../base/environment.ts'
import { PeriodicTask, sleep } from '../base/timing.ts'
import { isReservedTopic } from '../broker/metadata/internal-topics.ts'
import type { ClusterSnapshot, SnapshotPartition } from '../model/broker/cluster-snapshot.ts'
import { StoredPartitions } from './backed-up-offset-ranges.ts'
import { type ClusterSource, type FetchedBatches, PartitionReadError } from './cluster-source.ts'
import { consumeWithReadAhead } from './read-ahead.ts'
import {
  type BackupManifest,
  type ManifestPartition,
  summarizeBehindPartitions,
} from './repository/manifest.ts'
import { PackRewriter, partitionRefKey } from './repository/pack-file-compaction.ts'
import { comparePartitionRefs, type PackRef, PackWriter } from './repository/pack-file-writer.ts'
import { mapConcurrently, type Repository } from './repository/repository.ts'
import { StoreError, type StoreLock } from './store/object-store.ts'

/** A new pack file is started when the current pack would exceed this size. */
const PACK_BYTES_MAX = 256 * 1024 * 1024
/**
 * Maximum number of cluster snapshots per backup. Retries are needed because a log can be reset while it is
 * read.
 */
const SNAPSHOT_ATTEMPTS_MAX = 10
/** Delay before the first snapshot retry. Each later retry waits this much longer. */
const SNAPSHOT_RETRY_BACKOFF_MS = 200
/** A quarter of the time after which a broker ends a hold. */
const HOLD_RENEWAL_INTERVAL_MS = 15_000

/** Progress of a running backup. */
interface BackupProgress {
  /** Number of offsets copied so far, including offsets that no longer have a record. */
  readonly doneOffsetCount: number
  readonly totalOffsetCount: number
  readonly newBytes: number
}

/** Dependencies and options of `createBackup`. */
interface BackupOptions {
  readonly repository: Repository
  /** The repository's write lock, which the caller must already hold. */
  readonly lock: StoreLock
  readonly source: ClusterSource
  readonly environment: Environment
  /** Maximum read rate, or null for no limit. */
  readonly bytesPerSecond: number | null
  /**
   * If true, leaderless or unreadable partitions of user topics do not fail the backup. The backup then
   * contains only the records copied from them earlier.
   */
  readonly isPartial: boolean
  readonly onProgress?: (progress: BackupProgress) => void
}

/** Partitions that could not be read up to their end offset in the cluster snapshot, each with its error. */
type FailedReads = Map<SnapshotPartition, PartitionReadError>

/** Maps the name of each compacted topic to its tombstone retention (`delete.retention.ms`). */
type CompactedTopics = ReadonlyMap<string, number>

interface PlannedRead {
  readonly partition: SnapshotPartition
  readonly from: number
  /**
   * If true, the partition is read from its start offset, and its records already in the repository become
   * obsolete.
   */
  readonly isFullRead: boolean
}

/**
 * Creates an incremental backup: requests a cluster snapshot, copies the records that the repository is
 * missing, then commits the manifest. Files written by a failed run belong to no backup, and the next prune
 * deletes them.
 * @throws StoreError, or any error of the `ClusterSource`
 */
export async function createBackup(options: BackupOptions): Promise<BackupManifest> {
  return new BackupRun(options).run()
}

class BackupRun {
  readonly #options: BackupOptions
  readonly #randomBytes = (count: number): Buffer => this.#options.environment.randomBytes(count)
  /** The monotonic time at which the rate limit allows the next read. */
  #nextReadMs = 0
  #stored = new StoredPartitions(null)
  /**
   * Partitions that this backup run has read to their end offset. A retry need not reread them, even if their
   * previous backup is stale.
   */
  readonly #fullyRead = new Set<string>()
  readonly #compactedTopics = new Set<string>()
  /** The pack files (bundles of record batches) that this backup run has written. */
  readonly #packs: PackRef[] = []
  #writer: PackWriter | null = null
  #nextOrder = 1
  readonly #progress = { doneOffsetCount: 0, totalOffsetCount: 0, newBytes: 0 }

  constructor(options: BackupOptions) {
    this.#options = options
  }

  async run(): Promise<BackupManifest> {
    const { repository, lock } = this.#options
    const previous = await repository.latest()
    if (previous !== null) {
      await this.#checkPacksExist(previous.packs)
      this.#resumeFrom(previous)
    }
    const snapshot = await this.#copyWithRetries(previous)
    const backup = await this.#buildManifest(snapshot, previous)
    await this.#checkPacksExist(backup.packs)
    if (!lock.isHeld) throw repository.lostLockError()
    await repository.commit(backup)
    return backup
  }

  /**
   * Checks that the pack files exist and have the expected size. Files can be deleted externally, even during
   * this run, and a backup that references a missing pack cannot be restored.
   * @throws StoreError `missing`
   */
  async #checkPacksExist(packs: readonly PackRef[]): Promise<void> {
    const [message] = (await this.#options.repository.findLostPacks(packs)).values()
    if (message !== undefined)
      throw new StoreError(
        'missing',
        `${message}, so new backups in this repository would be incomplete; back up to a new repository`,
      )
  }

  /**
   * Initializes the stored offset ranges and the next pack file's sequence number from the previous backup.
   */
  #resumeFrom(previous: BackupManifest): void {
    const { partitions, packs } = previous
    this.#stored = new StoredPartitions(previous)
    // Never reuse an order: a partition ignores packs below its `packOrderMin`.
    for (const { order } of packs) this.#nextOrder = Math.max(this.#nextOrder, order + 1)
    for (const { packOrderMin } of partitions) this.#nextOrder = Math.max(this.#nextOrder, packOrderMin)
  }

  /**
   * Takes cluster snapshots and copies their records until an attempt succeeds. Returns the snapshot that was
   * fully stored.
   */
  async #copyWithRetries(previous: BackupManifest | null): Promise<ClusterSnapshot> {
    const { source, environment, isPartial } = this.#options
    for (let attempt = 1; ; attempt++) {
      const releaseHold = await holdLogs(source, environment)
      const { snapshot, failed } = await this.#attempt(previous, releaseHold).finally(releaseHold)
      if (failed.size === 0) return snapshot
      // Retrying is pointless if the only failed partitions also failed in the previous backup.
      const wereBehind = [...failed.keys()].every((partition) => this.#stored.wasBehind(partition))
      if (attempt === SNAPSHOT_ATTEMPTS_MAX || (isPartial && wereBehind))
        return this.#skipFailedPartitions(failed, snapshot)
      await sleep(environment, attempt * SNAPSHOT_RETRY_BACKOFF_MS)
    }
  }

  async #attempt(previous: BackupManifest | null, releaseHold: () => Promise<void>) {
    const { repository, source, isPartial } = this.#options
    const snapshot = await source.takeSnapshot(isPartial)
    if (previous !== null && previous.clusterId !== snapshot.clusterId)
      throw new StoreError(
        'rejected',
        `repository ${repository.store.url} holds backups of cluster ${previous.clusterId}, but this is cluster ${snapshot.clusterId}; use a separate repository for each cluster`,
      )
    const compacted = await source.tombstoneRetentionMs([
      ...new Set(snapshot.partitions.map(({ topic }) => topic)),
    ])
    for (const topic of compacted.keys()) this.#compactedTopics.add(topic)
    const stale = this.#stalePartitions(previous, compacted)
    return { snapshot, failed: await this.#copySnapshot(snapshot, compacted, stale, releaseHold) }
  }

  /**
   * Returns the snapshot with the unreadable partitions marked as skipped.
   * @throws PartitionReadError if a partial backup is not allowed or an internal topic is unreadable
   */
  #skipFailedPartitions(failed: FailedReads, snapshot: ClusterSnapshot): ClusterSnapshot {
    for (const [{ topic }, error] of failed)
      if (!this.#options.isPartial || isReservedTopic(topic)) throw error
    return {
      ...snapshot,
      partitions: snapshot.partitions.filter((partition) => !failed.has(partition)),
      skippedPartitions: [...snapshot.skippedPartitions, ...failed.keys()],
    }
  }

  /**
   * Returns the keys of compacted partitions that must be reread from the start. Since the last backup, a
   * tombstone may have deleted a backed-up record and then expired. The threshold is half the tombstone
   * retention, which leaves the other half for reading.
   */
  #stalePartitions(previous: BackupManifest | null, compacted: CompactedTopics): ReadonlySet<string> {
    if (previous === null) return new Set()
    const ageMs = Math.abs(this.#options.environment.wallMs() - previous.takenAtMs)
    const stale = previous.partitions.filter(({ topic, isBehind }) => {
      const retentionMs = compacted.get(topic)
      return retentionMs !== undefined && (isBehind || ageMs > retentionMs / 2)
    })
    return new Set(stale.map(partitionRefKey))
  }

  async #planReads(
    snapshot: ClusterSnapshot,
    stale: ReadonlySet<string>,
    failed: FailedReads,
  ): Promise<PlannedRead[]> {
    const sorted = [...snapshot.partitions].sort(comparePartitionRefs)
    const planned = await mapConcurrently(sorted, async (partition): Promise<PlannedRead | null> => {
      const key = partitionRefKey(partition)
      try {
        if ((stale.has(key) && !this.#fullyRead.has(key)) || !(await this.#canResume(partition)))
          return { partition, from: partition.startOffset, isFullRead: true }
        const { endOffset } = this.#stored.get(partition)!
        return endOffset < partition.endOffset ? { partition, from: endOffset, isFullRead: false } : null
      } catch (error) {
        if (!(error instanceof PartitionReadError)) throw error
        failed.set(partition, error)
        return null
      }
    })
    return planned.filter((read) => read !== null)
  }

  /**
   * Returns whether the partition's log still continues the records in the repository, so that an incremental
   * read is safe. False if the log was reset, or was recovered from a replica that had lost records.
   */
  async #canResume(partition: SnapshotPartition): Promise<boolean> {
    const stored = this.#stored.get(partition)
    if (stored === undefined) return false
    const { endOffset, leaderEpoch, lastEpoch } = stored
    if (endOffset < partition.startOffset || endOffset > partition.endOffset) return false
    // A failover cancels a delayed trim, so the log can start before the stored records.
    if (isReservedTopic(partition.topic) && partition.startOffset < stored.startOffset) return false
    if (leaderEpoch === partition.leaderEpoch) return true
    // The leader may have dropped an epoch without records, so check the epoch of the last stored record. If
    // the log has that record, it has all earlier records too (log matching, Raft §5.3).
    const end = lastEpoch < 0 ? null : await this.#options.source.endOffsetForEpoch(partition, lastEpoch)
    return end !== null && end >= endOffset
  }

  /**
   * Copies the snapshot's missing records into pack files. Returns the partitions that must be retried with a
   * new snapshot.
   */
  async #copySnapshot(
    snapshot: ClusterSnapshot,
    compacted: CompactedTopics,
    stale: ReadonlySet<string>,
    releaseHold: () => Promise<void>,
  ): Promise<FailedReads> {
    const failed: FailedReads = new Map()
    try {
      const reads = await this.#planReads(snapshot, stale, failed)
      const plannedCount = sumBy(reads, ({ partition, from }) => partition.endOffset - from)
      this.#progress.totalOffsetCount = this.#progress.doneOffsetCount + plannedCount
      // Held logs keep growing, so they must not wait for user topics, which can take hours.
      const internalReads = reads.filter(({ partition }) => isReservedTopic(partition.topic))
      const userReads = reads.filter(({ partition }) => !isReservedTopic(partition.topic))
      await this.#copyToPacks(internalReads, failed)
      await releaseHold()
      await this.#copyToPacks(userReads, failed)
      const read = reads.map(({ partition }) => partition).filter(({ topic }) => compacted.has(topic))
      for (const partition of await this.#findCompactedPastSnapshot(read))
        failed.set(
          partition,
          new PartitionReadError(
            `partition ${partition.topic} [${partition.partition}] was compacted while the backup was reading it`,
          ),
        )
      return failed
    } catch (error) {
      await this.#writer?.abort()
      throw error
    }
  }

  async #copyToPacks(reads: readonly PlannedRead[], failed: FailedReads): Promise<void> {
    const { source } = this.#options
    await consumeWithReadAhead(
      reads,
      ({ partition, from }, slot) => source.read(partition, from, slot),
      async (read, batches) => {
        const error = await this.#storePartition(read, batches)
        if (error !== null) failed.set(read.partition, error)
      },
    )
    await this.#finishPack()
  }

  /**
   * Returns the partitions that may have been compacted past their end offset in the snapshot. A record in
   * the snapshot may then have been removed before it was read, superseded by a record outside the snapshot.
   * The next snapshot includes the newer record.
   */
  async #findCompactedPastSnapshot(
    read: readonly SnapshotPartition[],
  ): Promise<readonly SnapshotPartition[]> {
    if (read.length === 0) return []
    const progress = await this.#options.source.compactions()
    const compactions = new Map(progress.map((compaction) => [partitionRefKey(compaction), compaction]))
    return read.filter((partition) => {
      const compaction = compactions.get(partitionRefKey(partition))
      return compaction?.leaderEpoch !== partition.leaderEpoch || compaction.compactedTo > partition.endOffset
    })
  }

  /**
   * Writes one partition's batches to pack files. Returns the error that interrupted the read, or null on
   * success.
   */
  async #storePartition(
    read: PlannedRead,
    chunks: AsyncIterable<FetchedBatches>,
  ): Promise<PartitionReadError | null> {
    const { partition, from, isFullRead } = read
    const { leaderEpoch, startOffset, endOffset } = partition
    const stored = isFullRead ? null : this.#stored.get(partition)!
    let packOrderMin = stored?.packOrderMin
    let lastEpoch = stored?.lastEpoch ?? -1
    let offset = from
    let writer: PackWriter | null = null
    const recordProgress = (): void => {
      packOrderMin ??= this.#nextOrder
      this.#stored.set(partition, { startOffset, endOffset: offset, leaderEpoch, packOrderMin, lastEpoch })
    }
    try {
      for await (const { bytes, to, lastEpoch: epoch, release } of chunks) {
        if (writer !== null && writer.byteLength + bytes.length > PACK_BYTES_MAX) {
          writer.endExtent(offset)
          writer = null
          await this.#finishPack()
        }
        if (writer === null) {
          writer = this.#openPack()
          writer.beginExtent(partition, offset)
          packOrderMin ??= this.#nextOrder - 1
        }
        await writer.write(bytes, release)
        this.#reportProgress(to - offset, bytes.length)
        offset = to
        lastEpoch = epoch
        await this.#throttle(bytes.length)
      }
    } catch (error) {
      if (!(error instanceof PartitionReadError)) throw error
      writer?.endExtent(offset)
      recordProgress()
      return error
    }
    // Compaction may have removed the last records before the end offset.
    offset = endOffset
    writer?.endExtent(offset)
    recordProgress()
    this.#fullyRead.add(partitionRefKey(partition))
    return null
  }

  /** Accounts for `byteLength` copied bytes, and resolves when the rate limit allows more. */
  async #throttle(byteLength: number): Promise<void> {
    const { environment, bytesPerSecond } = this.#options
    if (bytesPerSecond === null) return
    const nowMs = environment.monotonicMs()
    this.#nextReadMs = Math.max(this.#nextReadMs, nowMs) + (byteLength * 1000) / bytesPerSecond
    await sleep(environment, this.#nextReadMs - nowMs)
  }

  #reportProgress(count: number, byteLength: number): void {
    this.#progress.doneOffsetCount += count
    this.#progress.newBytes += byteLength
    this.#options.onProgress?.({ ...this.#progress })
  }

  #openPack(): PackWriter {
    this.#writer ??= new PackWriter(this.#options.repository.store, this.#randomBytes, this.#nextOrder++)
    return this.#writer
  }

  async #finishPack(): Promise<void> {
    if (this.#writer === null) return
    this.#packs.push(await this.#writer.finish())
    this.#writer = null
  }

  /**
   * Builds the manifest for a fully copied snapshot. The previous backup's packs are merged only now, so that
   * a run that fails earlier does not waste that work.
   */
  async #buildManifest(
    { clusterId, takenAtMs, partitions: copied, skippedPartitions }: ClusterSnapshot,
    previous: BackupManifest | null,
  ): Promise<BackupManifest> {
    const { repository, environment } = this.#options
    const complete = copied.map((partition): ManifestPartition => {
      const { topic, topicId, partition: index, leaderEpoch, startOffset, endOffset } = partition
      const { packOrderMin, lastEpoch } = this.#stored.get(partition)!
      return {
        ...{ topic, topicId, partition: index, leaderEpoch, startOffset, endOffset, packOrderMin, lastEpoch },
        isBehind: false,
      }
    })
    const excluded = this.#stored.revert(skippedPartitions, this.#compactedTopics)
    const partitions = [
      ...complete,
      ...skippedPartitions.map((partition) => this.#stored.toBehindEntry(partition)),
    ]
    const nowMs = environment.wallMs()
    const { packs: previousPacks = [], sweptAtMs = nowMs } = previous ?? {}
    const rewriter = new PackRewriter(repository.store, this.#randomBytes, partitions)
    const retained = await rewriter.maintain(previousPacks, sweptAtMs, nowMs)
    const added = await rewriter.removePartitions(this.#packs, excluded)
    const packs = [...retained.packs, ...added]
    return {
      ...{ sequence: (previous?.sequence ?? 0) + 1, clusterId, takenAtMs, sweptAtMs: retained.sweptAtMs },
      partitionCount: partitions.length,
      byteLength: packs.reduce((sum, { byteLength }) => sum + byteLength, 0),
      newBytes: this.#progress.newBytes,
      ...summarizeBehindPartitions(partitions),
      ...{ packs, partitions },
    }
  }
}

/**
 * Delays the trimming of the brokers' state machine logs until the returned function is called. Errors are
 * ignored, because a backup detects a trimmed log when it reads.
 */
async function holdLogs(api: ClusterSource, environment: Environment): Promise<() => Promise<void>> {
  const id = environment.randomBytes(12).toString('hex')
  const setHeld = (isHeld: boolean) => api.setHold(id, isHeld).catch(rethrowAssertion)
  await setHeld(true)
  const renewals = new PeriodicTask(environment, HOLD_RENEWAL_INTERVAL_MS, () => setHeld(true)).start()
  return async () => {
    if (renewals.isClosed) return
    renewals.close()
    await setHeld(false)
  }
}
