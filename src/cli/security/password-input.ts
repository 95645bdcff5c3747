import { nonBlankLines } from '../../base/text.ts'
import { usageError } from '../common/cli-error.ts'
import type { Io } from '../common/io/io.ts'
import { readSettingsFile } from '../common/io/read-file.ts'
import { readTextLines } from '../common/io/split-lines.ts'

/** Maximum password length that a broker accepts, in characters. */
const PASSWORD_LENGTH_MAX = 4_096
const RANDOM_BYTES = 24

/** Generates a random password of letters, digits, `-` and `_`. */
export function randomPassword({ environment }: Io): string {
  return environment.randomBytes(RANDOM_BYTES).toString('base64url')
}

/**
 * Reads a new password from the first non-blank line of a file or piped stdin, or prompts twice without echo.
 * Passwords are never arguments, because other users could read them in the process list.
 * @throws CliError if the password is unreadable, empty, too long or not confirmed
 */
export async function readNewPassword(io: Io, path: string | undefined): Promise<string> {
  const password = path === undefined ? await readFromStdin(io) : readPasswordFile(path)
  if (password === '') throw usageError('the password must not be empty')
  if (password.length > PASSWORD_LENGTH_MAX)
    throw usageError(`the password must be at most ${PASSWORD_LENGTH_MAX} characters long`)
  return password
}

async function readFromStdin(io: Io): Promise<string> {
  if (!io.isInteractive) {
    for await (const line of readTextLines(io.input(), 'stdin')) if (line.trim() !== '') return line
    return ''
  }
  const [password, confirmation] = await io.promptSecrets(['Password: ', 'Confirm password: '])
  if (confirmation !== password) throw usageError('the passwords do not match; nothing was changed')
  return password!
}

function readPasswordFile(path: string): string {
  return nonBlankLines(readSettingsFile(path))[0]?.text ?? ''
}
