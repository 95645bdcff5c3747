import { systemEnvironment } from '../../base/environment.ts'
import { parentDirectory, parseFileOffset } from '../files/file-names.ts'
import { type FileSystem, writeFully } from '../files/file-system.ts'
import { OpenFileCache, UNLIMITED_FILE_SLOTS } from '../files/open-file-cache.ts'
import { DEFAULT_LOG_CONFIG } from '../log/log-config.ts'
import { Segment } from '../log/segment.ts'
import type { Finding, RepairAction } from './finding.ts'
import { baseName } from './inspection-target.ts'

const COPY_BYTES = 1048576
const QUARANTINE_SUFFIX = '.torn'

/** Returns the repairs for the findings, without duplicates and in the order in which to apply them. */
export function collectRepairs(findings: readonly Finding[]): RepairAction[] {
  const seen = new Set<string>()
  const repairs: RepairAction[] = []
  for (const repair of findings.flatMap((finding) => finding.repairs)) {
    const key = `${repair.action} ${repair.path}`
    if (seen.has(key)) continue
    seen.add(key)
    repairs.push(repair)
  }
  return repairs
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
      await saveTailAndTruncate(fileSystem, directory, repair.path, repair.position, savedDataPath(repair)!)
      break
    case 'quarantine':
      await fileSystem.rename(repair.path, savedDataPath(repair)!)
      break
    case 'rebuild-indexes':
      await rebuildIndexes(fileSystem, directory, repair.path, repair.position)
      break
    case 'remove':
      await fileSystem.unlink(repair.path)
      break
  }
  await fileSystem.syncDirectory(directory)
}

async function saveTailAndTruncate(
  fileSystem: FileSystem,
  directory: string,
  path: string,
  position: number,
  savedPath: string,
): Promise<void> {
  const file = await fileSystem.open(path, 'update')
  try {
    const copy = await fileSystem.open(savedPath, 'append-or-create')
    try {
      await copy.truncate(0)
      const end = await file.byteLength()
      const chunk = Buffer.allocUnsafe(COPY_BYTES)
      for (let at = position; at < end; at += chunk.length) {
        const count = await file.read(chunk.subarray(0, Math.min(chunk.length, end - at)), at)
        await writeFully(copy, [chunk.subarray(0, count)], at - position)
      }
      await copy.sync()
    } finally {
      await copy.close()
    }
    await fileSystem.syncDirectory(directory)
    await file.truncate(position)
    await file.sync()
  } finally {
    await file.close()
  }
}

async function rebuildIndexes(
  fileSystem: FileSystem,
  directory: string,
  path: string,
  position: number,
): Promise<void> {
  const segment = new Segment({
    fileSystem,
    openFiles: new OpenFileCache(fileSystem, systemEnvironment, UNLIMITED_FILE_SLOTS),
    directory,
    baseOffset: parseFileOffset(baseName(path), '.log')!,
    createdMs: 0,
    jitterMs: 0,
    isOnDisk: true,
    summaries: null,
    hasIndexFiles: true,
  })
  try {
    await segment.rebuild(position, DEFAULT_LOG_CONFIG.indexIntervalBytes)
    // Write complete indexes: startup does not check them for completeness if later segments exist.
    await segment.seal(true)
  } finally {
    segment.file.closeFile()
  }
}
