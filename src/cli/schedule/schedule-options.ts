import { parseDateTime } from '../../base/rfc3339.ts'
import type { TimeZone } from '../../base/time-zone.ts'
import { DIALECT_NAMES, type DialectName } from '../../extensions/scheduler/cron/dialect.ts'
import { parseSchedule, type ScheduleSettings } from '../../extensions/scheduler/cron/parse-schedule.ts'
import {
  DST_MODES,
  type DstMode,
  type ParsedSchedule,
} from '../../extensions/scheduler/cron/parsed-schedule.ts'
import { ScheduleError } from '../../extensions/scheduler/cron/schedule-error.ts'
import { TimeZoneCache } from '../../extensions/scheduler/cron/time-zone-cache.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { collectStrings, parseCount } from '../common/option-parsers.ts'
import { formatTimestamp, parseDurationOption } from '../common/time-arguments.ts'

/** Command-line options that, together with the cron pattern, determine when a schedule runs. */
export interface ScheduleTimingOptions {
  readonly dialect?: DialectName
  readonly zone?: string
  readonly dst?: DstMode
  readonly name?: string
  readonly jitter?: string
  readonly exclude?: readonly string[]
  readonly start?: string
  readonly end?: string
  readonly limit?: number
}

/** Adds the options for the dialect and time zone of a pattern. */
export function withZoneOption(command: CliCommand): CliCommand {
  return command
    .choiceOption(
      '--dialect <name>',
      'cron syntax of the pattern; required if the dialects disagree about its meaning',
      DIALECT_NAMES,
    )
    .option('--zone <name>', 'IANA time zone of the cron pattern, such as Europe/Berlin (default: UTC)')
}

/** Adds the options that affect how a cron pattern is parsed: `--dialect`, `--zone` and `--name`. */
export function withPatternOptions(command: CliCommand): CliCommand {
  return withZoneOption(command).option(
    '--name <name>',
    'schedule name, used as the hash seed for --jitter and for H and ~ in the cron pattern',
  )
}

/** Adds the options that shift or restrict a schedule's run times, such as `--jitter` and `--exclude`. */
export function withTimingOptions(command: CliCommand): CliCommand {
  return command
    .choiceOption(
      '--dst <mode>',
      'how to handle run times that daylight saving time skips or repeats (default: vixie, as in Vixie cron, or as in the --dialect)',
      DST_MODES,
    )
    .option('--jitter <duration>', 'delay each schedule run by a pseudo-random amount up to this duration')
    .option(
      '--exclude <pattern>',
      'skip schedule runs that match this cron pattern or date; repeatable',
      collectStrings,
    )
    .option('--start <time>', 'do not run the schedule before this time')
    .option('--end <time>', 'do not run the schedule at or after this time')
    .option('--limit <count>', 'end the schedule after this many runs, counted from --start', parseCount)
}

/**
 * Builds a schedule from a cron pattern and command-line options. Times without a UTC offset are in the
 * schedule's time zone.
 */
export function scheduleFromOptions(pattern: string, options: ScheduleTimingOptions): ParsedSchedule {
  const { dialect, zone, dst, name, exclude, limit } = options
  const zones = new TimeZoneCache()
  const settings = { dialect, zone, dst, name }
  const baseSchedule = parseOrThrow(pattern, settings, zones)
  const jitterMs = parseDurationOption('--jitter', options.jitter) ?? 0
  const startMs =
    options.start === undefined ? undefined : parseZonedTime(options.start, baseSchedule.zone, '--start')
  const endMs =
    options.end === undefined ? undefined : parseZonedTime(options.end, baseSchedule.zone, '--end')
  return parseOrThrow(pattern, { ...settings, jitterMs, exclude, limit, startMs, endMs }, zones)
}

const DAY_S = 86_400

/**
 * Parses an ISO 8601 date or time into Unix milliseconds. A value without a UTC offset is local time in
 * `zone`.
 */
export function parseZonedTime(text: string, zone: TimeZone, option: string): number {
  const [, date, time = 'T00:00', offset] =
    /^(\d{4}-\d\d-\d\d)([T ]\d\d:\d\d(?::\d\d(?:\.\d{1,3})?)?)? ?(Z|[+-]\d\d:\d\d)?$/.exec(text) ?? []
  const ms = parseDateTime(`${date}${time.replace(' ', 'T')}${offset ?? 'Z'}`)
  if (ms === null)
    throw usageError(`invalid ${option} '${text}': expected a time such as 2026-03-28 or 2026-03-28T12:00Z`)
  if (offset !== undefined) return ms
  const localS = Math.floor(ms / 1_000)
  if (text === date) return zone.toEarliestUtc(localS) * 1_000
  // The offsets of the day before and the day after differ around a clock change, which skips or repeats times.
  const readings = [
    ...new Set([-DAY_S, DAY_S].map((shiftS) => ms - zone.periodAt(localS + shiftS).offsetS * 1_000)),
  ]
  const valid = readings.filter((atMs) => zone.toLocal(Math.floor(atMs / 1_000)) === localS)
  if (valid.length === 1) return valid[0]!
  throw usageError(
    `invalid ${option} '${text}': the clocks in ${zone.name} change then, so it could mean ${readings.map(formatTimestamp).join(' or ')}`,
  )
}

function parseOrThrow(pattern: string, settings: ScheduleSettings, zones: TimeZoneCache): ParsedSchedule {
  const schedule = parseSchedule(pattern, settings, zones)
  if (!(schedule instanceof ScheduleError)) return schedule
  const { message, position } = schedule
  const location = position === null ? '' : ` (at character ${position + 1} of '${pattern}')`
  throw usageError(`${message}${location}`)
}
