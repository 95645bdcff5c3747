import { formatLocalTime } from '../../base/time-zone.ts'
import {
  affectedLocalTimes,
  clockChanges,
  compensatesForDst,
  dueTime,
  nextRun,
} from '../../extensions/scheduler/cron/next-run.ts'
import type { ParsedSchedule } from '../../extensions/scheduler/cron/parsed-schedule.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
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
  { io, json, output }: CommandContext,
  words: string[],
  { count = COUNT_DEFAULT, from, ...options }: PreviewOptions,
): Promise<void> {
  const schedule = scheduleFromOptions(words.join(' '), options)
  const { zone, jitterMs } = schedule
  const rows: { atMs: number; utc: string; due: string | undefined; notes: string[] }[] = []
  let lastMs = (from === undefined ? io.environment.wallMs() : parseZonedTime(from, zone, '--from')) - 1
  while (rows.length < count) {
    const next = nextRun(schedule, lastMs)
    if (next === null) break
    const notes = describeDstEffects(schedule, lastMs, next)
    const due = jitterMs === 0 ? undefined : formatUtcTime(dueTime(schedule, next))
    rows.push({ atMs: next, utc: formatUtcTime(next), due, notes })
    lastMs = next
  }
  await output.list(rows, {
    toJson: ({ atMs, ...row }) => ({ local: formatLocalTime(zone, atMs), ...row }),
    columns: [
      { title: 'LOCAL', name: true, value: (row) => formatWeekdayTime(zone, row.atMs) },
      { title: 'UTC', name: true, value: (row) => row.utc },
      { title: 'DUE', isHidden: jitterMs === 0, name: true, value: (row) => row.due },
      { title: 'NOTE', value: (row) => row.notes.join('; ') },
    ],
  })
  if (json) return
  if (schedule.timetable.kind === 'manual') io.log('a @manually schedule runs only when it is triggered')
  else if (rows.length < count)
    io.log(
      rows.length === 0 ? 'the cron pattern has no upcoming runs' : 'the cron pattern has no further runs',
    )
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
    .localAction(schedulePreview)
    .details(
      "Quote the cron pattern so that the shell does not expand *. A time without a UTC offset, such as 2026-03-28T12:00, is read in the pattern's time zone.",
    )
    .examples(
      "millrace schedule preview '30 2 * * MON-FRI' --zone Europe/Berlin --count 10",
      'millrace schedule preview @every 90m --start 2026-12-24',
    )
}
