import { formatFileOffset, parseFileOffset, SNAPSHOT_SUFFIX } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists, replaceFileAtomically } from '../files/file-system.ts'
import { isCorruptOrUnreadable } from '../files/storage-error.ts'
import type { PendingSnapshot } from './log-context.ts'

/**
 * The number of recent producer snapshots to retain, in addition to the snapshots at segment base offsets.
 */
const RETAINED_SNAPSHOTS = 2

/** Lists the offsets of the `<offset>.snapshot` files in a directory, in ascending order. */
async function listSnapshotOffsets(fileSystem: FileSystem, directory: string): Promise<number[]> {
  return parseSnapshotOffsets(await fileSystem.list(directory))
}

/** Returns the offsets of the `<offset>.snapshot` files in a sorted directory listing. */
export function parseSnapshotOffsets(names: readonly string[]): number[] {
  return names.map((name) => parseFileOffset(name, SNAPSHOT_SUFFIX)).filter((offset) => offset !== null)
}

/** Reads the producer snapshot at `offset`. Resolves to null if the file is missing or unreadable. */
export function readSnapshotFile(
  fileSystem: FileSystem,
  directory: string,
  offset: number,
): Promise<Buffer | null> {
  return readFileIfExists(fileSystem, `${directory}/${formatFileOffset(offset)}${SNAPSHOT_SUFFIX}`).catch(
    (error: unknown) => {
      if (isCorruptOrUnreadable(error)) return null
      throw error
    },
  )
}

/** Atomically writes a producer snapshot to `<offset>.snapshot`. */
export function writeSnapshotFile(
  fileSystem: FileSystem,
  directory: string,
  offset: number,
  snapshot: PendingSnapshot,
): Promise<void> {
  const name = `${formatFileOffset(offset)}${SNAPSHOT_SUFFIX}`
  return replaceFileAtomically(fileSystem, directory, name, (file) => snapshot.writeTo(file))
}

/**
 * Deletes the producer snapshots above `endOffset`. Pass the existing snapshots' `offsets` to avoid listing
 * the directory.
 */
export async function removeSnapshotsAfter(
  fileSystem: FileSystem,
  directory: string,
  endOffset: number,
  offsets?: readonly number[],
): Promise<void> {
  for (const offset of offsets ?? (await listSnapshotOffsets(fileSystem, directory))) {
    if (offset > endOffset) await removeSnapshot(fileSystem, directory, offset)
  }
}

/** Deletes all producer snapshots except the newest two and the snapshots at segment base offsets. */
export async function pruneSnapshots(
  fileSystem: FileSystem,
  directory: string,
  segmentOffsets: ReadonlySet<number>,
): Promise<void> {
  const offsets = await listSnapshotOffsets(fileSystem, directory)
  for (const offset of offsets.slice(0, -RETAINED_SNAPSHOTS)) {
    if (!segmentOffsets.has(offset)) await removeSnapshot(fileSystem, directory, offset)
  }
}

function removeSnapshot(fileSystem: FileSystem, directory: string, offset: number): Promise<void> {
  return fileSystem.unlink(`${directory}/${formatFileOffset(offset)}${SNAPSHOT_SUFFIX}`)
}
