import type { TimeZone } from '../../base/time-zone.ts'
import {
  affectedLocalTimes,
  type ClockChange,
  clockChanges,
  runsBetween,
} from '../../extensions/scheduler/cron/next-run.ts'
import {
  DST_MODES,
  type DstMode,
  type ParsedSchedule,
} from '../../extensions/scheduler/cron/parsed-schedule.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'
import { type ScheduleTimingOptions, scheduleFromOptions, withPatternOptions } from './schedule-options.ts'
import {
  abbreviateList,
  formatClockChange,
  formatLocalTime,
  formatTimeOfDay,
  formatUtcTime,
  formatWallTime,
} from './time-format.ts'

const [YEAR_MIN, YEAR_MAX] = [1970, 2199]

interface ExplainOptions extends ScheduleTimingOptions {
  readonly year?: number
}

/**
 * Implements `schedule explain-dst`: lists a year's daylight saving transitions and how each `--dst` mode
 * handles a cron pattern's affected runs.
 */
async function scheduleExplain(
  { io, json }: CommandContext,
  pattern: string,
  { year: requestedYear, ...options }: ExplainOptions,
): Promise<number> {
  const schedule = scheduleFromOptions(pattern, options)
  const { zone, timetable } = schedule
  if (timetable.kind !== 'cron') {
    io.log(`${pattern} does not use local time, so daylight saving time does not affect it`)
    return EXIT_OK
  }
  const year = requestedYear ?? Number(formatLocalTime(zone, io.environment.wallMs()).slice(0, 4))
  if (year < YEAR_MIN || year > YEAR_MAX)
    throw new CliError(`--year must be between ${YEAR_MIN} and ${YEAR_MAX}, got ${year}`, EXIT_USAGE)
  const yearStartMs = (calendarYear: number) =>
    zone.toEarliestUtc(Date.UTC(calendarYear, 0, 1) / 1_000) * 1_000
  const changes = clockChanges(zone, yearStartMs(year) - 1_000, yearStartMs(year + 1) - 1)
  const rows: string[][] = []
  for (const change of changes) {
    const affected = affectedLocalTimes(schedule, change)
    const runs = DST_MODES.map((dst) => [dst, runsAround(schedule, dst, change)] as const)
    if (json) {
      const { atS, fromWallS, toWallS } = change
      const runsByMode = runs.map(([dst, times]) => [dst, times.map((time) => formatLocalTime(zone, time))])
      const [from, to, times] = [
        formatWallTime(fromWallS),
        formatWallTime(toWallS),
        affected.map(formatWallTime),
      ]
      await io.out(
        `${JSON.stringify({ utc: formatUtcTime(atS * 1_000), from, to, times, ...Object.fromEntries(runsByMode) })}\n`,
      )
    }
    const cells = runs.map(([, times]) =>
      affected.length === 0 ? 'unaffected' : formatRuns(zone, change, times),
    )
    const date = formatWallTime(change.fromWallS).slice(0, 10)
    rows.push([
      date,
      formatClockChange(change),
      abbreviateList(affected.map(formatTimeOfDay)) || '-',
      ...cells,
    ])
  }
  if (json) return EXIT_OK
  if (rows.length === 0)
    io.log(
      `time zone ${zone.name} has no clock changes in ${year}${zone.name === 'UTC' ? '; use --zone to choose another time zone' : ''}`,
    )
  else {
    const titles = ['DATE', 'CLOCK CHANGE', 'AFFECTED TIMES', ...DST_MODES.map((dst) => dst.toUpperCase())]
    const columns = titles.map((title, index) => ({ title, name: index === 0 }))
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
  return EXIT_OK
}

/**
 * Returns a schedule's run times around a DST transition. The range is both passes of a repeated interval,
 * or, after a skipped interval, a period of the same length.
 */
function runsAround(
  schedule: ParsedSchedule,
  dst: DstMode,
  { atS, fromWallS, toWallS }: ClockChange,
): number[] {
  const shiftS = Math.abs(toWallS - fromWallS)
  const fromS = toWallS > fromWallS ? atS : atS - shiftS
  return runsBetween({ ...schedule, dst }, fromS * 1_000, (atS + shiftS) * 1_000)
}

/**
 * Formats run times around a DST transition. Runs in the first and second pass of a repeated interval are
 * listed separately.
 */
function formatRuns(zone: TimeZone, { atS }: ClockChange, runs: readonly number[]): string {
  const formatTimes = (times: readonly number[]) =>
    abbreviateList(times.map((runMs) => formatTimeOfDay(zone.toLocal(runMs / 1_000))))
  const [before, after] = [
    runs.filter((runMs) => runMs < atS * 1_000),
    runs.filter((runMs) => runMs >= atS * 1_000),
  ]
  if (before.length > 0 && after.length > 0) return `${formatTimes(before)}, again ${formatTimes(after)}`
  return formatTimes(runs) || 'no run'
}

/** Registers the `schedule explain-dst` command. */
export function addScheduleExplainCommand(group: CliCommand): void {
  withPatternOptions(group.command('explain-dst <pattern...>'))
    .description('show how daylight saving time changes affect a cron pattern')
    .option('--year <year>', 'the year to examine (default: the current year)', parseCount)
    .localAction((context, args: string[], options: ExplainOptions) =>
      scheduleExplain(context, args.join(' '), options),
    )
    .examples("millrace schedule explain-dst '30 2 * * *' --zone America/New_York --year 2026")
}
