import { readFileSync } from 'node:fs'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import type { Io } from './io.ts'

/** The longest password that a broker tries, characters. */
const LENGTH_MAX = 4_096
const RANDOM_BYTES = 24

/** A password that nobody has chosen, of letters, digits, - and _. */
export function randomPassword({ environment }: Io): string {
  return environment.randomBytes(RANDOM_BYTES).toString('base64url')
}

/**
 * A new password: the first line of a file or of what is piped in, or else typed twice, unseen. It is never an argument, which every user of
 * the machine could read in the list of processes. Throws CliError.
 */
export async function newPassword(io: Io, path: string | undefined): Promise<string> {
  const password = path === undefined ? await given(io) : lineOf(path)
  if (password === '') throw new CliError('the password must not be empty', EXIT_USAGE)
  if (password.length > LENGTH_MAX)
    throw new CliError(`the password must be at most ${LENGTH_MAX} characters long`, EXIT_USAGE)
  return password
}

async function given(io: Io): Promise<string> {
  if (!io.inputIsTyped) {
    let text = ''
    for await (const chunk of io.input()) {
      text += chunk.toString('latin1')
      if (text.includes('\n') || text.length > LENGTH_MAX * 4) break
    }
    return firstLine(Buffer.from(text, 'latin1').toString())
  }
  const [password, again] = await io.secrets(['Password: ', 'Confirm password: '])
  if (again !== password) throw new CliError('the passwords do not match; nothing was changed', EXIT_USAGE)
  return password!
}

function lineOf(path: string): string {
  try {
    return firstLine(readFileSync(path, 'utf8'))
  } catch (error) {
    throw new CliError(`cannot read the password file: ${(error as Error).message}`, EXIT_USAGE)
  }
}

function firstLine(text: string): string {
  return text.split(/\r?\n/, 1)[0]!
}
