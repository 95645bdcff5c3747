import {
  affectedLocalTimes,
  clockChanges,
  compensatesForDst,
  dueTime,
  nextRun,
} from '../../extensions/scheduler/cron/next-run.ts'
import type { ParsedSchedule } from '../../extensions/scheduler/cron/parsed-schedule.ts'
import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'
import {
  parseZonedTime,
  type ScheduleTimingOptions,
  scheduleFromOptions,
  withPatternOptions,
  withTimingOptions,
} from './schedule-options.ts'
import {
  abbreviateList,
  formatClockChange,
  formatLocalTime,
  formatTimeOfDay,
  formatUtcTime,
  formatWeekdayTime,
} from './time-format.ts'

const COUNT_DEFAULT = 10

interface PreviewOptions extends ScheduleTimingOptions {
  readonly count?: number
  readonly from?: string
}

/**
 * Implements `schedule preview`: prints a cron pattern's next run times and how daylight saving time affects
 * them.
 */
async function schedulePreview(
  { io, json }: CommandContext,
  pattern: string,
  { count = COUNT_DEFAULT, from, ...options }: PreviewOptions,
): Promise<number> {
  const schedule = scheduleFromOptions(pattern, options)
  const { zone, jitterMs } = schedule
  const rows: string[][] = []
  let lastMs = (from === undefined ? io.environment.wallMs() : parseZonedTime(from, zone, '--from')) - 1
  while (rows.length < count) {
    const next = nextRun(schedule, lastMs)
    if (next === null) break
    const notes = describeDstEffects(schedule, lastMs, next)
    const due = jitterMs === 0 ? [] : [formatUtcTime(dueTime(schedule, next))]
    if (json) {
      const line = {
        local: formatLocalTime(zone, next),
        utc: formatUtcTime(next),
        ...(due.length > 0 ? { due: due[0] } : {}),
        notes,
      }
      await io.out(`${JSON.stringify(line)}\n`)
    }
    rows.push([formatWeekdayTime(zone, next), formatUtcTime(next), ...due, notes.join('; ')])
    lastMs = next
  }
  if (json) return EXIT_OK
  const titles = ['LOCAL', 'UTC', ...(jitterMs === 0 ? [] : ['DUE']), 'NOTE'].map((title) => ({
    title,
    name: title !== 'NOTE',
  }))
  if (rows.length > 0)
    await io.out(renderTable(titles, rows, { columns: io.columns, colour: io.stdoutColour }))
  if (schedule.timetable.kind === 'manual') io.log('a @manually schedule runs only when it is triggered')
  else if (rows.length < count)
    io.log(
      rows.length === 0 ? 'the cron pattern has no upcoming runs' : 'the cron pattern has no further runs',
    )
  return EXIT_OK
}

/**
 * Describes how DST transitions affect the run at `atMs`, and which of the pattern's times were skipped since
 * the previous run at `lastMs`.
 */
function describeDstEffects(schedule: ParsedSchedule, lastMs: number, atMs: number): string[] {
  const { zone, timetable } = schedule
  if (timetable.kind !== 'cron') return []
  const atS = atMs / 1_000
  const notes: string[] = []
  for (const change of clockChanges(zone, lastMs, atMs)) {
    const skipped =
      change.fromWallS < change.toWallS ? affectedLocalTimes(schedule, change).map(formatTimeOfDay) : []
    if (skipped.length === 0) continue
    const transition = `clocks change from ${formatClockChange(change)}`
    const isMoved = compensatesForDst(schedule) && change.atS === atS
    notes.push(`${isMoved ? 'moved from' : 'skipped'} ${abbreviateList(skipped)}: ${transition}`)
  }
  const { endS, offsetS, repeatsUntilLocalS } = zone.periodAt(atS)
  const wallS = atS + offsetS
  if (wallS < repeatsUntilLocalS) notes.push(`${formatTimeOfDay(wallS)} occurs twice; this is the second`)
  else if (wallS >= endS + zone.periodAt(endS).offsetS)
    notes.push(`${formatTimeOfDay(wallS)} occurs twice; this is the first`)
  return notes
}

/** Registers the `schedule preview` command. */
export function addSchedulePreviewCommand(group: CliCommand): void {
  withTimingOptions(withPatternOptions(group.command('preview <pattern...>')))
    .description('show the next run times of a cron pattern; needs no broker')
    .option('--count <count>', `number of run times to show (default: ${COUNT_DEFAULT})`, parseCount)
    .option('--from <time>', 'show run times starting at this time (default: now)')
    .localAction((context, args: string[], options: PreviewOptions) =>
      schedulePreview(context, args.join(' '), options),
    )
    .details(
      "Quote the cron pattern so that the shell does not expand *. A time without a UTC offset, such as 2026-03-28T12:00, is read in the pattern's time zone.",
    )
    .examples(
      "millrace schedule preview '30 2 * * MON-FRI' --zone Europe/Berlin --count 10",
      'millrace schedule preview @every 90m --start 2026-12-24',
    )
}
