import { batchNextOffset } from '../../protocol/record-batch.ts'
import { CLEANED_SUFFIX, formatFileOffset, SWAP_SUFFIX } from '../files/file-names.ts'
import { type FileSystem, withFile } from '../files/file-system.ts'
import { asFatalError, isResourceExhaustion, nullIfDamaged } from '../files/storage-error.ts'
import { walkHeaders } from './batch-header-scan.ts'

const SWAP_NAME = /^(\d{20})\.log\.swap$/
const SEGMENT_NAME = /^(\d{20})\.(log|index|timeindex|txnindex)$/

/**
 * Completes the segment swaps that a crash interrupted. `names` lists the directory; resolves to the updated
 * listing.
 *
 * A swap uses Kafka's file names, and leaves either the old segments or the new segment after a crash:
 * - The new segment is written and fsynced as `<base>.log.cleaned`.
 * - Renaming it to `.log.swap` commits the swap.
 * - The old segments that start within its offsets are deleted.
 * - The new segment is renamed to `.log`.
 */
export async function completeInterruptedSwaps(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
  isImported: boolean,
): Promise<readonly string[]> {
  if (!names.some((name) => SWAP_NAME.test(name))) return names
  for (const name of names) {
    const match = SWAP_NAME.exec(name)
    if (match === null) continue
    const baseOffset = Number(match[1])
    const { lastEnd, previousEnd } = await readLastEndOffsets(fileSystem, `${directory}/${name}`, baseOffset)
    // Unlike in Kafka, a segment ends at the next segment's base offset. Any other end is corrupt, and must
    // not cause deletions.
    const endOffset = isImported || names.includes(`${formatFileOffset(lastEnd)}.log`) ? lastEnd : previousEnd
    for (const fileName of await fileSystem.list(directory)) {
      const segment = SEGMENT_NAME.exec(fileName)
      if (segment === null) continue
      const offset = Number(segment[1])
      const isIndex = segment[2] === 'index' || segment[2] === 'timeindex'
      const isObsolete = offset === baseOffset ? isIndex : offset > baseOffset && offset < endOffset
      if (isObsolete) await fileSystem.unlink(`${directory}/${fileName}`)
    }
    // The old indexes must be durably removed before the new `.log` file appears, because they do not match
    // it.
    await fileSystem.syncDirectory(directory)
    await finishSwap(fileSystem, directory, baseOffset)
    await fileSystem.syncDirectory(directory)
  }
  return fileSystem.list(directory)
}

/**
 * Reads the end offsets of the last two readable batches of a file. Damage is reported later, when the log is
 * checked.
 */
async function readLastEndOffsets(fileSystem: FileSystem, path: string, baseOffset: number) {
  const ends = { lastEnd: baseOffset, previousEnd: baseOffset }
  await withFile(fileSystem, path, 'read', async (file) => {
    await walkHeaders(file, path, 0, await file.byteLength(), (buffer, at) => {
      ends.previousEnd = ends.lastEnd
      ends.lastEnd = batchNextOffset(buffer, at)
      return true
    })
  }).catch(nullIfDamaged)
  return ends
}

/**
 * Commits a segment swap by durably renaming `.log.cleaned` to `.log.swap`, after which crash recovery
 * completes the swap. If disk space or file descriptors run out, rolls back the rename and throws.
 */
export async function commitSwap(
  fileSystem: FileSystem,
  directory: string,
  baseOffset: number,
): Promise<void> {
  const path = `${directory}/${formatFileOffset(baseOffset)}.log`
  await fileSystem.rename(`${path}${CLEANED_SUFFIX}`, `${path}${SWAP_SUFFIX}`)
  try {
    await fileSystem.syncDirectory(directory)
  } catch (error) {
    if (isResourceExhaustion(error)) await rollBackSwap(fileSystem, path)
    throw error
  }
}

/**
 * Renames `.log.swap` back to `.log.cleaned`. Any failure is fatal, because a later startup would apply the
 * leftover swap to a log that has changed.
 */
async function rollBackSwap(fileSystem: FileSystem, path: string): Promise<void> {
  try {
    await fileSystem.rename(`${path}${SWAP_SUFFIX}`, `${path}${CLEANED_SUFFIX}`)
  } catch (error) {
    throw asFatalError(error, path)
  }
}

/** Renames `.log.swap` to `.log` after the old segments were deleted. The caller must fsync the directory. */
export function finishSwap(fileSystem: FileSystem, directory: string, baseOffset: number): Promise<void> {
  const path = `${directory}/${formatFileOffset(baseOffset)}.log`
  return fileSystem.rename(`${path}${SWAP_SUFFIX}`, path)
}
