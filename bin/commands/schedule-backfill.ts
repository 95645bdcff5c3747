import type { Command } from 'commander'
import { TimeZone } from '../../src/base/time-zone.ts'
import { BrokerHttp, type ChangeOptions } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { type ShownSchedule, schedulePath } from '../schedule-http.ts'
import { momentOf } from '../schedule-options.ts'
import type { Wiring } from '../wiring.ts'

interface BackfillOptions extends ChangeOptions {
  readonly from: string
  readonly until?: string
}

/** `schedule backfill`: has a schedule run for past times. */
async function scheduleBackfill(
  io: Io,
  json: boolean,
  id: string,
  { from, until, ...options }: BackfillOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const { zone = 'UTC' } = rightOf(await http.askJson('GET', schedulePath(id))) as ShownSchedule
  const clocks = new TimeZone(zone)
  const startMs = momentOf(from, clocks, '--from')
  const endMs = until === undefined ? io.environment.wallMs() : momentOf(until, clocks, '--until')
  if (startMs >= endMs)
    throw new CliError(
      until === undefined
        ? `--from must be in the past, got ${from}`
        : `--from (${from}) must be earlier than --until (${until})`,
      EXIT_USAGE,
    )
  const times = { start: new Date(startMs).toISOString(), end: new Date(endMs).toISOString() }
  const answer = rightOf(await http.askJson('POST', schedulePath(id, '/backfill'), times))
  const { runs } = answer as { readonly runs: number }
  if (json) await io.out(`${JSON.stringify(answer)}\n`)
  else io.note(`backfilling ${runs} ${runs === 1 ? 'run' : 'runs'} of schedule ${id}`)
  return EXIT_OK
}

/** The `schedule backfill` command, of which `command` has the name and the options of all its like. */
export function scheduleBackfillCommand(command: Command, wiring: Wiring): void {
  command
    .description('create the runs of a cron schedule for a past time range')
    .requiredOption(
      '--from <time>',
      "start of the time range to backfill, inclusive; in the schedule's time zone unless it has a UTC offset",
    )
    .option('--until <time>', 'end of the time range to backfill, exclusive (default: now)')
    .action((id: string, options: BackfillOptions) =>
      wiring.local(command, (io, json) => scheduleBackfill(io, json, id, options)),
    )
  wiring.example(command, 'millrace schedule backfill report --from 2026-12-01 --until 2026-12-24')
}
