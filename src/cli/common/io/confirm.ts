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
