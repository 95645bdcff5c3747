import type { TimeZone } from '../../../base/time-zone.ts'
import { readDurationMs } from '../../../base/units.ts'
import { DIALECTS, type DialectName } from './dialect.ts'
import { type CronToken, splitToken } from './field-parser.ts'
import { nextRun, runTimes } from './next-run.ts'
import type { DstMode, ParsedSchedule, Timetable } from './parsed-schedule.ts'
import { CronPattern } from './pattern.ts'
import { ScheduleError } from './schedule-error.ts'
import type { TimeZoneCache } from './time-zone-cache.ts'

const EVERY_MS_MIN = 1_000
/** The longest `@every` interval: 10,000 days. `@at` is a better fit for anything longer. */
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
/** The largest run limit that a schedule can have. The runs are enumerated during parsing. */
const RUN_LIMIT_MAX = 10_000
const TEXT_LENGTH_MAX = 1_000
const EXCLUDED_PATTERNS_MAX = 20
const EXCLUDED_DATES_MAX = 1_000
const DAY_MS = 86_400_000

/** The settings that accompany a schedule expression. Times are Unix milliseconds. */
export interface ScheduleSettings {
  readonly name?: string | undefined
  /** An IANA time zone name. Default: the zone in the expression's `CRON_TZ=` prefix, or else UTC. */
  readonly zone?: string | undefined
  /**
   * The cron syntax of the pattern. Default: `millrace`, but a pattern that means something else in another
   * dialect is rejected.
   */
  readonly dialect?: DialectName | undefined
  /** How to handle daylight saving changes. The default depends on the cron dialect. */
  readonly dst?: DstMode | undefined
  readonly jitterMs?: number | undefined
  /** Cron patterns, and dates such as 2026-12-25, during which the schedule does not run. */
  readonly exclude?: readonly string[] | undefined
  readonly startMs?: number | undefined
  /** The schedule does not run at or after this time. */
  readonly endMs?: number | undefined
  /** The maximum number of runs, counted from `startMs`. */
  readonly limit?: number | undefined
}

/**
 * Parses a schedule expression: a cron pattern, a shorthand such as `@daily`, `@every`, `@at` or `@manually`,
 * with an optional `CRON_TZ=ZONE` prefix.
 */
export function parseSchedule(
  text: string,
  settings: ScheduleSettings,
  zones: TimeZoneCache,
): ParsedSchedule | ScheduleError {
  const {
    name = null,
    dialect,
    dst = DIALECTS[dialect ?? 'millrace'].dst,
    jitterMs = 0,
    startMs = 0,
    endMs = Number.POSITIVE_INFINITY,
  } = settings
  const words = tokenize(text)
  if (words instanceof ScheduleError) return words
  const prefix = /^(?:CRON_TZ|TZ)=/.exec(words[0]?.text ?? '')?.[0]
  const inlineZone = prefix === undefined ? null : stripPrefix(words.shift()!, prefix)
  if (words.length === 0) return new ScheduleError('the cron pattern is missing', text.length)
  const timetable = parseTimetable(words, dialect, name)
  if (timetable instanceof ScheduleError) return timetable
  // Loading the time zone is the slowest step, so the pattern is validated first.
  const zone = resolveZone(inlineZone, settings.zone, zones)
  if (zone instanceof ScheduleError) return zone
  if (jitterMs > 0 && name === null)
    return new ScheduleError(
      'the jitter (delay of each run) is derived from a hash of the schedule name: specify --name',
    )
  const excluded = parseExclusions(settings.exclude ?? [], dialect, name)
  if (excluded instanceof ScheduleError) return excluded
  const schedule = { timetable, zone, dst, name, jitterMs, ...excluded, startMs, endMs }
  const isNarrowed = settings.exclude !== undefined || endMs < Number.POSITIVE_INFINITY || startMs > 0
  if (isNarrowed && timetable.kind !== 'manual' && nextRun(schedule, startMs - 1) === null)
    return new ScheduleError(
      'the schedule would never run: its start, end and exclusions rule out every run time',
    )
  return settings.limit === undefined ? schedule : applyRunLimit(schedule, settings)
}

/** Splits an expression at whitespace. Returns an error if the expression is empty or too long. */
function tokenize(text: string): CronToken[] | ScheduleError {
  if (text.length > TEXT_LENGTH_MAX)
    return new ScheduleError(`the cron pattern is longer than ${TEXT_LENGTH_MAX} characters`, TEXT_LENGTH_MAX)
  const words = [...text.matchAll(/\S+/g)].map((match) => ({ text: match[0], position: match.index }))
  return words.length === 0 ? new ScheduleError('the cron pattern is missing', text.length) : words
}

function stripPrefix({ text, position }: CronToken, prefix: string): CronToken {
  return { text: text.slice(prefix.length), position: position + prefix.length }
}

/**
 * Returns the time zone named in the expression or the settings, or UTC. Returns an error if the name is
 * unknown or the two differ.
 */
function resolveZone(
  inlineZone: CronToken | null,
  configured: string | undefined,
  zones: TimeZoneCache,
): TimeZone | ScheduleError {
  const position = inlineZone?.position ?? null
  if (inlineZone !== null && configured !== undefined && inlineZone.text !== configured)
    return new ScheduleError(
      `conflicting time zones: the schedule specifies ${configured}, but its cron pattern specifies ${inlineZone.text}`,
      position,
    )
  const found = zones.find(inlineZone?.text ?? configured ?? 'UTC')
  return typeof found === 'string' ? new ScheduleError(found, position) : found
}

function parseTimetable(
  words: readonly CronToken[],
  dialect: DialectName | undefined,
  name: string | null,
): Timetable | ScheduleError {
  const [first, second] = words
  const command = first!.text.toLowerCase()
  const argument = second ?? { text: '', position: first!.position + first!.text.length }
  const hasArgument = command === '@every' || command === '@at'
  const surplus = words[hasArgument ? 2 : 1]
  if (command.startsWith('@') && surplus !== undefined)
    return new ScheduleError(
      `unexpected text after ${hasArgument ? `${first!.text} ${second!.text}` : first!.text}`,
      surplus.position,
    )
  if (command === '@every' && dialect === 'kubernetes')
    return new ScheduleError(
      '@every counts from the previous run in Kubernetes, but from the Unix epoch in Millrace: remove the dialect to accept that',
      first!.position,
    )
  if (command === '@every') return parseEvery(argument)
  if (command === '@at') return parseAt(argument)
  if (command === '@manually') return { kind: 'manual' }
  const expansion = command.startsWith('@') ? NAMED_PATTERNS[command] : undefined
  if (command.startsWith('@') && expansion === undefined) {
    const supported = [...Object.keys(NAMED_PATTERNS), '@every 1h', '@at TIME', '@manually'].join(', ')
    return new ScheduleError(
      `unknown schedule shorthand ${first!.text}: expected one of ${supported}`,
      first!.position,
    )
  }
  const fields =
    expansion === undefined ? words : splitToken({ text: expansion, position: first!.position }, ' ')
  const pattern = parsePattern(fields, '0', expansion === undefined ? dialect : 'millrace', name)
  return pattern instanceof ScheduleError ? pattern : { kind: 'cron', pattern }
}

function parsePattern(
  fields: readonly CronToken[],
  defaultSeconds: string,
  dialect: DialectName | undefined,
  name: string | null,
): CronPattern | ScheduleError {
  const upper = fields.map(({ text, position }) => ({ text: toAsciiUpperCase(text), position }))
  const parseAs = (candidate: DialectName) =>
    CronPattern.parse(upper, defaultSeconds, DIALECTS[candidate], name)
  const pattern = parseAs(dialect ?? 'millrace')
  if (dialect !== undefined) return pattern
  if (pattern instanceof ScheduleError) {
    const valid = (['kubernetes', 'quartz'] as const).find(
      (candidate) => parseAs(candidate) instanceof CronPattern,
    )
    return valid === undefined
      ? pattern
      : new ScheduleError(
          `${pattern.message}; or set the dialect to ${valid}, in which the pattern is valid`,
          pattern.position,
        )
  }
  const conflicting = possiblyConflictingDialects(upper).filter((candidate) => {
    const parsed = parseAs(candidate)
    return parsed instanceof CronPattern && !parsed.equals(pattern)
  })
  return conflicting.length === 0 ? pattern : ambiguityError(upper, conflicting)
}

/**
 * Returns the dialects that may interpret a valid pattern differently. Most patterns have none, and are
 * parsed only once.
 */
function possiblyConflictingDialects(fields: readonly CronToken[]): readonly DialectName[] {
  if (fields.length > 5) return fields.some(({ text }) => text === '?') ? ['quartz'] : []
  return fields[2]!.text === '*' || fields[4]!.text === '*' ? [] : ['unix', 'kubernetes']
}

function ambiguityError(fields: readonly CronToken[], conflicting: readonly DialectName[]): ScheduleError {
  const reason =
    fields.length > 5
      ? 'Quartz numbers the weekdays from Sunday = 1 instead of 0, and ignores a step after a name'
      : 'cron implementations disagree on whether a day must match both day fields or only one'
  return new ScheduleError(
    `the cron pattern is ambiguous: ${reason}; set the dialect (--dialect) to ${conflicting.join(', ')} or millrace`,
  )
}

/**
 * Parses the argument of `@every`: an interval such as `1h30m`, with an optional offset. `1h/5m` is five
 * minutes past every hour.
 */
function parseEvery({ text, position }: CronToken): Timetable | ScheduleError {
  const [every, phase] = splitToken({ text, position }, '/')
  const everyMs = parseDurationMs(every!.text)
  const phaseMs = phase === undefined ? 0 : parseDurationMs(phase.text)
  if (everyMs === null || everyMs < EVERY_MS_MIN || everyMs > EVERY_MS_MAX)
    return new ScheduleError(
      `@every needs a duration from 1s to 10000d, such as 90s or 1h30m, got ${text || 'nothing'}`,
      position,
    )
  if (phaseMs === null || phaseMs >= everyMs)
    return new ScheduleError(
      'the offset after / in @every must be a duration shorter than the interval, such as 1h/5m',
      phase!.position,
    )
  return { kind: 'every', everyMs, phaseMs }
}

function parseDurationMs(text: string): number | null {
  const ms = readDurationMs(text)
  return ms && Math.round(ms)
}

/** Parses the argument of `@at`: an RFC 3339 timestamp, which must include a UTC offset. */
function parseAt({ text, position }: CronToken): Timetable | ScheduleError {
  const isComplete = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/i.test(text)
  const atMs = isComplete && parseEpochDay(text.slice(0, 10)) !== null ? Date.parse(text) : Number.NaN
  if (!Number.isNaN(atMs)) return { kind: 'at', atMs }
  return new ScheduleError(
    `@at needs an RFC 3339 time such as 2026-12-24T18:00:00+01:00, got ${text || 'nothing'}`,
    position,
  )
}

/** Parses excluded dates and cron patterns. A pattern without a seconds field excludes entire minutes. */
function parseExclusions(
  texts: readonly string[],
  dialect: DialectName | undefined,
  name: string | null,
): Pick<ParsedSchedule, 'exclusions' | 'excludedDays'> | ScheduleError {
  const exclusions: CronPattern[] = []
  const excludedDays = new Set<number>()
  for (const text of texts) {
    const day = parseEpochDay(text)
    if (day !== null) {
      excludedDays.add(day)
      continue
    }
    const words = tokenize(text)
    const pattern = words instanceof ScheduleError ? words : parsePattern(words, '*', dialect, name)
    if (pattern instanceof ScheduleError)
      return new ScheduleError(`invalid exclusion '${text}': ${pattern.message}`)
    exclusions.push(pattern)
  }
  if (exclusions.length <= EXCLUDED_PATTERNS_MAX && excludedDays.size <= EXCLUDED_DATES_MAX)
    return { exclusions, excludedDays }
  return new ScheduleError(
    `too many exclusions: a schedule can exclude at most ${EXCLUDED_PATTERNS_MAX} patterns and ${EXCLUDED_DATES_MAX} dates`,
  )
}

/** Converts a date such as 2026-12-25 to days since 1970-01-01. Returns null if it is not a valid date. */
function parseEpochDay(date: string): number | null {
  const ms = /^\d{4}-\d\d-\d\d$/.test(date) ? Date.parse(date) : Number.NaN
  // Date.parse rolls 30 February over to 2 March.
  return !Number.isNaN(ms) && new Date(ms).toISOString().startsWith(date) ? ms / DAY_MS : null
}

/** Returns the schedule with its end time set just after run number `limit`. */
function applyRunLimit(
  schedule: ParsedSchedule,
  { limit = 0, startMs }: ScheduleSettings,
): ParsedSchedule | ScheduleError {
  if (startMs === undefined)
    return new ScheduleError(
      'a schedule with a run limit (maximum number of runs) also needs a start time to count from',
    )
  if (limit < 1 || limit > RUN_LIMIT_MAX)
    return new ScheduleError(`the schedule's run limit must be from 1 to ${RUN_LIMIT_MAX}, got ${limit}`)
  let lastMs = startMs
  let count = 0
  for (const at of runTimes(schedule, startMs - 1)) {
    lastMs = at
    if (++count === limit) break
  }
  return { ...schedule, endMs: lastMs + 1 }
}

/** Converts only ASCII letters to upper case, so that character positions do not change. */
function toAsciiUpperCase(text: string): string {
  return text.replace(/[a-z]+/g, (letters) => letters.toUpperCase())
}
