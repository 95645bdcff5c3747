import { FORMAT_VERSION, MIGRATED_FORMAT_VERSION } from '../../base/format-version.ts'
import type { Logger } from '../../base/logger.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { MIGRATING_VERSION, pendingMigrationOf, writeFormatVersion } from '../directory/directory-format.ts'
import {
  hasInternalTopicPrefix,
  isWalName,
  JOURNAL_NAME,
  LOCK_NAME,
  parsePartitionName,
  ROLLBACK_NAME,
} from '../files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  unlinkIfExists,
  withFile,
  writeFileAndSync,
  writeFully,
} from '../files/file-system.ts'
import { asStorageError, StorageError } from '../files/storage-error.ts'
import { openOfflineJournal, recoverOffline } from '../inspection/offline-recovery.ts'
import { walkBatches } from '../log/batch-header-scan.ts'
import { needsUpgrade, upgradeBatch } from './upgrade-batch.ts'

/**
 * The suffix of a converted segment that has yet to replace the old one. It is in the same directory, because a power
 * failure can undo one half of a rename between two directories. Recovery deletes a file that ends in `.tmp`.
 */
const STAGED_SUFFIX = '.migrated.tmp'
const CHUNK_BYTES = 1024 * 1024

interface MigrationOptions {
  readonly fileSystem: FileSystem
  readonly path: string
  readonly logger: Logger
}

/**
 * Converts a data directory of format 12, and does nothing for any other. It can be interrupted and repeated.
 *
 * The first phase recovers the logs and writes only copies, so the old release can still start if it fails. The second
 * phase only renames and removes files. Meanwhile, `format-version` has a value that every other release rejects.
 * @throws StorageError
 */
export async function migrateDirectory({ fileSystem, path, logger }: MigrationOptions): Promise<void> {
  if ((await pendingMigrationOf(fileSystem, path)) === null) return
  const lock = await fileSystem.lock(`${path}/${LOCK_NAME}`, 'a migration\n')
  try {
    // The previous holder of the lock may have continued the migration.
    const phase = await pendingMigrationOf(fileSystem, path)
    if (phase === null) return
    logger.info('migrating the data directory', { from: MIGRATED_FORMAT_VERSION, to: FORMAT_VERSION })
    if (phase === 'prepare') {
      await prepare(fileSystem, path)
      await writeFormatVersion(fileSystem, path, MIGRATING_VERSION)
    }
    await replaceSegments(fileSystem, path)
    await writeFormatVersion(fileSystem, path, FORMAT_VERSION)
    logger.info('migrated the data directory', { rollbackFiles: `${path}/${ROLLBACK_NAME}` })
  } finally {
    lock.release()
  }
}

async function prepare(fileSystem: FileSystem, path: string): Promise<void> {
  async function removeCopies(): Promise<void> {
    await fileSystem.removeDirectory(`${path}/${ROLLBACK_NAME}`)
    for (const { directory, names } of await logsToUpgrade(fileSystem, path))
      for (const name of names)
        if (name.endsWith(STAGED_SUFFIX)) await fileSystem.unlink(`${directory}/${name}`)
  }
  try {
    // An interrupted migration or a rollback leaves outdated ones.
    await removeCopies()
    await recover(fileSystem, path)
    await keepForRollback(fileSystem, path)
    await stageSegments(fileSystem, path)
    await fileSystem.syncDirectory(path)
  } catch (caught) {
    // A full disk must not keep the old release from running.
    await removeCopies().catch(() => {})
    const error = asStorageError(caught, path)
    const advice =
      'nothing was migrated: fix the cause, if necessary with the previous release, and start again'
    throw new StorageError(error.kind, path, `failed to migrate (${error.message}); ${advice}`, {
      cause: error,
    })
  }
}

/** Empties the write-ahead log, whose entries are old batches at old file positions. */
async function recover(fileSystem: FileSystem, path: string): Promise<void> {
  const names = await fileSystem.list(path)
  // The replay would skip the held entries of format 12.
  if (names.includes(JOURNAL_NAME) && !names.some((name) => name.startsWith('wal.held.'))) {
    await recoverOffline(fileSystem, path, { acceptsLoss: false, includes: () => true })
    // After a rollback, the logs have batches of terms that this journal lacks. Recovery truncates those only if the
    // journal does not end with a clean shutdown.
    const journal = await openOfflineJournal(fileSystem, path)
    const [group] = journal.groups.values()
    const lsn = group === undefined ? journal.lastLsn : journal.raiseWalEpoch(group)
    await journal.durableUnlessFull(lsn).finally(() => journal.abandon())
  }
  const left = (await fileSystem.list(path)).find(isWalName)
  if (left !== undefined)
    throw new StorageError('corrupt', `${path}/${left}`, "a log is damaged: run 'millrace log check'")
}

/** Copies the journal and the internal logs. The old release cannot read what the new one adds to those logs. */
async function keepForRollback(fileSystem: FileSystem, path: string): Promise<void> {
  const kept = `${path}/${ROLLBACK_NAME}`
  await fileSystem.makeDirectory(kept)
  for (const name of await fileSystem.list(path)) {
    const isPartition = parsePartitionName(name) !== null
    if (isPartition ? hasInternalTopicPrefix(name) : name.startsWith('raft.'))
      await copy(fileSystem, `${path}/${name}`, `${kept}/${name}`)
  }
  await writeFormatVersion(fileSystem, kept, MIGRATED_FORMAT_VERSION)
}

/** Durably copies a file or a directory. The caller must sync the parent of `to`. */
async function copy(fileSystem: FileSystem, from: string, to: string): Promise<void> {
  if ((await fileSystem.stat(from))!.isDirectory) {
    await fileSystem.makeDirectory(to)
    for (const name of await fileSystem.list(from)) await copy(fileSystem, `${from}/${name}`, `${to}/${name}`)
    return fileSystem.syncDirectory(to)
  }
  return transfer(fileSystem, from, to, async (file, start, end) => {
    const bytes = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, end - start))
    if ((await file.read(bytes, start)) < bytes.length)
      throw new StorageError('io', from, 'the file has shrunk')
    return { bytes, next: start + bytes.length }
  })
}

/** Lists the partition directories whose records need a conversion. */
async function logsToUpgrade(fileSystem: FileSystem, path: string) {
  const logs: { topic: string; directory: string; names: string[] }[] = []
  for (const name of await fileSystem.list(path)) {
    const topic = parsePartitionName(name)?.topic ?? ''
    const directory = `${path}/${name}`
    if (needsUpgrade(topic)) logs.push({ topic, directory, names: await fileSystem.list(directory) })
  }
  return logs
}

async function stageSegments(fileSystem: FileSystem, path: string): Promise<void> {
  for (const { topic, directory, names } of await logsToUpgrade(fileSystem, path)) {
    for (const name of names) {
      if (!name.endsWith('.log')) continue
      const from = `${directory}/${name}`
      await transfer(fileSystem, from, `${from}${STAGED_SUFFIX}`, async (file, start, end) => {
        const batches: Buffer[] = []
        const next = await walkBatches(file, from, start, end, (buffer, at, filePosition) => {
          if (filePosition - start >= CHUNK_BYTES) return false
          batches.push(upgradeBatch(topic, Buffer.from(buffer.subarray(at, at + batchBytes(buffer, at)))))
          return true
        })
        // tidy: allow buffer-concat: a migration is not on the data path
        return { bytes: Buffer.concat(batches), next }
      })
    }
    await fileSystem.syncDirectory(directory)
  }
}

/** Writes and syncs `to` with the bytes that `read` returns for each part of `from`. */
function transfer(
  fileSystem: FileSystem,
  from: string,
  to: string,
  read: (file: OpenFile, start: number, end: number) => Promise<{ bytes: Buffer; next: number }>,
): Promise<void> {
  return withFile(fileSystem, from, 'read', (source) =>
    writeFileAndSync(fileSystem, to, async (target) => {
      const end = await source.byteLength()
      for (let start = 0, position = 0; start < end; ) {
        const { bytes, next } = await read(source, start, end)
        await writeFully(target, [bytes], position)
        position += bytes.length
        start = next
      }
    }),
  )
}

async function replaceSegments(fileSystem: FileSystem, path: string): Promise<void> {
  // A killed process may have left `format-version` in the page cache only.
  await fileSystem.syncDirectory(path)
  for (const { directory, names } of await logsToUpgrade(fileSystem, path)) {
    for (const name of names) {
      if (!name.endsWith(STAGED_SUFFIX)) continue
      const from = `${directory}/${name}`
      const to = from.slice(0, -STAGED_SUFFIX.length)
      // An index has file positions. Recovery builds a missing one again.
      if ((await fileSystem.stat(from))!.byteLength !== (await fileSystem.stat(to))?.byteLength) {
        for (const suffix of ['index', 'timeindex'])
          await unlinkIfExists(fileSystem, to.replace(/log$/, suffix))
        await fileSystem.syncDirectory(directory)
      }
      await fileSystem.rename(from, to)
    }
    await fileSystem.syncDirectory(directory)
  }
}
