import { existsSync, realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { sumBy } from '../../base/collections.ts'
import { tryOrNull } from '../../base/errors.ts'
import { METADATA_TOPIC } from '../../broker/metadata/internal-topics.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { checkDirectoryFormat } from '../../storage/directory/directory-format.ts'
import { readMetaProperties } from '../../storage/directory/directory-identity.ts'
import { baseName, JOURNAL_NAME, parentDirectory, partitionName } from '../../storage/files/file-names.ts'
import type { FileLock, FileSystem } from '../../storage/files/file-system.ts'
import { isStorageError, nullIfMissing, StorageError } from '../../storage/files/storage-error.ts'
import { CORRUPT_JOURNAL_ADVICE, isJournalPath } from '../../storage/inspection/corrupt-journal-advice.ts'
import type { Finding, FindingKind, RepairAction } from '../../storage/inspection/finding.ts'
import {
  forceSingleVoter,
  hasRemoteReplicas,
  isVoter,
  losesQuorumWithout,
  otherVotersOf,
} from '../../storage/inspection/force-single-voter.ts'
import { type InspectionTarget, resolveInspectionTarget } from '../../storage/inspection/inspection-target.ts'
import { checkLog, type LogCheckReport, messageWithoutLocation } from '../../storage/inspection/log-check.ts'
import { applyRepair, collectRepairs, savedDataPath } from '../../storage/inspection/log-repair.ts'
import { planLossyRepairs } from '../../storage/inspection/lossy-repair.ts'
import { recordUnsafeRecovery } from '../../storage/inspection/unsafe-recovery-history.ts'
import type { WalLoss } from '../../storage/wal/wal-replay.ts'
import { listWalFiles } from '../../storage/wal/wal-replay.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_OK, usageError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { type DataKeyOptions, fileSystemForInspection, withDataKeyOptions } from '../common/data-key.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'
import { formatJson, type SnakeCaseOnly, toSnakeCase } from '../common/io/json-output.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { parseCount, parseOffset } from '../common/option-parsers.ts'
import { isProcessDirectory, listBrokerDirectories } from '../start/supervisor/process-directories.ts'
import { keepFileOwner } from './keep-file-owner.ts'
import { type DumpOptions, type LogContext, logDump } from './log-dump.ts'
import type { StartPrediction } from './predict-start.ts'
import { readLeaderEpochs } from './read-leader-epochs.ts'
import { overlayOf, type RecoveredFiles, recoverFiles, withKeysOf } from './recovered-files.ts'
import { reportTransaction } from './transaction-report.ts'

const NOT_REPLAYED =
  'did not replay the write-ahead log, because the journal is corrupt: the logs can look incomplete'
const REPLAYED_IN_MEMORY =
  'the broker did not shut down cleanly: replayed its write-ahead log in memory, and changed no file'

/** The options of `log check`. */
interface CheckCommandOptions {
  /** Checks only batch framing, CRCs and offsets, without decoding records. */
  readonly quick?: boolean
}

/**
 * Implements `log check`: verifies every log file under `path` as a start would leave it, and changes nothing. Returns exit code 1 if a file is damaged,
 * torn or stale.
 */
export async function logCheck(
  context: LogContext,
  path: string,
  options: CheckCommandOptions,
): Promise<number> {
  const { io, json, fileSystem } = context
  return withDirectoryLock(fileSystem, path, false, async (target) => {
    const start = await predict(context, target)
    const files = await recoverFiles(fileSystem, target)
    const report = await inspect(io, path, files, start, options.quick !== true)
    if (target.directory !== null && (await listWalFiles(fileSystem, target.directory)).length > 0)
      io.log(files.isRecovered ? REPLAYED_IN_MEMORY : NOT_REPLAYED)
    await printReport(io, json, report)
    return exitCodeForReport(report)
  })
}

/** Options of `log repair`. */
interface RepairOptions {
  /** Applies the repairs. Without it, the command is a dry run. */
  readonly yes?: boolean
  /** Permanently discards damaged or missing records. */
  readonly acceptLoss?: boolean
  /**
   * Makes the local replicas the only replicas of their partitions, because the others are permanently lost.
   */
  readonly removeOtherReplicas?: boolean
  /**
   * IDs of the permanently lost brokers, for `removeOtherReplicas`. Partitions that still have a quorum
   * without them are not changed.
   */
  readonly lost?: readonly number[] | undefined
}

/**
 * Implements `log repair`: fixes the findings of `log check` that can be fixed without data loss. Lossy
 * repairs need their own options. Without `yes`, it changes nothing.
 */
export async function logRepair(context: LogContext, path: string, options: RepairOptions): Promise<number> {
  return withDirectoryLock(context.fileSystem, path, options.yes === true, (target) =>
    repairTarget(context, path, target, options),
  )
}

/** Runs the crash recovery, the lossy repairs and then the lossless ones. The caller must hold the directory's lock. */
async function repairTarget(
  context: LogContext,
  path: string,
  target: InspectionTarget,
  options: RepairOptions,
): Promise<number> {
  const { io, json, fileSystem: disk } = context
  const shouldApply = options.yes === true
  let start = await predict(context, target)
  // Without its journal, a repair cannot distinguish acknowledged records from obsolete ones.
  if (start?.refusal?.kind === 'corrupt' && isJournalPath(start.refusal.path)) {
    if (options.acceptLoss === true || options.removeOtherReplicas === true) throw start.refusal
    await printReport(io, json, await inspect(io, path, await recoverFiles(disk, target), start, false))
    return EXIT_FAILED
  }
  const files = await recoverForRepair(context, target, options)
  const lossyCount = await applyLossyRepairs(context, path, files, options)
  if (lossyCount > 0 && !shouldApply) {
    // The remaining repairs depend on the result, and change only derived files.
    await applyRepairs(context, [], files, false)
    return EXIT_FAILED
  }
  if (lossyCount > 0) start = await predict(context, target)
  const before = await inspect(io, path, files, start, false)
  if (!json) await printReport(io, json, before)
  const repairCount = await applyRepairs(context, before.findings, files, shouldApply)
  const damagedCount = before.findings.filter(({ kind }) => kind === 'damaged').length
  if (damagedCount > 0) await explainDamage(context, path, damagedCount)
  if (repairCount === 0) {
    if (damagedCount > 0) return EXIT_FAILED
    if (lossyCount === 0) io.log('nothing to repair in the log files')
    return EXIT_OK
  }
  if (!shouldApply) {
    io.log('dry run: pass --yes to apply these repairs to the log files')
    return EXIT_FAILED
  }
  start = await predict(context, target)
  return exitCodeForReport(await inspect(io, path, await recoverFiles(disk, target), start, false))
}

/** Runs the crash recovery, in memory unless `options.yes` is set, and logs if it has replayed a write-ahead log. */
async function recoverForRepair(
  { io, fileSystem }: LogContext,
  target: InspectionTarget,
  options: RepairOptions,
): Promise<RecoveredFiles> {
  const shouldApply = options.yes === true
  const acceptsLoss = options.acceptLoss === true
  const hasWal = target.directory !== null && (await listWalFiles(fileSystem, target.directory)).length > 0
  const files = await recoverFiles(fileSystem, target, { shouldApply, acceptsLoss }).catch(explainFullDisk)
  const replayed = `replayed the write-ahead log${target.isDataDirectory ? '' : ' for this partition only'}`
  if (hasWal) io.log(shouldApply ? replayed : `${REPLAYED_IN_MEMORY} (--yes replays it on disk)`)
  return files
}

/** Prints the lossy repairs that `options` allow, and applies them if `options.yes` is set. Returns 0 if there are none. */
async function applyLossyRepairs(
  context: LogContext,
  path: string,
  files: RecoveredFiles,
  options: RepairOptions,
): Promise<number> {
  const shouldApply = options.yes === true
  const recovered = { ...context, fileSystem: files.fileSystem }
  let count = options.acceptLoss === true ? await acceptLosses(recovered, path, files.losses, shouldApply) : 0
  // Unsafe recovery rejects logs with missing records, which a dry run has not discarded.
  if (options.removeOtherReplicas === true && (shouldApply || count === 0))
    count += await removeOtherReplicas(recovered, path, options)
  return count
}

/** Logs the operator's choices for damage that no lossless repair can fix. */
async function explainDamage(
  { io, fileSystem }: LogContext,
  path: string,
  damagedCount: number,
): Promise<void> {
  const isReplicated = await hasRemoteReplicas(fileSystem, path)
  io.log(
    `cannot repair ${formatCount(damagedCount, 'damaged location')} without losing data: ${isReplicated ? 'start the broker, which copies what it finds damaged from another replica. Only if no replica has the records, ' : ''}restore the files from a backup, or discard the damaged records with --accept-loss`,
  )
  if (isReplicated) io.log(RESTORE_FROM_REPLICA_HINT)
}

/** Prints one line about a repair: `fields` with `--json`, and otherwise `text`. */
async function printAction<Fields>(
  { io, json }: LogContext,
  fields: Fields & SnakeCaseOnly<Fields>,
  text: string,
): Promise<void> {
  await io.out(`${json ? formatJson<Fields>(fields) : text}\n`)
}

/** Prints the lossless repairs, and applies those that the recovery has not. Returns their number. */
async function applyRepairs(
  context: LogContext,
  findings: readonly Finding[],
  files: RecoveredFiles,
  done: boolean,
): Promise<number> {
  const recovered = new Set(collectRepairs(files.findings))
  const repairs = [...recovered, ...collectRepairs(findings.filter((each) => !files.findings.includes(each)))]
  for (const repair of repairs) {
    if (done && !recovered.has(repair)) await applyRepair(files.fileSystem, repair)
    const { action, path: file } = repair
    const fields = { action, file, saved_to: savedDataPath(repair), done }
    await printAction(context, fields, `${done ? 'done:' : 'would'} ${formatRepair(repair)}`)
  }
  return repairs.length
}

function explainFullDisk(error: unknown): never {
  if (!isStorageError(error, 'no-space')) throw error
  throw new CliError(
    `cannot write ${(error as StorageError).path}: the disk is full; free some space, but keep the wal.* files, which hold acknowledged records`,
  )
}

/** Resolves to what a start would do, or to null for files outside a data directory. */
async function predict(
  { fileSystem }: LogContext,
  { directory }: InspectionTarget,
): Promise<StartPrediction | null> {
  if (directory === null) return null
  const { predictStart } = await import('./predict-start.ts')
  return predictStart(await withKeysOf(overlayOf(fileSystem), directory), directory)
}

const RESTORE_FROM_REPLICA_HINT =
  "other brokers have replicas of this data: if one is intact, move the damaged partition's directory out of the data directory instead of using --accept-loss, and this broker will replicate it again on startup"

/**
 * Prints what the recovery has given up of the write-ahead log, and the offsets of damaged or missing records, which it
 * discards if `shouldApply` is true. Returns 0 if nothing is lost.
 */
async function acceptLosses(
  context: LogContext,
  path: string,
  walLosses: readonly WalLoss[],
  shouldApply: boolean,
): Promise<number> {
  const { io, fileSystem } = context
  for (const loss of walLosses) await reportWalLoss(context, loss, shouldApply)
  const logs = await planLossyRepairs(fileSystem, path)
  for (const log of logs) {
    if (shouldApply) await log.accept()
    await reportLostRecords(context, log, shouldApply)
  }
  const incomplete = logs.filter(({ lostRanges }) => lostRanges.length > 0)
  const offsetCount = sumBy(
    incomplete.flatMap(({ lostRanges }) => lostRanges),
    ({ from, to }) => to - from,
  )
  const total = offsetCount + logs.filter(({ isMissing }) => isMissing).length + walLosses.length
  if (total === 0) io.log('found no records to discard, so --accept-loss has no effect')
  else if (!shouldApply) io.log(describeLossyDryRun(offsetCount, walLosses.length > 0))
  if (!shouldApply && incomplete.some(({ group }) => otherVotersOf(group).length > 0))
    io.log(RESTORE_FROM_REPLICA_HINT)
  return total
}

async function reportWalLoss(context: LogContext, loss: WalLoss, done: boolean): Promise<void> {
  const { path: file, position = null, description } = loss
  const fields = { action: 'accept-wal-loss', file, position, description, done }
  const location = position === null ? file : `${file} at byte ${position}`
  await printAction(context, fields, `${done ? 'gave up' : 'would give up'}: ${description} (${location})`)
}

/** Prints what `--accept-loss` changes in one log: its directory, its lost offsets and its transactions. */
async function reportLostRecords(context: LogContext, log: LocalReplica, done: boolean): Promise<void> {
  const { topic, partition } = log
  if (log.isMissing)
    context.io.log(
      `${done ? 'recreated' : 'would recreate'} the missing directory of ${topic} [${partition}], without its records`,
    )
  for (const { from, to } of log.lostRanges) {
    const fields = { action: 'accept-loss', topic, partition, first_offset: from, last_offset: to - 1, done }
    const range = to - from === 1 ? `record ${from}` : `records ${from} to ${to - 1}`
    const text = `${done ? 'discarded' : 'would discard'}: ${range} of ${topic} [${partition}]`
    await printAction(context, fields, text)
  }
  for (const part of log.resolvedTransactions) await reportTransaction(context, log, part, part.outcome, done)
}

function describeLossyDryRun(offsetCount: number, hasWalLoss: boolean): string {
  const known =
    offsetCount === 0 && hasWalLoss
      ? 'no record is known to be lost, but'
      : `${formatCount(offsetCount, 'offset')} would be left permanently empty by --accept-loss${hasWalLoss ? ', and' : ''}`
  const unknown = hasWalLoss
    ? ' the write-ahead log may have had later records, whose offsets would be reused'
    : ''
  return `dry run: ${known}${unknown}. Look for the damaged or missing records in a backup or on another broker first, then pass --yes to discard them`
}

/**
 * Prints the partitions that unsafe recovery would reduce to their local replica, and recovers them if
 * `options.yes` is set. Returns the number of partitions.
 */
async function removeOtherReplicas(
  context: LogContext,
  path: string,
  options: RepairOptions,
): Promise<number> {
  const { io, fileSystem } = context
  const shouldApply = options.yes === true
  const logs = await planLossyRepairs(fileSystem, path)
  if (logs.some(({ lostRanges }) => lostRanges.length > 0))
    throw new CliError(
      "records are missing from this broker's logs: run 'millrace log repair --accept-loss' first to list and discard them",
    )
  // A new disk has many replicas that never started replicating. Recover such a replica only if the user
  // named it.
  const isExplicitPartition = logs.length === 1 && logs[0]!.directory !== path.replace(/\/+$/, '')
  const isUninitialized = ({ group }: LocalReplica): boolean => group.marks.last().voters.length === 0
  const replicated = logs.filter(
    (log) => otherVotersOf(log.group).length > 0 || (isExplicitPartition && isUninitialized(log)),
  )
  const replicas = isExplicitPartition ? replicated : selectReplicasToRecover(io, replicated, options.lost)
  if (replicas.length === 0) {
    io.log(
      replicated.length === 0
        ? 'nothing to recover: these partitions have no voting replicas on other brokers, so they cannot have lost quorum and need no unsafe recovery'
        : 'nothing to recover: no partition needs to be recovered from this broker, so unsafe recovery changed nothing',
    )
    return 0
  }
  if (shouldApply) await applyUnsafeRecovery(context, replicas)
  for (const replica of replicas) await reportUnsafeRecovery(context, replica, shouldApply)
  io.log(describeAbandonedRecords(replicas, shouldApply))
  return replicas.length
}

/** Prints which replicas of a partition unsafe recovery removes, and which open transactions it aborts. */
async function reportUnsafeRecovery(
  context: LogContext,
  replica: LocalReplica,
  done: boolean,
): Promise<void> {
  const { topic, partition, group, endOffset } = replica
  const removedBrokers = otherReplicaBrokers(group)
  const fields = { action: 'remove-other-replicas', topic, partition, endOffset, removedBrokers, done }
  const removal =
    removedBrokers.length === 0
      ? 'as an empty log'
      : `removing the ${removedBrokers.length === 1 ? 'replica on broker' : 'replicas on brokers'} ${removedBrokers.join(' and ')}`
  const summary = `${topic} [${partition}] up to offset ${endOffset}, ${removal}`
  const text = `${done ? 'recovered' : 'would recover'} from this replica: ${summary}`
  await printAction(context, toSnakeCase(fields), text)
  for (const part of replica.openTransactions)
    await reportTransaction(context, replica, part, 'unknown', done)
}

function describeAbandonedRecords(replicas: readonly LocalReplica[], done: boolean): string {
  const brokers = [...new Set(replicas.flatMap(({ group }) => otherReplicaBrokers(group)))]
  const location = brokers.length === 0 ? 'the lost replica' : `broker ${brokers.join(' and ')}`
  const warning = `records stored only on ${location} ${done ? 'are' : 'would be'} lost, and you must never start a broker with that old data again`
  if (done) return warning
  return `${warning}. This was a dry run: pass --yes to proceed, but only for partitions that 'millrace cluster health' reports without a leader`
}

/** Records the unsafe recovery, and makes `replicas` the only replicas of their partitions. */
async function applyUnsafeRecovery(
  { io, fileSystem }: LogContext,
  replicas: readonly LocalReplica[],
): Promise<void> {
  const { directory } = replicas[0]!
  const partitions = replicas.map(({ topic, partition, endOffset, group }) => {
    return { topic, partition, endOffset, abandonedBrokers: otherReplicaBrokers(group) }
  })
  const user = io.variables['SUDO_USER'] ?? io.variables['USER'] ?? 'unknown'
  const epochs = await readLeaderEpochs(fileSystem, directory)
  await recordUnsafeRecovery(fileSystem, directory, { atMs: io.environment.wallMs(), user, partitions })
  await forceSingleVoter(
    fileSystem,
    directory,
    replicas.map((replica) => ({
      group: replica.group,
      endOffset: replica.endOffset,
      knownTerm: epochs.get(replica.group.topicId, replica.partition),
      abortOpenTransactions: (term) => replica.abortOpenTransactions(term, io.environment.wallMs()),
    })),
  )
}

type LocalReplica = Awaited<ReturnType<typeof planLossyRepairs>>[number]

/**
 * Selects the local replicas for unsafe recovery if the user named no partition. The selection is
 * conservative, because a recovered replica overrides all others, even intact replicas on healthy brokers.
 * @throws CliError if `lost` is not given and more than two other brokers have replicas
 */
function selectReplicasToRecover(
  io: Io,
  replicated: readonly LocalReplica[],
  lost: readonly number[] | undefined,
): LocalReplica[] {
  const otherBrokers = [...new Set(replicated.flatMap(({ group }) => otherReplicaBrokers(group)))].sort(
    (a, b) => a - b,
  )
  if (lost === undefined && otherBrokers.length > 2)
    throw usageError(
      `brokers ${otherBrokers.join(', ')} also have replicas of these partitions: specify which of them are permanently lost with 'millrace unsafe-recover --lost-brokers'`,
    )
  return replicated.filter(({ topic, partition, endOffset, group }) => {
    if (lost !== undefined && !losesQuorumWithout(group, lost)) return false
    const survivors = lost === undefined ? [] : otherSurvivors(group, lost, otherBrokers)
    if (survivors.length > 0) {
      io.log(
        `skipped ${topic} [${partition}]: broker ${survivors.join(' and ')} can also recover it. This replica has term ${group.marks.last().term} and ends at offset ${endOffset}. If no other survivor recovers it by itself, name ${topic}:${partition} on the one with the highest term, then offset`,
      )
      return false
    }
    // Recover the metadata log even from a non-voter: every broker replicates it, and the cluster cannot run
    // without it.
    if (isVoter(group) || topic === METADATA_TOPIC) return true
    io.log(
      `skipped ${topic} [${partition}]: this replica was still catching up (at offset ${endOffset}) and may lack records; name the partition explicitly to run unsafe recovery from it`,
    )
    return false
  })
}

/**
 * Returns the other surviving brokers that could recover a partition. If two brokers recovered it, their logs
 * would diverge.
 */
function otherSurvivors(
  group: LocalReplica['group'],
  lost: readonly number[],
  brokers: readonly number[],
): number[] {
  const surviving = (nodes: readonly number[]): number[] => nodes.filter((node) => !lost.includes(node))
  const voters = surviving(otherReplicaBrokers(group))
  // If no metadata voter is left, any broker could take over: all of them replicate the metadata log.
  return group.topic === METADATA_TOPIC && voters.length === 0 && !isVoter(group)
    ? surviving(brokers)
    : voters
}

/** Returns the sorted IDs of the other brokers that have a replica of a partition. */
function otherReplicaBrokers(group: Parameters<typeof otherVotersOf>[0]): number[] {
  return [...new Set(otherVotersOf(group).map(nodeOfReplica))].sort((a, b) => a - b)
}

/** Scans the recovered files, and adds the findings of the recovery and the start. */
async function inspect(
  io: Io,
  path: string,
  { fileSystem, findings: torn, wasCleanShutdown }: RecoveredFiles,
  start: StartPrediction | null,
  shouldDecodeRecords: boolean,
): Promise<LogCheckReport> {
  await loadCompression()
  const progress = new ProgressBar(io, 'checking')
  const report = await checkLog(fileSystem, path, {
    shouldDecodeRecords,
    wasCleanShutdown,
    onProgress: (done, total) =>
      progress.update(done, total, `${formatBytes(done)} of ${formatBytes(total)}`),
  }).finally(() => progress.clear())
  const findings = [...torn, ...report.findings]
  const add = (kind: FindingKind, verdict: string, error: StorageError): void => {
    const message = `${verdict}: ${messageWithoutLocation(error)}`
    findings.push({ kind, path: error.path, position: error.position, message, repairs: [] })
  }
  // A standby is intact, although no broker may start on it.
  if (start?.refusal)
    add(start.refusal.kind === 'exists' ? 'note' : 'damaged', 'the broker cannot start', start.refusal)
  const damaged = findings.filter(({ kind }) => kind === 'damaged')
  const listed = new Set(damaged.flatMap((finding) => finding.path.split('/').slice(-2)))
  const { partitions } = await resolveInspectionTarget(fileSystem, path)
  const checked = new Set(
    partitions.flatMap((each) => (each.onlySegment === null ? baseName(each.path) : [])),
  )
  for (const { topic, partition, error } of start?.reports ?? []) {
    const name = partitionName(topic, partition)
    if (error !== null && checked.has(name) && !listed.has(name))
      add('damaged', 'a start marks the log as damaged', error)
  }
  return { ...report, findings }
}

function hasDamagedJournal({ findings }: LogCheckReport): boolean {
  return findings.some(({ kind, path }) => kind === 'damaged' && isJournalPath(path))
}

/** Returns exit code 1 if a log check has any finding that is not merely informational. */
function exitCodeForReport(report: LogCheckReport): number {
  return report.findings.some(({ kind }) => kind !== 'note') ? EXIT_FAILED : EXIT_OK
}

const COLOURS: Readonly<Record<FindingKind, number>> = { damaged: 31, torn: 33, stale: 33, note: 2 }

async function printReport(io: Io, json: boolean, report: LogCheckReport): Promise<void> {
  const { findings, ...counts } = report
  if (json) {
    for (const { kind, path, position, message, repairs } of findings)
      await io.out(
        `${formatJson({ kind, file: path, position, message, repairs: repairs.map(({ action }) => action) })}\n`,
      )
    await io.out(`${formatJson({ ...toSnakeCase(counts), ok: exitCodeForReport(report) === EXIT_OK })}\n`)
    return
  }
  for (const finding of findings) await io.out(`${formatFinding(io, finding)}\n`)
  const { partitions, segments, batches, records, bytes } = counts
  await io.out(
    `${formatCount(partitions, 'partition')}, ${formatCount(segments, 'segment')}, ${batches} batches, ${records} records, ${formatBytes(bytes)}: ${summarizeFindings(report)}\n`,
  )
  if (hasDamagedJournal(report)) io.log(`the journal cannot be repaired: ${CORRUPT_JOURNAL_ADVICE}`)
}

function formatFinding(io: Io, { kind, path, position, message }: Finding): string {
  const label = io.stdoutColour ? `\x1b[${COLOURS[kind]}m${kind}\x1b[0m` : kind
  const location = position === null ? path : `${path} at byte ${position}`
  return `${label}: ${location}: ${message}`
}

function summarizeFindings({ findings }: LogCheckReport): string {
  const count = (kind: FindingKind): number => findings.filter((finding) => finding.kind === kind).length
  const parts = (['damaged', 'torn', 'stale'] as const)
    .map((kind) => [count(kind), kind] as const)
    .filter(([number]) => number > 0)
    .map(([number, kind]) => `${number} ${kind}`)
  return parts.length === 0 ? 'no problems found' : parts.join(', ')
}

function formatRepair(repair: RepairAction): string {
  switch (repair.action) {
    case 'truncate':
      return `truncate ${repair.path} at byte ${repair.position}, saving ${repair.byteLength} bytes of an incomplete write to ${savedDataPath(repair)}`
    case 'quarantine':
      return `rename ${repair.path} to ${savedDataPath(repair)}`
    case 'rebuild-indexes':
      return `rebuild the indexes of ${repair.path}`
    case 'remove':
      return `remove ${repair.path}, which the broker rebuilds from the log`
  }
}

/**
 * Runs `action` while holding the lock of the data directory that contains `path`. Unless `isExclusive` is set, writes nothing,
 * and locks only if the lock file exists.
 */
async function withDirectoryLock(
  fileSystem: FileSystem,
  path: string,
  isExclusive: boolean,
  action: (target: InspectionTarget) => Promise<number>,
): Promise<number> {
  let lock: FileLock | null = null
  try {
    const target = await resolveInspectionTarget(fileSystem, path)
    if (target.directory !== null) {
      await checkDirectoryFormat(fileSystem, target.directory)
      const holder = isExclusive ? `process ${process.pid}\n` : null
      lock = await fileSystem.lock(`${target.directory}/.lock`, holder).catch(nullIfMissing)
    }
    return await action(target)
  } catch (error) {
    throw translateStorageError(error)
  } finally {
    lock?.release()
  }
}

/** Converts a StorageError to a CliError with a suitable exit code. Returns other errors unchanged. */
function translateStorageError(error: unknown): unknown {
  if (!(error instanceof StorageError)) return error
  switch (error.kind) {
    case 'missing':
      return new CliError(error.message, EXIT_NOT_FOUND)
    case 'mismatch':
      return usageError(error.message)
    case 'locked':
      return new CliError(
        `the data directory is locked: ${error.message}; stop that process first ('millrace log dump' works while a broker is running)`,
      )
    default:
      return new CliError(
        error.kind === 'corrupt' && isJournalPath(error.path)
          ? `${error.message} (${CORRUPT_JOURNAL_ADVICE})`
          : error.message,
      )
  }
}

const CHECK_FINDINGS_HELP = `  damaged   stored data is corrupt or missing; restore it from a replica or backup
  torn      a write is incomplete, as after a crash, which loses no acknowledged record
  stale     an index or other derived file must be rebuilt from the log
  note      information only`
const PATH_HELP = 'data directory, partition directory or .log file'

/**
 * Resolves a `.`, `..` or symbolic link that hides a partition's data directory. Otherwise, a tool would miss its lock and its
 * WAL. A link inside a data directory stays, because the broker uses it too.
 */
function withDataDirectory(path: string): string {
  const partitionOf = (file: string) => (file.endsWith('.log') ? parentDirectory(file) : file)
  const hasJournal = (file: string) => existsSync(`${dirname(partitionOf(file))}/${JOURNAL_NAME}`)
  const named = /(^|\/)\.\.?\/*$/.test(partitionOf(path)) ? resolve(path) : path
  const real = tryOrNull(() => realpathSync(named)) ?? named
  return !hasJournal(named) && hasJournal(real) ? real : named
}

/** Runs a command on `path`, and on each other process's directory in it. Returns the highest exit code. */
export async function forEachProcess<Options extends CheckCommandOptions | RepairOptions>(
  context: LogContext,
  path: string,
  command: (context: LogContext, path: string, options: Options) => Promise<number>,
  options: Options,
): Promise<number> {
  const directories = await listBrokerDirectories(context.fileSystem, withDataDirectory(path)).catch(
    (error: unknown) => {
      throw translateStorageError(error)
    },
  )
  const { removeOtherReplicas, lost } = options as RepairOptions
  // Each process would take the others for lost, and continue the metadata log alone.
  if ((directories.length > 1 || isProcessDirectory(path)) && removeOtherReplicas && lost === undefined)
    throw usageError(
      `${path} belongs to a host with several brokers: specify the lost ones with 'millrace unsafe-recover --lost-brokers'`,
    )
  // The other processes would continue the metadata log without a broker that still runs beside them.
  for (const directory of lost !== undefined && directories.length > 1 ? directories : []) {
    const meta = await readMetaProperties(context.fileSystem, directory)
    if (meta !== null && lost?.includes(meta.nodeId))
      throw usageError(
        `broker ${meta.nodeId} is not lost, because ${directory} holds its data: check --lost-brokers`,
      )
  }
  let exitCode = EXIT_OK
  for (const directory of directories) {
    if (directories.length > 1 && !context.json) context.io.log(`${directory}:`)
    exitCode = Math.max(exitCode, await command(context, directory, options))
  }
  return exitCode
}

/** Adds the machine's file system to a command's context. */
export async function withLocalFiles(
  { io, json }: CommandContext,
  options: DataKeyOptions,
): Promise<LogContext> {
  const { nodeFileSystem } = await import('../../storage/files/node-file-system.ts')
  return { io, json, fileSystem: await fileSystemForInspection(io, keepFileOwner(nodeFileSystem), options) }
}

/** Registers the `log` command and its subcommands. */
export function addLogCommands(program: CliCommand): void {
  const log = program.command('log').description('inspect, check and repair log files on disk')
  withDataKeyOptions(log.command('dump'))
    .description('print the contents of segment, index, snapshot and journal files')
    .argument('<path...>', 'files or partition directories')
    .option('--records', 'also print the records in each batch')
    .option('--decode', 'like --records, but decode internal topics (offsets, transactions, metadata)')
    .option('--from-offset <offset>', 'start at the batch that contains this offset', parseOffset)
    .option('--batches <count>', 'maximum number of batches per file', parseCount)
    .localAction(async (context, paths: string[], options: DumpOptions & DataKeyOptions) => {
      try {
        return await logDump(await withLocalFiles(context, options), paths, options)
      } catch (error) {
        throw translateStorageError(error)
      }
    })
    .details(
      'This command only reads, so you can use it while the broker runs, and on Kafka data ' +
        'directories. It shows a directory of a stopped broker as a start would leave it. It shows a file, or the directory of a broker that cannot start, as it is. A batch with a wrong CRC is marked INVALID, and the exit code is 1.',
    )
    .examples(
      'millrace log dump millrace-data/orders-0 --records --from-offset 1000 --batches 10',
      'millrace log dump millrace-data/orders-0/00000000000000000000.index',
      'millrace log dump millrace-data/__consumer_offsets-7 --decode',
    )
  withDataKeyOptions(log.command('check'))
    .description('check segments, indexes, snapshots and the journal for corruption')
    .argument('<path>', PATH_HELP)
    .option('--quick', 'check batch framing, CRCs and offsets without decoding records')
    .localAction(async (context, path: string, options: CheckCommandOptions & DataKeyOptions) =>
      forEachProcess(await withLocalFiles(context, options), path, logCheck, options),
    )
    .details(
      "Stop the broker first, or check a snapshot. The command runs the broker's crash recovery in memory, and changes no file.",
      "The exit code is 1 if the check reports any finding other than 'note':",
      CHECK_FINDINGS_HELP,
    )
    .examples('millrace log check millrace-data')
  addLogRepairCommand(log)
}

function addLogRepairCommand(log: CliCommand): void {
  withDataKeyOptions(log.command('repair'))
    .description('truncate incomplete writes and rebuild indexes (dry run without --yes)')
    .argument('<path>', PATH_HELP)
    .option('--accept-loss', 'permanently discard damaged or missing records')
    .option(
      '--remove-other-replicas',
      "make this broker's replica the only one, when the other replicas are permanently lost (see unsafe-recover)",
    )
    .option('--yes', 'apply the repairs to the log files (default: dry run)')
    .localAction(async (context, path: string, options: RepairOptions & DataKeyOptions) =>
      forEachProcess(await withLocalFiles(context, options), path, logRepair, options),
    )
    .details(
      'Stop the broker first. After a crash, --yes also replays the write-ahead log. Truncated bytes are saved in a .torn file next to the segment. The ' +
        "exit code is 1 while any problem remains. With a partition's path, no other partition changes, and the " +
        'write-ahead log is kept.',
      'Use --accept-loss only as a last resort: the offsets that it lists stay empty forever. If ' +
        "another broker has an intact replica, move the partition's directory away instead, and the " +
        'broker replicates it again.',
    )
    .examples(
      'millrace log repair millrace-data',
      'millrace log repair millrace-data --yes',
      'millrace log repair millrace-data/orders-0 --accept-loss',
    )
}
