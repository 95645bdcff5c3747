import { dirname, resolve } from 'node:path'
import { getOrCreate } from '../../base/collections.ts'
import { checkFeatureLevel } from '../../storage/directory/directory-format.ts'
import {
  throwIfEncryptedSegment,
  throwIfKeyRequired,
} from '../../storage/encryption/unencrypted-directory.ts'
import { type FileSystem, wrapFileSystem } from '../../storage/files/file-system.ts'
import { overlayFileSystem } from '../../storage/inspection/overlay-file-system.ts'
import { CliError, usageError } from './cli-error.ts'
import type { CliCommand } from './command-runner.ts'
import type { Io } from './io/io.ts'

/** The source of the key of an encrypted data directory. */
export interface DataKeyOptions {
  readonly dataKeyFile?: string | undefined
  readonly dataKeyCommand?: string | undefined
}

/** A file system for paths in several data directories, each of which can have its own keys. */
export interface InspectionFileSystem extends FileSystem {
  /** Returns the file system of one data directory, which has its `cipher`. Default: this file system. */
  forDirectory?(directory: string): Promise<FileSystem>
  /** Returns the same file system over an `overlayFileSystem` of the disk, below the encryption. Default: an overlay above it. */
  overlay?(isWritable?: (path: string) => boolean): InspectionFileSystem
}

const OPTION_NAMES = '--data-key-file or --data-key-command'

/** Adds `--data-key-file` and `--data-key-command` to a command. */
export function withDataKeyOptions(command: CliCommand): CliCommand {
  return command
    .option(
      '--data-key-file <file>',
      "file with the data directory's encryption key, as in log.encryption.key.file",
    )
    .option('--data-key-command <command>', "shell command that prints the data directory's encryption key")
}

async function readDataKeys(
  fileSystem: FileSystem,
  { dataKeyFile: file, dataKeyCommand: command }: DataKeyOptions,
): Promise<Buffer[] | null> {
  if (file !== undefined && command !== undefined)
    throw usageError(`specify either ${OPTION_NAMES}, not both`)
  const source = file !== undefined ? { file } : command !== undefined ? { command } : null
  if (source === null) return null
  return (await import('../../storage/encryption/key-source.ts'))
    .readKeys(fileSystem, source)
    .catch(failCommand)
}

function failCommand({ message }: Error): never {
  throw new CliError(message)
}

/** Returns the file system for a restore into `path`. It encrypts if the options specify a key. */
export async function fileSystemForRestore(
  { environment }: Io,
  inner: FileSystem,
  path: string,
  options: DataKeyOptions,
): Promise<FileSystem> {
  const keys = await readDataKeys(inner, options)
  if (keys === null) return throwIfKeyRequired(inner, path, OPTION_NAMES).then(() => inner, failCommand)
  // The key ring of a newer release could look damaged.
  await checkFeatureLevel(inner, path).catch(failCommand)
  const { openEncryptedDirectory } = await import('../../storage/encryption/encrypted-directory.ts')
  const opening = openEncryptedDirectory(inner, path, keys, (count) => environment.randomBytes(count))
  return (await opening.catch(failCommand)).fileSystem
}

/**
 * Returns a file system that uses, for each segment, the key ring of the data directory that contains it. It never changes
 * a key ring. It throws `unsupported-format` for a segment that it cannot decrypt.
 */
export async function fileSystemForInspection(
  { environment }: Io,
  inner: FileSystem,
  options: DataKeyOptions,
): Promise<InspectionFileSystem> {
  return decryptByDirectory(inner, await readDataKeys(inner, options), (count) =>
    environment.randomBytes(count),
  )
}

function decryptByDirectory(
  inner: FileSystem,
  keys: readonly Buffer[] | null,
  randomBytes: (count: number) => Buffer,
): InspectionFileSystem {
  const openDirectory = async (directory: string): Promise<FileSystem> => {
    if (keys === null) return throwIfKeyRequired(inner, directory, OPTION_NAMES).then(() => inner)
    const { KeyRing } = await import('../../storage/encryption/key-ring.ts')
    const { encryptSegments } = await import('../../storage/encryption/encrypted-file-system.ts')
    const ring = new KeyRing(inner, directory, randomBytes)
    return (await ring.load(keys)) ? encryptSegments(inner, ring, randomBytes) : inner
  }
  const directories = new Map<string, Promise<FileSystem>>()
  const forDirectory = (path: string) =>
    getOrCreate(directories, resolve(path), () => openDirectory(resolve(path)))
  const fileSystemOf = async (path: string): Promise<FileSystem> => {
    if (!/(^|\/)\d{20}\.(log(\.[^/]*)?|\d+\.(torn|aborted))$/.test(path)) return inner
    const fileSystem = await forDirectory(dirname(dirname(resolve(path))))
    if (fileSystem === inner) await throwIfEncryptedSegment(inner, path)
    return fileSystem
  }
  const wrapped = wrapFileSystem(inner, {
    open: async (path, mode) => (await fileSystemOf(path)).open(path, mode),
    stat: async (path) => (await fileSystemOf(path)).stat(path),
    rename: async (from, to) => (await fileSystemOf(from)).rename(from, to),
    unlink: async (path) => (await fileSystemOf(path)).unlink(path),
  })
  return {
    ...wrapped,
    forDirectory,
    overlay: (isWritable) => decryptByDirectory(overlayFileSystem(inner, isWritable), keys, randomBytes),
  }
}
