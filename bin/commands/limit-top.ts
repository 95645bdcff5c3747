import { type Command, Option } from 'commander'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type DomainOptions, LimitsClient } from '../limits-client.ts'
import { parseCount } from '../parse.ts'
import { renderTable } from '../table.ts'
import { formatDuration } from '../time.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `limit top`. */
interface TopOptions extends DomainOptions {
  readonly by: 'used' | 'rejected'
  readonly top: number
}

/** `limit top`: the keys that use most of a limit just now, or are rejected most. */
async function limitTop(io: Io, json: boolean, name: string, options: TopOptions): Promise<number> {
  const { period_ms: overMs, keys: all } = await new LimitsClient(io, options).top(name, options.by)
  const keys = all.slice(0, options.top)
  if (json) {
    for (const key of keys) await io.out(`${JSON.stringify(key)}\n`)
    return EXIT_OK
  }
  const heading = [
    { title: 'KEY', name: true },
    { title: 'USED', numeric: true },
    { title: 'REJECTED', numeric: true },
  ]
  const rows = keys.map(({ key, used, rejected }) => [key === '' ? '-' : key, used, rejected])
  if (rows.length > 0) await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  const seconds = formatDuration(Math.round(overMs / 1_000) * 1_000)
  io.note(
    rows.length === 0
      ? `no requests were ${options.by === 'used' ? 'allowed' : 'rejected'} in the last ${seconds} by this rate limit`
      : `rate limit totals for the last ${seconds}`,
  )
  return EXIT_OK
}

/** The `limit top` command, of which `command` has the name and the options of all its like. */
export function limitTopCommand(command: Command, wiring: Wiring): void {
  command
    .description('show the busiest keys of a rate limit in the last 1 to 2 minutes')
    .addOption(
      new Option('--by <metric>', 'sort rate limit keys by units allowed (used) or units rejected')
        .choices(['used', 'rejected'])
        .default('used'),
    )
    .option('--top <count>', 'number of rate limit keys to show, at most 400', parseCount, 20)
    .action((name: string, options: TopOptions) =>
      wiring.local(command, (io, json) => limitTop(io, json, name, options)),
    )
  wiring.example(command, 'millrace limit top login', 'millrace limit top login --by rejected')
}
