import { rethrowAssertion } from '../base/assert.ts'
import { sumBy } from '../base/collections.ts'
import type { Environment } from '../base/environment.ts'
import { RELEASE_LEVEL_MAX, unsupportedLevelMessage } from '../base/format-version.ts'
import { RateThrottle } from '../base/rate-throttle.ts'
import { PeriodicTask, sleep } from '../base/timing.ts'
import { ERASURE_ENTRY_PREFIX } from '../broker/metadata/erasures.ts'
import { isReservedTopic, METADATA_TOPIC } from '../broker/metadata/internal-topics.ts'
import { ARCHIVE_ENTRY_PREFIX } from '../broker/options/tiered-configs.ts'
import type { BackupReport, ClusterSnapshot, SnapshotPartition } from '../model/broker/cluster-snapshot.ts'
import { EncryptedStore } from '../storage/objects/encrypted-store.ts'
import { StoreError, type StoreLock } from '../storage/objects/object-store.ts'
import { BackupDraft } from './backup-draft.ts'
import { type ClusterSource, PartitionReadError } from './cluster-source.ts'
import { CompactionFollower, type FailedReads } from './compaction-follower.ts'
import { consumeWithReadAhead } from './read-ahead.ts'
import { type BatchRange, isGapless } from './repository/batch-ranges.ts'
import { type BackupManifest, packKindOf, summarizeBehindPartitions } from './repository/manifest.ts'
import { partitionRefKey } from './repository/pack-file-compaction.ts'
import { comparePartitionRefs, type PackKind, type PackRef } from './repository/pack-file-writer.ts'
import { throwIfPromoted } from './repository/promotion.ts'
import { mapConcurrently, type Repository } from './repository/repository.ts'
import { wasRolledBack } from './rollback-check.ts'
import { trackDeletedTopics } from './track-deleted-topics.ts'
import { trackErasures } from './track-erasures.ts'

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
  /** Aborts the running upload, and fails the backup unless only its commit is left. */
  readonly signal?: AbortSignal
  readonly onProgress?: (progress: BackupProgress) => void
  /** Called after the commit, with the notice for the brokers. */
  readonly onCommitted?: (report: Omit<BackupReport, 'intervalMs'>) => Promise<void>
}

/**
 * Creates an incremental backup: requests a cluster snapshot, copies the records that the repository is
 * missing, then commits the manifest. Files written by a failed run belong to no backup, and the next prune
 * deletes them.
 * @throws PromotedError if a standby has taken over from the repository's cluster
 * @throws StoreError, or any error of the `ClusterSource`
 */
export async function createBackup(options: BackupOptions): Promise<BackupManifest> {
  await throwIfPromoted(options.repository.store)
  // `StandbyLag` relies on this order: the snapshot is younger than the commit of the previous backup.
  return new BackupRun(options, await options.repository.latest(), new Set()).run()
}

class BackupRun {
  readonly #options: BackupOptions
  readonly #previous: BackupManifest | null
  /** The keys of partitions that this run leaves as they are in the previous backup. */
  readonly #excluded: ReadonlySet<string>
  readonly #draft: BackupDraft
  /** The keys of partitions that had a gap, although the snapshot did not list them as compacted. */
  readonly #withGaps = new Set<string>()
  readonly #throttle: RateThrottle
  /** Whether the cluster's erasure requests may have changed. If not, its metadata need not be replayed. */
  #checksErasures = false
  /** The same for the state of the archive. */
  #checksArchive = false
  readonly #progress = { doneOffsetCount: 0, totalOffsetCount: 0, newBytes: 0 }

  constructor(options: BackupOptions, previous: BackupManifest | null, excluded: ReadonlySet<string>) {
    const { repository, environment, signal } = options
    this.#options = options
    this.#previous = previous
    this.#excluded = excluded
    this.#throttle = new RateThrottle(environment, options.bytesPerSecond ?? Number.POSITIVE_INFINITY, 0)
    this.#draft = new BackupDraft(
      repository.store,
      (count) => environment.randomBytes(count),
      previous,
      signal,
    )
  }

  async run(): Promise<BackupManifest> {
    const { repository, lock } = this.#options
    await this.#checkPacksExist(this.#draft.packs)
    const snapshot = await this.#copyWithRetries()
    const { skippedPartitions } = snapshot
    if (skippedPartitions.some((partition) => this.#draft.hasRegressed(partition)))
      return new BackupRun(
        this.#options,
        this.#previous,
        new Set(skippedPartitions.map(partitionRefKey)),
      ).run()
    await this.#checkPacksExist(this.#draft.packs)
    const backup = await this.#buildManifest(snapshot)
    if (backup.packs.some((pack) => !this.#draft.packs.includes(pack)))
      await this.#checkPacksExist(backup.packs)
    await throwIfPromoted(repository.store)
    if (!(await lock.confirm())) throw repository.lostLockError()
    await repository.commit(backup)
    // A promotion writes its object and then reads the newest manifest. This is the opposite order, so a
    // backup that succeeds is never missing from a promoted cluster.
    await throwIfPromoted(repository.store)
    await this.#options.onCommitted?.({
      repository: repository.store.url,
      snapshotId: backup.behindCount === 0 ? (snapshot.id ?? null) : null,
      clusterId: snapshot.clusterId,
      takenAtMs: snapshot.takenAtMs,
      isEncrypted: repository.store instanceof EncryptedStore,
      behindCount: backup.behindCount,
    })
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
   * Takes cluster snapshots and copies their records until an attempt succeeds. Returns the snapshot that was
   * fully stored.
   */
  async #copyWithRetries(): Promise<ClusterSnapshot> {
    const { source, environment, isPartial } = this.#options
    for (let attempt = 1; ; attempt++) {
      const releaseHold = await holdLogs(source, environment)
      const { snapshot, failed } = await this.#attempt(releaseHold).finally(releaseHold)
      if (failed.size === 0) return snapshot
      // Retrying is pointless if the only failed partitions also failed in the previous backup.
      const wereBehind = [...failed.keys()].every((partition) => this.#draft.wasBehind(partition))
      if (attempt === SNAPSHOT_ATTEMPTS_MAX || (isPartial && wereBehind))
        return this.#skipFailedPartitions(failed, snapshot)
      await sleep(environment, attempt * SNAPSHOT_RETRY_BACKOFF_MS)
    }
  }

  async #attempt(releaseHold: () => Promise<void>) {
    const { repository, source, isPartial } = this.#options
    const previous = this.#previous
    const snapshot = skipPartitions(await source.takeSnapshot(isPartial), (partition) =>
      this.#excluded.has(partitionRefKey(partition)),
    )
    if (previous !== null && previous.clusterId !== snapshot.clusterId)
      throw new StoreError(
        'rejected',
        `repository ${repository.store.url} holds backups of cluster ${previous.clusterId}, but this is cluster ${snapshot.clusterId}; use a separate repository for each cluster`,
      )
    // This release could miss data that a newer one needs, such as a new reference to the archive.
    if (snapshot.featureLevel > RELEASE_LEVEL_MAX)
      throw new StoreError(
        'rejected',
        unsupportedLevelMessage(
          'the cluster',
          snapshot.featureLevel,
          'upgrade Millrace on this machine to back it up',
        ),
      )
    if (await wasRolledBack(source, this.#draft, snapshot.partitions)) {
      this.#checksErasures = true
      for (const partition of snapshot.partitions) this.#draft.reset(partition, partition.startOffset, false)
    }
    return { snapshot, failed: await this.#copySnapshot(snapshot, releaseHold) }
  }

  /**
   * Returns the snapshot with the unreadable partitions marked as skipped.
   * @throws PartitionReadError if a partial backup is not allowed or an internal topic is unreadable
   */
  #skipFailedPartitions(failed: FailedReads, snapshot: ClusterSnapshot): ClusterSnapshot {
    for (const [{ topic }, error] of failed)
      if (!this.#options.isPartial || isReservedTopic(topic)) throw error
    return skipPartitions(snapshot, (partition) => failed.has(partition))
  }

  /** Updates a partition's entry for a new snapshot, and discards its records if the log has diverged. */
  async #prepare(partition: SnapshotPartition): Promise<void> {
    const { topic, startOffset, endOffset, leaderEpoch, mirroredEnd } = partition
    const wasCompacted = (this.#draft.get(partition)?.checksum ?? null) !== null
    // Fetch redacts the metadata log, so its checksums cannot match.
    const isCompacted =
      topic !== METADATA_TOPIC &&
      (wasCompacted || partition.isCompacted || this.#withGaps.has(partitionRefKey(partition)))
    if (isCompacted !== wasCompacted || !(await this.#canResume(partition)))
      this.#draft.reset(partition, startOffset, isCompacted)
    this.#draft.update(partition, { startOffset, leaderEpoch, mirroredEnd })
    this.#progress.totalOffsetCount += endOffset - this.#draft.get(partition)!.endOffset
  }

  /**
   * Returns whether the partition's log still continues the records in the repository, so that an incremental
   * read is safe. False if the log was reset, or was recovered from a replica that had lost records.
   */
  async #canResume(partition: SnapshotPartition): Promise<boolean> {
    const stored = this.#draft.get(partition)
    if (stored === undefined || stored.needsUpgrade) return false
    const { endOffset, leaderEpoch, lastEpoch } = stored
    if (endOffset < partition.startOffset || endOffset > partition.endOffset) return false
    // A failover cancels a delayed trim, so the log can start before the stored records.
    if (partition.startOffset < stored.startOffset) return false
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
  async #copySnapshot(snapshot: ClusterSnapshot, releaseHold: () => Promise<void>): Promise<FailedReads> {
    const failed: FailedReads = new Map()
    this.#progress.totalOffsetCount = this.#progress.doneOffsetCount
    await mapConcurrently(snapshot.partitions, (partition) =>
      this.#prepare(partition).catch(recordIn(failed, partition)),
    )
    const partitions = snapshot.partitions
      .filter((partition) => !failed.has(partition))
      .sort(comparePartitionRefs)
    const select = (kind: PackKind, isReserved: boolean) =>
      partitions.filter(
        (partition) =>
          packKindOf(this.#draft.get(partition)!) === kind && isReservedTopic(partition.topic) === isReserved,
      )
    try {
      // Held logs keep growing, so they must not wait for user topics, which can take hours.
      await this.#copyNewRecords(select('internal', true), failed)
      await this.#copyCompacted(select('compacted', true), failed)
      await releaseHold()
      await this.#copyCompacted(select('compacted', false), failed)
      await this.#copyNewRecords(select('plain', false), failed)
      return failed
    } catch (error) {
      await this.#draft.abortPack()
      throw error
    }
  }

  async #copyCompacted(partitions: readonly SnapshotPartition[], failed: FailedReads): Promise<void> {
    await this.#copyNewRecords(partitions, failed)
    const read = this.#read.bind(this)
    await new CompactionFollower({ draft: this.#draft, api: this.#options.source, failed, read }).follow(
      partitions,
    )
  }

  async #copyNewRecords(partitions: readonly SnapshotPartition[], failed: FailedReads): Promise<void> {
    const storedEnd = (partition: SnapshotPartition) => this.#draft.get(partition)!.endOffset
    await consumeWithReadAhead(
      partitions.filter((partition) => storedEnd(partition) < partition.endOffset),
      (partition, slot) => this.#read(partition, storedEnd(partition), partition.endOffset, slot),
      (partition, ranges) => this.#append(partition, ranges).catch(recordIn(failed, partition)),
    )
    await this.#draft.finishPack()
  }

  async #append(partition: SnapshotPartition, ranges: AsyncIterable<BatchRange>): Promise<void> {
    const mayHaveGaps = this.#draft.get(partition)!.checksum !== null || partition.topic === METADATA_TOPIC
    for await (const range of ranges) {
      if (!mayHaveGaps && !isGapless(range)) {
        this.#withGaps.add(partitionRefKey(partition))
        throw new PartitionReadError(
          `partition ${partition.topic} [${partition.partition}] was compacted while the backup was reading it`,
        )
      }
      if (partition.topic === METADATA_TOPIC) {
        this.#checksErasures ||= range.bytes.includes(ERASURE_ENTRY_PREFIX)
        this.#checksArchive ||= range.bytes.includes(ARCHIVE_ENTRY_PREFIX)
      }
      await this.#draft.append(partition, range)
      this.#progress.doneOffsetCount += range.to - range.from
      this.#options.onProgress?.({ ...this.#progress })
    }
  }

  /** Reads a partition within the rate limit. The yielded ranges cover exactly the offsets [`from`, `to`). */
  async *#read(partition: SnapshotPartition, from: number, to: number, slot = 0): AsyncGenerator<BatchRange> {
    const isCompacted = this.#draft.get(partition)!.checksum !== null
    let offset = from
    for await (const batches of this.#options.source.read(
      { ...partition, endOffset: to, isCompacted },
      from,
      slot,
    )) {
      // A batch that only fills a gap can reach further.
      const range = { ...batches, from: offset, to: Math.min(batches.to, to) }
      offset = range.to
      this.#progress.newBytes += range.bytes.length
      yield range
      this.#throttle.charge(range.bytes.length)
      await this.#throttle.wait(this.#options.signal)
      this.#options.signal?.throwIfAborted()
    }
    if (offset < to) yield { bytes: Buffer.alloc(0), from: offset, to }
  }

  /**
   * Builds the manifest for a fully copied snapshot. The previous backup's packs are merged only now, so that
   * a run that fails earlier does not waste that work.
   */
  async #buildManifest({
    clusterId,
    takenAtMs,
    featureLevel,
    archiveDeleteDelayMs,
    partitions: copied,
    skippedPartitions,
  }: ClusterSnapshot): Promise<BackupManifest> {
    const draft = this.#draft
    for (const partition of skippedPartitions)
      if (draft.get(partition) === undefined) draft.reset(partition, 0, false)
    const partitions = [
      ...copied.map((partition) => ({ ...draft.get(partition)!, isBehind: false })),
      ...skippedPartitions.map((partition) => ({ ...draft.get(partition)!, isBehind: true })),
    ]
    const nowMs = this.#options.environment.wallMs()
    const sequence = (this.#previous?.sequence ?? 0) + 1
    const backup = {
      sequence,
      clusterId,
      takenAtMs,
      // The backup reuses the pack files of the previous one, even if the cluster was rolled back to older disks.
      featureLevel: Math.max(featureLevel, this.#previous?.featureLevel ?? 1),
      repositoryId: this.#previous?.repositoryId ?? this.#options.environment.randomBytes(12).toString('hex'),
      partitionCount: partitions.length,
      newBytes: this.#progress.newBytes,
      ...summarizeBehindPartitions(partitions),
      partitions,
    }
    let erasures = this.#previous?.erasures
    if (this.#checksErasures || erasures?.some(([, cleanFrom]) => cleanFrom === null))
      erasures = await trackErasures(draft.store, { ...backup, packs: draft.packs, erasures })
    const erasesAll = erasures?.some(([, cleanFrom]) => cleanFrom === sequence)
    const deletedTopics = await trackDeletedTopics(
      draft.store,
      this.#previous,
      { ...backup, packs: draft.packs },
      { deleteDelayMs: archiveDeleteDelayMs, mayHaveChanged: this.#checksArchive },
    )
    const { packs, sweep } = await draft
      .rewriter(partitions)
      .maintain(draft.packs, this.#previous, nowMs, erasesAll)
    const byteLength = sumBy(packs, (pack) => pack.byteLength)
    return {
      ...backup,
      byteLength,
      packs,
      sweep,
      ...(erasures && { erasures }),
      ...(deletedTopics.length > 0 && { deletedTopics }),
    }
  }
}

function skipPartitions(
  snapshot: ClusterSnapshot,
  shouldSkip: (partition: SnapshotPartition) => boolean,
): ClusterSnapshot {
  return {
    ...snapshot,
    partitions: snapshot.partitions.filter((partition) => !shouldSkip(partition)),
    skippedPartitions: [...snapshot.skippedPartitions, ...snapshot.partitions.filter(shouldSkip)],
  }
}

/** Returns a `catch` handler that records a partition's `PartitionReadError`, and rethrows other errors. */
function recordIn(failed: FailedReads, partition: SnapshotPartition): (error: unknown) => void {
  return (error) => {
    if (!(error instanceof PartitionReadError)) throw error
    failed.set(partition, error)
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
