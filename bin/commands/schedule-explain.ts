import type { Command } from 'commander'
import type { TimeZone } from '../../src/base/time-zone.ts'
import {
  type ClockChange,
  clockChanges,
  runsBetween,
  touchedTimes,
} from '../../src/extensions/scheduler/cron/clock-changes.ts'
import { DST_MODES, type DstMode, type Schedule } from '../../src/extensions/scheduler/cron/schedule.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseCount } from '../parse.ts'
import { type ScheduleOptions, scheduleOf, withPatternOptions } from '../schedule-options.ts'
import { renderTable } from '../table.ts'
import { changeText, localTime, shortList, timeOfDay, utcTime, wallText } from '../wall-time.ts'
import type { Wiring } from '../wiring.ts'

const [YEAR_MIN, YEAR_MAX] = [1970, 2199]

interface ExplainOptions extends ScheduleOptions {
  readonly year?: number
}

/** `schedule explain-dst`: the changes of the clocks in a year, and what a pattern does then in each mode. */
async function scheduleExplain(
  io: Io,
  json: boolean,
  pattern: string,
  { year: given, ...options }: ExplainOptions,
): Promise<number> {
  const schedule = scheduleOf(pattern, options)
  const { zone, timetable } = schedule
  if (timetable.kind !== 'cron') {
    io.note(`${pattern} does not use local time, so daylight saving time does not affect it`)
    return EXIT_OK
  }
  const year = given ?? Number(localTime(zone, io.environment.wallMs()).slice(0, 4))
  if (year < YEAR_MIN || year > YEAR_MAX)
    throw new CliError(`--year must be between ${YEAR_MIN} and ${YEAR_MAX}, got ${year}`, EXIT_USAGE)
  const beginMs = (one: number) => zone.firstAt(Date.UTC(one, 0, 1) / 1_000) * 1_000
  const changes = clockChanges(zone, beginMs(year) - 1_000, beginMs(year + 1) - 1)
  const rows: string[][] = []
  for (const change of changes) {
    const touched = touchedTimes(schedule, change)
    const runs = DST_MODES.map((dst) => [dst, runsAround(schedule, dst, change)] as const)
    if (json) {
      const { atS, fromWallS, toWallS } = change
      const said = runs.map(([dst, times]) => [dst, times.map((time) => localTime(zone, time))])
      const [from, to, times] = [wallText(fromWallS), wallText(toWallS), touched.map(wallText)]
      await io.out(
        `${JSON.stringify({ utc: utcTime(atS * 1_000), from, to, times, ...Object.fromEntries(said) })}\n`,
      )
    }
    const told = runs.map(([, times]) => (touched.length === 0 ? 'unaffected' : textOf(zone, change, times)))
    const date = wallText(change.fromWallS).slice(0, 10)
    rows.push([date, changeText(change), shortList(touched.map(timeOfDay)) || '-', ...told])
  }
  if (json) return EXIT_OK
  if (rows.length === 0)
    io.note(
      `time zone ${zone.name} has no clock changes in ${year}${zone.name === 'UTC' ? '; use --zone to choose another time zone' : ''}`,
    )
  else {
    const heading = ['DATE', 'CLOCK CHANGE', 'AFFECTED TIMES', ...DST_MODES.map((dst) => dst.toUpperCase())]
    const columns = heading.map((title, index) => ({ title, name: index === 0 }))
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.colourOut }))
  }
  return EXIT_OK
}

/** The runs in the time that comes twice, or in as much after the change as it left out. */
function runsAround(schedule: Schedule, dst: DstMode, { atS, fromWallS, toWallS }: ClockChange): number[] {
  const lengthS = Math.abs(toWallS - fromWallS)
  const fromS = toWallS > fromWallS ? atS : atS - lengthS
  return runsBetween({ ...schedule, dst }, fromS * 1_000, (atS + lengthS) * 1_000)
}

/** The times of runs, those that came twice apart from each other. */
function textOf(zone: TimeZone, { atS }: ClockChange, runs: readonly number[]): string {
  const listed = (some: readonly number[]) => shortList(some.map((at) => timeOfDay(zone.wallAt(at / 1_000))))
  const [before, after] = [runs.filter((at) => at < atS * 1_000), runs.filter((at) => at >= atS * 1_000)]
  if (before.length > 0 && after.length > 0) return `${listed(before)}, again ${listed(after)}`
  return listed(runs) || 'no run'
}

/** The `schedule explain-dst` command. */
export function scheduleExplainCommand(group: Command, wiring: Wiring): void {
  const command = withPatternOptions(group.command('explain-dst <pattern...>'))
    .description('show how daylight saving time changes affect a cron pattern')
    .option('--year <year>', 'the year to examine (default: the current year)', parseCount)
    .action((words: string[], options: ExplainOptions) =>
      wiring.local(command, (io, json) => scheduleExplain(io, json, words.join(' '), options)),
    )
  wiring.example(command, "millrace schedule explain-dst '30 2 * * *' --zone America/New_York --year 2026")
}
