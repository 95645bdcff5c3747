import { groupBy } from '../../base/collections.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { baseName, parentDirectory, parseFileOffset } from '../files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  withFile,
  writeFileAndSync,
  writeFully,
} from '../files/file-system.ts'
import { OpenFileCache, UNLIMITED_FILE_SLOTS } from '../files/open-file-cache.ts'
import { DEFAULT_LOG_CONFIG } from '../log/log-config.ts'
import { Segment } from '../log/segment.ts'
import type { Finding, RepairAction } from './finding.ts'

const COPY_BYTES = 1048576
const QUARANTINE_SUFFIX = '.torn'

/** Returns the repairs for the findings, without duplicates and in the order in which to apply them. */
export function collectRepairs(findings: readonly Finding[]): RepairAction[] {
  const repairs = findings.flatMap((finding) => finding.repairs)
  const duplicates = groupBy(repairs, ({ action, path }) => `${action} ${path}`)
  return Array.from(duplicates.values(), ([first]) => first!)
}

/**
 * Returns the file in which a repair saves the bytes that it removes from the log, or null if it removes
 * none.
 */
export function savedDataPath(repair: RepairAction): string | null {
  if (repair.action === 'truncate')
    return `${repair.path.slice(0, -'.log'.length)}.${repair.position}${QUARANTINE_SUFFIX}`
  return repair.action === 'quarantine' ? `${repair.path}${QUARANTINE_SUFFIX}` : null
}

/**
 * Applies a repair durably. The caller must hold the data directory lock. It is safe to check and repair
 * again after a crash, because bytes are truncated only after their copy is durable.
 */
export async function applyRepair(fileSystem: FileSystem, repair: RepairAction): Promise<void> {
  const directory = parentDirectory(repair.path)
  switch (repair.action) {
    case 'truncate':
      await saveRemovedBytes(fileSystem, repair)
      await withFile(fileSystem, repair.path, 'update', async (file) => {
        await file.truncate(repair.position)
        await file.sync()
      })
      break
    case 'quarantine':
      await fileSystem.rename(repair.path, savedDataPath(repair)!)
      break
    case 'rebuild-indexes':
      await rebuildIndexes(fileSystem, repair.path, repair.position)
      break
    case 'remove':
      await fileSystem.unlink(repair.path)
      break
  }
  await fileSystem.syncDirectory(directory)
}

/** Durably copies the bytes that a repair removes from the log to its `savedDataPath`. */
export async function saveRemovedBytes(fileSystem: FileSystem, repair: RepairAction): Promise<void> {
  const path = savedDataPath(repair)
  if (path === null) return
  const start = 'position' in repair ? repair.position : 0
  await withFile(fileSystem, repair.path, 'read', (file) =>
    writeFileAndSync(fileSystem, path, async (copy) => {
      await copyRange(file, { start, end: await file.byteLength() }, copy, 0, false)
    }),
  )
  await fileSystem.syncDirectory(parentDirectory(path))
}

/** The byte range `[start, end)` of a file. */
export interface ByteRange {
  readonly start: number
  readonly end: number
}

/**
 * Copies a byte range and returns its length. With `ignoreReadErrors`, unreadable bytes are written as zeros.
 */
export async function copyRange(
  from: OpenFile,
  { start, end }: ByteRange,
  to: OpenFile,
  position: number,
  ignoreReadErrors: boolean,
): Promise<number> {
  const chunk = Buffer.allocUnsafe(Math.min(COPY_BYTES, end - start))
  for (let at = start; at < end; ) {
    const bytes = chunk.subarray(0, Math.min(chunk.length, end - at))
    if (ignoreReadErrors) await from.read(bytes.fill(0), at).catch(() => {})
    else if ((await from.read(bytes, at)) < bytes.length)
      throw new Error('a file was truncated while it was being read')
    await writeFully(to, [bytes], position + at - start)
    at += bytes.length
  }
  return end - start
}

async function rebuildIndexes(fileSystem: FileSystem, path: string, position: number): Promise<void> {
  const openFiles = new OpenFileCache(fileSystem, systemEnvironment, UNLIMITED_FILE_SLOTS)
  const directory = { context: { fileSystem, openFiles }, path: parentDirectory(path), summaries: null }
  const baseOffset = parseFileOffset(baseName(path), '.log')!
  const segment = new Segment(directory, baseOffset, { createdMs: 0, isOnDisk: true, hasIndexFiles: true })
  try {
    await segment.rebuild(position, DEFAULT_LOG_CONFIG.indexIntervalBytes)
    // Write complete indexes: startup does not check them for completeness if later segments exist.
    await segment.seal(true)
  } finally {
    segment.file.closeFile()
  }
}
