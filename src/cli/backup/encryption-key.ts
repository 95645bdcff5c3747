import { exec } from 'node:child_process'
import { parseEncryptionKey } from '../../storage/objects/encrypted-store.ts'
import { CliError, EXIT_USAGE, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { Io } from '../common/io/io.ts'
import { readTextFile } from '../common/io/read-file.ts'

/**
 * The source of a backup encryption key. The key itself is never an argument, which other users could see.
 */
export interface EncryptionKeyOptions {
  readonly keyFile?: string | undefined
  readonly keyCommand?: string | undefined
}

/** Maximum number of bytes to read from a key file or key command. */
const TEXT_BYTES_MAX = 4096
const COMMAND_MS_MAX = 60_000

/** Adds `--key-file` and `--key-command` to a command. */
export function withKeyOptions(command: CliCommand): CliCommand {
  return command
    .option(
      '--key-file <file>',
      "file with the repository's encryption key (default: $MILLRACE_BACKUP_KEY_FILE)",
    )
    .option(
      '--key-command <command>',
      'shell command that prints the encryption key (default: $MILLRACE_BACKUP_KEY_COMMAND)',
    )
}

/**
 * Returns the backup encryption key that the options or environment variables specify, or null if none is
 * set.
 * @throws CliError if the key is unreadable or invalid
 */
export function resolveRepositoryKey(
  { variables }: Io,
  options: EncryptionKeyOptions,
): Promise<Buffer | null> {
  if (options.keyFile !== undefined || options.keyCommand !== undefined) return readEncryptionKey(options)
  return readEncryptionKey({
    keyFile: variables['MILLRACE_BACKUP_KEY_FILE'],
    keyCommand: variables['MILLRACE_BACKUP_KEY_COMMAND'],
  })
}

/**
 * Reads a key, or returns null if no source is given. An empty source is an error, not "no encryption".
 * @throws CliError
 */
export async function readEncryptionKey({
  keyFile,
  keyCommand,
}: EncryptionKeyOptions): Promise<Buffer | null> {
  if (keyFile === '' || keyCommand === '')
    throw usageError('the encryption key file or command must not be empty')
  if (keyFile !== undefined && keyCommand !== undefined)
    throw usageError('specify either a key file or a key command, not both')
  if (keyFile !== undefined)
    return parseKey(readTextFile(keyFile, EXIT_USAGE, TEXT_BYTES_MAX), `key file ${keyFile}`)
  return keyCommand === undefined
    ? null
    : parseKey(await runKeyCommand(keyCommand), 'output of the key command')
}

function parseKey(text: string, source: string): Buffer {
  const key = parseEncryptionKey(text)
  if (key !== null) return key
  throw usageError(
    `the ${source} is not an encryption key: expected 32 random bytes in base64 or hex, such as the output of 'openssl rand -base64 32'`,
  )
}

/**
 * Runs the `--key-command` and returns its stdout. Errors omit the command line and stdout, because either
 * can contain a secret.
 */
function runKeyCommand(command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = exec(
      command,
      { timeout: COMMAND_MS_MAX, maxBuffer: TEXT_BYTES_MAX },
      (error, stdout, stderr) => {
        if (error === null) return resolve(stdout)
        const reason =
          typeof error.code === 'number'
            ? `exited with code ${error.code}`
            : `did not print at most ${TEXT_BYTES_MAX} bytes and exit within ${COMMAND_MS_MAX / 1_000} s`
        reject(new CliError(`the key command ${reason}${stderr.trim() === '' ? '' : `: ${stderr.trim()}`}`))
      },
    )
    child.stdin?.end()
  })
}
