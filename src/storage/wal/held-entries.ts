import type { DiskContext } from '../files/disk-space-monitor.ts'
import { baseName, WAL_PREFIX } from '../files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  syncDirectoryStrict,
  unlinkIfExists,
  withFile,
  writeFully,
} from '../files/file-system.ts'
import { asFatalError } from '../files/storage-error.ts'
import { RoundEncoder, SALT_BYTES, type StoredEntry, type WalEntry } from './wal-format.ts'

/*
 * A file `wal.held.<group ID>` has the WAL entries of a partition whose only replica a replay could not complete, as
 * rounds. Only the last round has a summary, so a file without one is incomplete. The log is damaged meanwhile. It thus
 * takes no writes, and erasure and key retirement wait for it.
 */

const HELD_PREFIX = `${WAL_PREFIX}held.`
const COPY_BYTES = 262144

export function heldPath(directory: string, ref: number): string {
  return `${directory}/${HELD_PREFIX}${ref}`
}

export function isHeldPath(path: string): boolean {
  return baseName(path).startsWith(HELD_PREFIX)
}

/** Writes a held file. Its methods can be repeated after ENOSPC or EMFILE. The caller must sync the directory. */
export class HeldFileWriter {
  readonly path: string
  readonly #fileSystem: FileSystem
  readonly #salt: Buffer
  #position = 0
  #roundCount = 0

  constructor({ fileSystem, environment }: DiskContext, path: string) {
    this.path = path
    this.#fileSystem = fileSystem
    this.#salt = environment.randomBytes(SALT_BYTES)
  }

  /** Encodes one entry as a round, and returns the function that writes it. */
  prepareEntry(entry: WalEntry, batches: Buffer, isEncrypted: boolean): () => Promise<void> {
    const round = new RoundEncoder()
    round.add(entry, [batches], batches.length)
    return this.#prepare(round, isEncrypted, false)
  }

  /** Returns the function that completes and syncs the file. Call it when all entries are written. */
  prepareEnd(latestEntries: readonly StoredEntry[]): () => Promise<void> {
    const round = new RoundEncoder()
    round.addSummary(latestEntries)
    return this.#prepare(
      round,
      latestEntries.some(({ isEncrypted }) => isEncrypted),
      true,
    )
  }

  #prepare(round: RoundEncoder, isEncrypted: boolean, shouldSync: boolean): () => Promise<void> {
    const fileSystem = this.#fileSystem
    // The flag must keep showing whether the segment is encrypted.
    const pages = round.finish(this.#salt, this.#roundCount++, isEncrypted ? fileSystem.cipher : undefined)
    const position = this.#position
    this.#position += pages.length
    return () =>
      withFile(fileSystem, this.path, 'append-or-create', async (file) => {
        await writeFully(file, [pages], position)
        if (shouldSync) await syncHeld(file, this.path)
      })
  }
}

/** Writes a valid held file again, and syncs it. It may be the only copy, and in the page cache only. */
export function rewriteHeldFile(fileSystem: FileSystem, path: string): Promise<void> {
  return withFile(fileSystem, path, 'update', async (file) => {
    const buffer = Buffer.allocUnsafe(COPY_BYTES)
    for (let at = 0, count = await file.read(buffer, 0); count > 0; count = await file.read(buffer, at)) {
      await writeFully(file, [buffer.subarray(0, count)], at)
      at += count
    }
    await syncHeld(file, path)
  })
}

function syncHeld(file: OpenFile, path: string): Promise<void> {
  return file.sync().catch((error: unknown) => Promise.reject(asFatalError(error, path)))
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
