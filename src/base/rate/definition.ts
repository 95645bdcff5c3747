import { jsonText } from '../json-text.ts'
import { isTimeZone } from '../time-zone.ts'
import { BucketMeter } from './bucket-meter.ts'
import { CALENDAR_UNITS, type CalendarUnit, calendarWindows } from './calendar-windows.ts'
import { CounterMeter, type Rounding } from './counter-meter.ts'
import { LEASE_LIMIT_MAX, LeaseMeter } from './lease-meter.ts'
import { LOG_LIMIT_MAX, LogMeter } from './log-meter.ts'
import type { Meter } from './meter.ts'
import { evenWindows, WindowMeter } from './window-meter.ts'

const BASE_ALGORITHMS = [
  'token_bucket',
  'gcra',
  'fixed_window',
  'sliding_log',
  'sliding_counter',
  'concurrency',
] as const
type Algorithm = (typeof BASE_ALGORITHMS)[number]

/** Common names for existing algorithms. A definition keeps the name it was given; `algorithmOf` resolves it. */
const ALIASES = { leaky_bucket: 'gcra', sliding_window: 'sliding_counter' } as const
type Alias = keyof typeof ALIASES

/** Every algorithm name that a definition accepts. */
export const ALGORITHMS: readonly (Algorithm | Alias)[] = [
  ...BASE_ALGORITHMS,
  ...(Object.keys(ALIASES) as Alias[]),
]

/** Returns the algorithm that implements a definition, with the default and aliases resolved. */
export function algorithmOf({ algorithm = 'token_bucket' }: Partial<LimitDefinition>): Algorithm {
  return algorithm in ALIASES ? ALIASES[algorithm as Alias] : (algorithm as Algorithm)
}

/** The definition of a rate limit. See docs/guides/rate-limiting.md. */
export interface LimitDefinition {
  /**
   * The algorithm. Default: `token_bucket`.
   * `leaky_bucket` is another name for `gcra`, and `sliding_window` for `sliding_counter`.
   */
  readonly algorithm?: Algorithm | Alias
  /** Units allowed per window, or the number of slots for `concurrency`. */
  readonly limit: number
  /** A duration such as `10s` or `1m`. `fixed_window` also accepts a calendar `day`, `week`, `month` or `year`. */
  readonly window?: string
  /** The maximum burst. Default: `limit` for `token_bucket`, 1 for `leaky_bucket` and `gcra`. */
  readonly burst?: number
  /** The IANA time zone of a calendar window. Default: `UTC`. */
  readonly zone?: string
  /** The number of sub-windows in a `sliding_window` or `sliding_counter`. Default: 60. */
  readonly parts?: number
  /**
   * How a sliding window counts its oldest sub-window: proportionally (`interpolate`, the default), or in
   * full (`conservative`), which never exceeds the limit.
   */
  readonly rounding?: Rounding
  /** For `concurrency`: the duration after which an unreleased slot is freed, such as `30s`. */
  readonly lease?: string
  /** The maximum number of keys to track. Default: 100,000. */
  readonly keys?: number
}

/** The largest limit, cost and number of keys. */
export const AMOUNT_MAX = 1_000_000_000
/** The most keys whose use is kept, where a limit does not say it. */
export const KEYS_DEFAULT = 100_000
const KEYS_MAX = 10_000_000
const PARTS_DEFAULT = 60
/** The form of a length of time. */
export const LENGTH = /^([1-9]\d{0,8})(ms|s|m|h|d)$/
const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const
const LENGTH_MS_MAX = 366 * UNIT_MS.d
const LENGTH_FORM = 'be a duration such as 500ms, 10s, 1m, 1h or 1d, up to 366d'

/** The check of one field that comes from outside. */
interface Field {
  isRight(value: unknown): boolean
  /** How a value has to be, behind the word must. */
  readonly form: string
}

/** The fields that something from outside may have, by name. */
export type Fields<Name extends string> = { readonly [Key in Name]: Field }

/** A field that holds a whole number, both bounds included. */
export function wholeNumber(min: number, max: number): Field {
  return {
    isRight: (value) => Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max,
    form: `be an integer from ${min} to ${max}`,
  }
}

/** A field that holds one of these texts. */
export function oneOf(names: readonly string[]): Field {
  return {
    isRight: (value) => names.includes(value as string),
    form: `be ${names.slice(0, -1).join(', ')} or ${names.at(-1)}`,
  }
}

export const LIMIT_FIELDS: Fields<keyof LimitDefinition> = {
  algorithm: oneOf(ALGORITHMS),
  limit: wholeNumber(1, AMOUNT_MAX),
  window: {
    isRight: (value) => lengthMs(value) !== null || CALENDAR_UNITS.includes(value as CalendarUnit),
    form: `${LENGTH_FORM} (fixed_window also accepts day, week, month or year)`,
  },
  burst: wholeNumber(1, AMOUNT_MAX),
  zone: {
    isRight: (value) => typeof value === 'string' && isTimeZone(value),
    form: 'be an IANA time zone name, such as Europe/Berlin',
  },
  parts: wholeNumber(2, 120),
  rounding: oneOf(['interpolate', 'conservative']),
  lease: { isRight: (value) => lengthMs(value) !== null, form: LENGTH_FORM },
  keys: wholeNumber(1, KEYS_MAX),
}

/** The first thing that is wrong with the fields of `value`, as a sentence for whoever wrote it; null: each by itself is right. */
export function fieldProblem(value: unknown, fields: Fields<string>): string | null {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return 'expected a JSON object'
  // Without a pair for each of them: there may be very many.
  for (const name of Object.keys(value)) {
    const given: unknown = (value as Readonly<Record<string, unknown>>)[name]
    if (!Object.hasOwn(fields, name))
      return `unknown field ${shown(name)}; valid fields: ${Object.keys(fields).join(', ')}`
    const { form, isRight } = fields[name]!
    if (!isRight(given)) return `${name} must ${form}; got ${shown(given)}`
  }
  return null
}

/** A value from outside, as far as a message needs it. */
function shown(value: unknown): string {
  const isJson = typeof value === 'object' || typeof value === 'string'
  const text = isJson ? (jsonText(value) ?? 'a value that is nested too deeply') : String(value)
  return text.length <= 60 ? text : `${text.slice(0, 60)}…`
}

/** The first field that does not go with the others, as a sentence; null: they are a limit. Each by itself has to be right. */
export function limitProblem(definition: Partial<LimitDefinition>): string | null {
  const { limit, window, zone } = definition
  const algorithm = algorithmOf(definition)
  const name = definition.algorithm ?? algorithm
  if (limit === undefined)
    return 'limit is required: the number of units that the rate limit allows, such as 100'
  const length = algorithm === 'concurrency' ? 'lease' : 'window'
  if (definition[length] === undefined) return `${length} is required for a rate limit: a duration such as 1m`
  const isCalendar = window !== undefined && lengthMs(window) === null
  if (isCalendar && algorithm !== 'fixed_window')
    return `window must be a duration such as 1d for ${name}; only fixed_window supports calendar windows`
  if (zone !== undefined && !isCalendar)
    return "zone requires a calendar window: day, week, month or year (zone is the rate limit's time zone)"
  for (const [field, algorithms] of Object.entries(ONLY_FOR))
    if (definition[field as keyof LimitDefinition] !== undefined && !algorithms.includes(algorithm))
      return `${field} is not valid with the ${name} algorithm; it applies only to ${ALGORITHMS.filter((one) => algorithms.includes(algorithmOf({ algorithm: one }))).join(', ')} rate limits`
  const limitMax = LIMIT_MAX[algorithm] ?? AMOUNT_MAX
  if (limit > limitMax) return `limit must be at most ${limitMax} for the ${name} algorithm; got ${limit}`
  return null
}

const LIMIT_MAX: { readonly [Name in Algorithm]?: number } = {
  sliding_log: LOG_LIMIT_MAX,
  concurrency: LEASE_LIMIT_MAX,
}

/** The fields that only some algorithms have. */
const ONLY_FOR: Readonly<Record<string, readonly string[]>> = {
  burst: ['token_bucket', 'gcra'],
  parts: ['sliding_counter'],
  rounding: ['sliding_counter'],
  lease: ['concurrency'],
  window: BASE_ALGORITHMS.filter((algorithm) => algorithm !== 'concurrency'),
}

/** The length of a limit's window in ms; null where the calendar says it, or there is none. */
export function windowMsOf({ window }: LimitDefinition): number | null {
  return lengthMs(window)
}

/** A length such as `10s` in ms; null: it is none. */
export function lengthMs(text: unknown): number | null {
  const match = typeof text === 'string' ? LENGTH.exec(text) : null
  if (match === null) return null
  const ms = Number(match[1]) * UNIT_MS[match[2] as keyof typeof UNIT_MS]
  return ms <= LENGTH_MS_MAX ? ms : null
}

/** The arithmetic of a limit in which there is no problem. `debtMax`: see BucketMeter and LeaseMeter. */
export function meterOf(definition: LimitDefinition, debtMax?: number): Meter {
  const { limit, window, burst, zone = 'UTC' } = definition
  const { parts = PARTS_DEFAULT, rounding = 'interpolate' } = definition
  const windowMs = lengthMs(window) ?? 0
  switch (algorithmOf(definition)) {
    case 'token_bucket':
      return new BucketMeter(limit, windowMs, burst ?? limit, debtMax)
    case 'gcra':
      return new BucketMeter(limit, windowMs, burst ?? 1, debtMax)
    case 'fixed_window':
      return new WindowMeter(
        limit,
        windowMs === 0 ? calendarWindows(window as CalendarUnit, zone) : evenWindows(windowMs),
      )
    case 'sliding_log':
      return new LogMeter(limit, windowMs)
    case 'sliding_counter':
      // As many moments take no more room than the counts, and are exact.
      return limit <= LOG_LIMIT_MAX
        ? new LogMeter(limit, windowMs)
        : new CounterMeter(limit, windowMs, parts, rounding)
    case 'concurrency':
      return new LeaseMeter(limit, lengthMs(definition.lease)!, debtMax)
  }
}
