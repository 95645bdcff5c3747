import { TimeZone } from '../../base/time-zone.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type FencedHttpOptions } from '../common/http/broker-http-client.ts'
import { type ScheduleResponse, schedulePath } from './schedule-api.ts'
import { parseZonedTime } from './schedule-options.ts'

interface BackfillOptions extends FencedHttpOptions {
  readonly from: string
  readonly until?: string
}

/** Implements `schedule backfill`: creates a schedule's runs for a past time range. */
async function scheduleBackfill(
  { io, json }: CommandContext,
  id: string,
  { from, until, ...options }: BackfillOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const { zone = 'UTC' } = bodyOrThrow(await http.requestJson('GET', schedulePath(id))) as ScheduleResponse
  const timeZone = new TimeZone(zone)
  const startMs = parseZonedTime(from, timeZone, '--from')
  const endMs = until === undefined ? io.environment.wallMs() : parseZonedTime(until, timeZone, '--until')
  if (startMs >= endMs)
    throw new CliError(
      until === undefined
        ? `--from must be in the past, got ${from}`
        : `--from (${from}) must be earlier than --until (${until})`,
      EXIT_USAGE,
    )
  const range = { start: new Date(startMs).toISOString(), end: new Date(endMs).toISOString() }
  const response = bodyOrThrow(await http.requestJson('POST', schedulePath(id, '/backfill'), range))
  const { runs } = response as { readonly runs: number }
  if (json) await io.out(`${JSON.stringify(response)}\n`)
  else io.log(`backfilling ${runs} ${runs === 1 ? 'run' : 'runs'} of schedule ${id}`)
  return EXIT_OK
}

/** Defines the options, help and action of `schedule backfill` on a subcommand that the caller created. */
export function defineScheduleBackfillCommand(command: CliCommand): void {
  command
    .description('create the runs of a cron schedule for a past time range')
    .requiredOption(
      '--from <time>',
      "start of the time range to backfill, inclusive; in the schedule's time zone unless it has a UTC offset",
    )
    .option('--until <time>', 'end of the time range to backfill, exclusive (default: now)')
    .localAction(scheduleBackfill)
    .examples('millrace schedule backfill report --from 2026-12-01 --until 2026-12-24')
}
