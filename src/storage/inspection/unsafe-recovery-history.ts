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
  const existing = await readEntries(fileSystem, directory)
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
  return (await readEntries(fileSystem, directory)).filter(isRecovery)
}

/**
 * Returns all entries of `unsafe-recoveries.json`, including invalid ones, so that a rewrite keeps them. The
 * text of a file that is not a JSON array becomes one entry.
 */
async function readEntries(fileSystem: FileSystem, directory: string): Promise<unknown[]> {
  const bytes = await readFileIfExists(fileSystem, `${directory}/${HISTORY_FILE_NAME}`)
  if (bytes === null) return []
  const text = bytes.toString('utf8')
  try {
    const entries: unknown = JSON.parse(text)
    return Array.isArray(entries) ? entries : [{ malformed: text }]
  } catch {
    return [{ malformed: text }]
  }
}

/**
 * Marks all recorded unsafe recoveries as reported, so that the next startup does not report them again.
 * @throws StorageError on I/O errors.
 */
export async function markRecoveriesReported(fileSystem: FileSystem, directory: string): Promise<void> {
  const entries = await readEntries(fileSystem, directory)
  const reported = entries.map((entry) => (isRecovery(entry) ? { ...entry, isReported: true } : entry))
  await writeHistory(fileSystem, directory, reported)
}

function writeHistory(fileSystem: FileSystem, directory: string, entries: readonly unknown[]): Promise<void> {
  const content = Buffer.from(`${JSON.stringify(entries, null, 2)}\n`)
  return replaceFileAtomically(fileSystem, directory, HISTORY_FILE_NAME, content)
}

function isRecovery(value: unknown): value is UnsafeRecovery {
  if (typeof value !== 'object' || value === null) return false
  const { atMs, user, partitions } = value as Partial<UnsafeRecovery>
  return typeof atMs === 'number' && typeof user === 'string' && Array.isArray(partitions)
}
