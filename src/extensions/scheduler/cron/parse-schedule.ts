import type { TimeZone } from '../../../base/time-zone.ts'
import { DIALECTS, type DialectName } from './dialect.ts'
import { type Part, partsOf } from './field.ts'
import { nextRun, runs } from './next-run.ts'
import { CronPattern } from './pattern.ts'
import type { DstMode, Schedule, Timetable } from './schedule.ts'
import { Faults, ScheduleFault } from './schedule-fault.ts'
import type { Zones } from './zones.ts'

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }
const EVERY_MS_MIN = 1_000
/** Ten thousand days: beyond, `@at` says it better. */
const EVERY_MS_MAX = 10_000 * 86_400_000
const NAMED_PATTERNS: Readonly<Record<string, string>> = {
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
  '@monthly': '0 0 1 * *',
  '@weekly': '0 0 * * 0',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@hourly': '0 * * * *',
}
/** The most runs that a schedule can be limited to: they are counted when it is read. */
const LIMIT_MAX = 10_000
const TEXT_LENGTH_MAX = 1_000
const EXCLUDED_PATTERNS_MAX = 20
const EXCLUDED_DATES_MAX = 1_000
const DAY_MS = 86_400_000

/** The settings of a schedule beside its text. Times are milliseconds since 1970. */
export interface ScheduleSettings {
  readonly name?: string | undefined
  /** A name of the IANA database; UTC if neither this nor the text says one. */
  readonly zone?: string | undefined
  /** Default: `millrace`, but a pattern that means something else in another dialect is rejected. */
  readonly dialect?: DialectName | undefined
  /** Default: that of the dialect. */
  readonly dst?: DstMode | undefined
  readonly jitterMs?: number | undefined
  /** Patterns, and dates such as 2026-12-25: at these times nothing runs. */
  readonly exclude?: readonly string[] | undefined
  readonly startMs?: number | undefined
  /** Exclusive. */
  readonly endMs?: number | undefined
  /** It runs so many times from `startMs` on, and then no more. */
  readonly limit?: number | undefined
}

/** Reads a schedule: a pattern of cron, `@daily` and the like, `@every`, `@at` or `@manually`, behind `CRON_TZ=ZONE` if wanted. */
export function parseSchedule(
  text: string,
  settings: ScheduleSettings,
  zones: Zones,
): Schedule | ScheduleFault {
  const {
    name = null,
    dialect,
    dst = DIALECTS[dialect ?? 'millrace'].dst,
    jitterMs = 0,
    startMs = 0,
    endMs = Number.POSITIVE_INFINITY,
  } = settings
  const words = wordsOf(text)
  if (words instanceof ScheduleFault) return words
  const prefix = /^(?:CRON_TZ|TZ)=/.exec(words[0]?.text ?? '')?.[0]
  const named = prefix === undefined ? null : behind(words.shift()!, prefix)
  if (words.length === 0) return new ScheduleFault('the cron pattern is missing', text.length)
  const timetable = timetableOf(words, dialect, name)
  if (timetable instanceof ScheduleFault) return timetable
  // It takes longer than all else.
  const zone = zoneOf(named, settings.zone, zones)
  if (zone instanceof ScheduleFault) return zone
  if (jitterMs > 0 && name === null)
    return new ScheduleFault(
      'the jitter (delay of each run) is derived from a hash of the schedule name: specify --name',
    )
  const excluded = exclusionsOf(settings.exclude ?? [], dialect, name)
  if (excluded instanceof ScheduleFault) return excluded
  const schedule = { timetable, zone, dst, name, jitterMs, ...excluded, startMs, endMs }
  const isNarrowed = settings.exclude !== undefined || endMs < Number.POSITIVE_INFINITY || startMs > 0
  if (isNarrowed && timetable.kind !== 'manual' && nextRun(schedule, startMs - 1) === null)
    return new ScheduleFault(
      'the schedule would never run: its start, end and exclusions rule out every run time',
    )
  return settings.limit === undefined ? schedule : limited(schedule, settings)
}

/** The words of a text, of which there is one at least. */
function wordsOf(text: string): Part[] | ScheduleFault {
  if (text.length > TEXT_LENGTH_MAX)
    return new ScheduleFault(`the cron pattern is longer than ${TEXT_LENGTH_MAX} characters`, TEXT_LENGTH_MAX)
  const words = [...text.matchAll(/\S+/g)].map((match) => ({ text: match[0], position: match.index }))
  return words.length === 0 ? new ScheduleFault('the cron pattern is missing', text.length) : words
}

function behind({ text, position }: Part, prefix: string): Part {
  return { text: text.slice(prefix.length), position: position + prefix.length }
}

/** The zone that the text names, or the settings, or both. */
function zoneOf(named: Part | null, set: string | undefined, zones: Zones): TimeZone | ScheduleFault {
  const position = named?.position ?? null
  if (named !== null && set !== undefined && named.text !== set)
    return new ScheduleFault(
      `conflicting time zones: the schedule specifies ${set}, but its cron pattern specifies ${named.text}`,
      position,
    )
  const found = zones.find(named?.text ?? set ?? 'UTC')
  return typeof found === 'string' ? new ScheduleFault(found, position) : found
}

function timetableOf(
  words: readonly Part[],
  dialect: DialectName | undefined,
  name: string | null,
): Timetable | ScheduleFault {
  const [first, second] = words
  const command = first!.text.toLowerCase()
  const argument = second ?? { text: '', position: first!.position + first!.text.length }
  const takesOne = command === '@every' || command === '@at'
  const surplus = words[takesOne ? 2 : 1]
  if (command.startsWith('@') && surplus !== undefined)
    return new ScheduleFault(
      `unexpected text after ${takesOne ? `${first!.text} ${second!.text}` : first!.text}`,
      surplus.position,
    )
  if (command === '@every' && dialect === 'kubernetes')
    return new ScheduleFault(
      '@every counts from the previous run in Kubernetes, but from the Unix epoch in Millrace: remove the dialect to accept that',
      first!.position,
    )
  if (command === '@every') return everyOf(argument)
  if (command === '@at') return atOf(argument)
  if (command === '@manually') return { kind: 'manual' }
  const named = command.startsWith('@') ? NAMED_PATTERNS[command] : undefined
  if (command.startsWith('@') && named === undefined) {
    const known = [...Object.keys(NAMED_PATTERNS), '@every 1h', '@at TIME', '@manually'].join(', ')
    return new ScheduleFault(
      `unknown schedule shorthand ${first!.text}: expected one of ${known}`,
      first!.position,
    )
  }
  const fields = named === undefined ? words : partsOf({ text: named, position: first!.position }, ' ')
  const pattern = patternOf(fields, '0', named === undefined ? dialect : 'millrace', name)
  return pattern instanceof ScheduleFault ? pattern : { kind: 'cron', pattern }
}

function patternOf(
  fields: readonly Part[],
  second: string,
  dialect: DialectName | undefined,
  name: string | null,
): CronPattern | ScheduleFault {
  const upper = fields.map(({ text, position }) => ({ text: upperCase(text), position }))
  const readAs = (one: DialectName): CronPattern | ScheduleFault => {
    const faults = new Faults()
    return CronPattern.read(upper, second, DIALECTS[one], name, faults) ?? faults.first!
  }
  const pattern = readAs(dialect ?? 'millrace')
  if (dialect !== undefined) return pattern
  if (pattern instanceof ScheduleFault) {
    const valid = (['kubernetes', 'quartz'] as const).find((other) => readAs(other) instanceof CronPattern)
    return valid === undefined
      ? pattern
      : new ScheduleFault(
          `${pattern.message}; or set the dialect to ${valid}, in which the pattern is valid`,
          pattern.position,
        )
  }
  const rivals = rivalsOf(upper).filter((other) => {
    const read = readAs(other)
    return read instanceof CronPattern && !read.isSameAs(pattern)
  })
  return rivals.length === 0 ? pattern : ambiguityOf(upper, rivals)
}

/** The dialects that may read a valid pattern differently. Most patterns have none, and are parsed only once. */
function rivalsOf(fields: readonly Part[]): readonly DialectName[] {
  if (fields.length > 5) return fields.some(({ text }) => text === '?') ? ['quartz'] : []
  return fields[2]!.text === '*' || fields[4]!.text === '*' ? [] : ['unix', 'kubernetes']
}

function ambiguityOf(fields: readonly Part[], rivals: readonly DialectName[]): ScheduleFault {
  const reason =
    fields.length > 5
      ? 'Quartz numbers the weekdays from Sunday = 1 instead of 0, and ignores a step after a name'
      : 'cron implementations disagree on whether a day must match both day fields or only one'
  return new ScheduleFault(
    `the cron pattern is ambiguous: ${reason}; set the dialect (--dialect) to ${rivals.join(', ')} or millrace`,
  )
}

/** `1h30m`, or `1h/5m`: five minutes after each full hour. */
function everyOf({ text, position }: Part): Timetable | ScheduleFault {
  const [every, phase] = partsOf({ text, position }, '/')
  const everyMs = durationOf(every!.text)
  const phaseMs = phase === undefined ? 0 : durationOf(phase.text)
  if (everyMs === null || everyMs < EVERY_MS_MIN || everyMs > EVERY_MS_MAX)
    return new ScheduleFault(
      `@every needs a duration from 1s to 10000d, such as 90s or 1h30m, got ${text || 'nothing'}`,
      position,
    )
  if (phaseMs === null || phaseMs >= everyMs)
    return new ScheduleFault(
      'the offset after / in @every must be a duration shorter than the interval, such as 1h/5m',
      phase!.position,
    )
  return { kind: 'every', everyMs, phaseMs }
}

/** A duration as Go writes it, in whole milliseconds, and days; null: it is none. */
function durationOf(text: string): number | null {
  if (!/^(?:\d{1,12}(?:\.\d{1,9})?(?:ms|[smhd]))+$/.test(text)) return null
  let totalMs = 0
  for (const [, count, unit] of text.matchAll(/([\d.]+)(ms|[smhd])/g))
    totalMs += Number(count) * UNIT_MS[unit!]!
  return Math.round(totalMs)
}

/** A time of RFC 3339, which says how far it is from UTC. */
function atOf({ text, position }: Part): Timetable | ScheduleFault {
  const isComplete = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/i.test(text)
  const atMs = isComplete && dayOf(text.slice(0, 10)) !== null ? Date.parse(text) : Number.NaN
  if (!Number.isNaN(atMs)) return { kind: 'at', atMs }
  return new ScheduleFault(
    `@at needs an RFC 3339 time such as 2026-12-24T18:00:00+01:00, got ${text || 'nothing'}`,
    position,
  )
}

/** Patterns, which without seconds mean whole minutes, and dates. */
function exclusionsOf(
  texts: readonly string[],
  dialect: DialectName | undefined,
  name: string | null,
): Pick<Schedule, 'exclusions' | 'excludedDays'> | ScheduleFault {
  const exclusions: CronPattern[] = []
  const excludedDays = new Set<number>()
  for (const text of texts) {
    const day = dayOf(text)
    if (day !== null) {
      excludedDays.add(day)
      continue
    }
    const words = wordsOf(text)
    const pattern = words instanceof ScheduleFault ? words : patternOf(words, '*', dialect, name)
    if (pattern instanceof ScheduleFault)
      return new ScheduleFault(`invalid exclusion '${text}': ${pattern.message}`)
    exclusions.push(pattern)
  }
  if (exclusions.length <= EXCLUDED_PATTERNS_MAX && excludedDays.size <= EXCLUDED_DATES_MAX)
    return { exclusions, excludedDays }
  return new ScheduleFault(
    `too many exclusions: a schedule can exclude at most ${EXCLUDED_PATTERNS_MAX} patterns and ${EXCLUDED_DATES_MAX} dates`,
  )
}

/** The day of a date such as 2026-12-25, counted from 1 January 1970; null: there is none. */
function dayOf(date: string): number | null {
  const ms = /^\d{4}-\d\d-\d\d$/.test(date) ? Date.parse(date) : Number.NaN
  // 30 February is taken for 2 March.
  return !Number.isNaN(ms) && new Date(ms).toISOString().startsWith(date) ? ms / DAY_MS : null
}

/** A schedule that ends with the last of so many runs. */
function limited(schedule: Schedule, { limit = 0, startMs }: ScheduleSettings): Schedule | ScheduleFault {
  if (startMs === undefined)
    return new ScheduleFault(
      'a schedule with a run limit (maximum number of runs) also needs a start time to count from',
    )
  if (limit < 1 || limit > LIMIT_MAX)
    return new ScheduleFault(`the schedule's run limit must be from 1 to ${LIMIT_MAX}, got ${limit}`)
  let lastMs = startMs
  let count = 0
  for (const at of runs(schedule, startMs - 1)) {
    lastMs = at
    if (++count === limit) break
  }
  return { ...schedule, endMs: lastMs + 1 }
}

/** In capitals, where each character keeps its place. */
function upperCase(text: string): string {
  return text.replace(/[a-z]+/g, (letters) => letters.toUpperCase())
}
