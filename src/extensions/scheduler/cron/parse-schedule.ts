import { parseDateTime, parseRfc3339 } from '../../../base/rfc3339.ts'
import { ambiguousZoneError, type TimeZone } from '../../../base/time-zone.ts'
import { exactDuration, expectedDuration, readDurationMs } from '../../../base/units.ts'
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
  /** Whether the schedule was accepted earlier. It keeps its meaning, even if it would be rejected as ambiguous today. */
  readonly isStored?: boolean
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
    isStored = false,
    dialect = isStored ? 'millrace' : undefined,
    dst = DIALECTS[dialect ?? 'millrace'].dst,
    jitterMs = 0,
    startMs = 0,
    endMs = Number.POSITIVE_INFINITY,
  } = settings
  const words = tokenize(normalizeEvery(text))
  if (words instanceof ScheduleError) return words
  const inlineZone = takeZone(words)
  if (words.length === 0) return new ScheduleError('the cron pattern is missing', text.length)
  const timetable = parseTimetable(words, dialect, name, isStored)
  if (timetable instanceof ScheduleError) return timetable
  // Loading the time zone is the slowest step, so the pattern is validated first.
  const zone = resolveZone(inlineZone, settings.zone, zones)
  if (zone instanceof ScheduleError) return zone
  const zoneError = isStored ? null : ambiguousZoneError(zone.name)
  if (zoneError !== null) return new ScheduleError(zoneError, inlineZone?.position)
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

/** Removes a `CRON_TZ=ZONE` prefix from `words`, and returns its zone. */
function takeZone(words: CronToken[]): CronToken | null {
  const prefix = /^(?:CRON_TZ|TZ)=/.exec(words[0]!.text)?.[0]
  if (prefix === undefined) return null
  const { text, position } = words.shift()!
  return { text: text.slice(prefix.length), position: position + prefix.length }
}

/** Returns why a stored schedule would be rejected as ambiguous today, or null. It parses only doubtful patterns. */
export function findAmbiguity(
  text: string,
  { name, dialect, zone, exclude = [] }: ScheduleSettings,
): string | null {
  const [words, ...exclusions] = [text, ...exclude].map(tokenize).filter((each) => Array.isArray(each))
  const zoneError = ambiguousZoneError(takeZone(words!)?.text ?? zone)
  if (zoneError !== null || dialect !== undefined) return zoneError
  const errors = [words!, ...exclusions].map((fields) => dialectConflict(fields, name ?? null))
  return errors.find((error) => error !== null)?.message ?? null
}

/** Rewrites the durations of `@every` that brokers of the first release cannot read, such as `1w` to `7d`. */
export function normalizeEvery(text: string): string {
  const rewrite = (part: string) => {
    const ms = readDurationMs(part)
    return Number.isInteger(ms) && !/^([\d.]+(ms|[smhd]))+\s*$/.test(part) ? exactDuration(ms!) : part
  }
  return text.replace(
    /(@every\s+)(.+)/i,
    (_, command, rest: string) => command + rest.split('/').map(rewrite).join('/'),
  )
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
  isStored: boolean,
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
  if (command === '@every') return parseEvery(argument, isStored)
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
  const parseAs = (candidate: DialectName) => parseIn(candidate, fields, name, defaultSeconds)
  const pattern = parseAs(dialect ?? 'millrace')
  if (dialect !== undefined) return pattern
  if (pattern instanceof ScheduleError) {
    const valid = (['kubernetes', 'quartz'] as const).find(
      (candidate) => parseAs(candidate) instanceof CronPattern,
    )
    return valid === undefined
      ? pattern
      : new ScheduleError(
          `${pattern.message}; or set the dialect to ${valid}, if you copied the pattern from there`,
          pattern.position,
        )
  }
  return dialectConflict(fields, name) ?? pattern
}

function parseIn(
  dialect: DialectName,
  fields: readonly CronToken[],
  name: string | null,
  defaultSeconds = '0',
) {
  const upper = fields.map(({ text, position }) => ({ text: toAsciiUpperCase(text), position }))
  return CronPattern.parse(upper, defaultSeconds, DIALECTS[dialect], name)
}

/** Returns an error if other cron implementations run a valid pattern at other times, and otherwise null. */
function dialectConflict(fields: readonly CronToken[], name: string | null): ScheduleError | null {
  if (fields.length < 5) return null
  const differs = (dialect: DialectName, spelling = fields) => {
    const own = parseIn('millrace', fields, name)
    const other = parseIn(dialect, spelling, name)
    return own instanceof CronPattern && other instanceof CronPattern && !other.equals(own)
  }
  const conflicting = possiblyConflictingDialects(fields).filter((dialect) => differs(dialect))
  if (conflicting.length > 0) return ambiguityError(fields, conflicting)
  if (fields.length === 5) return null
  // Patterns with seconds also come from Spring and from Node.js libraries, which have no dialect here.
  const day = fields[3]!.text
  const weekday = fields[5]!.text
  const fromMonday = weekday.replace(
    /(?<=^\+?|,)(\*|\d|[a-z]{3})\//gi,
    (_, first) => `${first === '*' ? 1 : first}-7/`,
  )
  const ambiguous = (reason: string) =>
    new ScheduleError(`the cron pattern is ambiguous: ${reason}`, fields[5]!.position)
  if (fromMonday !== weekday && differs('millrace', fields.with(5, { ...fields[5]!, text: fromMonday })))
    return ambiguous(
      `the weekday steps ${weekday} cover Monday to Sunday in Spring, but Sunday to Saturday in cron; write ${fromMonday} for the first, or set the dialect (--dialect) to millrace for the second`,
    )
  if (weekday.startsWith('+') || [day, weekday].some((text) => /^[*?](\/1)?$/.test(text))) return null
  return ambiguous(
    `a day must match both day fields in Spring, but only one in node-schedule; write +${weekday} for both, or set the dialect (--dialect) to millrace${/[*?]/.test(day + weekday) ? ' and write the day fields without *' : ''} for either`,
  )
}

/**
 * Returns the dialects that may interpret a valid pattern differently. Most patterns have none, and are
 * parsed only once.
 */
function possiblyConflictingDialects(fields: readonly CronToken[]): readonly DialectName[] {
  if (fields.length > 5) {
    const hasNumbersOrSteps = /[\dL]/i.test(fields[5]!.text) || fields[4]!.text.includes('/')
    return hasNumbersOrSteps && fields.some(({ text }) => text === '?') ? ['quartz'] : []
  }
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
function parseEvery({ text, position }: CronToken, isStored: boolean): Timetable | ScheduleError {
  const [every, phase, surplus] = splitToken({ text, position }, '/')
  const parse = (part: string) => {
    const ms = readDurationMs(part)
    return ms !== null && (isStored || Number.isInteger(ms)) ? Math.round(ms) : null
  }
  const everyMs = parse(every!.text)
  const phaseMs = phase === undefined ? 0 : parse(phase.text)
  if (everyMs === null) return new ScheduleError(`@every needs ${expectedDuration(every!.text)}`, position)
  if (everyMs < EVERY_MS_MIN || everyMs > EVERY_MS_MAX)
    return new ScheduleError(`@every needs a duration from 1s to 10000d, got ${text}`, position)
  if (phaseMs === null || phaseMs >= everyMs || (surplus !== undefined && !isStored))
    return new ScheduleError(
      'the offset after / in @every must be a duration shorter than the interval, such as 1h/5m',
      phase!.position,
    )
  return { kind: 'every', everyMs, phaseMs }
}

/** Parses the argument of `@at`: an RFC 3339 timestamp, which must include a UTC offset. */
function parseAt({ text, position }: CronToken): Timetable | ScheduleError {
  const atMs = parseRfc3339(text.toUpperCase())
  if (atMs !== null) return { kind: 'at', atMs }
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
  const ms = /^\d{4}-\d\d-\d\d$/.test(date) ? parseDateTime(date) : null
  return ms === null ? null : ms / DAY_MS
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
