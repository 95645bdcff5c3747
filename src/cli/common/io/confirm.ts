import { CliError } from '../cli-error.ts'
import type { Io } from './io.ts'
import { splitLines } from './split-lines.ts'

/**
 * Asks the user at a terminal whether to continue.
 * @throws CliError that ends with `consequence` unless the answer is yes
 */
export async function confirm(io: Io, consequence: string): Promise<void> {
  io.log('Continue? [y/N]')
  for await (const line of splitLines(io.input())) {
    if (/^y(es)?$/i.test(String(line).trim())) return
    break
  }
  throw new CliError(`not confirmed; ${consequence}`)
}

/**
 * Says what a change deletes, and asks whether to continue.
 * @throws CliError unless the user confirms at a terminal
 */
export async function confirmDeletion(io: Io, description: string): Promise<void> {
  if (!io.isInteractive) throw new CliError(`${description}, so nothing was changed: pass --yes to confirm`)
  io.log(description)
  await confirm(io, 'nothing was changed')
}
