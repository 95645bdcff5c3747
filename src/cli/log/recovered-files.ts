import { baseName, JOURNAL_NAME } from '../../storage/files/file-names.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { nullIfDamaged, StorageError } from '../../storage/files/storage-error.ts'
import type { Finding } from '../../storage/inspection/finding.ts'
import type { InspectionTarget } from '../../storage/inspection/inspection-target.ts'
import { saveRemovedBytes } from '../../storage/inspection/log-repair.ts'
import { recoverOffline } from '../../storage/inspection/offline-recovery.ts'
import { overlayFileSystem } from '../../storage/inspection/overlay-file-system.ts'
import { tornWriteFinding } from '../../storage/inspection/partition-check.ts'
import { loadJournal } from '../../storage/journal/journal-loader.ts'
import type { WalLoss } from '../../storage/wal/wal-replay.ts'
import type { InspectionFileSystem } from '../common/data-key.ts'

/** The files of a `millrace log` command after the crash recovery of startup. */
export interface RecoveredFiles {
  readonly fileSystem: FileSystem
  /** False outside a data directory, or if the journal is corrupt. */
  readonly isRecovered: boolean
  /** The incomplete writes that the recovery has removed. */
  readonly findings: readonly Finding[]
  readonly losses: readonly WalLoss[]
  /** The state of the journal before the recovery, which can append to it. */
  readonly wasCleanShutdown: boolean
}

/** Returns a view of `fileSystem` whose changes stay in memory, except for the paths that `isWritable` selects. */
export function overlayOf(
  fileSystem: InspectionFileSystem,
  isWritable?: (path: string) => boolean,
): InspectionFileSystem {
  return fileSystem.overlay?.(isWritable) ?? overlayFileSystem(fileSystem, isWritable)
}

/** Returns the file system that can also decrypt the write-ahead log of `directory`. */
export async function withKeysOf(fileSystem: InspectionFileSystem, directory: string): Promise<FileSystem> {
  return (await fileSystem.forDirectory?.(directory)) ?? fileSystem
}

/**
 * Recovers the target's partitions as a start would: in memory, or on the disk if `shouldApply` is set. Recovers nothing if
 * the journal is corrupt. The caller must hold the directory's lock.
 *
 * For one partition, only its files and the journal change. The result is that of an interrupted replay: the write-ahead log
 * stays, and the journal marks the partition's entries as obsolete. Only a whole directory can give up the write-ahead log.
 * @throws StorageError if a start would fail in its recovery, or would give up records that the caller has not accepted to lose
 */
export async function recoverFiles(
  disk: InspectionFileSystem,
  target: InspectionTarget,
  { shouldApply = false, acceptsLoss = false } = {},
): Promise<RecoveredFiles> {
  const { directory, isDataDirectory, partitions } = target
  const journal = directory === null ? null : await loadJournal(disk, directory).catch(nullIfDamaged)
  if (directory === null || journal === null)
    return { fileSystem: disk, isRecovered: false, findings: [], losses: [], wasCleanShutdown: false }
  const { wasCleanShutdown, lastLsn, hasTornTail, endPosition } = journal
  const mayGiveUp = acceptsLoss && isDataDirectory
  // Without a journal, a replay gives up records by itself. Find that out in memory first.
  if (shouldApply && lastLsn === 0 && !mayGiveUp) await recoverFiles(disk, target)
  const includes = (name: string) => isDataDirectory || name === baseName(partitions[0]!.path)
  const isWritable = (path: string): boolean => {
    const name = path.slice(directory.length + 1).split('/')[0]!
    // Only the broker creates a journal.
    if (name.startsWith('raft.')) return lastLsn > 0
    // A WAL file that predates a clean shutdown must go before the journal continues.
    return name === '' || includes(name) || wasCleanShutdown
  }
  const overlay = overlayOf(disk, shouldApply ? isWritable : undefined)
  const fileSystem = await withKeysOf(overlay, directory)
  const findings: Finding[] = []
  if (hasTornTail && isDataDirectory) {
    const message = 'incomplete write; the broker will truncate it at its next start'
    findings.push({
      kind: 'torn',
      path: `${directory}/${JOURNAL_NAME}`,
      position: endPosition,
      message,
      repairs: [],
    })
  }
  const losses = await recoverOffline(fileSystem, directory, {
    acceptsLoss: mayGiveUp,
    includes,
    onTornWalWrite(path, position) {
      const message = 'incomplete write; a replay of the write-ahead log discards it'
      if (isDataDirectory) findings.push({ kind: 'torn', path, position, message, repairs: [] })
    },
    async beforeTruncation(write) {
      const finding = tornWriteFinding(write)
      findings.push(finding)
      if (shouldApply) for (const repair of finding.repairs) await saveRemovedBytes(fileSystem, repair)
    },
  })
  if (losses.length > 0 && !mayGiveUp) throw unacceptedLossError(losses[0]!, directory)
  // A new view has no cached headers of encrypted files.
  return {
    fileSystem: shouldApply ? overlayOf(disk, () => true) : overlay,
    isRecovered: true,
    findings,
    losses,
    wasCleanShutdown,
  }
}

function unacceptedLossError({ path, description }: WalLoss, directory: string): StorageError {
  const message =
    `the file is missing or damaged, so a start without the journal gives up ${description}: put an intact copy back, ` +
    `or run 'millrace log repair ${directory} --accept-loss --yes'`
  return new StorageError('corrupt', path, message)
}
