import { DELETED_SUFFIX } from '../files/file-names.ts'
import { type FileSystem, unlinkIfExists } from '../files/file-system.ts'

const SUFFIXES = ['.log', '.index', '.timeindex', '.txnindex'] as const
/** The suffixes of the files that a replacement segment with the same base offset recreates. */
const REPLACED_SUFFIXES = ['.log', '.index', '.timeindex'] as const

/**
 * Renames a segment's files to `*.deleted`. If `isReplaced`, keeps the `.txnindex` file, which the
 * replacement segment uses.
 */
export async function markSegmentDeleted(
  fileSystem: FileSystem,
  path: string,
  isReplaced: boolean,
): Promise<void> {
  for (const suffix of isReplaced ? REPLACED_SUFFIXES : SUFFIXES) {
    const from = `${path}${suffix}`
    if ((await fileSystem.stat(from)) === null) continue
    await fileSystem.rename(from, `${from}${DELETED_SUFFIX}`)
  }
}

/** Removes a segment's `*.deleted` files. */
export async function unlinkDeletedSegment(fileSystem: FileSystem, path: string): Promise<void> {
  for (const suffix of SUFFIXES) await unlinkIfExists(fileSystem, `${path}${suffix}${DELETED_SUFFIX}`)
}
