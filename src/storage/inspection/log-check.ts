import { parseMetaProperties, parseOffsetCheckpoint } from '../directory/checkpoint-files.ts'
import { ADDRESS_BOOK_NAME, isDeletedName, JOURNAL_NAME, partitionName } from '../files/file-names.ts'
import { type FileSystem, readWhole } from '../files/file-system.ts'
import { FormatError } from '../files/format-error.ts'
import { StorageError } from '../files/storage-error.ts'
import { type LoadedJournal, loadJournal } from '../journal/journal-loader.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import { type Finding, Findings } from './finding.ts'
import { type InspectionTarget, inspectionTarget } from './inspection-target.ts'
import { othersOf } from './only-copy.ts'
import { type CheckTally, checkPartition } from './partition-check.ts'

/** The report of a check. */
export interface CheckReport extends Readonly<CheckTally> {
  readonly directory: string | null
  readonly partitions: number
  readonly findings: readonly Finding[]
}

/** Options of a check. */
interface CheckOptions {
  /** Whether every record of every batch is read too, decompressed. */
  readonly readsRecords: boolean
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
 * Checks all that lies under a path (a data directory, a partition's directory, a `.log` file) and changes nothing. No
 * other process may be writing there: see lockOf. Damage is in the report; throws StorageError where the disk fails, or
 * where the path is none of these.
 */
export async function checkLog(
  fileSystem: FileSystem,
  path: string,
  options: CheckOptions,
): Promise<CheckReport> {
  const findings = new Findings()
  const target = await withoutMissing(fileSystem, await inspectionTarget(fileSystem, path), findings)
  const tally: CheckTally = { segments: 0, batches: 0, records: 0, bytes: 0 }
  const journal = await readJournal(fileSystem, target, findings)
  const groups = new Map<string, JournalGroup>()
  for (const group of journal?.groups.values() ?? [])
    groups.set(partitionName(group.topic, group.partition), group)
  if (target.isWholeDirectory) await checkDirectoryFiles(fileSystem, target, groups, journal, findings)
  const totalBytes = await logBytes(fileSystem, target)
  let doneBytes = 0
  for (const partition of target.partitions) {
    const group = groups.get(partitionName(partition.topic, partition.partition)) ?? null
    await checkPartition(partition, {
      fileSystem,
      findings,
      tally,
      group,
      wasClosed: journal?.wasClosed === true,
      readsRecords: options.readsRecords,
      onBytes(byteCount) {
        doneBytes += byteCount
        options.onProgress?.(doneBytes, totalBytes)
      },
    })
  }
  return {
    directory: target.directory,
    partitions: target.partitions.length,
    ...tally,
    findings: findings.list,
  }
}

/** Reports a partition that was named explicitly but has no directory, and removes it from the target. */
async function withoutMissing(
  fileSystem: FileSystem,
  target: InspectionTarget,
  findings: Findings,
): Promise<InspectionTarget> {
  const [first] = target.partitions
  if (first === undefined || (await fileSystem.stat(first.path)) !== null) return target
  findings.add('damaged', first.path, MISSING_DIRECTORY)
  return { ...target, partitions: [] }
}

/** null: there is none, or it can't be believed. */
async function readJournal(
  fileSystem: FileSystem,
  { directory, isWholeDirectory }: InspectionTarget,
  findings: Findings,
): Promise<LoadedJournal | null> {
  if (directory === null) return null
  const names = await fileSystem.list(directory)
  if (!names.includes(JOURNAL_NAME)) {
    if (names.includes(ADDRESS_BOOK_NAME))
      findings.add(
        'damaged',
        `${directory}/${JOURNAL_NAME}`,
        'the journal (Raft state file) of this cluster member is missing',
      )
    else if (isWholeDirectory)
      findings.add(
        'note',
        directory,
        'no journal (Raft state file) found: the broker will import these logs at its next start, as it does for a Kafka data directory',
      )
    return null
  }
  try {
    const journal = await loadJournal(fileSystem, directory)
    if (journal.hasTornEnd && isWholeDirectory)
      findings.add(
        'torn',
        `${directory}/${JOURNAL_NAME}`,
        'incomplete write; the broker will truncate it at its next start',
        {
          position: journal.end,
        },
      )
    return journal
  } catch (error) {
    if (!(error instanceof StorageError) || error.fault !== 'corrupt') throw error
    const position = error.position === null ? {} : { position: error.position }
    findings.add('damaged', error.path, withoutPlace(error), position)
    return null
  }
}

/** The message of a StorageError begins with its place, which a finding has apart. */
function withoutPlace(error: StorageError): string {
  const place = error.position === null ? `${error.path}: ` : `${error.path} at byte ${error.position}: `
  return error.message.startsWith(place) ? error.message.slice(place.length) : error.message
}

async function checkDirectoryFiles(
  fileSystem: FileSystem,
  target: InspectionTarget,
  groups: ReadonlyMap<string, JournalGroup>,
  journal: LoadedJournal | null,
  findings: Findings,
): Promise<void> {
  const directory = target.directory!
  await checkFormat(fileSystem, `${directory}/meta.properties`, 'damaged', parseMetaProperties, findings)
  for (const name of CHECKPOINTS)
    await checkFormat(fileSystem, `${directory}/${name}`, 'stale', parseOffsetCheckpoint, findings)
  const present = new Set(target.partitions.map(({ topic, partition }) => partitionName(topic, partition)))
  const deleted = (await fileSystem.list(directory)).filter((name) => name.endsWith('-delete'))
  for (const [name, group] of groups)
    if (!present.has(name) && !deleted.some((other) => isDeletedName(other, group.topic, group.partition)))
      findings.add(
        (group.claim?.offset ?? 0) > group.startOffset || othersOf(group).length === 0 ? 'damaged' : 'note',
        `${directory}/${name}`,
        MISSING_DIRECTORY,
      )
  if (journal === null) return
  for (const name of present)
    if (!groups.has(name))
      findings.add(
        'note',
        `${directory}/${name}`,
        'the partition is not listed in the journal (Raft state file); the broker will import it at its next start',
      )
}

async function checkFormat(
  fileSystem: FileSystem,
  path: string,
  kind: 'damaged' | 'stale',
  parse: (text: string) => unknown,
  findings: Findings,
): Promise<void> {
  const bytes = await readWhole(fileSystem, path)
  if (bytes === null) return
  try {
    parse(bytes.toString('utf8'))
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    const remedies = kind === 'stale' ? [{ action: 'remove' as const, path }] : []
    findings.add(kind, path, error.message, { remedies })
  }
}

async function logBytes(fileSystem: FileSystem, target: InspectionTarget): Promise<number> {
  let total = 0
  for (const { path } of target.partitions)
    for (const name of await fileSystem.list(path))
      if (name.endsWith('.log')) total += (await fileSystem.stat(`${path}/${name}`))?.byteLength ?? 0
  return total
}
