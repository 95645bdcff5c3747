import type { Command } from 'commander'
import { withLock } from '../../src/http-client/client.ts'
import { CliError } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type AskOptions, parseLength, withAskOptions, withLockClient } from '../lock-http.ts'
import { runProgram } from '../program-run.ts'
import type { Wiring } from '../wiring.ts'

/** The part of a lock's time in which a program that has lost it may end by itself. */
const GRACE_SHARE = 1 / 8

/** `lock run`: runs a program under a lock, and ends it when the lock is lost. Its exit code is that of the program. */
function lockRun(io: Io, name: string, words: readonly string[], options: AskOptions): Promise<number> {
  return withLockClient(io, name, options, (client, ask) =>
    withLock(client, name, ask, async ({ token, lost }) => {
      const variables = { MILLRACE_LOCK_TOKEN: String(token) }
      const graceMs = options.ttl * GRACE_SHARE
      const code = await runProgram(io, { words, variables, stopped: ask.signal, lost, graceMs })
      if (lost.aborted)
        throw new CliError(
          `lost lock ${name}, so ${words[0]} was terminated; another client may now hold the lock`,
        )
      return code
    }),
  )
}

/** The `lock run` command, of which `command` has the name and the options of all its like. */
export function lockRunCommand(command: Command, wiring: Wiring): void {
  withAskOptions(command)
    .argument('<command...>', 'the program to run and its arguments, after --')
    .description('run a program while holding a lock; terminate it if the lock is lost')
    .option('--wait <duration>', 'maximum time to wait for the lock (default: no limit)', parseLength)
    .action((name: string, words: string[], options: AskOptions) =>
      wiring.local(command, (io) => lockRun(io, name, words, options)),
    )
  wiring.details(
    command,
    'Waits for the lock, renews it while the program runs, and releases it when the program exits. The program receives the fencing token in MILLRACE_LOCK_TOKEN. The exit code is that of the program.',
    'If the lock is lost, or cannot be renewed for three quarters of --ttl, the program and its children receive SIGTERM, then SIGKILL after another eighth of --ttl. The exit code is then 1.',
  )
  wiring.example(
    command,
    'millrace lock run report -- ./make-report',
    'millrace lock run leader --ttl 10s -- ./serve',
  )
}
