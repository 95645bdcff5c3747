import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { messageOf } from '../../../base/errors.ts'
import { CliError, EXIT_USAGE } from '../cli-error.ts'

/** Reads a file that the user named on the command line. Throws CliError if the read fails. */
export async function readInputFile(path: string): Promise<Buffer> {
  try {
    return await readFile(path)
  } catch (error) {
    throw new CliError(`cannot read ${path}: ${messageOf(error)}`)
  }
}

/** Converts the error of a failed file read to a CliError. A missing file gets a short message. */
export function fileReadError(path: string, error: unknown, exitCode?: number): CliError {
  const { code, message } = error as NodeJS.ErrnoException
  if (code === 'ENOENT') return new CliError(`file not found: ${path}`, exitCode)
  const reason = code === 'EISDIR' ? 'it is a directory; pass the path of a file' : message
  return new CliError(`cannot read ${path}: ${reason}`, exitCode)
}

/** Reads a config, key or certificate file. A failure is a usage error. */
export function readSettingsFile(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    throw fileReadError(path, error, EXIT_USAGE)
  }
}
