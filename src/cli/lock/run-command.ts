import { LockLostError } from '../../../sdk/javascript/src/errors.ts'
import type { AcquiredLock } from '../../../sdk/javascript/src/services/lock-claim.ts'
import { Locks } from '../../../sdk/javascript/src/services/locks.ts'
import { CliError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { parseDurationMs } from '../common/option-parsers.ts'
import { runChildProcess } from '../common/run-child-process.ts'
import { type LockAcquireOptions, withAcquireOptions, withLockClient } from './lock-api.ts'

/** The fraction of the lock's TTL between SIGTERM and SIGKILL for a program that has lost the lock. */
const GRACE_FRACTION = 1 / 8

/**
 * Implements `lock run`: runs a program while holding a distributed lock, and terminates it if the lock is
 * lost. Returns the program's exit code.
 */
function lockRun(
  context: HttpContext,
  name: string,
  command: readonly string[],
  options: LockAcquireOptions,
): Promise<number> {
  const graceMs = options.ttl * GRACE_FRACTION
  return withLockClient(context, name, options, (transport, lockOptions) => {
    const { signal: stopped } = lockOptions
    let wasTerminated = false
    const run = async ({ token, signal: lost }: Omit<AcquiredLock, 'release'>): Promise<number> => {
      const variables = { MILLRACE_LOCK_TOKEN: String(token) }
      const code = await runChildProcess(context.io, { command, variables, stopped, lost, graceMs })
      wasTerminated = lost.aborted
      return code
    }
    return new Locks(transport).withLock(name, run, lockOptions).catch((error) => {
      if (!(error instanceof LockLostError)) throw error
      const effect = wasTerminated ? `, so ${command[0]} was terminated` : ` before ${command[0]} exited`
      throw new CliError(`lost lock ${name}${effect}; another client may now hold the lock`)
    })
  })
}

/** Defines the options, help and action of `lock run` on a subcommand that the caller created. */
export function defineLockRunCommand(command: CliCommand): void {
  withAcquireOptions(command)
    .argument('<command...>', 'the program to run and its arguments, after --')
    .description('run a program while holding a lock; terminate it if the lock is lost')
    .option('--wait <duration>', 'maximum time to wait for the lock (default: no limit)', parseDurationMs)
    .httpAction(lockRun)
    .details(
      'Waits for the lock, renews it while the program runs, and releases it when the program exits. The program receives the fencing token in MILLRACE_LOCK_TOKEN. The exit code is that of the program.',
      'If the lock is lost, or cannot be renewed for three quarters of --ttl, the program and its children receive SIGTERM, then SIGKILL after another eighth of --ttl. The exit code is then 1.',
    )
    .examples('millrace lock run report -- ./make-report', 'millrace lock run leader --ttl 10s -- ./serve')
}
