import { type Command, Option } from 'commander'
import type { TimeZone } from '../src/base/time-zone.ts'
import { DIALECT_NAMES, type DialectName } from '../src/extensions/scheduler/cron/dialect.ts'
import { parseSchedule, type ScheduleSettings } from '../src/extensions/scheduler/cron/parse-schedule.ts'
import { DST_MODES, type DstMode, type Schedule } from '../src/extensions/scheduler/cron/schedule.ts'
import { ScheduleFault } from '../src/extensions/scheduler/cron/schedule-fault.ts'
import { Zones } from '../src/extensions/scheduler/cron/zones.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import { collectNames, parseCount } from './parse.ts'
import { parseDuration } from './time.ts'

/** The options that say when a schedule runs, beside its pattern. */
export interface ScheduleOptions {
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
export function withZoneOption(command: Command): Command {
  const dialect = new Option(
    '--dialect <name>',
    'cron syntax of the pattern; required if the dialects disagree about its meaning',
  ).choices(DIALECT_NAMES)
  return command
    .addOption(dialect)
    .option('--zone <name>', 'IANA time zone of the cron pattern, such as Europe/Berlin (default: UTC)')
}

/** Adds the options that a pattern is read with. */
export function withPatternOptions(command: Command): Command {
  return withZoneOption(command).option(
    '--name <name>',
    'schedule name, used as the hash seed for --jitter and for H and ~ in the cron pattern',
  )
}

/** Adds the options that say when a schedule runs, beside its pattern and zone. */
export function withTimesOptions(command: Command): Command {
  const dst = new Option(
    '--dst <mode>',
    'how to handle run times that daylight saving time skips or repeats (default: vixie, as in Vixie cron, or as in the --dialect)',
  ).choices(DST_MODES)
  return command
    .addOption(dst)
    .option('--jitter <duration>', 'delay each schedule run by a pseudo-random amount up to this duration')
    .option(
      '--exclude <pattern>',
      'skip schedule runs that match this cron pattern or date; repeatable',
      collectNames,
    )
    .option('--start <time>', 'do not run the schedule before this time')
    .option('--end <time>', 'do not run the schedule at or after this time')
    .option('--limit <count>', 'end the schedule after this many runs, counted from --start', parseCount)
}

/** The schedule that a command line describes. A time without a zone is one of the schedule's own. */
export function scheduleOf(pattern: string, options: ScheduleOptions): Schedule {
  const { dialect, zone, dst, name, exclude, limit } = options
  const zones = new Zones()
  const settings = { dialect, zone, dst, name }
  const plain = read(pattern, settings, zones)
  const { jitter = '0s' } = options
  const jitterMs = parseDuration(jitter)
  if (jitterMs === null)
    throw new CliError(`invalid --jitter '${jitter}': expected a duration such as 30s or 5m`, EXIT_USAGE)
  const startMs = options.start === undefined ? undefined : momentOf(options.start, plain.zone, '--start')
  const endMs = options.end === undefined ? undefined : momentOf(options.end, plain.zone, '--end')
  return read(pattern, { ...settings, jitterMs, exclude, limit, startMs, endMs }, zones)
}

/** The milliseconds since 1970 of a date or a time, which is one of the zone's clocks where it does not say how far it is from UTC. */
export function momentOf(text: string, zone: TimeZone, option: string): number {
  const [, date, time = 'T00:00', offset] =
    /^(\d{4}-\d\d-\d\d)([T ]\d\d:\d\d(?::\d\d(?:\.\d{1,3})?)?)?(Z|[+-]\d\d:\d\d)?$/.exec(text) ?? []
  const ms = Date.parse(`${date}${time.replace(' ', 'T')}${offset ?? 'Z'}`)
  if (Number.isNaN(ms))
    throw new CliError(
      `invalid ${option} '${text}': expected a time such as 2026-03-28 or 2026-03-28T12:00Z`,
      EXIT_USAGE,
    )
  return offset === undefined ? zone.firstAt(Math.floor(ms / 1_000)) * 1_000 : ms
}

function read(pattern: string, settings: ScheduleSettings, zones: Zones): Schedule {
  const schedule = parseSchedule(pattern, settings, zones)
  if (!(schedule instanceof ScheduleFault)) return schedule
  const { message, position } = schedule
  const where = position === null ? '' : ` (at character ${position + 1} of '${pattern}')`
  throw new CliError(`${message}${where}`, EXIT_USAGE)
}
