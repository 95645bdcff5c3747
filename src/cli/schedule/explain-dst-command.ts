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
import { usageError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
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
  { io, output }: CommandContext,
  words: string[],
  { year: requestedYear, ...options }: ExplainOptions,
): Promise<void> {
  const pattern = words.join(' ')
  const schedule = scheduleFromOptions(pattern, options)
  const { zone, timetable } = schedule
  if (timetable.kind !== 'cron') {
    io.log(`${pattern} does not use local time, so daylight saving time does not affect it`)
    return
  }
  const year = requestedYear ?? Number(formatLocalTime(zone, io.environment.wallMs()).slice(0, 4))
  if (year < YEAR_MIN || year > YEAR_MAX)
    throw usageError(`--year must be between ${YEAR_MIN} and ${YEAR_MAX}, got ${year}`)
  const yearStartMs = (calendarYear: number) =>
    zone.toEarliestUtc(Date.UTC(calendarYear, 0, 1) / 1_000) * 1_000
  const changes = clockChanges(zone, yearStartMs(year) - 1_000, yearStartMs(year + 1) - 1)
  const affectedTimes = (change: ClockChange) => affectedLocalTimes(schedule, change)
  await output.list(changes, {
    empty: `time zone ${zone.name} has no clock changes in ${year}${zone.name === 'UTC' ? '; use --zone to choose another time zone' : ''}`,
    toJson: (change) => ({
      utc: formatUtcTime(change.atS * 1_000),
      from: formatWallTime(change.fromWallS),
      to: formatWallTime(change.toWallS),
      times: affectedTimes(change).map(formatWallTime),
      ...Object.fromEntries(
        DST_MODES.map((dst) => [
          dst,
          runsAround(schedule, dst, change).map((ms) => formatLocalTime(zone, ms)),
        ]),
      ),
    }),
    columns: [
      { title: 'DATE', name: true, value: (change) => formatWallTime(change.fromWallS).slice(0, 10) },
      { title: 'CLOCK CHANGE', value: formatClockChange },
      {
        title: 'AFFECTED TIMES',
        value: (change) => abbreviateList(affectedTimes(change).map(formatTimeOfDay)) || null,
      },
      ...DST_MODES.map((dst) => ({
        title: dst.toUpperCase(),
        value: (change: ClockChange) =>
          affectedTimes(change).length === 0
            ? 'unaffected'
            : formatRuns(zone, change, runsAround(schedule, dst, change)),
      })),
    ],
  })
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
    .localAction(scheduleExplain)
    .examples("millrace schedule explain-dst '30 2 * * *' --zone America/New_York --year 2026")
}
