import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { uuidFromString, uuidToString } from '../../base/uuid.ts'
import { loadAllGroupTypes } from '../../broker/coordinator/groups/group-type-registry.ts'
import { erasuresOf } from '../../broker/erasure/stored-erasure.ts'
import { lineageEvent } from '../../broker/metadata/cluster-lineage.ts'
import { releaseLevelOf } from '../../broker/metadata/features.ts'
import { effectiveOverrides } from '../../broker/metadata/internal-topic-configs.ts'
import {
  METADATA_TOPIC,
  OFFSETS_TOPIC,
  serviceTopic,
  TRANSACTION_TOPIC,
} from '../../broker/metadata/internal-topics.ts'
import type { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { retentionHoldEvent } from '../../broker/metadata/retention-hold.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import { topicConfigOf } from '../../broker/options/topic-config.ts'
import { createProducerHooks } from '../../broker/partition/producer-state-log-hooks.ts'
import { logConfigOf } from '../../broker/partition/topic-to-log-config.ts'
import type { Erasure } from '../../model/broker/erasure.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { FIRST_GENERATION, type ReplicaId, replicaIdOf } from '../../raft/model/replica-id.ts'
import type { KeyedDefinitionReader } from '../../state-machine/service/keyed-definitions.ts'
import type { RestoreAmendment } from '../../state-machine/service/restore-amendment.ts'
import { ClockFile } from '../../storage/directory/clock-file.ts'
import { DataDirectory } from '../../storage/directory/data-directory.ts'
import { writeMetaProperties } from '../../storage/directory/directory-identity.ts'
import {
  createRestoreMarker,
  removeRestoreMarker,
  writeRestoreMarker,
} from '../../storage/directory/restore-marker.ts'
import { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import { ROLLBACK_NAME } from '../../storage/files/file-names.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { forEachConcurrently } from '../../storage/files/for-each-concurrently.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { Log, LogHooks } from '../../storage/log/log.ts'
import type { LogConfig } from '../../storage/log/log-config.ts'
import { TailCache } from '../../storage/log/tail-cache.ts'
import { migrateDirectory } from '../../storage/migration/migrate-directory.ts'
import { type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import type { WalLimits } from '../../storage/wal/write-ahead-log.ts'
import {
  type BackupManifest,
  headerOf,
  type ManifestHeader,
  type ManifestPartition,
} from '../repository/manifest.ts'
import { partitionRefKey } from '../repository/pack-file-compaction.ts'
import { readErasuresFor } from '../repository/stored-erasures.ts'
import { BackupReader, isFinalBackup, metadataEntryOf, readMetadata } from './backup-reader.ts'
import { findErasedDefinitions } from './erased-definitions.ts'
import { failOnDiskFull, isCausedByDiskFull } from './fail-on-disk-full.ts'
import { LogWriter } from './log-writer.ts'
import {
  encodeProgress,
  type RestoreOutcome,
  type RestoreProgress,
  readProgress,
} from './restore-progress.ts'
import { restoreErasures } from './restored-erasures.ts'
import { closeRestoredFolders } from './restored-folders.ts'
import { RestoredGroups } from './restored-groups.ts'
import { RestoredLog } from './restored-log.ts'
import { encodeRestoredMetadata } from './restored-metadata.ts'
import { claimRestoredTerm } from './restored-term.ts'
import { RestoredTransactions } from './restored-transactions.ts'

const TAIL_CACHE_BYTES = 1024 * 1024
/** Disk space needed in addition to the records, for the Raft journal, indexes and snapshots. */
export const DISK_HEADROOM_BYTES = 16 * 1024 * 1024

/** The data directory that a restore writes. */
export interface RestoreTarget {
  readonly path: string
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly logger: Logger
  /** Written to the lock file, so that another process can report who uses the directory. */
  readonly processId?: number
  readonly onProgress?: (doneBytes: number) => void
  /** Reads the schedules for `RestoreOutcome.erasedSchedules`. Without it, none are reported. */
  readonly schedules?: KeyedDefinitionReader
  /** Brings the services' logs up to the time of the restore. */
  readonly amendments?: readonly RestoreAmendment[]
  /** Replaces the thresholds of the write-ahead log. */
  readonly walLimits?: WalLimits | undefined
}

/** The first backup of a restore, and the `node.id` of the broker that will use the data directory. */
interface RestoreOptions extends RestoreTarget {
  readonly store: ObjectStore
  readonly backup: BackupManifest
  readonly nodeId: number
}

/** Summary of a restored data directory. */
export interface RestoreResult extends RestoreOutcome {
  readonly backup: ManifestHeader
  readonly nodeId: number
  readonly partitionCount: number
  readonly byteLength: number
}

/**
 * Restores a backup into the data directory of a new single-broker cluster. If the restore is interrupted, a
 * broker will not start on the incomplete directory.
 * @throws StoreError if the backup cannot be read
 * @throws StorageError if the directory is not empty or cannot be written
 */
export async function restoreBackup(options: RestoreOptions): Promise<RestoreResult> {
  await beginRestore(options, false)
  return withRestore(options, async (restore) => {
    await restore.decide(options.store, options.backup)
    return restore.finish()
  })
}

/** Marks an empty or absent directory as an unfinished restore, if it has the disk space for the backup. */
export async function beginRestore(options: RestoreOptions, isStandby: boolean): Promise<void> {
  const { fileSystem, path, store, backup, nodeId } = options
  const progress = { isStandby, nodeId, backup: headerOf(backup), logs: [], outcome: null }
  try {
    await createRestoreMarker(fileSystem, path, encodeProgress(progress))
    const freeBytes = (await fileSystem.freeBytes(path)) - DISK_HEADROOM_BYTES
    if (freeBytes >= backup.byteLength) return
    // The packs can also hold deleted records.
    const fromOffsets = new Map(backup.partitions.map((entry) => [entry, entry.startOffset]))
    if (freeBytes >= (await BackupReader.open(store, backup, fromOffsets)).byteLength) return
    await removeRestoreMarker(fileSystem, path)
  } catch (error) {
    if (!isCausedByDiskFull(error)) throw error
  }
  throw insufficientSpaceError(path, backup)
}

/**
 * Locks and recovers the directory of an unfinished restore, runs `work`, and closes the directory cleanly, so
 * that the next process scans no log.
 * @throws StorageError `locked` if another process uses the directory
 */
export async function withRestore<Result>(
  target: RestoreTarget,
  work: (restore: Restore) => Promise<Result>,
): Promise<Result> {
  const restore = new Restore({ ...target, fileSystem: failOnDiskFull(target.fileSystem) })
  try {
    await restore.open()
    const result = await work(restore)
    await restore.directory!.close()
    return result
  } catch (caught) {
    await restore.directory?.close().catch(() => {})
    const error = restore.directory?.failure ?? caught
    throw isCausedByDiskFull(error) ? insufficientSpaceError(target.path, restore.progress.backup) : error
  }
}

function insufficientSpaceError(path: string, { byteLength }: ManifestHeader): StorageError {
  const requiredMb = Math.ceil((byteLength + DISK_HEADROOM_BYTES) / 1e6)
  const message = `not enough disk space: restoring this backup requires ${requiredMb} MB`
  return new StorageError('no-space', path, message)
}

/** @throws StoreError `rejected` unless `backup` is, or builds on, the backup that a directory has applied */
export function checkSuccessor({ url }: ObjectStore, applied: ManifestHeader, backup: ManifestHeader): void {
  if (backup.repositoryId !== applied.repositoryId)
    throw new StoreError(
      'rejected',
      `${url} (cluster ${backup.clusterId}) is not the repository that this standby of cluster ${applied.clusterId} has followed; check the path, or follow it into an empty directory`,
    )
  if (backup.sequence < applied.sequence)
    throw new StoreError(
      'rejected',
      `the newest backup in ${url} is ${backup.sequence}, but this standby has applied backup ${applied.sequence}; check whether the repository was replaced by an older copy`,
    )
}

/**
 * An unfinished restore. `apply` makes its logs equal to a backup, any number of times. `decide` applies the last
 * backup, and `finish` hands the directory to a broker. After a crash, each step can be repeated.
 */
export class Restore {
  directory: DataDirectory | null = null
  progress!: RestoreProgress
  readonly #target: RestoreTarget
  readonly #writer: LogWriter
  readonly #brokerOptions = BrokerOptions.from({})
  readonly #producers = new WeakMap<LogHooks, ProducerStateManager>()
  /** By `partitionRefKey`. */
  readonly #logs = new Map<string, RestoredLog>()
  #configs = new Map<string, LogConfig>()
  #metadata: { readonly entry: string; readonly state: MetadataState } | null = null
  /** The erasure requests that the last `apply` has used. */
  #erasures: readonly Erasure[] = []
  #copiedBytes = 0

  constructor(target: RestoreTarget) {
    this.#target = target
    this.#writer = new LogWriter(target.environment)
  }

  async open(): Promise<void> {
    await this.#loadProgress()
    await migrateDirectory(this.#target)
    // A standby can be restored again, and its erasures would miss these files.
    await this.#target.fileSystem.removeDirectory(`${this.#target.path}/${ROLLBACK_NAME}`)
    this.directory = await DataDirectory.open({
      ...this.#target,
      nodeId: this.progress.nodeId,
      clusterId: null,
      isRestore: true,
      tailCache: new TailCache(TAIL_CACHE_BYTES),
      configOf: (topic) => this.#configOf(topic),
      hooksOf: () => {
        const { hooks, producers } = createProducerHooks(() => this.#expiryMs)
        this.#producers.set(hooks, producers)
        return hooks
      },
    })
    // The previous holder of the lock may have changed it meanwhile.
    await this.#loadProgress()
    const listed = new Map(this.progress.logs.map((entry) => [partitionRefKey(entry), entry]))
    for (const log of [...this.directory.logs.values()]) {
      const verified = listed.get(
        partitionRefKey({ topicId: uuidToString(log.topicId), partition: log.partition }),
      )
      if (verified !== undefined) this.#track(log, verified)
      else if (this.progress.outcome === null) await this.directory.deletePartition(log)
    }
  }

  async #loadProgress(): Promise<void> {
    const { fileSystem, path } = this.#target
    const progress = await readProgress(fileSystem, path)
    if (progress === null) throw new StorageError('exists', path, 'another process has finished this restore')
    this.progress = progress
  }

  #saveProgress(change: Partial<RestoreProgress>): Promise<void> {
    const logs = [...this.#logs.values()].map(({ verified }) => verified)
    this.progress = { ...this.progress, logs, ...change }
    return writeRestoreMarker(this.#target.fileSystem, this.#target.path, encodeProgress(this.progress))
  }

  /** The time against which producer state expires. One clock that is ahead must not expire it early. */
  get #expiryMs(): number {
    return Math.min(this.progress.backup.takenAtMs, this.#target.environment.wallMs())
  }

  get #self(): ReplicaId {
    return replicaIdOf(this.progress.nodeId, this.directory!.directoryId, FIRST_GENERATION)
  }

  /** Resolves a topic's log configuration, assuming default broker options. */
  #configOf(topic: string): LogConfig {
    return getOrCreate(this.#configs, topic, () => {
      const { topics, dynamicConfigs } = this.#metadata?.state ?? {}
      const overrides = effectiveOverrides(
        topic,
        topics?.get(topic)?.configs ?? new Map(),
        this.#brokerOptions,
      )
      const config = logConfigOf(topicConfigOf(overrides, this.#brokerOptions, dynamicConfigs))
      // Individual writes need not be durable: everything is synced before the progress is saved.
      return { ...config, durability: 'cached', shouldPreallocate: false, fileDeleteDelayMs: 0 }
    })
  }

  #track(log: Log, verified: ManifestPartition): RestoredLog {
    const restored = new RestoredLog(
      log,
      this.#producers.get(log.batches.snapshots.hooks)!,
      verified,
      this.#self,
    )
    if (log.topic !== METADATA_TOPIC) this.#logs.set(partitionRefKey(verified), restored)
    return restored
  }

  #forEach<Item>(items: Iterable<Item>, work: (item: Item) => Promise<unknown>): Promise<void> {
    return forEachConcurrently([...items], new TimeSlice(this.#target.environment), work)
  }

  async #createLog(entry: ManifestPartition): Promise<RestoredLog> {
    const { topic, partition, startOffset, checksum } = entry
    const log = await this.directory!.createPartition({
      topic,
      partition,
      replicaId: this.#self,
      voters: [this.#self],
      topicId: uuidFromString(entry.topicId)!,
    })
    return this.#track(log, { ...entry, endOffset: startOffset, checksum: checksum === null ? null : 0 })
  }

  /**
   * Makes the logs equal to a backup without its erased records, and returns its metadata. Copies only the records
   * that they lack, except for a partition that was reread or compacted, which is copied again.
   * @throws StoreError, after which `apply` can be called again
   */
  async apply(store: ObjectStore, backup: BackupManifest): Promise<MetadataState> {
    checkSuccessor(store, this.progress.backup, backup)
    const state = await this.#readMetadata(store, backup)
    // An older release must reject the directory before it has any record of this level.
    await this.directory!.raiseFeatureLevel(releaseLevelOf(state))
    this.#erasures = await readErasuresFor(store, backup)
    // A backup can still contain logs of a topic that was being deleted.
    const entries = backup.partitions.filter(
      ({ topicId, partition }) =>
        partition < (state.topicsById.get(uuidFromString(topicId)!)?.partitions.length ?? 0),
    )
    const byKey = new Map(entries.map((entry) => [partitionRefKey(entry), entry]))
    const obsolete = [...this.#logs].filter(
      ([key, log]) => !byKey.has(key) || !log.canContinueWith(byKey.get(key)!),
    )
    this.progress = { ...this.progress, backup: headerOf(backup) }
    await this.#copy(
      store,
      backup,
      byKey,
      obsolete.map(([key]) => key),
    )
    const compacted: string[] = []
    await this.#forEach(byKey, async ([key, entry]) => {
      if (await this.#logs.get(key)!.differsFrom(entry)) compacted.push(key)
    })
    if (compacted.length > 0) await this.#copy(store, backup, byKey, compacted)
    for (const [key, entry] of byKey) this.#logs.get(key)!.verified = entry
    await this.#saveProgress({})
    const expirationMs = this.#brokerOptions.get('producer.id.expiration.ms')
    await this.#forEach(this.#logs.values(), (restored) => {
      // Both calls release memory, which a standby would otherwise accumulate.
      restored.producers.firstUnstableOffset(restored.log.endOffset)
      restored.producers.expire(this.#expiryMs, expirationMs)
      return restored.trim()
    })
    await this.#erase(backup)
    return state
  }

  async #erase({ sequence, erasures = [] }: BackupManifest): Promise<void> {
    const { fileSystem, path, onProgress } = this.#target
    const isSweepDue = erasures.some(([, cleanFrom]) => (cleanFrom ?? 0) > (this.progress.sweptSequence ?? 0))
    // The services need the records that a request without keys covers, until they have written a checkpoint.
    const keyed = this.#erasures.filter(({ kind }) => kind === 'keys')
    if (keyed.length === 0 && !isSweepDue) return
    const filter = new ErasureFilter(keyed)
    const ids = new Set(keyed.map(({ id }) => id))
    const onStep = () => onProgress?.(this.#copiedBytes)
    // One log at a time, because each rewrite needs the disk space of a segment.
    for (const restored of this.#logs.values()) {
      const { topicId, partition } = restored.verified
      await restored.erase(ids, filter.recordsOf(topicId, partition), onStep)
      if (isSweepDue) await restored.sweep(onStep)
    }
    if (!(await this.directory!.wal.purge()))
      throw this.directory!.failure ?? new StorageError('io', path, 'the data directory is closing')
    // Closing the directory cancels the pending removal of replaced logs.
    for (const name of await fileSystem.list(path))
      if (name.endsWith('-delete')) await fileSystem.removeDirectory(`${path}/${name}`)
    if (!isSweepDue) return
    await fileSystem.syncDirectory(path)
    await this.#saveProgress({ sweptSequence: sequence })
  }

  async #readMetadata(store: ObjectStore, backup: BackupManifest): Promise<MetadataState> {
    const entry = JSON.stringify(metadataEntryOf(backup))
    if (this.#metadata?.entry !== entry) {
      this.#metadata = { entry, state: await readMetadata(store, backup) }
      this.#configs = new Map()
      for (const { log } of this.#logs.values()) log.config = this.#configOf(log.topic)
    }
    return this.#metadata.state
  }

  /** Deletes the `obsolete` logs, creates the missing ones, and appends the records that each log lacks. */
  async #copy(
    store: ObjectStore,
    backup: BackupManifest,
    entries: ReadonlyMap<string, ManifestPartition>,
    obsolete: readonly string[],
  ): Promise<void> {
    const deleted = new Set(obsolete.map((key) => this.#logs.get(key)!))
    const kept = new Map([...this.#logs].filter(([, restored]) => !deleted.has(restored)))
    const fromOffsets = [...entries].map(
      ([key, entry]) => [entry, kept.get(key)?.firstNeededOffset(entry) ?? entry.startOffset] as const,
    )
    const reader = await BackupReader.open(store, backup, new Map(fromOffsets))
    for (const key of obsolete) this.#logs.delete(key)
    await this.#forEach(deleted, ({ log }) => this.directory!.deletePartition(log))
    const missing = [...entries].filter(([key]) => !kept.has(key))
    // The progress must not describe a deleted log when its successor exists.
    if (missing.length > 0) await this.#saveProgress({})
    await this.#forEach(missing, ([, entry]) => this.#createLog(entry))
    await this.#saveProgress({})
    try {
      for await (const [key, batch] of reader.batches()) {
        const restored = this.#logs.get(key)!
        await this.#writer.reserve(restored.log, batch.length)
        await restored.append(batch, entries.get(key)!)
        this.#copiedBytes += batch.length
        this.#target.onProgress?.(this.#copiedBytes)
      }
    } finally {
      await this.#writer.flush()
    }
  }

  /** Applies the last backup, chooses the new cluster's term, and writes its metadata log. */
  async decide(
    store: ObjectStore,
    backup: BackupManifest,
    clusterId = this.directory!.clusterId,
  ): Promise<void> {
    const { environment } = this.#target
    const state = await this.apply(store, backup)
    const erasedSchedules = await this.#findErasedSchedules(state)
    const { lastIssued } = state
    const claimed = await claimRestoredTerm(store, backup, lastIssued.restoredTerm, () =>
      environment.random(),
    )
    state.apply({ kind: 'ids-checkpoint', ...lastIssued, restoredTerm: claimed.term })
    state.apply(lineageEvent(state))
    // A standby continues the work of its primary, so it has a hold only if the primary had one.
    if (!this.progress.isStandby) state.apply(retentionHoldEvent('a restore'))
    closeRestoredFolders(state, backup)
    const skippedErasures = restoreErasures(state, backup, this.#erasures, environment.wallMs())
    const entry = metadataEntryOf(backup)
    const metadata = await this.#createLog({ ...entry, startOffset: entry.endOffset })
    await metadata.finish(claimed.term)
    await this.#writer.appendNew(
      metadata.log,
      encodeRestoredMetadata(state, this.#self, environment.wallMs()),
    )
    await this.#writer.flush()
    await this.directory!.journal.durable(this.directory!.journal.lastLsn)
    const isSecured = [...state.access.keys()].some((name) => /^(?:user|rules):/.test(name))
    const isFinal = isFinalBackup(backup, state)
    await this.#saveProgress({
      outcome: {
        ...claimed,
        clusterId,
        isSecured,
        isFinal,
        skippedErasures,
        erasedSchedules,
        topicCount: state.topics.size,
      },
    })
  }

  async #findErasedSchedules(state: MetadataState): Promise<RestoreOutcome['erasedSchedules']> {
    const { schedules } = this.#target
    if (schedules === undefined) return []
    const logs = Array.from(this.#logs.values(), ({ log }) => log)
    return findErasedDefinitions(schedules, logs, [...erasuresOf(state), ...this.#erasures])
  }

  /** After `decide`, starts the new term in every log, aborts open transactions, empties the groups, and lets a broker start. */
  async finish(): Promise<RestoreResult> {
    const { fileSystem, path, environment } = this.#target
    const { backup, nodeId, logs } = this.progress
    const outcome = this.progress.outcome!
    const directory = this.directory!
    if (
      directory.logs.size !== logs.length + 1 ||
      [...directory.logs.values()].some(({ damage }) => damage !== null)
    )
      throw new StorageError('corrupt', path, 'a log is missing or damaged: restore into an empty directory')
    let byteLength = 0
    await this.#forEach(this.#logs.values(), (restored) => {
      byteLength += restored.log.sizeBytes
      return restored.finish(outcome.term)
    })
    for (const { log } of this.#logs.values())
      if (log.topic === TRANSACTION_TOPIC) await this.#fenceProducers(log)
      else if (log.topic === OFFSETS_TOPIC) await this.#removeMembers(log)
      else await this.#amend(log)
    await this.#writer.flush()
    // The broker then recognizes a clock that is behind the restored state, as it does after a restart.
    await new ClockFile(fileSystem, path).write({ wallMs: backup.takenAtMs, heldMs: 0 })
    await directory.close()
    if (directory.failure !== null) throw directory.failure
    const identity = { clusterId: outcome.clusterId, directoryId: directory.directoryId }
    await writeMetaProperties({ fileSystem, path, environment, nodeId }, identity)
    await removeRestoreMarker(fileSystem, path)
    return { ...outcome, backup, nodeId, partitionCount: logs.length + 1, byteLength }
  }

  async #fenceProducers(log: Log): Promise<void> {
    const transactions = new RestoredTransactions()
    await replay(log, transactions)
    await this.#writer.appendNew(log, transactions.encodeFencing(this.#target.environment.wallMs()))
  }

  async #amend(log: Log): Promise<void> {
    const { amendments, environment } = this.#target
    const state = amendments?.find(({ service }) => serviceTopic(service) === log.topic)?.createReplay()
    if (state === undefined) return
    await replay(log, state)
    await this.#writer.appendNew(log, state.encode(environment.wallMs()))
  }

  async #removeMembers(log: Log): Promise<void> {
    await loadAllGroupTypes()
    const groups = new RestoredGroups(this.#target.environment.wallMs())
    await replay(log, groups)
    await this.#writer.appendNew(log, groups.encodeRemovals())
  }
}

async function replay(log: Log, state: { apply(batch: Buffer): void }): Promise<void> {
  await log.forEachBatchFrom(log.startOffset, (buffer, position) =>
    state.apply(Buffer.from(buffer.subarray(position, position + batchBytes(buffer, position)))),
  )
}
