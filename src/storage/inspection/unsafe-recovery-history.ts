import { type FileSystem, readFileIfExists, replaceFileAtomically } from '../files/file-system.ts'

const HISTORY_FILE_NAME = 'unsafe-recoveries.json'

/** A partition that was forced back online after losing a majority of its replicas. */
interface RecoveredPartition {
  readonly topic: string
  readonly partition: number
  /** The log end offset of the surviving replica at the time of the recovery. */
  readonly endOffset: number
  /** The IDs of the brokers whose replicas were abandoned. */
  readonly abandonedBrokers: readonly number[]
}

/** The audit record of one `unsafe-recover` run, stored permanently in the data directory. */
interface UnsafeRecovery {
  readonly atMs: number
  /** The operating system user who ran the command. */
  readonly user: string
  readonly partitions: readonly RecoveredPartition[]
  /** Whether the broker has already reported this recovery. */
  readonly isReported: boolean
}

/**
 * Durably appends a record to `unsafe-recoveries.json`.
 * @throws StorageError on I/O errors.
 */
export async function recordUnsafeRecovery(
  fileSystem: FileSystem,
  directory: string,
  recovery: Omit<UnsafeRecovery, 'isReported'>,
): Promise<void> {
  const existing = await readUnsafeRecoveries(fileSystem, directory)
  await writeHistory(fileSystem, directory, [...existing, { ...recovery, isReported: false }])
}

/**
 * Returns the recorded `unsafe-recover` runs, oldest first, or an empty array if the file is missing or
 * malformed.
 * @throws StorageError on I/O errors.
 */
export async function readUnsafeRecoveries(
  fileSystem: FileSystem,
  directory: string,
): Promise<UnsafeRecovery[]> {
  const bytes = await readFileIfExists(fileSystem, `${directory}/${HISTORY_FILE_NAME}`)
  if (bytes === null) return []
  try {
    const recoveries: unknown = JSON.parse(bytes.toString('utf8'))
    return Array.isArray(recoveries) ? recoveries.filter(isRecovery) : []
  } catch {
    return []
  }
}

/**
 * Marks all recorded unsafe recoveries as reported, so that the next startup does not report them again.
 * @throws StorageError on I/O errors.
 */
export async function markRecoveriesReported(fileSystem: FileSystem, directory: string): Promise<void> {
  const recoveries = await readUnsafeRecoveries(fileSystem, directory)
  const reported = recoveries.map((recovery) => ({ ...recovery, isReported: true }))
  await writeHistory(fileSystem, directory, reported)
}

function writeHistory(
  fileSystem: FileSystem,
  directory: string,
  recoveries: readonly UnsafeRecovery[],
): Promise<void> {
  const content = Buffer.from(`${JSON.stringify(recoveries, null, 2)}\n`)
  return replaceFileAtomically(fileSystem, directory, HISTORY_FILE_NAME, content)
}

function isRecovery(value: unknown): value is UnsafeRecovery {
  if (typeof value !== 'object' || value === null) return false
  const { atMs, user, partitions } = value as Partial<UnsafeRecovery>
  return typeof atMs === 'number' && typeof user === 'string' && Array.isArray(partitions)
}
