import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { sleep } from '../../base/timing.ts'
import { uuidFromString } from '../../base/uuid.ts'
import { effectiveOverrides } from '../../broker/metadata/internal-topic-configs.ts'
import {
  METADATA_TOPIC,
  METADATA_TOPIC_ID,
  TRANSACTION_TOPIC,
} from '../../broker/metadata/internal-topics.ts'
import { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import { topicConfigOf } from '../../broker/options/topic-config.ts'
import { createProducerHooks } from '../../broker/partition/producer-state-log-hooks.ts'
import { logConfigOf } from '../../broker/partition/topic-to-log-config.ts'
import { stampBatch } from '../../protocol/record-batch.ts'
import { FIRST_GENERATION, type ReplicaId, replicaIdOf } from '../../raft/model/replica-id.ts'
import { ClockFile } from '../../storage/directory/clock-file.ts'
import { DataDirectory } from '../../storage/directory/data-directory.ts'
import { createRestoreMarker, removeRestoreMarker } from '../../storage/directory/restore-marker.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { forEachConcurrently } from '../../storage/files/for-each-concurrently.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import type { LogConfig } from '../../storage/log/log-config.ts'
import { TailCache } from '../../storage/log/tail-cache.ts'
import type { BackupManifest, ManifestPartition } from '../repository/manifest.ts'
import { LiveExtents, partitionRefKey } from '../repository/pack-file-compaction.ts'
import { readExtents } from '../repository/pack-file-writer.ts'
import { PackReader } from '../repository/pack-reader.ts'
import { type ObjectStore, StoreError } from '../store/object-store.ts'
import { failOnDiskFull, isCausedByDiskFull } from './fail-on-disk-full.ts'
import { RestoredLog } from './restored-log.ts'
import { applyMetadataBatch, encodeRestoredMetadata, validateRestoredMetadata } from './restored-metadata.ts'
import { claimRestoredTerm, type RestoredTerm } from './restored-term.ts'
import { RestoredTransactions } from './restored-transactions.ts'
import { splitBatches } from './split-batches.ts'

const TAIL_CACHE_BYTES = 1024 * 1024
/** Maximum number of bytes appended to the logs but not yet flushed. */
const UNFLUSHED_BYTES_MAX = 64 * 1024 * 1024

/** Disk space needed in addition to the records, for the Raft journal, indexes and snapshots. */
const DISK_HEADROOM_BYTES = 16 * 1024 * 1024
/** Interval at which the restore checks whether a stalled disk has recovered. */
const STALL_POLL_INTERVAL_MS = 100

/** Dependencies and options of `restoreBackup`. */
interface RestoreOptions {
  readonly store: ObjectStore
  readonly backup: BackupManifest
  /** Path of the data directory to create. The directory must be empty or absent. */
  readonly path: string
  /** The `node.id` of the broker that will use the data directory. */
  readonly nodeId: number
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly logger: Logger
  readonly onProgress?: (doneBytes: number) => void
}

/** Summary of a restored data directory. */
interface RestoreResult extends Pick<RestoredTerm, 'recordingError'> {
  readonly clusterId: string
  /**
   * Whether the backup has users or ACLs. Only a broker that is started with its security settings enforces
   * them.
   */
  readonly isSecured: boolean
  readonly topicCount: number
  readonly partitionCount: number
  readonly byteLength: number
}

/**
 * Restores a backup into the data directory of a new single-broker cluster. If the restore is interrupted, a
 * broker will not start on the incomplete directory.
 * @throws StoreError if the backup cannot be read
 * @throws StorageError if the directory cannot be written
 */
export async function restoreBackup(options: RestoreOptions): Promise<RestoreResult> {
  try {
    return await restoreDataDirectory({ ...options, fileSystem: failOnDiskFull(options.fileSystem) })
  } catch (error) {
    throw isCausedByDiskFull(error) ? insufficientSpaceError(options.path, options.backup.byteLength) : error
  }
}

async function restoreDataDirectory(options: RestoreOptions): Promise<RestoreResult> {
  const { fileSystem, path, environment, logger, nodeId } = options
  await createRestoreMarker(fileSystem, path)
  const { state, byteLength } = await loadMetadata(options)
  if ((await fileSystem.freeBytes(path)) < byteLength + DISK_HEADROOM_BYTES) {
    // No data has been written yet, so leave the directory empty again.
    await removeRestoreMarker(fileSystem, path)
    throw insufficientSpaceError(path, byteLength)
  }
  const { lastIssued } = state
  const { term, recordingError } = await claimRestoredTerm(
    options.store,
    options.backup,
    lastIssued.restoredTerm,
    () => environment.random(),
  )
  state.apply({ kind: 'ids-checkpoint', ...lastIssued, restoredTerm: term })
  const configs = createLogConfigLookup(state)
  const directory = await DataDirectory.open({
    ...{ path, fileSystem, environment, logger, nodeId },
    clusterId: null,
    isRestore: true,
    tailCache: new TailCache(TAIL_CACHE_BYTES),
    configOf: configs,
    hooksOf: () => createProducerHooks(() => environment.wallMs()).hooks,
  })
  const restore = new RestoreRun(options, state, directory)
  try {
    const restored = await restore.run()
    // The broker then recognizes a clock that is behind the restored state, as it does after a restart.
    await new ClockFile(fileSystem, path).write({ wallMs: options.backup.takenAtMs, heldMs: 0 })
    await directory.close()
    await removeRestoreMarker(fileSystem, path)
    return { ...restored, recordingError }
  } catch (error) {
    await directory.close().catch(() => {})
    throw directory.failure ?? error
  }
}

function insufficientSpaceError(path: string, byteLength: number): StorageError {
  const requiredMb = Math.ceil((byteLength + DISK_HEADROOM_BYTES) / 1e6)
  return new StorageError(
    'no-space',
    path,
    `not enough disk space: restoring this backup requires ${requiredMb} MB`,
  )
}

/**
 * Replays the backed-up metadata log. Returns the cluster metadata at the time of the backup, and the total
 * size of the records to restore.
 */
async function loadMetadata({
  store,
  backup,
  nodeId,
}: RestoreOptions): Promise<{ readonly state: MetadataState; readonly byteLength: number }> {
  const metadata = backup.partitions.find(({ topic }) => topic === METADATA_TOPIC)
  if (metadata?.partition !== 0 || uuidFromString(metadata.topicId) !== METADATA_TOPIC_ID)
    throw new StoreError(
      'corrupt',
      'the backup cannot be restored because it does not contain the cluster metadata log',
    )
  const state = new MetadataState(backup.clusterId, nodeId)
  const metadataExtents = new LiveExtents([metadata])
  const allExtents = new LiveExtents(backup.partitions)
  let byteLength = 0
  for (const pack of backup.packs) {
    const reader = new PackReader(store, pack)
    for (const extent of await readExtents(store, pack)) {
      if (allExtents.ownerOf(pack, extent) !== null) byteLength += extent.byteLength
      if (metadataExtents.ownerOf(pack, extent) === null) continue
      for await (const batch of splitBatches(reader.read(extent), `${METADATA_TOPIC} [0]`))
        applyMetadataBatch(state, batch, metadata.startOffset)
    }
  }
  validateRestoredMetadata(state, backup.partitions)
  return { state, byteLength }
}

/** Returns a caching function that resolves a topic's log configuration, assuming default broker options. */
function createLogConfigLookup(state: MetadataState): (topic: string) => LogConfig {
  const options = BrokerOptions.from({})
  const configs = new Map<string, LogConfig>()
  return (topic) =>
    getOrCreate(configs, topic, () => {
      const overrides = effectiveOverrides(topic, state.topics.get(topic)?.configs ?? new Map(), options)
      const config = logConfigOf(topicConfigOf(overrides, options, state.dynamicConfigs))
      // Individual writes need not be durable: everything is synced before the restore ends.
      return { ...config, durability: 'cached', shouldPreallocate: false }
    })
}

class RestoreRun {
  readonly #options: RestoreOptions
  readonly #state: MetadataState
  readonly #directory: DataDirectory
  readonly #self: ReplicaId
  readonly #logs = new Map<string, RestoredLog>()
  readonly #transactions = new Map<RestoredLog, RestoredTransactions>()
  #byteLength = 0
  /** Logs that have been appended to since the last flush started. */
  #unflushed = new Set<RestoredLog>()
  #unflushedBytes = 0
  #pendingFlush: Promise<unknown> = Promise.resolve()

  constructor(options: RestoreOptions, state: MetadataState, directory: DataDirectory) {
    this.#options = options
    this.#state = state
    this.#directory = directory
    this.#self = replicaIdOf(options.nodeId, directory.directoryId, FIRST_GENERATION)
  }

  async run(): Promise<Omit<RestoreResult, 'recordingError'>> {
    const { backup, environment } = this.#options
    const timeSlice = new TimeSlice(environment)
    const partitions = backup.partitions.filter((partition) => this.#existsInMetadata(partition))
    await forEachConcurrently(partitions, timeSlice, (partition) => this.#createLog(partition))
    await this.#copyRecords(new LiveExtents(partitions))
    await forEachConcurrently([...this.#logs.values()], timeSlice, (restored) =>
      restored.finish(this.#state.lastIssued.restoredTerm),
    )
    for (const [{ log }, transactions] of this.#transactions)
      await this.#appendNew(log, transactions.encodeFencing(environment.wallMs()))
    await this.#writeMetadata(backup.partitions.find(({ topic }) => topic === METADATA_TOPIC)!)
    return {
      clusterId: this.#directory.clusterId,
      isSecured: [...this.#state.access.keys()].some((entry) => /^(?:user|rules):/.test(entry)),
      topicCount: this.#state.topics.size,
      partitionCount: this.#logs.size,
      byteLength: this.#byteLength,
    }
  }

  /**
   * Returns whether the partition exists in the backed-up metadata. A backup can still contain logs of a
   * topic that was being deleted.
   */
  #existsInMetadata({ topicId, partition }: ManifestPartition): boolean {
    const topic = this.#state.topicsById.get(uuidFromString(topicId)!)
    return topic !== undefined && partition < topic.partitions.length
  }

  async #createLog(entry: ManifestPartition): Promise<RestoredLog> {
    const { topic, partition } = entry
    const log = await this.#directory.createPartition({
      ...{ topic, partition, replicaId: this.#self, voters: [this.#self] },
      topicId: uuidFromString(entry.topicId)!,
    })
    const restored = new RestoredLog(log, log.batches.snapshots.hooks, entry, this.#self)
    this.#logs.set(partitionRefKey(entry), restored)
    if (topic === TRANSACTION_TOPIC) this.#transactions.set(restored, new RestoredTransactions())
    return restored
  }

  /**
   * Copies the records from the pack files to the logs in one pass. Pack order guarantees that each
   * partition's records arrive in offset order.
   */
  async #copyRecords(live: LiveExtents): Promise<void> {
    const { store, backup, onProgress } = this.#options
    for (const pack of backup.packs) {
      const reader = new PackReader(store, pack)
      for (const extent of await readExtents(store, pack)) {
        const owner = live.ownerOf(pack, extent)
        if (owner === null) continue
        const restored = this.#logs.get(partitionRefKey(extent))!
        for await (const batch of splitBatches(reader.read(extent), `${owner.topic} [${owner.partition}]`)) {
          await this.#waitUntilWritable(restored.log)
          if (await restored.append(batch)) this.#transactions.get(restored)?.apply(batch)
          this.#byteLength += batch.length
          this.#unflushedBytes += batch.length
          this.#unflushed.add(restored)
          if (this.#unflushedBytes >= UNFLUSHED_BYTES_MAX / 2) await this.#startNextFlush()
        }
        onProgress?.(this.#byteLength)
      }
    }
    await this.#startNextFlush()
    await this.#pendingFlush
  }

  /** Starts flushing the appends since the previous call, and waits for the previous call's flush. */
  async #startNextFlush(): Promise<void> {
    const previousFlush = this.#pendingFlush
    this.#pendingFlush = Promise.all([...this.#unflushed].map(({ log }) => this.#flush(log)))
    // Avoid an unhandled rejection. The error surfaces when the flush is awaited.
    this.#pendingFlush.catch(() => {})
    this.#unflushed = new Set()
    this.#unflushedBytes = 0
    await previousFlush
  }

  async #writeMetadata(entry: ManifestPartition): Promise<void> {
    const restored = await this.#createLog({ ...entry, startOffset: entry.endOffset })
    await restored.finish(this.#state.lastIssued.restoredTerm)
    const batches = encodeRestoredMetadata(this.#state, this.#self, this.#options.environment.wallMs())
    await this.#appendNew(restored.log, batches)
  }

  /** Appends batches that the backup does not hold to a log that is fully restored. */
  async #appendNew(log: Log, batches: readonly Buffer[]): Promise<void> {
    const { term } = log.marks.last()
    for (const batch of batches) {
      await this.#waitUntilWritable(log)
      stampBatch(batch, 0, log.endOffset, term)
      log.append(batch)
    }
    await this.#flush(log)
  }

  /**
   * Resolves when the log accepts appends, waiting out a stalled disk.
   * @throws StorageError if disk space or file descriptors are exhausted (a broker would wait instead)
   */
  async #waitUntilWritable(log: Log): Promise<void> {
    for (let rejection = log.appendRejection(); rejection !== null; rejection = log.appendRejection()) {
      if (rejection !== 'stalled') throw this.#exhaustionError(log)
      await sleep(this.#options.environment, STALL_POLL_INTERVAL_MS)
    }
  }

  async #flush(log: Log): Promise<void> {
    if (!(await log.flushUnlessFull())) throw this.#exhaustionError(log)
  }

  #exhaustionError(log: Log): StorageError {
    const { path, backup } = this.#options
    if (log.appendRejection() === 'no-descriptors')
      return new StorageError(
        'no-descriptors',
        path,
        'too many open files; raise the limit with ulimit -n and restore again',
      )
    return insufficientSpaceError(path, backup.byteLength)
  }
}
