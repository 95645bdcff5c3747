import { assert, rethrowAssertion } from '../../base/assert.ts'
import type { Timer } from '../../base/environment.ts'
import { coalesce } from '../../base/serial-queue.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { PeriodicTask, Wakeup } from '../../base/timing.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import { BLANK_MARK, type Mark } from '../../raft/model/term-marks.ts'
import { DirectoryHealth } from '../files/directory-health.ts'
import { type DiskSpaceLimits, DiskSpaceMonitor } from '../files/disk-space-monitor.ts'
import { DiskStallMonitor, type MonitoredLog } from '../files/disk-stall-monitor.ts'
import {
  deletedPartitionName,
  LOCK_NAME,
  parentDirectory,
  parsePartitionName,
  partitionName,
  topicTagOf,
} from '../files/file-names.ts'
import { type FileLock, syncDirectoryStrict } from '../files/file-system.ts'
import { forEachConcurrently } from '../files/for-each-concurrently.ts'
import { boundedFileSystem } from '../files/open-file-limited-file-system.ts'
import {
  asStorageError,
  ignoreResourceExhaustion,
  isStorageError,
  StorageError,
} from '../files/storage-error.ts'
import { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { Log } from '../log/log.ts'
import type { LogConfig } from '../log/log-config.ts'
import type { LogContext } from '../log/log-context.ts'
import { Segment } from '../log/segment.ts'
import { SegmentSummaryStore } from '../log/segment-summary-store.ts'
import type { RecoveryReport } from '../recovery/log-loader.ts'
import { removeHeldEntries } from '../wal/held-entries.ts'
import type { WriteAheadLog } from '../wal/write-ahead-log.ts'
import {
  checkDirectoryFormat,
  checkFeatureLevel,
  ensureFormatFile,
  writeFeatureLevel,
} from './directory-format.ts'
import {
  checkJournalOwner,
  type DirectoryIdentity,
  type IdentityOptions,
  loadOrCreateIdentity,
} from './directory-identity.ts'
import { KafkaCheckpointWriter } from './kafka-checkpoint-writer.ts'
import {
  createLogContext,
  type LogContextOptions,
  type OpenLogsOptions,
  recoverLogs,
  reopenLog,
} from './open-logs.ts'
import { createPartitionDirectory } from './partition-directories.ts'
import { PartitionOperationTracker } from './partition-operation-tracker.ts'
import { throwIfRestoreUnfinished } from './restore-marker.ts'

const CHECKPOINT_INTERVAL_MS = 60000
/** Under load, a periodic checkpoint takes up to this many steps, so that its syncs do not delay producers. */
const CHECKPOINT_STEPS_MAX = 125
/** The pause after a step, for each of its logs and in all. */
const CHECKPOINT_PAUSE_MS = 20
const CHECKPOINT_PAUSE_MS_MAX = 160
/** The partitions of a large topic are removed this far apart. Each takes several disk requests. */
const REMOVAL_SPACING_MS = 20
const REMOVALS_TOGETHER_MAX = 64
/** The limit on open files other than segments, such as indexes and snapshots, across all logs. */
const AUXILIARY_FILES_MAX = 32

export interface DataDirectoryOptions extends IdentityOptions, OpenLogsOptions, LogContextOptions {
  /** Set while restoring a backup. Without it, opening a partly restored directory fails. */
  readonly isRestore?: boolean
  /** Written to the lock file, so that another process can report who holds the lock. */
  readonly processId?: number
  readonly checkpointMs?: number
  readonly diskSpaceLimits?: DiskSpaceLimits
}

interface CreatePartitionOptions {
  readonly topic: string
  readonly topicId: Uuid
  readonly partition: number
  /** The ID of the local replica. */
  readonly replicaId: ReplicaId
  /**
   * The initial Raft voters, or null for a replica that starts empty and receives its state from the leader.
   */
  readonly voters: readonly ReplicaId[] | null
  readonly config?: LogConfig
}

/**
 * A broker's data directory: its partition logs, their shared Raft journal and the checkpoint files. A file
 * lock excludes other processes. A fatal I/O error on any file fails the whole directory (see
 * `DirectoryHealth`).
 */
export class DataDirectory {
  readonly path: string
  readonly nodeId: number
  readonly clusterId: string
  readonly directoryId: Uuid
  /** Whether the file system is case-insensitive, which is the default on macOS (ADR 123). */
  readonly ignoresCase: boolean
  readonly journal: Journal
  readonly wal: WriteAheadLog
  /** The disk's failure, latency and free-space status. Callers must not modify it. */
  readonly health: DirectoryHealth
  readonly recoveryReports: readonly RecoveryReport[]
  /** Called once, synchronously, on a fatal I/O error. No write is acknowledged afterwards. */
  onFailure: ((failure: StorageError) => void) | null = null
  readonly #options: DataDirectoryOptions
  readonly #context: LogContext
  readonly #lock: FileLock
  readonly #logs: Map<string, Log>
  readonly #checkpointWriter: KafkaCheckpointWriter
  readonly #stallMonitor: DiskStallMonitor
  readonly #spaceMonitor: DiskSpaceMonitor
  /** Fsyncs the data directory after a partition directory is created or renamed. */
  readonly #syncDirectory = coalesce(() => syncDirectoryStrict(this.#context.fileSystem, this.path))
  readonly #operations: PartitionOperationTracker
  readonly #checkpointTask: PeriodicTask
  #checkpointing: Promise<void> | null = null
  #isCheckpointPaced = false
  readonly #checkpointPause = new Wakeup()
  readonly #creating = new Set<string>()
  /** The lower-case names of the partition directories in use. Null on a case-sensitive file system. */
  readonly #foldedNames: Set<string> | null
  readonly #reopening = new Map<string, Promise<unknown>>()
  #cleanedLsn = 0
  #featureLevel = 1
  #wantedFeatureLevel = 1
  readonly #storeFeatureLevel = coalesce(async () => {
    const level = this.#wantedFeatureLevel
    await writeFeatureLevel(this.#context.fileSystem, this.path, level)
    this.#featureLevel = level
  })
  /** Timers for the delayed removal of deleted partitions' directories. */
  readonly #removalTimers = new Set<Timer>()

  private constructor(
    options: DataDirectoryOptions,
    meta: DirectoryIdentity,
    context: LogContext,
    lock: FileLock,
    spaceMonitor: DiskSpaceMonitor,
    opened: { logs: Map<string, Log>; recoveryReports: RecoveryReport[] },
    ignoresCase: boolean,
  ) {
    this.path = options.path
    this.nodeId = options.nodeId
    this.clusterId = meta.clusterId
    this.directoryId = meta.directoryId
    this.journal = context.journal
    this.wal = context.wal
    this.health = context.health
    this.recoveryReports = opened.recoveryReports
    this.#options = options
    this.#context = context
    this.#lock = lock
    this.#logs = opened.logs
    this.ignoresCase = ignoresCase
    this.#foldedNames = ignoresCase
      ? new Set([...opened.logs.keys()].map((name) => name.toLowerCase()))
      : null
    this.#operations = new PartitionOperationTracker(context)
    this.#checkpointWriter = new KafkaCheckpointWriter(options.fileSystem, options.environment, options.path)
    for (const { topic, partition, outcome } of opened.recoveryReports) {
      const log = this.get(topic, partition)!
      if (outcome === 'clean') this.#checkpointWriter.markEpochsCurrent(log)
      else this.#checkpointWriter.markEpochsUnknown(log)
    }
    context.health.onFailure((failure) => {
      this.#checkpointTask.close()
      options.logger.error('data directory failed', { path: failure.path, error: failure.message })
      this.onFailure?.(failure)
    })
    this.#stallMonitor = new DiskStallMonitor(context, context.busyLogs, createJournalStallAdapter(context))
    this.#spaceMonitor = spaceMonitor
    const { environment, checkpointMs = CHECKPOINT_INTERVAL_MS } = options
    this.#checkpointTask = new PeriodicTask(environment, checkpointMs, () =>
      this.checkpoint(!this.wal.isEmpty),
    ).start()
  }

  /**
   * Opens or creates a data directory and recovers all its logs. Corrupt logs are flagged and reported
   * without throwing.
   * @throws StorageError `locked` if another process holds the lock, `mismatch` if the directory belongs to
   * another broker or cluster, `unsupported-format` if it has another format version, or `corrupt` if the
   * Raft journal is corrupt.
   */
  static async open(options: DataDirectoryOptions): Promise<DataDirectory> {
    const { environment, logger, path } = options
    const fileSystem = boundedFileSystem(options.fileSystem, AUXILIARY_FILES_MAX)
    await checkDirectoryFormat(fileSystem, path)
    await fileSystem.makeDirectory(path)
    await fileSystem.syncDirectory(parentDirectory(path))
    const holder = `process ${options.processId ?? 'unknown'}`
    const lock = await fileSystem.lock(`${path}/${LOCK_NAME}`, `${holder}\n`)
    let spaceMonitor: DiskSpaceMonitor | undefined
    try {
      if (options.isRestore !== true) await throwIfRestoreUnfinished(fileSystem, path)
      const ignoresCase = await fileSystem.ignoresCase(`${path}/${LOCK_NAME}`)
      const meta = await loadOrCreateIdentity(options)
      await ensureFormatFile(fileSystem, path)
      const featureLevel = await checkFeatureLevel(fileSystem, path)
      const health = new DirectoryHealth()
      health.onExhaustionChange = (exhaustion, log) => {
        if (exhaustion === null) logger.info('disk space is available again; accepting writes', { path })
        else if (exhaustion === 'no-space')
          logger.error('disk is full; rejecting writes until space is freed', {
            path: log,
            action: 'add disk space or delete a topic; failovers and restarts can wait for that too',
          })
        else logger.error('out of file descriptors; rejecting writes (raise ulimit -n)', { path: log })
      }
      const journal = await Journal.open({ fileSystem, environment, health, directory: path })
      await checkJournalOwner(journal, meta)
      const context = createLogContext(options, fileSystem, journal, health)
      // Recovery writes to the journal, so it may need the reserved space.
      spaceMonitor = new DiskSpaceMonitor(context, path, options.diskSpaceLimits)
      const opened = await recoverLogs(options, context)
      if (health.failure !== null) throw health.failure
      const directory = new DataDirectory(options, meta, context, lock, spaceMonitor, opened, ignoresCase)
      directory.#featureLevel = featureLevel
      return directory
    } catch (error) {
      await spaceMonitor?.close()
      lock.release()
      throw error
    }
  }

  /** Every log, by `<topic>-<partition>`. */
  get logs(): ReadonlyMap<string, Log> {
    return this.#logs
  }

  /** The fatal I/O error that failed the data directory, or null if there was none. */
  get failure(): StorageError | null {
    return this.#context.health.failure
  }

  /**
   * The level of `millrace.version` whose file formats may be written to this directory. It rises only once it is
   * durable, so an older release never tries to recover such a file.
   */
  get featureLevel(): number {
    return this.#featureLevel
  }

  /** Stores a level that the cluster has finalized, unless the directory has it. Rejects on a disk error. */
  async raiseFeatureLevel(level: number): Promise<void> {
    if (level <= this.#featureLevel) return
    this.#wantedFeatureLevel = Math.max(this.#wantedFeatureLevel, level)
    this.#operations.throwIfClosing(this.path)
    // Tracked, so that the write ends before the directory's lock is released. It has no journal record.
    await this.#operations.run(() => this.#storeFeatureLevel().then(() => 0))
  }

  /** The number of times that a log has waited more than 2 s for the disk. */
  get slowCount(): number {
    return this.#stallMonitor.slowCount
  }

  get(topic: string, partition: number): Log | undefined {
    return this.#logs.get(partitionName(topic, partition))
  }

  /**
   * Creates an empty partition log, and resolves once the creation is durable. Calls in the same event loop
   * iteration share one journal fsync.
   * @throws StorageError `exists` if the partition exists, or `io` if the directory closes meanwhile. In that
   * case, the next startup finds either the complete partition or none.
   */
  async createPartition(request: CreatePartitionOptions): Promise<Log> {
    const { fileSystem, journal, health } = this.#context
    const { topic, topicId, partition, voters } = request
    const name = partitionName(topic, partition)
    const path = `${this.path}/${name}`
    if (parsePartitionName(name) === null)
      throw new StorageError('corrupt', this.path, `invalid partition name ${JSON.stringify(name)}`)
    if (this.#logs.has(name) || this.#creating.has(name)) {
      throw new StorageError('exists', path, 'the partition log already exists')
    }
    if (this.#foldedNames?.has(name.toLowerCase()))
      throw new StorageError(
        'exists',
        path,
        "another topic's name differs only in case: use a case-sensitive file system",
      )
    if (health.failure !== null) throw health.failure
    this.#operations.throwIfClosing(path)
    const ref = journal.nextRef()
    const initialMark: Mark =
      voters === null ? BLANK_MARK : { term: 0, minor: 0, startOffset: 0, voters, oldVoters: null }
    this.#creating.add(name)
    this.#foldedNames?.add(name.toLowerCase())
    try {
      const lsn = await this.#operations.run(async () => {
        await createPartitionDirectory(fileSystem, path, topicId, partition)
        await this.#syncDirectory()
        const identity = { ref, topicId, topic, partition, replicaId: request.replicaId }
        return journal.append({ type: 'create', ...identity, term: 0, startOffset: 0, marks: [initialMark] })
      })
      await journal.durable(lsn)
    } catch (error) {
      this.#foldedNames?.delete(name.toLowerCase())
      throw health.failUnlessExhausted(error, path)
    } finally {
      this.#creating.delete(name)
    }
    this.#operations.throwIfClosing(path)
    const log = this.#openNew(path, journal.groups.get(ref)!, request)
    this.#logs.set(name, log)
    return log
  }

  #openNew(path: string, group: JournalGroup, request: CreatePartitionOptions): Log {
    const context = this.#context
    const { topic, topicId, partition } = request
    const config = request.config ?? this.#options.configOf(topic, partition)
    const summaries = new SegmentSummaryStore(this.journal, group)
    const segment = new Segment({ context, path, summaries }, 0, {
      createdMs: context.environment.wallMs(),
      preallocatedBytes: config.shouldPreallocate ? config.segmentBytesMax : 0,
    })
    const hooks = this.#options.hooksOf(topic, partition, topicId)
    hooks.restore(null, 0, new TimeSlice(context.environment))
    const segments = [segment]
    return new Log(context, {
      path,
      group,
      segments,
      summaries,
      config,
      hooks,
      damage: null,
      cleanedEnd: null,
    })
  }

  /**
   * Lets `repair` change the files of a damaged log, and resolves to the reopened log. A repair that runs out
   * of space or file descriptors stays incomplete. Any other error fails the directory. @throws StorageError
   */
  async reopenPartition(log: Log, repair: () => Promise<void>): Promise<Log> {
    const name = partitionName(log.topic, log.partition)
    assert(this.#logs.get(name) === log && log.damage !== null, 'only an open, damaged log can be reopened')
    this.#operations.throwIfClosing(log.path)
    const reopening = this.#operations.run(async () => {
      await log.batches.appender.pause()
      await this.journal.durable(await log.batches.fenceWal())
      await repair().catch(ignoreResourceExhaustion)
      await log.abandon()
      const reopened = await reopenLog(this.#options, this.#context, log)
      this.#logs.set(name, reopened)
      this.#checkpointWriter.markEpochsUnknown(reopened)
      return this.journal.lastLsn
    })
    this.#reopening.set(name, reopening)
    try {
      await reopening
      return this.#logs.get(name)!
    } catch (error) {
      const failure = asStorageError(error, log.path)
      this.#context.health.fail(failure)
      throw failure
    } finally {
      this.#reopening.delete(name)
    }
  }

  /**
   * Closes and deletes a partition log, and resolves once the deletion is durable. The files are removed
   * after `file.delete.delay.ms`, and reads in progress can finish.
   * @throws StorageError if the data directory is closing or the disk fails.
   */
  async deletePartition({ group }: Log): Promise<void> {
    const { fileSystem, environment, journal, health } = this.#context
    const name = partitionName(group.topic, group.partition)
    if (this.#reopening.has(name)) await this.#reopening.get(name)
    const log = this.#logs.get(name)
    assert(log?.group === group, 'a log must be open in this data directory to be deleted')
    this.#operations.throwIfClosing(log.path)
    this.#logs.delete(name)
    const uniqueId = topicTagOf(log.topicId) + environment.randomBytes(16).toString('hex', 8)
    const target = `${this.path}/${deletedPartitionName(log.topic, log.partition, uniqueId)}`
    const lsn = await this.#operations.run(async () => {
      await log.discard()
      journal.unregisterClaim(log.group.ref)
      if (log.damage?.kind === 'missing')
        await this.#operations.retryOnExhaustion(() => fileSystem.makeDirectory(log.path), target)
      // Rename first: startup would import a partition directory that the journal no longer lists.
      await this.#operations.retryOnExhaustion(() => fileSystem.rename(log.path, target), target)
      this.#foldedNames?.delete(name.toLowerCase())
      await this.#operations.retryOnExhaustion(this.#syncDirectory, target)
      if (group.damagedFrom !== null)
        await this.#operations.retryOnExhaustion(
          () => removeHeldEntries(fileSystem, this.path, group.ref),
          target,
        )
      return journal.append({ type: 'delete', ref: log.group.ref })
    })
    await journal.durable(lsn)
    // A full disk must not prevent the deletion.
    if (log.cleanedEnd !== null) await this.persistCleanedEnds().catch(rethrowAssertion)
    if (this.#operations.isClosing) return
    const spacingMs = Math.max(0, this.#removalTimers.size - REMOVALS_TOGETHER_MAX) * REMOVAL_SPACING_MS
    const delayMs = health.deleteDelayMs(log.config.fileDeleteDelayMs + spacingMs)
    const removal = environment.setTimer(delayMs, () => {
      this.#removalTimers.delete(removal)
      // After ENOSPC or EMFILE, the next startup removes the directory.
      if (health.failure === null)
        fileSystem.removeDirectory(target).catch((error) => health.failUnlessExhausted(error, target))
    })
    this.#removalTimers.add(removal)
  }

  /**
   * Durably stores the offset up to which each log is compacted.
   * @throws StorageError on I/O errors. All but ENOSPC and EMFILE also fail the data directory.
   */
  async persistCleanedEnds(): Promise<void> {
    try {
      await this.#storeCleanedEnds()
    } catch (error) {
      throw this.health.failUnlessExhausted(error, this.path)
    }
  }

  /**
   * Stores how far each log is compacted: in Kafka's checkpoint file, and in the journal, which startup
   * relies on.
   */
  async #storeCleanedEnds(): Promise<void> {
    const { journal } = this
    await this.#checkpointWriter.writeCleanerCheckpoint(this.#logs.values())
    if (journal.isClosing) return
    for (const { group, cleanedEnd } of this.#logs.values())
      if (cleanedEnd !== null && cleanedEnd !== group.cleanedEnd)
        this.#cleanedLsn = journal.append({ type: 'cleaned', ref: group.ref, endOffset: cleanedEnd })
    await journal.durableUnlessFull(this.#cleanedLsn)
  }

  /**
   * Checkpoints the logs and the Raft journal to speed up recovery, and updates Kafka's checkpoint files.
   * Ignores ENOSPC. A call without `isPaced` also ends the pacing of a running checkpoint.
   */
  checkpoint(isPaced = false): Promise<void> {
    this.#isCheckpointPaced = isPaced && this.#checkpointing === null
    this.#checkpointPause.wake()
    this.#checkpointing ??= this.#checkpoint().finally(() => {
      this.#checkpointing = null
    })
    return this.#checkpointing
  }

  async #checkpoint(): Promise<void> {
    const { health, openFiles } = this.#context
    const timeSlice = new TimeSlice(this.#options.environment)
    await openFiles.closeUnused(timeSlice)
    try {
      const logs = [...this.#logs.values()]
      for (const stepSize = Math.ceil(logs.length / CHECKPOINT_STEPS_MAX); logs.length > 0; ) {
        const step = logs.splice(0, this.#isCheckpointPaced ? stepSize : logs.length)
        await forEachConcurrently(step, timeSlice, (log) =>
          log.isActiveFileOpen ? this.#verifyAndCheckpoint(log) : log.checkpoint(),
        )
        await this.#checkpointWriter.writeEpochs(
          step.filter((log) => log.ownsFiles),
          timeSlice,
        )
        const pauseMs = Math.min(CHECKPOINT_PAUSE_MS * stepSize, CHECKPOINT_PAUSE_MS_MAX)
        if (this.#isCheckpointPaced)
          await this.#checkpointPause.waitAtMost(this.#options.environment, pauseMs)
      }
      await this.#checkpointWriter.write(this.#logs.values())
      await this.#storeCleanedEnds()
      await this.journal.checkpoint()
    } catch (error) {
      // `missing` is harmless: a log was deleted during the checkpoint.
      if (!isStorageError(error, 'missing')) health.failUnlessExhausted(error, this.path)
    }
  }

  /**
   * Checkpoints a log after verifying that its active segment file exists. Writes to an unlinked file
   * succeed, but are lost when the process exits.
   */
  async #verifyAndCheckpoint(log: Log): Promise<void> {
    const fileExists = await log.activeFileExists()
    if (fileExists || this.get(log.topic, log.partition) !== log) return log.checkpoint() ?? undefined
    const failure = new StorageError('io', log.path, 'the active segment file was deleted by another process')
    if (log.replica.hasOtherVoters) throw failure
    this.#options.logger.error('records will be lost at shutdown: the partition has no other replica', {
      path: log.path,
      reason: failure.message,
    })
  }

  /**
   * Flushes and closes all logs, and records a clean shutdown so that the next startup can skip the recovery
   * scan.
   */
  async close(): Promise<void> {
    if (this.#operations.isClosing) return
    await this.#operations.close()
    this.#checkpointTask.close()
    this.#stallMonitor.close()
    await this.#spaceMonitor.close()
    // The next startup removes these directories.
    for (const removal of this.#removalTimers) removal.cancel()
    this.#removalTimers.clear()
    if (this.#checkpointing !== null) await this.checkpoint()
    const { health } = this.#context
    const { onExhaustionChange } = health
    // Closing a log clears its disk-full state. Do not log that as space becoming available.
    health.onExhaustionChange = (exhaustion, log) => {
      if (exhaustion !== null) onExhaustionChange?.(exhaustion, log)
    }
    try {
      const timeSlice = new TimeSlice(this.#options.environment)
      await this.#context.fileSystem.withBlockingIo(async () => {
        await forEachConcurrently([...this.#logs.values()], timeSlice, (log) => log.close())
        if (health.failure === null)
          await this.#checkpointWriter.write(this.#logs.values()).catch(ignoreResourceExhaustion)
      })
      await this.wal.close()
      // If a log is corrupt, do not record a clean shutdown, so that the next startup scans it again.
      const isIntact = this.wal.isEmpty && [...this.#logs.values()].every((log) => log.damage === null)
      await (isIntact ? this.journal.close() : this.journal.abandon())
    } catch (error) {
      health.fail(asStorageError(error, this.path))
      for (const log of this.#logs.values()) await log.abandon()
      await this.wal.close().catch(() => {})
      await this.journal.abandon().catch(() => {})
      throw error
    } finally {
      this.#lock.release()
    }
  }
}

/**
 * Adapts the Raft journal to the log interface that disk stall detection monitors. Log sequence numbers serve
 * as offsets.
 */
function createJournalStallAdapter({ journal, health }: LogContext): MonitoredLog {
  return {
    path: journal.path,
    get endOffset() {
      return journal.lastLsn
    },
    get durableEndOffset() {
      return journal.durableLsn
    },
    appendRejection: () => (health.isFull ? 'full' : null),
  }
}
