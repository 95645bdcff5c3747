import { type FileSystem, withFile } from '../files/file-system.ts'
import { nullIfDamaged, nullIfMissing, StorageError } from '../files/storage-error.ts'
import { HEADER_BYTES, isEncryptedSegment } from './segment-header.ts'

/** The two copies of a data directory's key ring, in the order in which they are written. */
export const KEY_RING_NAMES = ['key-ring', 'key-ring.copy'] as const

/** Returns an error that no caller treats as corruption. */
export function keyError(path: string, message: string): StorageError {
  return new StorageError('unsupported-format', path, message)
}

/** @throws StorageError `unsupported-format` if the directory has a key ring. `options` names the ways to give a key. */
export async function throwIfKeyRequired(
  fileSystem: FileSystem,
  path: string,
  options: string,
): Promise<void> {
  if ((await fileSystem.stat(path))?.isDirectory !== true) return
  for (const name of KEY_RING_NAMES)
    if ((await fileSystem.stat(`${path}/${name}`)) !== null)
      throw keyError(path, `the data directory is encrypted: specify its key with ${options}`)
}

/** Reads the start of a segment file, and resolves to it if the file is encrypted. */
export async function readEncryptionHeader(fileSystem: FileSystem, path: string): Promise<Buffer | null> {
  const buffer = Buffer.allocUnsafe(HEADER_BYTES)
  const header = buffer.subarray(0, await withFile(fileSystem, path, 'read', (file) => file.read(buffer, 0)))
  return isEncryptedSegment(header) ? header : null
}

/** @throws StorageError `unsupported-format` if `fileSystem` returns the segment in encrypted form */
export async function throwIfEncryptedSegment(fileSystem: FileSystem, path: string): Promise<void> {
  if ((await readEncryptionHeader(fileSystem, path).catch(nullIfDamaged).catch(nullIfMissing)) !== null)
    throw keyError(
      path,
      `the segment is encrypted, but its data directory has no ${KEY_RING_NAMES[0]} file: put that file back and specify the key, or move the partition back to the broker that wrote it`,
    )
}
