import { systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { uuidFromString } from '../../base/uuid.ts'
import { checkJournalOwner, readMetaProperties } from '../directory/directory-identity.ts'
import { createLogContext, recoverLogs } from '../directory/open-logs.ts'
import { DirectoryHealth } from '../files/directory-health.ts'
import { parsePartitionName } from '../files/file-names.ts'
import type { FileSystem } from '../files/file-system.ts'
import { UNLIMITED_FILE_SLOTS } from '../files/open-file-cache.ts'
import { nullIfDamaged, StorageError } from '../files/storage-error.ts'
import { Journal } from '../journal/journal.ts'
import { DEFAULT_LOG_CONFIG } from '../log/log-config.ts'
import type { LogHooks } from '../log/log-context.ts'
import { completeInterruptedSwaps } from '../log/segment-swaps.ts'
import { TailCache } from '../log/tail-cache.ts'
import type { OfflineRecovery } from '../recovery/log-loader.ts'
import type { WalLoss } from '../wal/wal-replay.ts'

const NO_PRODUCER_STATE: LogHooks = { restore: () => true, visit: () => null, takeSnapshot: () => null }

/** Returns the options with which a tool opens the logs of a data directory. They replace the broker's configs. */
export function offlineOptions(fileSystem: FileSystem, path: string) {
  return {
    path,
    fileSystem,
    environment: systemEnvironment,
    logger: silentLogger,
    tailCache: new TailCache(0),
    fileSlots: { ...UNLIMITED_FILE_SLOTS, cachedFilesMax: 256 },
    configOf: () => DEFAULT_LOG_CONFIG,
    hooksOf: () => NO_PRODUCER_STATE,
  }
}

/** Opens the journal of a stopped broker for a repair. */
export function openOfflineJournal(fileSystem: FileSystem, directory: string): Promise<Journal> {
  return Journal.open({
    fileSystem,
    environment: systemEnvironment,
    health: new DirectoryHealth(),
    directory,
  })
}

/**
 * Runs the crash recovery of startup on the directory of a stopped broker, and closes it again. The caller must hold the
 * directory's lock. Resolves to the losses that `acceptsLoss` has allowed.
 * @throws StorageError as startup does
 */
export async function recoverOffline(
  fileSystem: FileSystem,
  directory: string,
  offline: OfflineRecovery,
): Promise<WalLoss[]> {
  const options = { ...offlineOptions(fileSystem, directory), offline }
  const meta = await readMetaProperties(fileSystem, directory).catch(nullIfDamaged)
  const directoryId = uuidFromString(meta?.directoryId ?? '')
  const health = new DirectoryHealth()
  const journal = await Journal.open({ ...options, health, directory })
  if (directoryId !== null) await checkJournalOwner(journal, { directoryId })
  try {
    // On a full disk, the journal would wait for space.
    const exhausted = new Promise<never>((_, reject) => {
      health.onExhaustionChange = (kind, path) => {
        if (kind !== null && path === journal.path)
          reject(new StorageError(kind, path, 'cannot write the journal'))
      }
    })
    const context = createLogContext(options, fileSystem, journal, health)
    const { logs, losses } = await Promise.race([recoverLogs(options, context), exhausted])
    for (const log of logs.values()) await log.abandon()
    // Only the broker imports a log.
    for (const name of await fileSystem.list(directory)) {
      if (logs.has(name) || parsePartitionName(name) === null || !offline.includes(name)) continue
      const path = `${directory}/${name}`
      if ((await fileSystem.stat(path))?.isDirectory)
        await completeInterruptedSwaps(fileSystem, path, await fileSystem.list(path), true)
    }
    if (health.failure !== null) throw health.failure
    return losses
  } finally {
    await journal.abandon()
  }
}
