import type { Command } from 'commander'
import { nodeOfReplica } from '../../src/base/replica-id.ts'
import { METADATA_TOPIC } from '../../src/broker/metadata/internal-topics.ts'
import { loadCompression } from '../../src/protocol/compression.ts'
import type { FileLock, FileSystem } from '../../src/storage/files/file-system.ts'
import { StorageError } from '../../src/storage/files/storage-error.ts'
import { lossesOf } from '../../src/storage/inspection/accepted-loss.ts'
import type { Finding, FindingKind, Remedy } from '../../src/storage/inspection/finding.ts'
import { inspectionTarget } from '../../src/storage/inspection/inspection-target.ts'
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
  readonly onlyCopy?: boolean
  /** With `onlyCopy`: these brokers are gone, and logs that can go on without them are left as they are. */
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
    if (options.onlyCopy === true) {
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
      if (json) await io.out(`${JSON.stringify({ action, file, kept: keptAt(remedy), done })}\n`)
      else await io.out(`${done ? 'done' : 'would'}: ${remedyText(remedy)}\n`)
    }
    const damaged = before.findings.filter(({ kind }) => kind === 'damaged').length
    if (damaged > 0) {
      io.note(
        `${damaged} ${damaged === 1 ? 'place is' : 'places are'} damaged and left as ${damaged === 1 ? 'it is' : 'they are'}: bring back a copy of these files, or go on without what is lost (--accept-loss)`,
      )
      if (await haveOtherCopies(fileSystem, path)) io.note(REFILLED)
    }
    if (remedies.length === 0) {
      if (damaged === 0) io.note('nothing to repair')
      return damaged > 0 ? EXIT_FAILED : EXIT_OK
    }
    if (options.yes !== true) {
      io.note('nothing was changed: --yes does it')
      return EXIT_FAILED
    }
    return exitCodeOf(await check(io, fileSystem, path, false))
  })
}

const REFILLED =
  'other brokers have copies: where those are whole, remove the directory of the damaged partition here instead, and it is filled again when this broker starts'

/** Says which records are not there any more, and with `isDone` has the logs go on without them. Resolves to how many offsets that are. */
async function acceptLosses(
  io: Io,
  json: boolean,
  fileSystem: FileSystem,
  path: string,
  isDone: boolean,
): Promise<number> {
  let count = 0
  let hasOthers = false
  for (const loss of await lossesOf(fileSystem, path)) {
    hasOthers ||= loss.lost.length > 0 && othersOf(loss.group).length > 0
    if (isDone) await loss.accept()
    for (const { from, to } of loss.lost) {
      count += to - from
      const { topic, partition } = loss
      const fields = { action: 'give-up', topic, partition, firstOffset: from, lastOffset: to - 1 }
      if (json) await io.out(`${JSON.stringify({ ...fields, done: isDone })}\n`)
      else {
        const which = to - from === 1 ? `record ${from}` : `records ${from} to ${to - 1}`
        await io.out(`${isDone ? 'given up' : 'would give up'}: ${which} of ${topic} [${partition}]\n`)
      }
    }
  }
  if (count === 0) io.note('no record is missing: there is no loss to accept')
  else if (!isDone)
    io.note(
      `${count} ${count === 1 ? 'offset' : 'offsets'} would stay without a record for good. Look for a copy first, in a backup or at another broker. Nothing was changed: --yes does it`,
    )
  if (hasOthers && !isDone) io.note(REFILLED)
  return count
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
    throw new CliError('records are missing here: --accept-loss says which, and goes on without them')
  // A copy that nobody has begun to fill is one of many on a new disk: it counts only where it is named.
  const isNamed = logs.length === 1 && logs[0]!.directory !== path.replace(/\/+$/, '')
  const isBlank = ({ group }: Copy): boolean => group.marks.last().voters.length === 0
  const shared = logs.filter((log) => othersOf(log.group).length > 0 || (isNamed && isBlank(log)))
  const copies = isNamed ? shared : leaderless(io, shared, options.lost)
  if (isDone && copies.length > 0) {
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
      copies.map(({ group, endOffset }) => ({
        group,
        endOffset,
        knownTerm: epochs.of(group.topicId, group.partition),
      })),
    )
  }
  const gone = new Set<number>()
  for (const { topic, partition, group, endOffset } of copies) {
    const without = nodesOf(group)
    for (const node of without) gone.add(node)
    const fields = { action: 'go-on-alone', topic, partition, endOffset, without, done: isDone }
    if (json) await io.out(`${JSON.stringify(fields)}\n`)
    else {
      const others = without.length === 0 ? 'empty' : `without broker ${without.join(' and ')}`
      const what = `${topic} [${partition}] up to offset ${endOffset}, ${others}`
      await io.out(`${isDone ? 'goes on alone' : 'would go on alone'}: ${what}\n`)
    }
  }
  if (copies.length === 0)
    io.note(
      shared.length === 0 ? 'no other broker has a vote on what is here' : 'nothing here has to go on alone',
    )
  else
    io.note(
      `What only ${gone.size === 0 ? 'the lost copy' : `broker ${[...gone].join(' and ')}`} had is lost, and no broker may ever run with that data again.${isDone ? '' : ' Nothing was changed: --yes does it, and is right only for what cluster health names as without a leader'}`,
    )
  return copies.length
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
      `brokers ${others.join(', ')} have votes on what is here: 'millrace unsafe-recover --lost' says which of them are gone for good`,
      EXIT_USAGE,
    )
  return shared.filter(({ topic, partition, endOffset, group }) => {
    if (lost !== undefined && !lacksMajority(group, lost)) return false
    // Every broker follows the metadata, and without them nothing goes on.
    if (isVoter(group) || topic === METADATA_TOPIC) return true
    io.note(
      `${topic} [${partition}] was being filled here, up to offset ${endOffset}: it goes on alone only where it is named`,
    )
    return false
  })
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
        `${JSON.stringify({ kind, file: path, position, what, remedies: remedies.map(({ action }) => action) })}\n`,
      )
    await io.out(`${JSON.stringify({ ...counts, whole: exitCodeOf(report) === EXIT_OK })}\n`)
    return
  }
  for (const finding of findings) await io.out(`${findingLine(io, finding)}\n`)
  const { partitions, segments, batches, records, bytes } = counts
  await io.out(
    `${partitions} partition${partitions === 1 ? '' : 's'}, ${segments} segment${segments === 1 ? '' : 's'}, ${batches} batches, ${records} records, ${formatBytes(bytes)}: ${verdict(report)}\n`,
  )
}

function findingLine(io: Io, { kind, path, position, what }: Finding): string {
  const word = io.colourOut ? `\x1b[${COLOURS[kind]}m${kind}\x1b[0m` : kind
  const place = position === null ? path : `${path} at ${position}`
  return `${word}: ${place}: ${what}`
}

function verdict({ findings }: CheckReport): string {
  const count = (kind: FindingKind): number => findings.filter((finding) => finding.kind === kind).length
  const parts = (['damaged', 'torn', 'stale'] as const)
    .map((kind) => [count(kind), kind] as const)
    .filter(([number]) => number > 0)
    .map(([number, kind]) => `${number} ${kind}`)
  return parts.length === 0 ? 'whole' : parts.join(', ')
}

function remedyText(remedy: Remedy): string {
  switch (remedy.action) {
    case 'cut':
      return `cut ${remedy.path} at ${remedy.position}: ${remedy.byteLength} bytes of a write that did not finish go to ${keptAt(remedy)}`
    case 'set-aside':
      return `rename ${remedy.path} to ${keptAt(remedy)}`
    case 'rebuild-indexes':
      return `make the indexes of ${remedy.path} anew`
    case 'remove':
      return `remove ${remedy.path}, which is made anew from the log`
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
        `the data directory is used: ${error.message}; stop that process first (millrace log dump reads beside a broker)`,
      )
    default:
      return new CliError(error.message)
  }
}

const PATH_HELP = 'a data directory, the directory of a partition, or a .log file'

/** The `log` group of commands. */
export function logCommands(program: Command, wiring: Wiring): void {
  const log = program.command('log').description('look into the files of a data directory, without a broker')
  const fileSystem = async (): Promise<FileSystem> =>
    (await import('../../src/storage/files/node-file-system.ts')).nodeFileSystem
  const dump = log
    .command('dump')
    .description('print what is in files: batches, records, index entries, snapshots, the journal')
    .argument('<path...>', 'files, or directories of partitions')
    .option('--records', 'also the records of each batch')
    .option(
      '--decode',
      'also the records, and of internal topics (groups, transactions, metadata) what they mean',
    )
    .option('--from-offset <offset>', 'from the batch that holds this offset on', parseOffset)
    .option('--batches <count>', 'at most so many batches of each file', parseCount)
    .action((paths: string[], options: DumpOptions) =>
      wiring.local(dump, async (io, json) => {
        try {
          return await logDump(io, json, await fileSystem(), paths, options)
        } catch (error) {
          throw storageFault(error)
        }
      }),
    )
  wiring.example(
    dump,
    'millrace log dump millrace-data/orders-0 --records --from-offset 1000 --batches 10',
    'millrace log dump millrace-data/orders-0/00000000000000000000.index',
    'millrace log dump millrace-data/__consumer_offsets-7 --decode',
  )
  const checkCommand = log
    .command('check')
    .description('check every batch, index, snapshot and the journal; changes nothing')
    .argument('<path>', PATH_HELP)
    .option('--quick', 'frames, CRCs and offsets, and not what is in the records')
    .action((path: string, options: CheckCommandOptions) =>
      wiring.local(checkCommand, async (io, json) => logCheck(io, json, await fileSystem(), path, options)),
    )
  wiring.example(checkCommand, 'millrace log check millrace-data')
  const repair = log
    .command('repair')
    .description('cut torn ends, make indexes anew: says what, and does it only with --yes')
    .argument('<path>', PATH_HELP)
    .option('--accept-loss', 'go on without the records that are damaged or missing; says which')
    .option('--only-copy', 'go on without the copies of other brokers, which are gone for good')
    .option('--yes', 'do it')
    .action((path: string, options: RepairOptions) =>
      wiring.local(repair, async (io, json) => logRepair(io, json, await fileSystem(), path, options)),
    )
  wiring.example(
    repair,
    'millrace log repair millrace-data',
    'millrace log repair millrace-data --yes',
    'millrace log repair millrace-data/orders-0 --accept-loss',
  )
}
