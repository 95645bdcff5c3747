import { TimeZone } from '../../base/time-zone.ts'
import { usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { parseZonedTime } from './schedule-options.ts'

interface BackfillOptions {
  readonly from: string
  readonly until?: string
}

/** Implements `schedule backfill`: creates a schedule's runs for a past time range. */
async function scheduleBackfill(
  { io, output, http }: HttpContext,
  id: string,
  { from, until }: BackfillOptions,
): Promise<void> {
  const params = { path: { id } }
  const { zone = 'UTC' } = (await http.GET('/v1/schedules/{id}', { params })).data
  const timeZone = new TimeZone(zone)
  const startMs = parseZonedTime(from, timeZone, '--from')
  const endMs = until === undefined ? io.environment.wallMs() : parseZonedTime(until, timeZone, '--until')
  if (startMs >= endMs)
    throw usageError(
      until === undefined
        ? `--from must be in the past, got ${from}`
        : `--from (${from}) must be earlier than --until (${until})`,
    )
  const range = { start: new Date(startMs).toISOString(), end: new Date(endMs).toISOString() }
  const { data } = await http.POST('/v1/schedules/{id}/backfill', { params, body: range })
  await output.status(data, `backfilling ${formatCount(data.runs, 'run')} of schedule ${id}`)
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
    .httpAction(scheduleBackfill)
    .examples('millrace schedule backfill report --from 2026-12-01 --until 2026-12-24')
}
