import type { DiskContext } from '../files/disk-space-monitor.ts'
import { baseName, WAL_PREFIX } from '../files/file-names.ts'
import {
  type FileSystem,
  readFileIfExists,
  syncDirectoryStrict,
  unlinkIfExists,
  withFile,
  writeFully,
} from '../files/file-system.ts'
import { asFatalError } from '../files/storage-error.ts'
import { RoundEncoder, SALT_BYTES, type StoredEntry } from './wal-format.ts'

/*
 * A file `wal.held.<group ID>` has the WAL entries of a partition whose only replica a replay could not complete, as one
 * round. The log is damaged meanwhile. It thus takes no writes, and erasure and key retirement wait for it.
 */

const HELD_PREFIX = `${WAL_PREFIX}held.`

export function heldPath(directory: string, ref: number): string {
  return `${directory}/${HELD_PREFIX}${ref}`
}

export function isHeldPath(path: string): boolean {
  return baseName(path).startsWith(HELD_PREFIX)
}

/**
 * Writes and syncs a held file. The caller must sync the directory.
 * @param entries Null to keep the contents of a valid file, which may be the only copy, and in the page cache only.
 */
export async function writeHeldEntries(
  context: DiskContext,
  path: string,
  entries: readonly StoredEntry[] | null,
): Promise<void> {
  const { fileSystem } = context
  const bytes = entries === null ? (await readFileIfExists(fileSystem, path))! : encode(context, entries)
  await withFile(fileSystem, path, 'append-or-create', async (file) => {
    await writeFully(file, [bytes], 0)
    await file.sync().catch((error: unknown) => Promise.reject(asFatalError(error, path)))
  })
}

function encode({ fileSystem, environment }: DiskContext, entries: readonly StoredEntry[]): Buffer {
  const round = new RoundEncoder()
  for (const entry of entries) round.add(entry, [entry.bytes], entry.bytes.length)
  // The flag must keep showing whether the segment is encrypted.
  const cipher = entries.some(({ isEncrypted }) => isEncrypted) ? fileSystem.cipher : undefined
  return round.finish(environment.randomBytes(SALT_BYTES), 0, cipher)
}

/** Durably deletes a log's held file, if it has one. Call it before the journal or a repair gives up the records. */
export async function removeHeldEntries(
  fileSystem: FileSystem,
  directory: string,
  ref: number,
): Promise<void> {
  await unlinkIfExists(fileSystem, heldPath(directory, ref))
  await syncDirectoryStrict(fileSystem, directory)
}
