import { createCipheriv, hkdfSync } from 'node:crypto'
import { writeInt64 } from '../../base/bytes.ts'
import { getOrCreate } from '../../base/collections.ts'
import { baseName, parentDirectory } from '../files/file-names.ts'
import {
  type BlockCipher,
  type FileSystem,
  type OpenFile,
  withFile,
  wrapFileSystem,
} from '../files/file-system.ts'
import { nullIfMissing } from '../files/storage-error.ts'
import { type DataKeys, SegmentCipher } from './segment-cipher.ts'
import { keyError } from './unencrypted-directory.ts'

/** The name of a segment file with any suffix, or of a file in which `log repair` saves removed batches. */
export const SEGMENT_NAME = /^\d{20}\.(log(\.|$)|\d+\.(torn|aborted)$)/

/**
 * Returns a file system that encrypts new segment files, and reads both encrypted and plain ones. Positions and lengths
 * are those of the plain file. Other files are not changed.
 */
export function encryptSegments(
  inner: FileSystem,
  keys: DataKeys,
  randomBytes: (count: number) => Buffer,
): FileSystem {
  /** By directory and name. An entry outlasts its handles, so that reopening a file does not need another key stream. */
  const ciphers = new Map<string, Map<string, SegmentCipher>>()
  const filesOf = (path: string) => getOrCreate(ciphers, parentDirectory(path), () => new Map())
  const cipherOf = (path: string) =>
    getOrCreate(filesOf(path), baseName(path), () => new SegmentCipher(path, keys, randomBytes))
  const knownCipher = (path: string) => ciphers.get(parentDirectory(path))?.get(baseName(path))
  const isSegment = (path: string) => SEGMENT_NAME.test(baseName(path))
  const forget = (path: string): void => {
    ciphers.get(parentDirectory(path))?.delete(baseName(path))
    ciphers.delete(path)
  }
  // An open that overlapped a rename could pair one file with the key streams of another.
  const inOrder = createPathQueue()
  const fileSystem = wrapFileSystem(inner, {
    cipher: createBlockCipher(keys),
    async open(path, mode) {
      if (!isSegment(path)) return inner.open(path, mode)
      const { file, cipher } = await inOrder([path], async () => ({
        file: await inner.open(path, mode),
        cipher: cipherOf(path),
      }))
      try {
        await cipher.load(file)
      } catch (error) {
        await file.close()
        throw error
      }
      return encryptedFile(file, cipher)
    },
    async stat(path) {
      if (!isSegment(path)) return inner.stat(path)
      const { stat, cipher } = await inOrder([path], async () => ({
        stat: await inner.stat(path),
        cipher: knownCipher(path),
      }))
      if (stat === null) return null
      // Only the first call needs a file descriptor, and startup makes that call.
      if (cipher?.isLoaded) return { ...stat, byteLength: cipher.plainLength(stat.byteLength) }
      if (stat.byteLength === 0) return stat
      const byteLength = await withFile(fileSystem, path, 'read', (file) => file.byteLength()).catch(
        nullIfMissing,
      )
      return byteLength === null ? null : { ...stat, byteLength }
    },
    rename: (from, to) =>
      inOrder([from, to], async () => {
        await inner.rename(from, to)
        const cipher = knownCipher(from)
        for (const path of [from, to]) forget(path)
        if (cipher !== undefined) filesOf(to).set(baseName(to), cipher)
      }),
    unlink: (path) => inOrder([path], () => inner.unlink(path).then(() => forget(path))),
    removeDirectory: (path) => inner.removeDirectory(path).then(() => forget(path)),
  })
  return fileSystem
}

/** Uses AES-256-CTR with one key per salt. The block number is the upper half of the counter. */
function createBlockCipher(keys: DataKeys): BlockCipher {
  let derived: { keyId: number; salt: Buffer; key: Buffer } | null = null
  return {
    currentKeyId: () => keys.currentId,
    apply(keyId, salt, number, bytes) {
      if (derived?.keyId !== keyId || derived.salt !== salt) {
        const dataKey = keys.get(keyId)
        if (dataKey === undefined)
          throw keyError('write-ahead log', `the data directory does not have data key ${keyId.toString(16)}`)
        derived = { keyId, salt, key: Buffer.from(hkdfSync('sha256', dataKey, salt, 'millrace wal', 32)) }
      }
      const counter = Buffer.alloc(16)
      writeInt64(counter, 0, number)
      bytes.set(createCipheriv('aes-256-ctr', derived.key, counter).update(bytes))
    },
  }
}

/** Returns a function that runs `work` after all earlier work on any of `paths`. */
function createPathQueue(): <T>(paths: readonly string[], work: () => Promise<T>) => Promise<T> {
  const latest = new Map<string, Promise<unknown>>()
  return (paths, work) => {
    const result = Promise.allSettled(paths.map((path) => latest.get(path))).then(work)
    for (const path of paths) latest.set(path, result)
    return result.finally(() => {
      for (const path of paths) if (latest.get(path) === result) latest.delete(path)
    })
  }
}

function encryptedFile(file: OpenFile, cipher: SegmentCipher): OpenFile {
  return {
    fd: -1,
    read: (target, position) => cipher.read(file, target, position),
    readStored: (target, position) => file.read(target, cipher.filePosition(position)),
    write: (buffers, position) => cipher.write(file, buffers, position, false),
    writeSynced: (buffers, position) => cipher.write(file, buffers, position, true),
    writeBack: (bytes, position) => cipher.writeBack(file, bytes, position),
    decodeCached: (read, target, position) => cipher.readCached(file, read, target, position),
    sync: () => file.sync(),
    truncate: (byteLength) => cipher.truncate(file, byteLength),
    byteLength: () => cipher.byteLength(file),
    close: () => file.close(),
    isAppendable: () => cipher.isAppendable,
    isEncrypted: () => cipher.isEncrypted(file),
  }
}
