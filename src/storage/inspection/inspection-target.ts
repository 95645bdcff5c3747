import {
  JOURNAL_NAME,
  JOURNAL_SNAPSHOT_NAME,
  offsetOfName,
  parentOf,
  parsePartitionName,
} from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import { loadJournal } from '../journal/journal-loader.ts'

/** A partition's directory. `onlySegment`: of this segment alone. */
export interface PartitionTarget {
  readonly path: string
  readonly topic: string
  readonly partition: number
  readonly onlySegment: number | null
}

/** The partitions that a path means. */
export interface InspectionTarget {
  /** The data directory that it is, or lies in; null where there is none around it. */
  readonly directory: string | null
  /** Whether the directory's own files are meant too. */
  readonly isWholeDirectory: boolean
  readonly partitions: readonly PartitionTarget[]
}

const DIRECTORY_MARKS = ['meta.properties', JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME, '.lock']

/**
 * Finds out what is to be inspected: a data directory, a partition's directory in one or alone, or a `.log` file.
 * Throws StorageError: `missing`, and `mismatch` for what is none of these.
 */
export async function inspectionTarget(fileSystem: FileSystem, path: string): Promise<InspectionTarget> {
  const clean = path.length > 1 ? path.replace(/\/+$/, '') : path
  const stat = await fileSystem.stat(clean)
  if (stat === null) return ofMissing(fileSystem, clean)
  if (!stat.isDirectory) return ofSegment(fileSystem, clean)
  const names = await fileSystem.list(clean)
  const asPartition = parsePartitionName(baseName(clean))
  // A partition without a record has no log file yet.
  if (asPartition !== null && names.some((name) => name.endsWith('.log') || name === 'partition.metadata'))
    return ofPartition(fileSystem, clean, asPartition, null)
  const partitions: PartitionTarget[] = []
  for (const name of names) {
    const parsed = parsePartitionName(name)
    if (parsed === null || (await fileSystem.stat(`${clean}/${name}`))?.isDirectory !== true) continue
    partitions.push({ path: `${clean}/${name}`, ...parsed, onlySegment: null })
  }
  if (partitions.length === 0 && !names.some((name) => DIRECTORY_MARKS.includes(name)))
    throw new StorageError('mismatch', clean, 'not a data directory or a partition directory')
  return { directory: clean, isWholeDirectory: true, partitions }
}

/** A path that does not exist is still a target if the journal next to it lists a partition of that name. */
async function ofMissing(fileSystem: FileSystem, path: string): Promise<InspectionTarget> {
  const parsed = parsePartitionName(baseName(path))
  const directory = parentOf(path)
  if (parsed !== null && (await fileSystem.stat(`${directory}/${JOURNAL_NAME}`)) !== null) {
    const { groups } = await loadJournal(fileSystem, directory)
    if (
      [...groups.values()].some(
        ({ topic, partition }) => topic === parsed.topic && partition === parsed.partition,
      )
    )
      return ofPartition(fileSystem, path, parsed, null)
  }
  throw new StorageError('missing', path, 'no such file or directory')
}

async function ofSegment(fileSystem: FileSystem, path: string): Promise<InspectionTarget> {
  const baseOffset = offsetOfName(baseName(path), '.log')
  if (baseOffset === null)
    throw new StorageError(
      'mismatch',
      path,
      'not a segment file: expected a name of the form <20 digits>.log',
    )
  const directory = parentOf(path)
  const parsed = parsePartitionName(baseName(directory)) ?? { topic: baseName(directory), partition: 0 }
  return ofPartition(fileSystem, directory, parsed, baseOffset)
}

async function ofPartition(
  fileSystem: FileSystem,
  path: string,
  parsed: { topic: string; partition: number },
  onlySegment: number | null,
): Promise<InspectionTarget> {
  const around = parentOf(path)
  const names = await fileSystem.list(around).catch((): string[] => [])
  const isIn = names.includes(JOURNAL_NAME) || names.includes('meta.properties')
  return {
    directory: isIn ? around : null,
    isWholeDirectory: false,
    partitions: [{ path, ...parsed, onlySegment }],
  }
}

/** The last part of a path. */
export function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}
