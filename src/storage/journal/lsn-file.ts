import { crc32c } from '../../protocol/crc32c.ts'
import {
  type FileSystem,
  readFileIfExists,
  unlinkIfExists,
  withFile,
  writeFully,
} from '../files/file-system.ts'
import { nullIfDamaged } from '../files/storage-error.ts'

/**
 * The file `raft.lsn` holds one line: an LSN up to which the journal was durable, and the CRC-32C of its
 * digits. A journal that was truncated, or replaced by an older copy, is valid in itself, so only a second
 * file can reveal the loss. The value is a lower bound: the file is not fsynced, and is ignored if it is
 * missing or invalid.
 */
const LSN_FILE_NAME = 'raft.lsn'

function encodeLine(lsn: number): Buffer {
  const digits = Buffer.from(String(lsn).padStart(16, '0'))
  return Buffer.from(`${digits} ${crc32c(digits, 0, digits.length).toString(16).padStart(8, '0')}\n`)
}

/** Overwrites `raft.lsn` in place. The journal must be durable up to `lsn`. */
export async function writeLsnFile(fileSystem: FileSystem, directory: string, lsn: number): Promise<void> {
  const path = `${directory}/${LSN_FILE_NAME}`
  await withFile(fileSystem, path, 'append-or-create', (file) => writeFully(file, [encodeLine(lsn)], 0))
}

/**
 * Reads the log sequence number that the Raft journal must reach from `raft.lsn`. Resolves to 0 if that file
 * is missing or invalid.
 */
export async function readLsnFile(fileSystem: FileSystem, directory: string): Promise<number> {
  const bytes = await readFileIfExists(fileSystem, `${directory}/${LSN_FILE_NAME}`).catch(nullIfDamaged)
  const lsn = Number(bytes?.toString('latin1', 0, 16))
  return bytes?.equals(encodeLine(lsn)) ? lsn : 0
}

/** Removes `raft.lsn`, if it exists, before a new journal is created. */
export async function removeLsnFile(fileSystem: FileSystem, directory: string): Promise<void> {
  await unlinkIfExists(fileSystem, `${directory}/${LSN_FILE_NAME}`)
}
