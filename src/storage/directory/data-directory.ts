import { assert } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { BLANK_MARK, type Mark } from '../../base/marks.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { Turn } from '../../base/turn.ts'
import type { Uuid } from '../../base/uuid.ts'
import { boundedFileSystem } from '../files/bounded-file-system.ts'
import { DirectoryHealth } from '../files/directory-health.ts'
import { deletedPartitionName, parentOf, parsePartitionName, partitionName } from '../files/file-names.ts'
import type { FileLock, FileSystem } from '../files/file-system.ts'
import { inParallel } from '../files/in-parallel.ts'
import { type FileSlots, OpenFiles, UNLIMITED_SLOTS } from '../files/open-files.ts'
import { type RoomLimits, RoomWatch } from '../files/room-watch.ts'
import { SharedSync } from '../files/shared-sync.ts'
import { StallWatch, type WatchedLog } from '../files/stall-watch.ts'
import { asStorageError, isLack, StorageError, unlessLack } from '../files/storage-error.ts'
import { Journal } from '../journal/journal.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { watchedJournal } from '../journal/watched-journal.ts'
import { Log } from '../log/log.ts'
import type { LogConfig } from '../log/log-config.ts'
import type { LogContext, LogHooks } from '../log/log-context.ts'
import { Segment } from '../log/segment.ts'
import { SegmentCache } from '../log/segment-cache.ts'
import { SegmentSummaries } from '../log/segment-summaries.ts'
import type { TailCache } from '../log/tail-cache.ts'
import type { RecoveryReport } from '../recovery/log-opener.ts'
import { DirectoryExports } from './directory-exports.ts'
import { type DirectoryMeta, loadMeta } from './directory-meta.ts'
import { openLogs, reopenLog } from './open-logs.ts'
import { PartitionChanges } from './partition-changes.ts'
import { makePartitionDirectory } from './partition-directories.ts'
import { refuseUnfinished } from './unfinished-restore.ts'

const LOCK_NAME = '.lock'
const CHECKPOINT_MS = 60000
const INDEX_BYTES_MAX = 67108864
/** Files that are open at once beside those of segments: of each log there are some now and then. */
const BESIDE_FILES_MAX = 32

export interface DataDirectoryOptions {
  readonly path: string
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly logger: Logger
  readonly nodeId: number
  /** null: whatever cluster the directory belongs to; a new one where it belongs to none. */
  readonly clusterId: string | null
  /** The id of a new directory; one of chance if not given. */
  readonly directoryId?: Uuid | undefined
  /** Whether it is being made from a backup: else one whose restore was broken off is refused. */
  readonly isRestore?: boolean
  /** Shown to whoever finds the directory locked. */
  readonly processId?: number
  readonly tailCache: TailCache
  configOf(topic: string, partition: number): LogConfig
  hooksOf(topic: string, partition: number, topicId: Uuid): LogHooks
  readonly checkpointMs?: number
  readonly roomLimits?: RoomLimits
  /** The source of descriptors for log files; as many as are asked for if not given. */
  readonly fileSlots?: FileSlots
}

interface PartitionToCreate {
  readonly topic: string
  readonly topicId: Uuid
  readonly partition: number
  /** The name of this copy. */
  readonly replicaId: ReplicaId
  /** The voters, by the genesis mark; null: the copy begins blank, and a leader fills it. */
  readonly voters: readonly ReplicaId[] | null
  readonly config?: LogConfig
}

/**
 * The data directory: all logs that a broker keeps in one place, the journal they share, and the directory's own files.
 * One process at a time: it is locked while open. When one of its files fails, all of it has (see DirectoryHealth).
 */
export class DataDirectory {
  readonly path: string
  readonly nodeId: number
  readonly clusterId: string
  readonly directoryId: Uuid
  readonly journal: Journal
  readonly reports: readonly RecoveryReport[]
  /** Called once, synchronously, when the directory has failed: nothing in it is acknowledged any more. */
  onFailure: ((failure: StorageError) => void) | null = null
  readonly #options: DataDirectoryOptions
  readonly #context: LogContext
  readonly #lock: FileLock
  readonly #logs: Map<string, Log>
  readonly #exports: DirectoryExports
  readonly #stalls: StallWatch
  readonly #room: RoomWatch
  /** Makes the names of partitions durable. */
  readonly #names: SharedSync
  readonly #changes: PartitionChanges
  #timer: Timer | null = null
  #checkpointing: Promise<void> | null = null
  readonly #making = new Set<string>()
  readonly #reopening = new Map<string, Promise<unknown>>()
  #isClosed = false
  #cleanedLsn = 0
  /** The timers of the removal of deleted partitions' directories. */
  readonly #removals = new Set<Timer>()

  private constructor(
    options: DataDirectoryOptions,
    meta: DirectoryMeta,
    context: LogContext,
    lock: FileLock,
    opened: { logs: Map<string, Log>; reports: RecoveryReport[] },
  ) {
    this.path = options.path
    this.nodeId = options.nodeId
    this.clusterId = meta.clusterId
    this.directoryId = meta.directoryId
    this.journal = context.journal
    this.reports = opened.reports
    this.#options = options
    this.#context = context
    this.#lock = lock
    this.#logs = opened.logs
    this.#names = new SharedSync(context.fileSystem, options.path)
    this.#changes = new PartitionChanges(context)
    this.#exports = new DirectoryExports(options.fileSystem, options.environment, options.path)
    for (const { topic, partition, outcome } of opened.reports) {
      const log = this.get(topic, partition)!
      if (outcome === 'clean') this.#exports.isAsWritten(log)
      else this.#exports.wasFound(log)
    }
    context.health.onFailure((failure) => {
      this.#timer?.cancel()
      options.logger.error('data directory failed', { path: failure.path, error: failure.message })
      this.onFailure?.(failure)
    })
    this.#stalls = new StallWatch({ ...context, journal: watchedJournal(context) })
    this.#stalls.start()
    this.#room = new RoomWatch(context, this.path, options.roomLimits)
    this.#armTimer()
  }

  /**
   * Opens a directory, made where there is none, with every log in it. Throws a StorageError: `locked` (the message
   * names the holder's process), `mismatch` (it is another node's or another cluster's), `corrupt` (the journal can't
   * be believed). A log that is damaged is opened as such and reported.
   */
  static async open(options: DataDirectoryOptions): Promise<DataDirectory> {
    const { environment, logger, path } = options
    const fileSystem = boundedFileSystem(options.fileSystem, BESIDE_FILES_MAX)
    await fileSystem.makeDirectory(path)
    await fileSystem.syncDirectory(parentOf(path))
    const holder = `process ${options.processId ?? 'unknown'}`
    const lock = await fileSystem.lock(`${path}/${LOCK_NAME}`, `${holder}\n`)
    try {
      if (options.isRestore !== true) await refuseUnfinished(fileSystem, path)
      const meta = await loadMeta(options)
      const health = new DirectoryHealth()
      health.onFullness = (lack, log) => {
        if (lack === null) logger.info('disk space is available again; accepting writes', { path })
        else if (lack === 'no-space')
          logger.error('disk is full; rejecting writes until space is freed', { path: log })
        else logger.error('out of file descriptors; rejecting writes (raise ulimit -n)', { path: log })
      }
      const journal = await Journal.open({ fileSystem, environment, health, directory: path })
      const segmentCache = new SegmentCache({ indexBytesMax: INDEX_BYTES_MAX })
      const openFiles = new OpenFiles(options.fileSystem, environment, options.fileSlots ?? UNLIMITED_SLOTS)
      const { tailCache } = options
      const context = {
        ...{ fileSystem, environment, logger, health, journal, tailCache, segmentCache, openFiles },
        busyLogs: new Set<WatchedLog>(),
      }
      const opened = await fileSystem.whileAlone(() => openLogs(options, context))
      if (health.failure !== null) throw health.failure
      return new DataDirectory(options, meta, context, lock, opened)
    } catch (error) {
      lock.release()
      throw error
    }
  }

  /** Every log, by `<topic>-<partition>`. */
  get logs(): ReadonlyMap<string, Log> {
    return this.#logs
  }

  /** The failure for which nothing in the directory may be believed any more, or null. */
  get failure(): StorageError | null {
    return this.#context.health.failure
  }

  /** Read only for others. */
  get health(): DirectoryHealth {
    return this.#context.health
  }

  /** Times that a log has waited for the disk for more than 2 s. */
  get slowCount(): number {
    return this.#stalls.slowCount
  }

  get(topic: string, partition: number): Log | undefined {
    return this.#logs.get(partitionName(topic, partition))
  }

  /**
   * Makes an empty log, whose genesis mark names the voters. Resolves when it would be found again after a crash;
   * calls of one turn share the journal's sync. `exists` where there is one. Rejects when the directory closes meanwhile: the
   * next start finds it, or nothing of it.
   */
  async createPartition(wanted: PartitionToCreate): Promise<Log> {
    const { fileSystem, journal, health } = this.#context
    const { topic, topicId, partition, voters } = wanted
    const name = partitionName(topic, partition)
    const path = `${this.path}/${name}`
    if (parsePartitionName(name) === null)
      throw new StorageError('corrupt', this.path, `invalid partition name ${JSON.stringify(name)}`)
    if (this.#logs.has(name) || this.#making.has(name)) {
      throw new StorageError('exists', path, 'the partition log already exists')
    }
    if (health.failure !== null) throw health.failure
    this.#changes.refuseIfClosing(path)
    const ref = journal.nextRef()
    const genesis: Mark =
      voters === null ? BLANK_MARK : { term: 0, minor: 0, startOffset: 0, voters, oldVoters: null }
    this.#making.add(name)
    try {
      const lsn = await this.#changes.run(async () => {
        await makePartitionDirectory(fileSystem, path, topicId)
        await this.#names.sync()
        const identity = { ref, topicId, topic, partition, replicaId: wanted.replicaId }
        return journal.append({ type: 'create', ...identity, term: 0, startOffset: 0, marks: [genesis] })
      })
      await journal.durable(lsn)
    } catch (error) {
      const failure = asStorageError(error, path)
      if (!isLack(failure)) health.fail(failure)
      throw failure
    } finally {
      this.#making.delete(name)
    }
    this.#changes.refuseIfClosing(path)
    const log = this.#openNew(path, journal.groups.get(ref)!, wanted)
    this.#logs.set(name, log)
    return log
  }

  #openNew(path: string, group: JournalGroup, wanted: PartitionToCreate): Log {
    const { fileSystem, openFiles, environment } = this.#context
    const { topic, topicId, partition } = wanted
    const createdMs = environment.wallMs()
    const config = wanted.config ?? this.#options.configOf(topic, partition)
    const summaries = new SegmentSummaries(this.journal, group)
    const segment = new Segment({
      summaries,
      fileSystem,
      openFiles,
      directory: path,
      baseOffset: 0,
      createdMs,
      jitterMs: 0,
      isOnDisk: false,
      preallocatedBytes: config.preallocates ? config.segmentBytesMax : 0,
    })
    const hooks = this.#options.hooksOf(topic, partition, topicId)
    hooks.restore(null, 0, new Turn(environment))
    return new Log(this.#context, {
      path,
      group,
      segments: [segment],
      summaries,
      config,
      hooks,
      damage: null,
      cleanedEnd: null,
    })
  }

  /**
   * Lets `repair` change the files of a damaged log, and resolves to the reopened log. A repair that runs out of space or
   * file descriptors stays incomplete. Any other error fails the directory. @throws StorageError
   */
  async reopenPartition(log: Log, repair: () => Promise<void>): Promise<Log> {
    const name = partitionName(log.topic, log.partition)
    assert(this.#logs.get(name) === log && log.damage !== null, 'only an open, damaged log can be reopened')
    this.#changes.refuseIfClosing(log.path)
    const reopening = this.#changes.run(async () => {
      await repair().catch(unlessLack)
      await log.abandon()
      const reopened = await reopenLog(this.#options, this.#context, log)
      this.#logs.set(name, reopened)
      this.#exports.wasFound(reopened)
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
   * Ends a log and removes its files. Resolves when it would not be found again after a crash; the bytes go after
   * file.delete.delay.ms, and readers that hold a part of them keep it until they are done. A directory that is closing
   * deletes no more.
   */
  async deletePartition({ group }: Log): Promise<void> {
    const { fileSystem, environment, journal, health } = this.#context
    const name = partitionName(group.topic, group.partition)
    if (this.#reopening.has(name)) await this.#reopening.get(name)
    const log = this.#logs.get(name)
    assert(log?.group === group, 'a log must be open in this data directory to be deleted')
    this.#changes.refuseIfClosing(log.path)
    this.#logs.delete(name)
    const unique = environment.randomBytes(16).toString('hex')
    const target = `${this.path}/${deletedPartitionName(log.topic, log.partition, unique)}`
    const lsn = await this.#changes.run(async () => {
      await log.discard()
      journal.forget(log.group.ref)
      if (log.damage?.fault === 'missing')
        await this.#changes.insist(() => fileSystem.makeDirectory(log.path), target)
      // The name first: a directory that the journal no longer knows would be taken for one that comes from elsewhere.
      await this.#changes.insist(() => fileSystem.rename(log.path, target), target)
      await this.#changes.insist(() => this.#names.sync(), target)
      return journal.append({ type: 'delete', ref: log.group.ref })
    })
    await journal.durable(lsn)
    // Lack of room is no reason to keep a log.
    if (log.cleanedEnd !== null) await this.keepCleanedEnds().catch(() => {})
    if (this.#changes.isClosing) return
    const removal = environment.setTimer(health.deleteDelayMs(log.config.fileDeleteDelayMs), () => {
      this.#removals.delete(removal)
      // What can't be removed for a lack is at the next start.
      const failed = (error: unknown): void => {
        if (!isLack(error)) health.fail(asStorageError(error, target))
      }
      if (health.failure === null) fileSystem.removeDirectory(target).catch(failed)
    })
    this.#removals.add(removal)
  }

  /** Resolves when it is durable up to where each log has been compacted. What fails ends the directory. */
  async keepCleanedEnds(): Promise<void> {
    try {
      await this.#storeCleanedEnds()
    } catch (error) {
      const failure = asStorageError(error, this.path)
      if (!isLack(failure)) this.#context.health.fail(failure)
      throw failure
    }
  }

  /** Stores how far each log is compacted: in Kafka's checkpoint file, and in the journal, which startup relies on. */
  async #storeCleanedEnds(): Promise<void> {
    const { journal } = this
    await this.#exports.writeCleaned(this.#logs.values())
    if (journal.isClosing) return
    for (const { group, cleanedEnd } of this.#logs.values())
      if (cleanedEnd !== null && cleanedEnd !== group.cleanedEnd)
        this.#cleanedLsn = journal.append({ type: 'cleaned', ref: group.ref, endOffset: cleanedEnd })
    await journal.durableUnlessFull(this.#cleanedLsn)
  }

  #armTimer(): void {
    if (this.#isClosed || this.failure !== null) return
    this.#timer = this.#options.environment.setTimer(this.#options.checkpointMs ?? CHECKPOINT_MS, () => {
      void this.checkpoint().finally(() => this.#armTimer())
    })
  }

  /** Brings to the disk what makes a restart quick and what Kafka's tools look at. Never fails for lack of space. */
  checkpoint(): Promise<void> {
    this.#checkpointing ??= this.#checkpoint().finally(() => {
      this.#checkpointing = null
    })
    return this.#checkpointing
  }

  async #checkpoint(): Promise<void> {
    const { health, openFiles } = this.#context
    const turn = new Turn(this.#options.environment)
    await openFiles.closeUnused(turn)
    try {
      await inParallel([...this.#logs.values()], turn, (log) =>
        log.isOpen ? this.#lookAfter(log) : log.checkpoint(),
      )
      await this.#exports.write(this.#logs.values())
      await this.#storeCleanedEnds()
      await this.journal.checkpoint()
    } catch (error) {
      const failure = asStorageError(error, this.path)
      // A log that was deleted meanwhile is nothing to worry about.
      if (failure.fault !== 'missing' && !isLack(failure)) health.fail(failure)
    }
  }

  /** A file that was removed while it is open takes what is written, and loses all of it when the process ends. */
  async #lookAfter(log: Log): Promise<void> {
    const isThere = await log.isActiveFileThere()
    if (isThere || this.get(log.topic, log.partition) !== log) return log.checkpoint() ?? undefined
    const failure = new StorageError('io', log.path, 'the active segment file was deleted by another process')
    if (log.replica.hasOtherVoters) throw failure
    this.#options.logger.error('records will be lost at shutdown: the partition has no other replica', {
      path: log.path,
      reason: failure.message,
    })
  }

  /** Ends in order: every log complete, and the journal says so, so that the next start need not scan. */
  async close(): Promise<void> {
    if (this.#changes.isClosing) return
    await this.#changes.close()
    this.#timer?.cancel()
    this.#stalls.close()
    await this.#room.close()
    // What they were to remove is removed at the next opening.
    for (const removal of this.#removals) removal.cancel()
    this.#removals.clear()
    await this.#checkpointing
    this.#isClosed = true
    const { health } = this.#context
    const { onFullness } = health
    // A log that is closed waits for no room: nobody has found any.
    health.onFullness = (lack, log) => {
      if (lack !== null) onFullness?.(lack, log)
    }
    try {
      const turn = new Turn(this.#options.environment)
      await this.#context.fileSystem.whileAlone(async () => {
        await inParallel([...this.#logs.values()], turn, (log) => log.close())
        if (health.failure === null) await this.#exports.write(this.#logs.values()).catch(unlessLack)
      })
      // What is damaged must be looked at again next time.
      const isWhole = [...this.#logs.values()].every((log) => log.damage === null)
      await (isWhole ? this.journal.close() : this.journal.abandon())
    } catch (error) {
      health.fail(asStorageError(error, this.path))
      for (const log of this.#logs.values()) await log.abandon()
      await this.journal.abandon().catch(() => {})
      throw error
    } finally {
      this.#lock.release()
    }
  }
}
