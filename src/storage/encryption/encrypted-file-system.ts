import { getOrCreate } from '../../base/collections.ts'
import { baseName, parentDirectory } from '../files/file-names.ts'
import { type FileSystem, type OpenFile, withFile, wrapFileSystem } from '../files/file-system.ts'
import { nullIfDamaged, nullIfMissing } from '../files/storage-error.ts'
import { type DataKeys, SegmentCipher } from './segment-cipher.ts'
import { HEADER_BYTES } from './segment-header.ts'

/** The name of a segment file, with any suffix of a temporary or deleted file. */
const SEGMENT_NAME = /^\d{20}\.log(\.|$)/

/** A file system that encrypts segment files. */
export interface EncryptedFileSystem extends FileSystem {
  /** Resolves to whether all of a segment file is encrypted with the current data key. */
  isCurrent(path: string): Promise<boolean>
}

/**
 * Returns a file system that encrypts new segment files, and reads both encrypted and plain ones. Positions and lengths
 * are those of the plain file. Other files are not changed.
 */
export function encryptSegments(
  inner: FileSystem,
  keys: DataKeys,
  randomBytes: (count: number) => Buffer,
): EncryptedFileSystem {
  /** By directory and name. An entry outlasts its handles, so that reopening a file does not need another key stream. */
  const ciphers = new Map<string, Map<string, SegmentCipher>>()
  const filesOf = (path: string) => getOrCreate(ciphers, parentDirectory(path), () => new Map())
  const cipherOf = (path: string) =>
    getOrCreate(filesOf(path), baseName(path), () => new SegmentCipher(path, keys, randomBytes))
  const isSegment = (path: string) => SEGMENT_NAME.test(baseName(path))
  const forget = (path: string): void => {
    ciphers.get(parentDirectory(path))?.delete(baseName(path))
    ciphers.delete(path)
  }
  const fileSystem = wrapFileSystem(inner, {
    async open(path, mode) {
      const file = await inner.open(path, mode)
      if (!isSegment(path)) return file
      const cipher = cipherOf(path)
      try {
        await cipher.load(file)
      } catch (error) {
        await file.close()
        throw error
      }
      return encryptedFile(file, cipher)
    },
    async stat(path) {
      const stat = await inner.stat(path)
      if (stat === null || stat.byteLength === 0 || !isSegment(path)) return stat
      const byteLength = await withFile(fileSystem, path, 'read', (file) => file.byteLength())
        .catch((error) => nullIfDamaged(error) ?? Math.max(0, stat.byteLength - HEADER_BYTES))
        .catch(nullIfMissing)
      return byteLength === null ? null : { ...stat, byteLength }
    },
    async rename(from, to) {
      const cipher = ciphers.get(parentDirectory(from))?.get(baseName(from))
      await inner.rename(from, to)
      for (const path of [from, to]) forget(path)
      if (cipher !== undefined) filesOf(to).set(baseName(to), cipher)
    },
    unlink: (path) => inner.unlink(path).then(() => forget(path)),
    removeDirectory: (path) => inner.removeDirectory(path).then(() => forget(path)),
  })
  return {
    ...fileSystem,
    isCurrent: (path) => withFile(fileSystem, path, 'read', async () => cipherOf(path).isCurrent),
  }
}

function encryptedFile(file: OpenFile, cipher: SegmentCipher): OpenFile {
  return {
    fd: -1,
    read: (target, position) => cipher.read(file, target, position),
    write: (buffers, position) => cipher.write(file, buffers, position, false),
    writeSynced: (buffers, position) => cipher.write(file, buffers, position, true),
    sync: () => file.sync(),
    truncate: (byteLength) => cipher.truncate(file, byteLength),
    byteLength: () => cipher.byteLength(file),
    close: () => file.close(),
    isAppendable: () => cipher.isAppendable,
  }
}
