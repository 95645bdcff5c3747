import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { type DomainOptions, LimitsClient } from './limits-client.ts'

/** The options of `limit top`. */
interface TopOptions extends DomainOptions {
  readonly by: 'used' | 'rejected'
  readonly top: number
}

/**
 * Implements `limit top`: prints a rate limit's keys with the highest recent usage or the most rejections.
 */
async function limitTop({ io, json }: CommandContext, name: string, options: TopOptions): Promise<number> {
  const { period_ms: periodMs, keys: allKeys } = await new LimitsClient(io, options).top(name, options.by)
  const keys = allKeys.slice(0, options.top)
  if (json) {
    for (const key of keys) await io.out(`${JSON.stringify(key)}\n`)
    return EXIT_OK
  }
  const columns = [
    { title: 'KEY', name: true },
    { title: 'USED', numeric: true },
    { title: 'REJECTED', numeric: true },
  ]
  const rows = keys.map(({ key, used, rejected }) => [key === '' ? '-' : key, used, rejected])
  if (rows.length > 0)
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  const period = formatDuration(Math.round(periodMs / 1_000) * 1_000)
  io.log(
    rows.length === 0
      ? `no requests were ${options.by === 'used' ? 'allowed' : 'rejected'} in the last ${period} by this rate limit`
      : `rate limit totals for the last ${period}`,
  )
  return EXIT_OK
}

/** Defines the options, help and action of `limit top` on a subcommand that the caller created. */
export function defineLimitTopCommand(command: CliCommand): void {
  command
    .description('show the busiest keys of a rate limit in the last 1 to 2 minutes')
    .choiceOption(
      '--by <metric>',
      'sort rate limit keys by units allowed (used) or units rejected',
      ['used', 'rejected'],
      'used',
    )
    .option('--top <count>', 'number of rate limit keys to show, at most 400', parseCount, 20)
    .localAction(limitTop)
    .examples('millrace limit top login', 'millrace limit top login --by rejected')
}
