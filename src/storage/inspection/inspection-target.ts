import {
  baseName,
  JOURNAL_NAME,
  JOURNAL_SNAPSHOT_NAME,
  parentDirectory,
  parseFileOffset,
  parsePartitionName,
  partitionName,
} from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { groupsByPartitionName, loadJournal } from '../journal/journal-loader.ts'

/**
 * A partition directory to inspect. If `onlySegment` is set, only the segment with that base offset is
 * inspected.
 */
export interface PartitionTarget {
  readonly path: string
  readonly topic: string
  readonly partition: number
  readonly onlySegment: number | null
}

/** The data directory and partitions that the path argument of a `millrace log` command refers to. */
export interface InspectionTarget {
  /** The data directory that is or contains the path, or null if the path is outside any data directory. */
  readonly directory: string | null
  /** Whether the path is the data directory itself, so that its top-level files are inspected too. */
  readonly isDataDirectory: boolean
  readonly partitions: readonly PartitionTarget[]
}

const DATA_DIRECTORY_FILES = ['meta.properties', JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME, '.lock']

/**
 * Resolves the path of a data directory, partition directory or `.log` file to the partitions to inspect.
 * @throws StorageError `missing` if the path does not exist, or `mismatch` if it is any other kind of path.
 */
export async function resolveInspectionTarget(
  fileSystem: FileSystem,
  path: string,
): Promise<InspectionTarget> {
  const normalized = path.length > 1 ? path.replace(/\/+$/, '') : path
  const stat = await fileSystem.stat(normalized)
  if (stat === null) return resolveMissingPath(fileSystem, normalized)
  if (!stat.isDirectory) return resolveSegment(fileSystem, normalized)
  const names = await fileSystem.list(normalized)
  const asPartition = parsePartitionName(baseName(normalized))
  // An empty partition has no segment file yet.
  if (asPartition !== null && names.some((name) => name.endsWith('.log') || name === 'partition.metadata'))
    return resolvePartition(fileSystem, normalized, asPartition, null)
  const partitions: PartitionTarget[] = []
  for (const name of names) {
    const parsed = parsePartitionName(name)
    if (parsed === null || (await fileSystem.stat(`${normalized}/${name}`))?.isDirectory !== true) continue
    partitions.push({ path: `${normalized}/${name}`, ...parsed, onlySegment: null })
  }
  if (partitions.length === 0 && !names.some((name) => DATA_DIRECTORY_FILES.includes(name)))
    throw new StorageError('mismatch', normalized, 'not a data directory or a partition directory')
  return { directory: normalized, isDataDirectory: true, partitions }
}

/**
 * Resolves a nonexistent path for a `millrace log` command. The path can still be inspected if the Raft
 * journal next to it lists a partition of that name.
 */
async function resolveMissingPath(fileSystem: FileSystem, path: string): Promise<InspectionTarget> {
  const parsed = parsePartitionName(baseName(path))
  const directory = parentDirectory(path)
  if (parsed !== null && (await fileSystem.stat(`${directory}/${JOURNAL_NAME}`)) !== null) {
    const groups = groupsByPartitionName(await loadJournal(fileSystem, directory))
    if (groups.has(partitionName(parsed.topic, parsed.partition)))
      return resolvePartition(fileSystem, path, parsed, null)
  }
  throw new StorageError('missing', path, 'no such file or directory')
}

async function resolveSegment(fileSystem: FileSystem, path: string): Promise<InspectionTarget> {
  const baseOffset = parseFileOffset(baseName(path), '.log')
  if (baseOffset === null)
    throw new StorageError(
      'mismatch',
      path,
      'not a segment file: expected a name of the form <20 digits>.log',
    )
  const directory = parentDirectory(path)
  const parsed = parsePartitionName(baseName(directory)) ?? { topic: baseName(directory), partition: 0 }
  return resolvePartition(fileSystem, directory, parsed, baseOffset)
}

async function resolvePartition(
  fileSystem: FileSystem,
  path: string,
  parsed: { topic: string; partition: number },
  onlySegment: number | null,
): Promise<InspectionTarget> {
  const parent = parentDirectory(path)
  const names = await fileSystem.list(parent).catch((): string[] => [])
  const isInDataDirectory = names.includes(JOURNAL_NAME) || names.includes('meta.properties')
  return {
    directory: isInDataDirectory ? parent : null,
    isDataDirectory: false,
    partitions: [{ path, ...parsed, onlySegment }],
  }
}

/** A segment's `.log` file. */
export interface ListedSegment {
  readonly baseOffset: number
  readonly path: string
  readonly byteLength: number
}

/** Lists the segment files of a partition, or only its selected segment, in offset order. */
export async function listSegments(
  fileSystem: FileSystem,
  target: PartitionTarget,
): Promise<ListedSegment[]> {
  const segments: ListedSegment[] = []
  for (const name of await fileSystem.list(target.path)) {
    const baseOffset = parseFileOffset(name, '.log')
    if (baseOffset === null || (target.onlySegment !== null && baseOffset !== target.onlySegment)) continue
    const path = `${target.path}/${name}`
    segments.push({ baseOffset, path, byteLength: (await fileSystem.stat(path))!.byteLength })
  }
  return segments
}
