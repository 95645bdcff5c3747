import type { Schedule } from '../../../sdk/javascript/src/generated/paths.ts'
import { formatLocalTime, type TimeZone } from '../../base/time-zone.ts'
import type { ClockChange } from '../../extensions/scheduler/cron/next-run.ts'

const WEEKDAYS = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat'] as const

/** Formats a Unix time as local time with the weekday, such as `Sun 2026-03-29 03:00:00 +02:00`. */
export function formatWeekdayTime(zone: TimeZone, atMs: number): string {
  const [date, time] = formatLocalTime(zone, atMs).split('T') as [string, string]
  return `${WEEKDAYS[new Date(date).getUTCDay()]} ${date} ${time.replace(/[+-]\d\d:\d\d$/, ' $&')}`
}

/**
 * Formats a Unix time such as `2026-03-29T01:00:00Z`. Milliseconds are included only if they are not zero.
 */
export function formatUtcTime(atMs: number): string {
  return new Date(atMs).toISOString().replace('.000Z', 'Z')
}

/**
 * Formats a local time as `02:30` or `02:30:15`. `wallS` is the local date and time, encoded as Unix seconds
 * as if it were UTC.
 */
export function formatTimeOfDay(wallS: number): string {
  return new Date(wallS * 1_000).toISOString().slice(11, 19).replace(/:00$/, '')
}

/**
 * Formats a time zone transition, such as `02:00 to 03:00`. Includes the dates if the clocks jump by a day or
 * more.
 */
export function formatClockChange({ fromWallS, toWallS }: ClockChange): string {
  const from = formatWallTime(fromWallS)
  const to = formatWallTime(toWallS)
  const spansFullDay = Math.abs(toWallS - fromWallS) >= 86_400
  return spansFullDay ? `${from} to ${to}` : `${formatTimeOfDay(fromWallS)} to ${formatTimeOfDay(toWallS)}`
}

/**
 * Formats a local date and time, such as `2026-03-29 02:30`. `wallS` encodes it as Unix seconds as if it were
 * UTC.
 */
function formatWallTime(wallS: number): string {
  return `${new Date(wallS * 1_000).toISOString().slice(0, 10)} ${formatTimeOfDay(wallS)}`
}

/** Joins items with commas. More than four items are shortened to the first two, the last and the count. */
export function abbreviateList(texts: readonly string[]): string {
  if (texts.length <= 4) return texts.join(', ')
  return `${texts.slice(0, 2).join(', ')} … ${texts.at(-1)} (${texts.length})`
}

/** Returns a schedule's next run time, or a short reason why it has none. */
export function formatNextRun({ state, depends_on: dependencies }: Schedule): string {
  if (state.blocked_reason !== null) return `blocked: ${state.blocked_reason}`
  if (state.paused) return 'paused'
  return state.next ?? (dependencies === undefined ? 'never' : 'after its dependencies')
}
