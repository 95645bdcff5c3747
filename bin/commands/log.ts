import type { Command } from 'commander'
import { nodeOfReplica } from '../../src/base/replica-id.ts'
import { METADATA_TOPIC } from '../../src/broker/metadata/internal-topics.ts'
import { loadCompression } from '../../src/protocol/compression.ts'
import type { FileLock, FileSystem } from '../../src/storage/files/file-system.ts'
import { StorageError } from '../../src/storage/files/storage-error.ts'
import { lossesOf } from '../../src/storage/inspection/accepted-loss.ts'
import type { Finding, FindingKind, Remedy } from '../../src/storage/inspection/finding.ts'
import { inspectionTarget } from '../../src/storage/inspection/inspection-target.ts'
import { isJournalPath, JOURNAL_ADVICE } from '../../src/storage/inspection/journal-advice.ts'
import { type CheckReport, checkLog } from '../../src/storage/inspection/log-check.ts'
import { applyRemedy, keptAt, remediesOf } from '../../src/storage/inspection/log-repair.ts'
import {
  goOnAlone,
  haveOtherCopies,
  isVoter,
  lacksMajority,
  othersOf,
} from '../../src/storage/inspection/only-copy.ts'
import { noteRecovery } from '../../src/storage/inspection/unsafe-recovery.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type DumpOptions, logDump } from '../log-dump.ts'
import { parseCount, parseOffset } from '../parse.ts'
import { formatBytes, Progress } from '../progress.ts'
import { reportedEpochsIn } from '../reported-epochs.ts'
import { reportTransaction } from '../transaction-report.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `log check`. */
interface CheckCommandOptions {
  /** Frames, CRCs and offsets, and not what is in the records. */
  readonly quick?: boolean
}

/** The `log check` command: every file under a path. Exit code 1 when something is not as it should be. */
export async function logCheck(
  io: Io,
  json: boolean,
  fileSystem: FileSystem,
  path: string,
  options: CheckCommandOptions,
): Promise<number> {
  return withLock(fileSystem, path, 'if-there', async () => {
    const report = await check(io, fileSystem, path, options.quick !== true)
    await tellReport(io, json, report)
    return exitCodeOf(report)
  })
}

/** Options of `log repair`. */
interface RepairOptions {
  /** Does it; otherwise it only says what it would do. */
  readonly yes?: boolean
  /** Also goes on without the records that are damaged. */
  readonly acceptLoss?: boolean
  /** Also makes the copies here the only ones: those of other brokers are gone for good. */
  readonly removeOtherReplicas?: boolean
  /** With `removeOtherReplicas`: these brokers are gone, and logs that can go on without them are left as they are. */
  readonly lost?: readonly number[] | undefined
}

/** The `log repair` command: mends what a check finds and can be mended without loss, only with `yes`. */
export async function logRepair(
  io: Io,
  json: boolean,
  fileSystem: FileSystem,
  path: string,
  options: RepairOptions,
): Promise<number> {
  return withLock(fileSystem, path, 'always', async () => {
    if (options.acceptLoss === true) {
      const count = await acceptLosses(io, json, fileSystem, path, options.yes === true)
      if (count > 0 && options.yes !== true) return EXIT_FAILED
    }
    if (options.removeOtherReplicas === true) {
      const count = await goOnWithoutOthers(io, json, fileSystem, path, options)
      if (count > 0 && options.yes !== true) return EXIT_FAILED
    }
    const before = await check(io, fileSystem, path, false)
    const remedies = remediesOf(before.findings)
    if (!json) await tellReport(io, json, before)
    for (const remedy of remedies) {
      if (options.yes === true) await applyRemedy(fileSystem, remedy)
      const { action, path: file } = remedy
      const done = options.yes === true
      if (json)
        await io.out(
          `${JSON.stringify({ action: ACTION_NAMES[action], file, savedTo: keptAt(remedy), done })}\n`,
        )
      else await io.out(`${done ? 'done:' : 'would'} ${remedyText(remedy)}\n`)
    }
    const damaged = before.findings.filter(({ kind }) => kind === 'damaged').length
    if (damaged > 0 && !hasDamagedJournal(before)) {
      io.note(
        `cannot repair ${damaged} damaged ${damaged === 1 ? 'location' : 'locations'} without losing data: restore the files from a backup, or discard the damaged records with --accept-loss`,
      )
      if (await haveOtherCopies(fileSystem, path)) io.note(REFILLED)
    }
    if (remedies.length === 0) {
      if (damaged === 0) io.note('nothing to repair in the log files')
      return damaged > 0 ? EXIT_FAILED : EXIT_OK
    }
    if (options.yes !== true) {
      io.note('dry run: pass --yes to apply these repairs to the log files')
      return EXIT_FAILED
    }
    return exitCodeOf(await check(io, fileSystem, path, false))
  })
}

/** The names of repair actions in JSON output. */
const ACTION_NAMES: Readonly<Record<Remedy['action'], string>> = {
  cut: 'truncate',
  'set-aside': 'quarantine',
  'rebuild-indexes': 'rebuild-indexes',
  remove: 'remove',
}

const REFILLED =
  "other brokers have replicas of this data: if one is intact, delete the damaged partition's directory here instead of using --accept-loss, and this broker will replicate it again on startup"

/** Says which records are not there any more, and with `isDone` has the logs go on without them. Resolves to 0 if nothing is missing. */
async function acceptLosses(
  io: Io,
  json: boolean,
  fileSystem: FileSystem,
  path: string,
  isDone: boolean,
): Promise<number> {
  let count = 0
  let hasOthers = false
  let missingCount = 0
  for (const loss of await lossesOf(fileSystem, path)) {
    hasOthers ||= loss.lost.length > 0 && othersOf(loss.group).length > 0
    if (isDone) await loss.accept()
    if (loss.isMissing) {
      missingCount++
      io.note(
        `${isDone ? 'recreated' : 'would recreate'} the missing directory of ${loss.topic} [${loss.partition}], without its records`,
      )
    }
    for (const { from, to } of loss.lost) {
      count += to - from
      const { topic, partition } = loss
      const fields = { action: 'accept-loss', topic, partition, firstOffset: from, lastOffset: to - 1 }
      if (json) await io.out(`${JSON.stringify({ ...fields, done: isDone })}\n`)
      else {
        const which = to - from === 1 ? `record ${from}` : `records ${from} to ${to - 1}`
        await io.out(`${isDone ? 'discarded' : 'would discard'}: ${which} of ${topic} [${partition}]\n`)
      }
    }
    for (const part of loss.decided) await reportTransaction(io, json, loss, part, part.outcome, isDone)
  }
  if (count + missingCount === 0) io.note('no records are missing, so --accept-loss has no effect')
  else if (!isDone)
    io.note(
      `dry run: ${count} ${count === 1 ? 'offset' : 'offsets'} would be left permanently empty by --accept-loss. Look for the damaged or missing records in a backup or on another broker first, then pass --yes to discard them`,
    )
  if (hasOthers && !isDone) io.note(REFILLED)
  return count + missingCount
}

/** Says which logs other brokers have copies of, and with `isDone` has them go on without those. Resolves to their number. */
async function goOnWithoutOthers(
  io: Io,
  json: boolean,
  fileSystem: FileSystem,
  path: string,
  options: RepairOptions,
): Promise<number> {
  const isDone = options.yes === true
  const logs = await lossesOf(fileSystem, path)
  if (logs.some(({ lost }) => lost.length > 0))
    throw new CliError(
      "records are missing from this broker's logs: run 'millrace log repair --accept-loss' first to list and discard them",
    )
  // A copy that nobody has begun to fill is one of many on a new disk: it counts only where it is named.
  const isNamed = logs.length === 1 && logs[0]!.directory !== path.replace(/\/+$/, '')
  const isBlank = ({ group }: Copy): boolean => group.marks.last().voters.length === 0
  const shared = logs.filter((log) => othersOf(log.group).length > 0 || (isNamed && isBlank(log)))
  const copies = isNamed ? shared : leaderless(io, shared, options.lost)
  if (isDone && copies.length > 0) await recover(io, fileSystem, copies)
  const gone = new Set<number>()
  for (const copy of copies) {
    const { topic, partition, group, endOffset } = copy
    const without = nodesOf(group)
    for (const node of without) gone.add(node)
    const fields = {
      action: 'remove-other-replicas',
      topic,
      partition,
      endOffset,
      removedBrokers: without,
      done: isDone,
    }
    if (json) await io.out(`${JSON.stringify(fields)}\n`)
    else {
      const others =
        without.length === 0
          ? 'as an empty log'
          : `removing the ${without.length === 1 ? 'replica on broker' : 'replicas on brokers'} ${without.join(' and ')}`
      const what = `${topic} [${partition}] up to offset ${endOffset}, ${others}`
      await io.out(`${isDone ? 'recovered' : 'would recover'} from this replica: ${what}\n`)
    }
    for (const part of copy.open) await reportTransaction(io, json, copy, part, 'unknown', isDone)
  }
  if (copies.length === 0)
    io.note(
      shared.length === 0
        ? 'nothing to recover: these partitions have no voting replicas on other brokers, so they cannot have lost quorum and need no unsafe recovery'
        : 'nothing to recover: no partition needs to be recovered from this broker, so unsafe recovery changed nothing',
    )
  else
    io.note(
      `records stored only on ${gone.size === 0 ? 'the lost replica' : `broker ${[...gone].join(' and ')}`} ${isDone ? 'are' : 'would be'} lost, and you must never start a broker with that old data again${isDone ? '' : ". This was a dry run: pass --yes to proceed, but only for partitions that 'millrace cluster health' reports without a leader"}`,
    )
  return copies.length
}

/** Records the unsafe recovery, and makes `copies` the only replicas of their partitions. */
async function recover(io: Io, fileSystem: FileSystem, copies: readonly Copy[]): Promise<void> {
  const { directory } = copies[0]!
  const partitions = copies.map(({ topic, partition, endOffset, group }) => {
    return { topic, partition, endOffset, without: nodesOf(group) }
  })
  const user = io.variables['SUDO_USER'] ?? io.variables['USER'] ?? 'unknown'
  const epochs = await reportedEpochsIn(fileSystem, directory)
  await noteRecovery(fileSystem, directory, { atMs: io.environment.wallMs(), user, partitions })
  await goOnAlone(
    fileSystem,
    directory,
    copies.map((copy) => ({
      group: copy.group,
      endOffset: copy.endOffset,
      knownTerm: epochs.of(copy.group.topicId, copy.partition),
      abortOpenTransactions: (term) => copy.abortOpenTransactions(term, io.environment.wallMs()),
    })),
  )
}

type Copy = Awaited<ReturnType<typeof lossesOf>>[number]

/**
 * The copies that are to go on alone where none is named: one that does outranks all others, also whole ones at brokers that are well.
 * @throws CliError where it can't be told which brokers are `lost`
 */
function leaderless(io: Io, shared: readonly Copy[], lost: readonly number[] | undefined): Copy[] {
  const others = [...new Set(shared.flatMap(({ group }) => nodesOf(group)))].sort((a, b) => a - b)
  if (lost === undefined && others.length > 2)
    throw new CliError(
      `brokers ${others.join(', ')} also have replicas of these partitions: specify which of them are permanently lost with 'millrace unsafe-recover --lost-brokers'`,
      EXIT_USAGE,
    )
  return shared.filter(({ topic, partition, endOffset, group }) => {
    if (lost !== undefined && !lacksMajority(group, lost)) return false
    const rivals = lost === undefined ? [] : survivorsOf(group, lost, others)
    if (rivals.length > 0) {
      io.note(
        `skipped ${topic} [${partition}]: broker ${rivals.join(' and ')} can also recover it. This replica has term ${group.marks.last().term} and ends at offset ${endOffset}. If no other survivor recovers it by itself, name ${topic}:${partition} on the one with the highest term, then offset`,
      )
      return false
    }
    // Every broker follows the metadata, and without them nothing goes on.
    if (isVoter(group) || topic === METADATA_TOPIC) return true
    io.note(
      `skipped ${topic} [${partition}]: this replica was still catching up (at offset ${endOffset}) and may lack records; name the partition explicitly to run unsafe recovery from it`,
    )
    return false
  })
}

/** The other surviving brokers that could recover a partition. If two brokers recover it, the cluster has two logs. */
function survivorsOf(group: Copy['group'], lost: readonly number[], brokers: readonly number[]): number[] {
  const surviving = (nodes: readonly number[]): number[] => nodes.filter((node) => !lost.includes(node))
  const voters = surviving(nodesOf(group))
  // If no metadata voter is left, any broker could take over: all of them replicate the metadata log.
  return group.topic === METADATA_TOPIC && voters.length === 0 && !isVoter(group)
    ? surviving(brokers)
    : voters
}

/** The brokers that have the other copies. */
function nodesOf(group: Parameters<typeof othersOf>[0]): number[] {
  return [...new Set(othersOf(group).map(nodeOfReplica))].sort((a, b) => a - b)
}

async function check(
  io: Io,
  fileSystem: FileSystem,
  path: string,
  readsRecords: boolean,
): Promise<CheckReport> {
  await loadCompression()
  const progress = new Progress(io, 'checking')
  try {
    return await checkLog(fileSystem, path, {
      readsRecords,
      onProgress: (done, total) =>
        progress.show(done, total, `${formatBytes(done)} of ${formatBytes(total)}`),
    })
  } finally {
    progress.end()
  }
}

function hasDamagedJournal({ findings }: CheckReport): boolean {
  return findings.some(({ kind, path }) => kind === 'damaged' && isJournalPath(path))
}

/** Damage that is only a note is none. */
function exitCodeOf(report: CheckReport): number {
  return report.findings.some(({ kind }) => kind !== 'note') ? EXIT_FAILED : EXIT_OK
}

const COLOURS: Readonly<Record<FindingKind, number>> = { damaged: 31, torn: 33, stale: 33, note: 2 }

async function tellReport(io: Io, json: boolean, report: CheckReport): Promise<void> {
  const { findings, ...counts } = report
  if (json) {
    for (const { kind, path, position, what, remedies } of findings)
      await io.out(
        `${JSON.stringify({ kind, file: path, position, message: what, repairs: remedies.map(({ action }) => ACTION_NAMES[action]) })}\n`,
      )
    await io.out(`${JSON.stringify({ ...counts, ok: exitCodeOf(report) === EXIT_OK })}\n`)
    return
  }
  for (const finding of findings) await io.out(`${findingLine(io, finding)}\n`)
  const { partitions, segments, batches, records, bytes } = counts
  await io.out(
    `${partitions} partition${partitions === 1 ? '' : 's'}, ${segments} segment${segments === 1 ? '' : 's'}, ${batches} batches, ${records} records, ${formatBytes(bytes)}: ${verdict(report)}\n`,
  )
  if (hasDamagedJournal(report)) io.note(`the journal cannot be repaired: ${JOURNAL_ADVICE}`)
}

function findingLine(io: Io, { kind, path, position, what }: Finding): string {
  const word = io.colourOut ? `\x1b[${COLOURS[kind]}m${kind}\x1b[0m` : kind
  const place = position === null ? path : `${path} at byte ${position}`
  return `${word}: ${place}: ${what}`
}

function verdict({ findings }: CheckReport): string {
  const count = (kind: FindingKind): number => findings.filter((finding) => finding.kind === kind).length
  const parts = (['damaged', 'torn', 'stale'] as const)
    .map((kind) => [count(kind), kind] as const)
    .filter(([number]) => number > 0)
    .map(([number, kind]) => `${number} ${kind}`)
  return parts.length === 0 ? 'no problems found' : parts.join(', ')
}

function remedyText(remedy: Remedy): string {
  switch (remedy.action) {
    case 'cut':
      return `truncate ${remedy.path} at byte ${remedy.position}, saving ${remedy.byteLength} bytes of an incomplete write to ${keptAt(remedy)}`
    case 'set-aside':
      return `rename ${remedy.path} to ${keptAt(remedy)}`
    case 'rebuild-indexes':
      return `rebuild the indexes of ${remedy.path}`
    case 'remove':
      return `remove ${remedy.path}, which the broker rebuilds from the log`
  }
}

/** Holds the lock of the data directory that a path is, or lies in, meanwhile. */
async function withLock(
  fileSystem: FileSystem,
  path: string,
  when: 'always' | 'if-there',
  action: () => Promise<number>,
): Promise<number> {
  let lock: FileLock | null = null
  try {
    const { directory } = await inspectionTarget(fileSystem, path)
    const lockPath = directory === null ? null : `${directory}/.lock`
    if (lockPath !== null && (when === 'always' || (await fileSystem.stat(lockPath)) !== null))
      lock = await fileSystem.lock(lockPath, `process ${process.pid}\n`)
    return await action()
  } catch (error) {
    throw storageFault(error)
  } finally {
    lock?.release()
  }
}

/** An error of the disk, for a reader. */
function storageFault(error: unknown): unknown {
  if (!(error instanceof StorageError)) return error
  switch (error.fault) {
    case 'missing':
      return new CliError(error.message, EXIT_NOT_FOUND)
    case 'mismatch':
      return new CliError(error.message, EXIT_USAGE)
    case 'locked':
      return new CliError(
        `the data directory is locked: ${error.message}; stop that process first ('millrace log dump' works while a broker is running)`,
      )
    default:
      return new CliError(
        error.fault === 'corrupt' && isJournalPath(error.path)
          ? `${error.message} (${JOURNAL_ADVICE})`
          : error.message,
      )
  }
}

const CHECK_FINDINGS_HELP = `  damaged   stored data is corrupt or missing; restore it from a replica or backup
  torn      a crash left an incomplete write; no acknowledged record is lost
  stale     an index or other derived file must be rebuilt from the log
  note      information only`
const PATH_HELP = 'data directory, partition directory or .log file'

async function localFileSystem(): Promise<FileSystem> {
  return (await import('../../src/storage/files/node-file-system.ts')).nodeFileSystem
}

/** The `log` group of commands. */
export function logCommands(program: Command, wiring: Wiring): void {
  const log = program.command('log').description('inspect, check and repair log files on disk')
  const dump = log
    .command('dump')
    .description('print the contents of segment, index, snapshot and journal files')
    .argument('<path...>', 'files or partition directories')
    .option('--records', 'also print the records in each batch')
    .option('--decode', 'like --records, but decode internal topics (offsets, transactions, metadata)')
    .option('--from-offset <offset>', 'start at the batch that contains this offset', parseOffset)
    .option('--batches <count>', 'maximum number of batches per file', parseCount)
    .action((paths: string[], options: DumpOptions) =>
      wiring.local(dump, async (io, json) => {
        try {
          return await logDump(io, json, await localFileSystem(), paths, options)
        } catch (error) {
          throw storageFault(error)
        }
      }),
    )
  wiring.details(
    dump,
    'This command only reads, so you can use it while the broker runs, and on Kafka data ' +
      'directories. A batch with a wrong CRC is marked INVALID, and the exit code is 1.',
  )
  wiring.example(
    dump,
    'millrace log dump millrace-data/orders-0 --records --from-offset 1000 --batches 10',
    'millrace log dump millrace-data/orders-0/00000000000000000000.index',
    'millrace log dump millrace-data/__consumer_offsets-7 --decode',
  )
  const checkCommand = log
    .command('check')
    .description('check segments, indexes, snapshots and the journal for corruption (read-only)')
    .argument('<path>', PATH_HELP)
    .option('--quick', 'check batch framing, CRCs and offsets without decoding records')
    .action((path: string, options: CheckCommandOptions) =>
      wiring.local(checkCommand, async (io, json) =>
        logCheck(io, json, await localFileSystem(), path, options),
      ),
    )
  wiring.details(
    checkCommand,
    "Stop the broker first. The exit code is 1 if the check reports any finding other than 'note':",
    CHECK_FINDINGS_HELP,
  )
  wiring.example(checkCommand, 'millrace log check millrace-data')
  logRepairCommand(log, wiring)
}

function logRepairCommand(log: Command, wiring: Wiring): void {
  const repair = log
    .command('repair')
    .description('truncate incomplete writes and rebuild indexes (dry run without --yes)')
    .argument('<path>', PATH_HELP)
    .option('--accept-loss', 'permanently discard damaged or missing records')
    .option(
      '--remove-other-replicas',
      "make this broker's replica the only one, when the other replicas are permanently lost (see unsafe-recover)",
    )
    .option('--yes', 'apply the repairs to the log files (default: dry run)')
    .action((path: string, options: RepairOptions) =>
      wiring.local(repair, async (io, json) => logRepair(io, json, await localFileSystem(), path, options)),
    )
  wiring.details(
    repair,
    'Stop the broker first. Truncated bytes are saved in a .torn file next to the segment. The ' +
      'exit code is 1 while any problem remains.',
    'Use --accept-loss only as a last resort: the discarded offsets stay empty forever. If ' +
      "another broker has an intact replica, delete the partition's directory here instead, and the " +
      'broker replicates it again.',
  )
  wiring.example(
    repair,
    'millrace log repair millrace-data',
    'millrace log repair millrace-data --yes',
    'millrace log repair millrace-data/orders-0 --accept-loss',
  )
}
