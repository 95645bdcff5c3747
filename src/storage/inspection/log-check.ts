import { parseMetaProperties, parseOffsetCheckpoint } from '../directory/checkpoint-files.ts'
import { partitionName } from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { groupsByPartitionName, type LoadedJournal, loadJournal } from '../journal/journal-loader.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { checkTextFile } from './auxiliary-file-check.ts'
import { type Finding, FindingCollector } from './finding.ts'
import { otherVotersOf } from './force-single-voter.ts'
import { type InspectionTarget, resolveInspectionTarget } from './inspection-target.ts'
import { type LogCheckCounts, PartitionChecker } from './partition-check.ts'

/** The result of `checkLog`: the issues found and the amount of data scanned. */
export interface LogCheckReport extends Readonly<LogCheckCounts> {
  readonly directory: string | null
  readonly partitions: number
  readonly findings: readonly Finding[]
}

interface LogCheckOptions {
  /** Whether to also decompress and decode every record. */
  readonly shouldDecodeRecords: boolean
  /** Whether the broker had shut down cleanly, before a recovery appended to the journal. Default: as the journal ends. */
  readonly wasCleanShutdown?: boolean
  onProgress?(doneBytes: number, totalBytes: number): void
}

const MISSING_DIRECTORY =
  'the partition is listed in the journal (Raft state file), but its directory is missing'
const CHECKPOINTS = [
  'recovery-point-offset-checkpoint',
  'replication-offset-checkpoint',
  'log-start-offset-checkpoint',
  'cleaner-offset-checkpoint',
]

/**
 * Verifies a data directory, partition directory or `.log` file without modifying it, and reports any
 * corruption as findings. No other process may be writing to the directory. After a crash, `recoverOffline` must have run.
 * @throws StorageError on I/O errors, or if `path` is any other kind of path.
 */
export async function checkLog(
  fileSystem: FileSystem,
  path: string,
  options: LogCheckOptions,
): Promise<LogCheckReport> {
  const findings = new FindingCollector()
  let target = await resolveInspectionTarget(fileSystem, path)
  const [first] = target.partitions
  // A partition that was named explicitly may have no directory.
  if (first !== undefined && (await fileSystem.stat(first.path)) === null) {
    findings.add('damaged', first.path, MISSING_DIRECTORY)
    target = { ...target, partitions: [] }
  }
  const counts: LogCheckCounts = { segments: 0, batches: 0, records: 0, bytes: 0 }
  const journal = await readJournal(fileSystem, target, findings)
  const groups = groupsByPartitionName(journal)
  if (target.isDataDirectory) await checkDirectoryFiles(fileSystem, target, groups, journal, findings)
  const totalBytes = await totalSegmentBytes(fileSystem, target)
  let doneBytes = 0
  for (const partition of target.partitions) {
    const group = groups.get(partitionName(partition.topic, partition.partition)) ?? null
    await new PartitionChecker(partition, {
      fileSystem,
      findings,
      counts,
      group,
      wasCleanShutdown: options.wasCleanShutdown ?? journal?.wasCleanShutdown === true,
      shouldDecodeRecords: options.shouldDecodeRecords,
      onBytes(byteCount) {
        doneBytes += byteCount
        options.onProgress?.(doneBytes, totalBytes)
      },
    }).run()
  }
  return {
    directory: target.directory,
    partitions: target.partitions.length,
    ...counts,
    findings: findings.list,
  }
}

/** Loads the Raft journal and reports its issues. Returns null if it is missing or corrupt. */
async function readJournal(
  fileSystem: FileSystem,
  { directory, isDataDirectory }: InspectionTarget,
  findings: FindingCollector,
): Promise<LoadedJournal | null> {
  if (directory === null) return null
  try {
    const journal = await loadJournal(fileSystem, directory)
    if (journal.lastLsn > 0) return journal
    if (isDataDirectory)
      findings.add(
        'note',
        directory,
        'no journal (Raft state file) found: a single broker imports these logs at its next start, as it does for a Kafka data directory',
      )
    return null
  } catch (error) {
    if (!(error instanceof StorageError) || error.kind !== 'corrupt') throw error
    findings.add('damaged', error.path, messageWithoutLocation(error), { position: error.position })
    return null
  }
}

/** Strips the path and position from an error message, because a finding has separate fields for them. */
export function messageWithoutLocation(error: StorageError): string {
  const prefix = error.position === null ? `${error.path}: ` : `${error.path} at byte ${error.position}: `
  return error.message.startsWith(prefix) ? error.message.slice(prefix.length) : error.message
}

async function checkDirectoryFiles(
  fileSystem: FileSystem,
  target: InspectionTarget,
  groups: ReadonlyMap<string, JournalGroup>,
  journal: LoadedJournal | null,
  findings: FindingCollector,
): Promise<void> {
  const directory = target.directory!
  const context = { fileSystem, findings, path: directory }
  await checkTextFile(context, 'meta.properties', 'damaged', parseMetaProperties)
  for (const name of CHECKPOINTS) await checkTextFile(context, name, 'stale', parseOffsetCheckpoint)
  const present = new Set(target.partitions.map(({ topic, partition }) => partitionName(topic, partition)))
  for (const [name, group] of groups)
    if (!present.has(name))
      findings.add(
        (group.claim?.offset ?? 0) > group.startOffset || otherVotersOf(group).length === 0
          ? 'damaged'
          : 'note',
        `${directory}/${name}`,
        MISSING_DIRECTORY,
      )
  if (journal === null) return
  for (const name of present)
    if (!groups.has(name))
      findings.add(
        'note',
        `${directory}/${name}`,
        'the partition is not listed in the journal (Raft state file); the broker will import it at its next start, or remove it if it has no segment',
      )
}

async function totalSegmentBytes(fileSystem: FileSystem, target: InspectionTarget): Promise<number> {
  let total = 0
  for (const { path } of target.partitions)
    for (const name of await fileSystem.list(path))
      if (name.endsWith('.log')) total += (await fileSystem.stat(`${path}/${name}`))?.byteLength ?? 0
  return total
}
