import type { Command } from 'commander'
import { clockChanges, touchedTimes } from '../../src/extensions/scheduler/cron/clock-changes.ts'
import { dueTime, nextRun, runsOnceADay } from '../../src/extensions/scheduler/cron/next-run.ts'
import type { Schedule } from '../../src/extensions/scheduler/cron/schedule.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseCount } from '../parse.ts'
import {
  momentOf,
  type ScheduleOptions,
  scheduleOf,
  withPatternOptions,
  withTimesOptions,
} from '../schedule-options.ts'
import { renderTable } from '../table.ts'
import { changeText, localTime, readableTime, shortList, timeOfDay, utcTime } from '../wall-time.ts'
import type { Wiring } from '../wiring.ts'

const COUNT_DEFAULT = 10

interface PreviewOptions extends ScheduleOptions {
  readonly count?: number
  readonly from?: string
}

/** `schedule preview`: the next runs of a schedule, and what clocks do to them. */
async function schedulePreview(
  io: Io,
  json: boolean,
  pattern: string,
  { count = COUNT_DEFAULT, from, ...options }: PreviewOptions,
): Promise<number> {
  const schedule = scheduleOf(pattern, options)
  const { zone, jitterMs } = schedule
  const rows: string[][] = []
  let lastMs = (from === undefined ? io.environment.wallMs() : momentOf(from, zone, '--from')) - 1
  while (rows.length < count) {
    const next = nextRun(schedule, lastMs)
    if (next === null) break
    const notes = clockNotes(schedule, lastMs, next)
    const due = jitterMs === 0 ? [] : [utcTime(dueTime(schedule, next))]
    if (json) {
      const line = {
        local: localTime(zone, next),
        utc: utcTime(next),
        ...(due.length > 0 ? { due: due[0] } : {}),
        notes,
      }
      await io.out(`${JSON.stringify(line)}\n`)
    }
    rows.push([readableTime(zone, next), utcTime(next), ...due, notes.join('; ')])
    lastMs = next
  }
  if (json) return EXIT_OK
  const titles = ['LOCAL', 'UTC', ...(jitterMs === 0 ? [] : ['DUE']), 'NOTE'].map((title) => ({
    title,
    name: title !== 'NOTE',
  }))
  if (rows.length > 0) await io.out(renderTable(titles, rows, { columns: io.columns, colour: io.colourOut }))
  if (schedule.timetable.kind === 'manual') io.note('a @manually schedule runs only when it is triggered')
  else if (rows.length < count)
    io.note(
      rows.length === 0 ? 'the cron pattern has no upcoming runs' : 'the cron pattern has no further runs',
    )
  return EXIT_OK
}

/** Tells what changes of the clocks have to do with a run, or with times of the pattern between it and the run before. */
function clockNotes(schedule: Schedule, lastMs: number, atMs: number): string[] {
  const { zone, timetable } = schedule
  if (timetable.kind !== 'cron') return []
  const atS = atMs / 1_000
  const notes: string[] = []
  for (const change of clockChanges(zone, lastMs, atMs)) {
    const leftOut = change.fromWallS < change.toWallS ? touchedTimes(schedule, change).map(timeOfDay) : []
    if (leftOut.length === 0) continue
    const clocks = `clocks change from ${changeText(change)}`
    const isMadeGood = runsOnceADay(schedule) && change.atS === atS
    notes.push(`${isMadeGood ? 'moved from' : 'skipped'} ${shortList(leftOut)}: ${clocks}`)
  }
  const { endS, offsetS, shownS } = zone.stretchAt(atS)
  const wallS = atS + offsetS
  if (wallS < shownS) notes.push(`${timeOfDay(wallS)} occurs twice; this is the second`)
  else if (wallS >= endS + zone.stretchAt(endS).offsetS)
    notes.push(`${timeOfDay(wallS)} occurs twice; this is the first`)
  return notes
}

/** The `schedule preview` command. */
export function schedulePreviewCommand(group: Command, wiring: Wiring): void {
  const command = withTimesOptions(withPatternOptions(group.command('preview <pattern...>')))
    .description('show the next run times of a cron pattern; needs no broker')
    .option('--count <count>', `number of run times to show (default: ${COUNT_DEFAULT})`, parseCount)
    .option('--from <time>', 'show run times starting at this time (default: now)')
    .action((words: string[], options: PreviewOptions) =>
      wiring.local(command, (io, json) => schedulePreview(io, json, words.join(' '), options)),
    )
  wiring.details(
    command,
    "Quote the cron pattern so that the shell does not expand *. A time without a UTC offset, such as 2026-03-28T12:00, is read in the pattern's time zone.",
  )
  wiring.example(
    command,
    "millrace schedule preview '30 2 * * MON-FRI' --zone Europe/Berlin --count 10",
    'millrace schedule preview @every 90m --start 2026-12-24',
  )
}
