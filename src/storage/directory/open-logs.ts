import { TimeSlice } from '../../base/time-slice.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { EpochStart, Mark } from '../../raft/model/term-marks.ts'
import type { DirectoryHealth } from '../files/directory-health.ts'
import type { DiskContext } from '../files/disk-space-monitor.ts'
import { parsePartitionName, partitionName } from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { forEachConcurrently } from '../files/for-each-concurrently.ts'
import { type FileDescriptorSlots, OpenFileCache, UNLIMITED_FILE_SLOTS } from '../files/open-file-cache.ts'
import { ignoreResourceExhaustion } from '../files/storage-error.ts'
import { SyncQueue } from '../files/sync-queue.ts'
import type { Journal } from '../journal/journal.ts'
import { groupsByPartitionName } from '../journal/journal-loader.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import type { Log } from '../log/log.ts'
import type { LogConfig } from '../log/log-config.ts'
import type { LogContext, LogHooks } from '../log/log-context.ts'
import { SegmentIndexCache } from '../log/segment-index-cache.ts'
import type { TailCache } from '../log/tail-cache.ts'
import { LogLoader, type OfflineRecovery, type RecoveryReport } from '../recovery/log-loader.ts'
import { heldPath, isHeldPath, removeHeldEntries } from '../wal/held-entries.ts'
import { skipTermsAfterLoss } from '../wal/wal-marker.ts'
import { replayWal } from '../wal/wal-replay.ts'
import { type WalLimits, WriteAheadLog } from '../wal/write-ahead-log.ts'
import { loadCleanerCheckpoint } from './kafka-checkpoint-writer.ts'
import { createOwnerCheck, KafkaFileReader } from './kafka-file-reader.ts'
import { handleMissingPartitions } from './partition-directories.ts'

const DELETED_DIRECTORY = /-delete$/
const INDEX_BYTES_MAX = 67108864

/** The location of a data directory, and the settings and callbacks of its logs. */
export interface OpenLogsOptions {
  readonly path: string
  configOf(topic: string, partition: number): LogConfig
  hooksOf(topic: string, partition: number, topicId: Uuid): LogHooks
  readonly offline?: OfflineRecovery
}

/** The resources that the logs of a data directory share. */
export interface LogContextOptions extends Omit<DiskContext, 'health'> {
  readonly path: string
  readonly tailCache: TailCache
  /** The file descriptor budget for segment files. Default: unlimited. */
  readonly fileSlots?: FileDescriptorSlots
  readonly walLimits?: WalLimits | undefined
}

/** @param fileSystem The file system for all files but segments, which use that of `options`. */
export function createLogContext(
  options: LogContextOptions,
  fileSystem: FileSystem,
  journal: Journal,
  health: DirectoryHealth,
): LogContext {
  const { environment, logger, path, tailCache, fileSlots = UNLIMITED_FILE_SLOTS } = options
  const base = { fileSystem, environment, logger, health, journal }
  return {
    ...base,
    wal: new WriteAheadLog(base, path, fileSlots, options.walLimits),
    syncQueue: new SyncQueue(options.environment),
    tailCache,
    segmentCache: new SegmentIndexCache(INDEX_BYTES_MAX),
    openFiles: new OpenFileCache(options.fileSystem, environment, fileSlots),
    busyLogs: new Set(),
  }
}

/** Replays the write-ahead log and opens the logs. This is the crash recovery of both startup and the offline tools. */
export async function recoverLogs(options: OpenLogsOptions, context: LogContext) {
  const { fileSystem, journal } = context
  const { path, offline } = options
  const losses = await replayWal(context, path, {
    onTornWrite: offline?.onTornWalWrite,
    acceptsLoss: offline?.acceptsLoss === true,
    waitsForSpace: offline === undefined,
    checkOwner: createOwnerCheck(fileSystem, path, journal),
    readTopicId: (name) => new KafkaFileReader(fileSystem, path).readTopicId(name),
  })
  return { losses, ...(await fileSystem.withBlockingIo(() => openLogs(options, context))) }
}

/** Opens and recovers every log that the journal lists or the data directory contains. */
async function openLogs(
  options: OpenLogsOptions,
  context: LogContext,
): Promise<{ logs: Map<string, Log>; recoveryReports: RecoveryReport[] }> {
  const { fileSystem, journal } = context
  const kafkaFiles = new KafkaFileReader(fileSystem, options.path)
  const logs = new Map<string, Log>()
  const reports: RecoveryReport[] = []
  const groups = groupsByPartitionName(journal)
  const entries = await fileSystem.list(options.path)
  const tool = options.offline
  const isIncluded = (name: string) => tool === undefined || (groups.has(name) && tool.includes(name))
  const names = entries.filter((name) => parsePartitionName(name) !== null && isIncluded(name))
  // A tool may keep the WAL. A later replay would restore the records that a completed truncation has removed.
  for (const group of tool ? names.map((name) => groups.get(name)!) : [])
    if (group.damagedFrom === null && (group.isResetting || group.pendingTruncationOffset !== null))
      journal.raiseWalEpoch(group)
  const present = new Set(names)
  const deleted = entries.filter((name) => DELETED_DIRECTORY.test(name))
  const missing = new Map([...groups].filter(([name]) => !present.has(name) && isIncluded(name)))
  const { recreated, offline } = await handleMissingPartitions(context, options.path, missing, deleted, !tool)
  await journal.durable(journal.lastLsn)
  for (const name of deleted) await fileSystem.removeDirectory(`${options.path}/${name}`)
  const cleanedEndOf = await loadCleanerCheckpoint(fileSystem, options.path)
  const checkOwner = createOwnerCheck(fileSystem, options.path, journal)
  await forEachConcurrently(
    [...names, ...recreated, ...offline],
    new TimeSlice(context.environment),
    async (name) => {
      const journalGroup = groups.get(name) ?? null
      if (journalGroup !== null) await checkOwner(journalGroup)
      // The checkpoint file has no checksum. Only an import uses its offset; an older log is compacted from
      // the start.
      const checkpointedEnd = cleanedEndOf(name)
      const cleanedEnd =
        journalGroup === null
          ? checkpointedEnd
          : (journalGroup.cleanedEnd ?? (checkpointedEnd === null ? null : 0))
      const opened = await openPartition(options, context, kafkaFiles, name, journalGroup, {
        cleanedEnd,
        purgedEnd: (journalGroup?.cleanedEnd ?? null) === null ? (checkpointedEnd ?? 0) : 0,
        isMissing: offline.has(name),
      })
      if (opened === null) return
      logs.set(name, opened.log)
      reports.push(opened.report)
    },
  )
  // Imports and repairs append to the journal. Those records must be durable before any request is served.
  await journal.durable(journal.lastLsn)
  // A tool imports no logs, so it leaves this step to the next start.
  if (!tool) await skipTermsAfterLoss(fileSystem, journal, options.path)
  if (!journal.wasCleanShutdown) await releaseWalEntries(context, options.path, entries, logs.values())
  return { logs, recoveryReports: reports }
}

/** An intact log now takes writes. A WAL file that the operator puts back later must not overwrite them. */
async function releaseWalEntries(
  { fileSystem, journal }: LogContext,
  directory: string,
  names: readonly string[],
  logs: Iterable<Log>,
): Promise<void> {
  const held = new Set(names.map((name) => `${directory}/${name}`).filter(isHeldPath))
  for (const { damage, group, batches } of logs) {
    if (damage !== null) continue
    if (held.has(heldPath(directory, group.ref))) await removeHeldEntries(fileSystem, directory, group.ref)
    if (batches.segments.active.isOnDisk) journal.raiseWalEpoch(group)
  }
  await journal.durableUnlessFull(journal.lastLsn).catch(ignoreResourceExhaustion)
}

/**
 * Opens a log of a running data directory again, as a restart would. The given log must have been abandoned.
 */
export async function reopenLog(options: OpenLogsOptions, context: LogContext, log: Log): Promise<Log> {
  const { group, cleanedEnd } = log
  const kafkaFiles = new KafkaFileReader(context.fileSystem, options.path)
  const state = { cleanedEnd, purgedEnd: 0, isMissing: false }
  const name = partitionName(log.topic, log.partition)
  const opened = await openPartition(options, context, kafkaFiles, name, group, state)
  await context.journal.durable(context.journal.lastLsn)
  return opened!.log
}

async function openPartition(
  options: OpenLogsOptions,
  context: LogContext,
  kafkaFiles: KafkaFileReader,
  name: string,
  journalGroup: JournalGroup | null,
  state: { readonly cleanedEnd: number | null; readonly purgedEnd: number; readonly isMissing: boolean },
): Promise<{ log: Log; report: RecoveryReport } | null> {
  const { journal } = context
  const path = `${options.path}/${name}`
  const { topic, partition } = parsePartitionName(name)!
  const topicId = journalGroup?.topicId ?? (await kafkaFiles.readTopicId(name))
  if (topicId === null) return null
  const isImport = journalGroup === null
  if (isImport && !(await hasSegment(context, path))) {
    // Left over from a crash during a partition creation that was never acknowledged.
    await context.fileSystem.removeDirectory(path)
    return null
  }
  const epochs = isImport ? await kafkaFiles.readLeaderEpochs(name) : []
  const opened = await new LogLoader(context, {
    path,
    topic,
    partition,
    config: options.configOf(topic, partition),
    hooks: options.hooksOf(topic, partition, topicId),
    group: journalGroup,
    startOffset: isImport ? await kafkaFiles.readStartOffset(topic, partition) : null,
    wasCleanShutdown: journal.wasCleanShutdown,
    offline: options.offline,
    ...state,
    registerImported: (scannedEpochs, startOffset, endOffset) => {
      const ref = journal.nextRef()
      const laterEpochs = epochs.filter((epoch) => epoch.epoch > (scannedEpochs.at(-1)?.epoch ?? -1))
      const marks = epochsToMarks([...scannedEpochs, ...laterEpochs], startOffset, endOffset)
      const identity = { ref, topicId, topic, partition, replicaId: '' }
      journal.append({ type: 'create', ...identity, term: marks.at(-1)!.term, startOffset, marks })
      return journal.groups.get(ref)!
    },
  }).run()
  logRecovery(context, opened.log, opened.report)
  const { endOffset } = opened.log
  const recoveryPoint = isImport ? await kafkaFiles.readRecoveryPoint(name) : null
  if (recoveryPoint !== null && endOffset < recoveryPoint)
    context.logger.error(
      'an imported log ends before its recovery point; the last records are lost, and their offsets will be reused',
      { topic, partition, endOffset, recoveryPoint },
    )
  return opened
}

function logRecovery({ logger }: LogContext, log: Log, report: RecoveryReport): void {
  const { topic, partition, error, outcome, truncatedBytes } = report
  const fields = { topic, partition, endOffset: report.endOffset, scannedBytes: report.scannedBytes }
  const action = log.replica.hasOtherVoters
    ? 'none: the records will be copied from another replica'
    : `stop the broker, then restore the files, or discard the lost records with 'millrace log repair ${log.path} --accept-loss'`
  for (const { baseOffset, endOffset } of log.corruptRanges.overlapping(log.startOffset, log.endOffset))
    logger.error('a segment file is missing or truncated; fetching its records returns CORRUPT_MESSAGE', {
      topic,
      partition,
      path: log.path,
      firstOffset: baseOffset,
      lastOffset: endOffset - 1,
      action,
    })
  if (error?.kind === 'missing')
    logger.error('partition directory is missing; the partition is offline', {
      topic,
      partition,
      path: log.path,
      action,
    })
  else if (error !== null)
    logger.error('partition log is corrupt', { ...fields, error: error.message, action })
  else if (outcome === 'truncated')
    logger.warn('truncated an incomplete log write', {
      ...fields,
      truncatedBytes,
      action:
        'none after a crash; if the disk is faulty or files were replaced, check for lost records from endOffset on',
    })
  else logger.debug('log opened', { ...fields, outcome })
}

async function hasSegment(context: LogContext, path: string): Promise<boolean> {
  return (await context.fileSystem.list(path)).some((name) => name.endsWith('.log'))
}

/**
 * Converts the leader epochs of an imported Kafka log to term marks, which record the start offset of each
 * Raft term. They list no voters, so a new term must set the voters.
 */
function epochsToMarks(epochs: readonly EpochStart[], startOffset: number, endOffset: number): Mark[] {
  const marks = epochs.map(({ epoch, startOffset: start }) => ({
    term: epoch,
    minor: 0,
    startOffset: Math.min(start, endOffset),
    voters: [],
    oldVoters: null,
  }))
  return marks.length > 0 ? marks : [{ term: 0, minor: 0, startOffset, voters: [], oldVoters: null }]
}
