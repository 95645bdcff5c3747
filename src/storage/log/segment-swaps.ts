import { batchNextOffset } from '../../protocol/record-batch.ts'
import { CLEANED_SUFFIX, offsetName, SWAP_SUFFIX } from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { asStorageError, isLack, isUnreadable, StorageError } from '../files/storage-error.ts'
import { walkHeaders } from './batch-walk.ts'

const SWAP_NAME = /^(\d{20})\.log\.swap$/
const SEGMENT_NAME = /^(\d{20})\.(log|index|timeindex|txnindex)$/

/**
 * Completes the swaps by which compaction replaces segments, so that a crash leaves the old ones or the new one. The new
 * one is written and synced as `<base>.log.cleaned`; its name becomes `.log.swap`, which decides it; the old files go;
 * the name becomes `.log`. A swap that is found at a start is gone through with: it replaces the segments that begin
 * among its offsets. Names are Kafka's, and so is what they mean. `names` are those in the directory; resolves to those
 * that are there then.
 */
export async function completeSwaps(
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
    const { lastEnd, previousEnd } = await endsOf(fileSystem, `${directory}/${name}`, baseOffset)
    // Unlike Kafka's, our segments end where the next one starts. Any other end is corrupt, and must not delete files.
    const endOffset = isImported || names.includes(`${offsetName(lastEnd)}.log`) ? lastEnd : previousEnd
    for (const other of await fileSystem.list(directory)) {
      const segment = SEGMENT_NAME.exec(other)
      if (segment === null) continue
      const offset = Number(segment[1])
      const isIndex = segment[2] === 'index' || segment[2] === 'timeindex'
      const goes = offset === baseOffset ? isIndex : offset > baseOffset && offset < endOffset
      if (goes) await fileSystem.unlink(`${directory}/${other}`)
    }
    // The old indexes are gone for good before there is a log file that they don't belong to.
    await fileSystem.syncDirectory(directory)
    await finishSwap(fileSystem, directory, baseOffset)
    await fileSystem.syncDirectory(directory)
  }
  return fileSystem.list(directory)
}

/** The end offsets of the last two readable batches of a file. Damage is reported later, when the log is checked. */
async function endsOf(fileSystem: FileSystem, path: string, baseOffset: number) {
  const ends = { lastEnd: baseOffset, previousEnd: baseOffset }
  const file = await fileSystem.open(path, 'read')
  try {
    await walkHeaders(file, path, 0, await file.byteLength(), (buffer, at) => {
      ends.previousEnd = ends.lastEnd
      ends.lastEnd = batchNextOffset(buffer, at)
      return true
    })
  } catch (error) {
    if (!isUnreadable(error)) throw error
  } finally {
    await file.close()
  }
  return ends
}

/**
 * Decides a swap: from here on a start goes through with it. What lacks room or a descriptor is taken back: nothing is
 * decided then.
 */
export async function decideSwap(
  fileSystem: FileSystem,
  directory: string,
  baseOffset: number,
): Promise<void> {
  const path = `${directory}/${offsetName(baseOffset)}.log`
  await fileSystem.rename(`${path}${CLEANED_SUFFIX}`, `${path}${SWAP_SUFFIX}`)
  try {
    await fileSystem.syncDirectory(directory)
  } catch (error) {
    if (isLack(error)) await takeBack(fileSystem, path)
    throw error
  }
}

/** A swap that stayed would some day be gone through with, in a log that has changed since: that is no lack that passes. */
async function takeBack(fileSystem: FileSystem, path: string): Promise<void> {
  try {
    await fileSystem.rename(`${path}${SWAP_SUFFIX}`, `${path}${CLEANED_SUFFIX}`)
  } catch (error) {
    const { message } = asStorageError(error, path)
    throw new StorageError('io', path, message, { cause: error })
  }
}

/** Finishes a swap. The old files are gone: the new one takes its name, which is durable when the directory is synced. */
export function finishSwap(fileSystem: FileSystem, directory: string, baseOffset: number): Promise<void> {
  const path = `${directory}/${offsetName(baseOffset)}.log`
  return fileSystem.rename(`${path}${SWAP_SUFFIX}`, path)
}
