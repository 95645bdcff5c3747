import { Option } from 'commander'
import { LockTimeoutError } from '../../../sdk/javascript/src/errors.ts'
import type { Lock, LockHolder } from '../../../sdk/javascript/src/generated/paths.ts'
import type { AcquireOptions } from '../../../sdk/javascript/src/services/lock-claim.ts'
import { Transport } from '../../../sdk/javascript/src/transport/transport.ts'
import { CliError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { parseCount, parseDurationMs } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'

const UNNAMED_OWNER = 'an unnamed client'

/** Command-line options for acquiring a distributed lock. Durations are in ms. */
export interface LockAcquireOptions {
  readonly owner?: string
  readonly data?: string
  readonly ttl: number
  readonly delay?: number
  readonly limit?: number
  readonly wait?: number
}

/** Adds the options that `lock acquire` and `lock run` share. */
export function withAcquireOptions(command: CliCommand): CliCommand {
  return command
    .option('--owner <text>', 'name of the lock holder, visible to other clients')
    .option('--data <text>', 'extra information about the lock holder for other clients, such as its address')
    .addOption(
      new Option('--ttl <duration>', 'lease duration; the lock expires unless it is renewed within this time')
        .argParser(parseDurationMs)
        .default(30_000, '30s'),
    )
    .option(
      '--delay <duration>',
      'keep the lock unavailable for this long after the lease expires (default: 0s)',
      parseDurationMs,
    )
    .option(
      '--limit <count>',
      'maximum number of concurrent lock holders, including you (default: 1)',
      parseCount,
    )
}

/**
 * Runs `work` with the SDK's transport and the options for acquiring and renewing the lock `name`. SIGINT or
 * SIGTERM aborts the wait for the lock.
 * @throws CliError if the broker rejects a request or the wait is interrupted
 */
export async function withLockClient<Result>(
  { io, http, interruptSignal }: HttpContext,
  name: string,
  { owner = '', data, ttl, delay, limit, wait }: LockAcquireOptions,
  work: (
    transport: Transport,
    lockOptions: AcquireOptions & { readonly signal: AbortSignal },
  ) => Promise<Result>,
): Promise<Result> {
  // The SDK retries for 15 s, so detect a wrong address first.
  await http.selectBroker()
  const signal = interruptSignal()
  try {
    const transport = new Transport(http.sdkOptions, io.environment)
    return await work(transport, { owner, data, ttlMs: ttl, delayMs: delay, limit, waitMs: wait, signal })
  } catch (error) {
    if (error === signal.reason) throw new CliError(`interrupted while waiting for lock ${name}`)
    const holders = error instanceof LockTimeoutError && error.problem?.['holders']
    throw Array.isArray(holders)
      ? new CliError(formatLockHeldError(name, holders, wait))
      : http.explain(error)
  }
}

/**
 * Formats the error for a lock that could not be acquired. Names the holders, and suggests `--wait` if the
 * user did not wait.
 */
function formatLockHeldError(name: string, holders: readonly LockHolder[], waitMs = 0): string {
  const owners = holders.map(({ owner }) => (owner === '' ? UNNAMED_OWNER : owner))
  return `lock ${name} is held by ${owners.join(', ')}${waitMs === 0 ? '; use --wait 30s to wait for it' : ''}`
}

/** Formats a lock's holders and number of waiters as one line. */
export function formatLock({ name, holders, waiting }: Lock): string {
  const holderTexts = holders.map(
    ({ token, owner, expires_in_ms: remainingMs }) =>
      `${owner === '' ? UNNAMED_OWNER : owner} (fencing token ${token}, expires in ${formatDuration(remainingMs)})`,
  )
  const state = holderTexts.length === 0 ? 'free' : `held by ${holderTexts.join(', ')}`
  return `${name} ${state}${waiting === 0 ? '' : `; ${waiting} waiting`}`
}
