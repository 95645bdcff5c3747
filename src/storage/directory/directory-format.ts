import {
  FORMAT_VERSION,
  MIGRATED_FORMAT_VERSION,
  RELEASE_LEVEL_MAX,
  unsupportedFormatMessage,
  unsupportedLevelMessage,
} from '../../base/format-version.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import {
  batchBytes,
  batchIsCompressed,
  isBatchCrcValid,
  validateBatchHeader,
} from '../../protocol/record-batch.ts'
import { RecordCursor } from '../../protocol/record-cursor.ts'
import { JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME, ROLLBACK_NAME } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists, replaceFileAtomically } from '../files/file-system.ts'
import { nullIfDamaged, StorageError } from '../files/storage-error.ts'

/**
 * The name of the file that holds a data directory's format version and the CRC-32C of its digits, on one
 * line.
 */
const FORMAT_FILE_NAME = 'format-version'
/** The file with the directory's feature level, in the same encoding. A directory without it is at level 1. */
const LEVEL_FILE_NAME = 'feature-level'
/** The prefix of Millrace's internal topics, which a Kafka data directory does not have. */
const INTERNAL_PREFIX = '__millrace_'
const METADATA_DIRECTORY = `${INTERNAL_PREFIX}metadata-0`
/** The high four bits of the first byte of a MessagePack array with up to 15 elements. */
const FIXARRAY = 0x90
/** The content of `format-version` while a migration replaces files. Older releases take it for a newer format. */
export const MIGRATING_VERSION = 1213

/** Resolves to the phase with which `migrateDirectory` must continue, or to null if there is nothing to migrate. */
export async function pendingMigrationOf(
  fileSystem: FileSystem,
  path: string,
): Promise<'prepare' | 'replace' | null> {
  const version = await versionOf(fileSystem, path)
  if (version === MIGRATED_FORMAT_VERSION) return 'prepare'
  return version === MIGRATING_VERSION ? 'replace' : null
}

/**
 * Checks a data directory's format version and feature level without writing to disk. Call it before locking or
 * recovering the directory, because recovery would treat a newer format as corruption. Accepts a missing or empty
 * directory, and a Kafka data directory.
 * @throws StorageError `unsupported-format`
 */
export async function checkDirectoryFormat(fileSystem: FileSystem, path: string): Promise<void> {
  await checkFeatureLevel(fileSystem, path)
  const version = await versionOf(fileSystem, path)
  if (version === null || version === FORMAT_VERSION) return
  if (version === MIGRATED_FORMAT_VERSION || version === MIGRATING_VERSION) {
    const message = `the data directory has format version ${MIGRATED_FORMAT_VERSION}: start the broker, which migrates it`
    throw new StorageError('unsupported-format', path, message)
  }
  const advice =
    'run that version. To move to this release, create a new broker or cluster, each broker with an empty --data directory, and copy the records over: this release cannot join a cluster of that version'
  const message =
    version === 'unknown'
      ? `the data directory has an unknown format version, because it has no ${FORMAT_FILE_NAME} file and no readable metadata log: restore that file, or keep this directory and start with another, empty --data directory`
      : unsupportedFormatMessage('the data directory', version, advice)
  throw new StorageError('unsupported-format', path, `${message}. No data was changed`)
}

/**
 * Writes `format-version` if it is missing or corrupt. The directory must have passed `checkDirectoryFormat`.
 * Call it before creating any log, so that a crash cannot leave a directory of an unknown version.
 */
export async function ensureFormatFile(fileSystem: FileSystem, path: string): Promise<void> {
  if ((await readFormatFile(fileSystem, path)) === null)
    await writeFormatVersion(fileSystem, path, FORMAT_VERSION)
}

/** Durably replaces `format-version`. */
export function writeFormatVersion(fileSystem: FileSystem, path: string, version: number): Promise<void> {
  return replaceFileAtomically(fileSystem, path, FORMAT_FILE_NAME, encodeFormatFile(version))
}

/**
 * Returns the feature level that a data directory has stored, or 1 for a directory that does not exist.
 * @throws StorageError `unsupported-format` if this release does not support that level
 */
export async function checkFeatureLevel(fileSystem: FileSystem, path: string): Promise<number> {
  if ((await fileSystem.stat(path))?.isDirectory !== true) return 1
  if ((await fileSystem.stat(`${path}/${LEVEL_FILE_NAME}`)) === null) return 1
  // Level 1 has no file, so even a corrupt one proves level 2.
  const level = (await readFormatFile(fileSystem, path, LEVEL_FILE_NAME)) ?? 2
  if (level <= RELEASE_LEVEL_MAX) return level
  const advice = 'run the release that last used this data directory, or a newer one. No data was changed'
  throw new StorageError(
    'unsupported-format',
    path,
    unsupportedLevelMessage('the data directory', level, advice),
  )
}

/**
 * Durably stores a data directory's feature level. Releases without that level then reject the directory, so this also
 * removes the files that a migration has kept for a rollback.
 */
export async function writeFeatureLevel(fileSystem: FileSystem, path: string, level: number): Promise<void> {
  await fileSystem.removeDirectory(`${path}/${ROLLBACK_NAME}`)
  await replaceFileAtomically(fileSystem, path, LEVEL_FILE_NAME, encodeFormatFile(level))
}

/** Returns the contents of the `format-version` or `feature-level` file. */
export function encodeFormatFile(version: number): Buffer {
  const digits = Buffer.from(String(version))
  return Buffer.from(`${digits} ${crc32c(digits, 0, digits.length).toString(16).padStart(8, '0')}\n`)
}

/**
 * Returns the format version of the first intact record in metadata log batches, or null if there is none.
 */
export function metadataFormatVersion(batches: Buffer): number | null {
  for (let at = 0; validateBatchHeader(batches, at, batches.length) === null; at += batchBytes(batches, at)) {
    if (!isBatchCrcValid(batches, at) || batchIsCompressed(batches, at)) continue
    const cursor = new RecordCursor(batches, at)
    if (cursor.next() && cursor.valueLength > 1 && (batches[cursor.valuePosition]! & 0xf0) === FIXARRAY)
      return batches[cursor.valuePosition + 1]!
  }
  return null
}

async function versionOf(fileSystem: FileSystem, path: string): Promise<number | 'unknown' | null> {
  if ((await fileSystem.stat(path))?.isDirectory !== true) return null
  return (await readFormatFile(fileSystem, path)) ?? (await inferVersion(fileSystem, path))
}

async function readFormatFile(
  fileSystem: FileSystem,
  path: string,
  name = FORMAT_FILE_NAME,
): Promise<number | null> {
  const bytes = await readOrEmpty(fileSystem, `${path}/${name}`)
  const version = Number.parseInt(bytes.toString('latin1'), 10)
  return bytes.equals(encodeFormatFile(version)) ? version : null
}

/**
 * Determines the version of a directory without a valid `format-version` file. Returns null if the directory
 * has no trace of an internal topic.
 */
async function inferVersion(fileSystem: FileSystem, path: string): Promise<number | 'unknown' | null> {
  const names = await fileSystem.list(path)
  const metadataPath = `${path}/${METADATA_DIRECTORY}`
  for (const name of names.includes(METADATA_DIRECTORY) ? await fileSystem.list(metadataPath) : []) {
    if (!name.endsWith('.log')) continue
    const version = metadataFormatVersion(await readOrEmpty(fileSystem, `${metadataPath}/${name}`))
    if (version !== null) return version
  }
  // Both the file and the metadata log are damaged, which must not prevent a repair.
  if (names.includes(FORMAT_FILE_NAME)) return FORMAT_VERSION
  for (const name of names) {
    if (name.startsWith(INTERNAL_PREFIX)) return 'unknown'
    // Searching the bytes also works for a journal that is too damaged to load.
    const isJournal = name.startsWith(JOURNAL_NAME) || name.startsWith(JOURNAL_SNAPSHOT_NAME)
    if (isJournal && (await readOrEmpty(fileSystem, `${path}/${name}`)).includes(INTERNAL_PREFIX))
      return 'unknown'
  }
  return null
}

async function readOrEmpty(fileSystem: FileSystem, path: string): Promise<Buffer> {
  return (await readFileIfExists(fileSystem, path).catch(nullIfDamaged)) ?? Buffer.alloc(0)
}
