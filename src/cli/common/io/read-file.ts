import { closeSync, openSync, readSync } from 'node:fs'
import { decodeText } from '../../../base/text.ts'
import { CliError, EXIT_USAGE, usageError } from '../cli-error.ts'

/** The maximum size of a file that a command reads at once. */
const FILE_BYTES_MAX = 256 * 1024 * 1024
const SETTINGS_BYTES_MAX = 4 * 1024 * 1024
const CHUNK_BYTES = 64 * 1024

/**
 * Reads a binary file that the user named. The file may be a pipe, such as /dev/stdin.
 * @throws CliError if the read fails, or the file exceeds `bytesMax`
 */
export function readInputFile(path: string, exitCode?: number, bytesMax = FILE_BYTES_MAX): Buffer {
  const chunks: Buffer[] = []
  const scratch = Buffer.allocUnsafe(CHUNK_BYTES)
  let descriptor: number | undefined
  try {
    descriptor = openSync(path, 'r')
    for (let totalBytes = 0; totalBytes <= bytesMax; ) {
      const readBytes = readSync(descriptor, scratch)
      if (readBytes === 0) return Buffer.concat(chunks)
      chunks.push(Buffer.from(scratch.subarray(0, readBytes)))
      totalBytes += readBytes
    }
  } catch (error) {
    throw fileReadError(path, error, exitCode)
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
  throw new CliError(`cannot read ${path}: the file exceeds the limit of ${bytesMax} bytes`, exitCode)
}

/**
 * Reads a text file that the user named, like `readInputFile`.
 * @throws CliError also if the file is not UTF-8, which is a usage error
 */
export function readTextFile(path: string, exitCode?: number, bytesMax?: number): string {
  return decodeText(readInputFile(path, exitCode, bytesMax), path, usageError)
}

/** Converts the error of a failed file read to a CliError. A missing file gets a short message. */
export function fileReadError(path: string, error: unknown, exitCode?: number): CliError {
  const { code, message } = error as NodeJS.ErrnoException
  if (code === 'ENOENT') return new CliError(`file not found: ${path}`, exitCode)
  const reason = code === 'EISDIR' ? 'it is a directory; pass the path of a file' : message
  return new CliError(`cannot read ${path}: ${reason}`, exitCode)
}

/** Reads a config, key, password or certificate file as text. A failure is a usage error. */
export function readSettingsFile(path: string): string {
  return readTextFile(path, EXIT_USAGE, SETTINGS_BYTES_MAX)
}
