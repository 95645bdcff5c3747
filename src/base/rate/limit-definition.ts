import { jsonText } from '../json-text.ts'
import { isTimeZone } from '../time-zone.ts'
import { readDurationMs, UNIT_MS } from '../units.ts'
import { CALENDAR_UNITS, type CalendarUnit, calendarWindows, ZONE_SHIFT_MS_MAX } from './calendar-windows.ts'
import { CONCURRENCY_LIMIT_MAX, ConcurrencyMeter } from './concurrency-meter.ts'
import { epochAlignedWindows, FixedWindowMeter } from './fixed-window-meter.ts'
import type { Meter } from './meter.ts'
import { type Rounding, SlidingCounterMeter } from './sliding-counter-meter.ts'
import { SLIDING_LOG_LIMIT_MAX, SlidingLogMeter } from './sliding-log-meter.ts'
import { TokenBucketMeter } from './token-bucket-meter.ts'

const BASE_ALGORITHMS = [
  'token_bucket',
  'gcra',
  'fixed_window',
  'sliding_log',
  'sliding_counter',
  'concurrency',
] as const
type Algorithm = (typeof BASE_ALGORITHMS)[number]

/**
 * Common names for existing algorithms. A definition keeps the name it was given; `algorithmOf` resolves it.
 */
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
  /**
   * A duration such as `10s` or `1m`. `fixed_window` also accepts a calendar `day`, `week`, `month` or
   * `year`.
   */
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
  /** The maximum number of keys to track. Default: 2,000,000 in a broker, and 100,000 for `createLimiter`. */
  readonly keys?: number
}

/** The maximum value of a limit, burst or cost. */
export const AMOUNT_MAX = 1_000_000_000
/** The default for the maximum number of keys that a rate limit tracks. */
export const KEYS_DEFAULT = 2_000_000
const KEYS_MAX = 10_000_000
const PARTS_DEFAULT = 60
const DURATION_MS_MAX = 366 * UNIT_MS.d
export const DURATION_REQUIREMENT = 'be a duration such as 500ms, 10s, 1m, 1h or 1d, up to 366d'

/** Validates one field of untrusted input. */
interface FieldValidator {
  isValid(value: unknown): boolean
  /** Describes a valid value in error messages, after the word "must". */
  readonly requirement: string
}

/** The validators for all allowed fields of an input object, by field name. */
export type FieldValidators<Name extends string> = { readonly [Key in Name]: FieldValidator }

/** Returns a validator for an integer from `min` to `max`, inclusive. */
export function integerField(min: number, max: number): FieldValidator {
  return {
    isValid: (value) => Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max,
    requirement: `be an integer from ${min} to ${max}`,
  }
}

/** Returns a validator for a string that must be one of `names`. */
export function enumField(names: readonly string[]): FieldValidator {
  return {
    isValid: (value) => names.includes(value as string),
    requirement: `be ${names.slice(0, -1).join(', ')} or ${names.at(-1)}`,
  }
}

export const LIMIT_FIELDS: FieldValidators<keyof LimitDefinition> = {
  algorithm: enumField(ALGORITHMS),
  limit: integerField(1, AMOUNT_MAX),
  window: {
    isValid: (value) =>
      parseLimitDurationMs(value) !== null || CALENDAR_UNITS.includes(value as CalendarUnit),
    requirement: `${DURATION_REQUIREMENT} (fixed_window also accepts day, week, month or year)`,
  },
  burst: integerField(1, AMOUNT_MAX),
  zone: {
    isValid: (value) => typeof value === 'string' && isTimeZone(value),
    requirement: 'be an IANA time zone name, such as Europe/Berlin',
  },
  parts: integerField(2, 120),
  rounding: enumField(['interpolate', 'conservative']),
  lease: { isValid: (value) => parseLimitDurationMs(value) !== null, requirement: DURATION_REQUIREMENT },
  keys: integerField(1, KEYS_MAX),
}

/**
 * Validates each field of an input object separately. Returns a user-facing message for the first unknown or
 * invalid field, or null if all are valid.
 */
export function validateFields(value: unknown, fields: FieldValidators<string>): string | null {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return 'expected a JSON object'
  // Avoid `Object.entries`, which allocates a pair per field: the input may have very many.
  for (const name of Object.keys(value)) {
    const fieldValue: unknown = (value as Readonly<Record<string, unknown>>)[name]
    if (!Object.hasOwn(fields, name))
      return `unknown field ${formatValue(name)}; valid fields: ${Object.keys(fields).join(', ')}`
    const { requirement, isValid } = fields[name]!
    if (!isValid(fieldValue)) return `${name} must ${requirement}; got ${formatValue(fieldValue)}`
  }
  return null
}

/** Formats an input value for an error message, truncated to 60 characters. */
function formatValue(value: unknown): string {
  const isJson = typeof value === 'object' || typeof value === 'string'
  const text = isJson ? (jsonText(value) ?? 'a value that is nested too deeply') : String(value)
  return text.length <= 60 ? text : `${text.slice(0, 60)}…`
}

/**
 * Checks that the fields of a rate limit are complete and consistent. Returns the first error message, or
 * null. The fields must already have passed `validateFields`.
 */
export function validateLimitDefinition(definition: Partial<LimitDefinition>): string | null {
  const { limit, window, zone } = definition
  const algorithm = algorithmOf(definition)
  const name = definition.algorithm ?? algorithm
  if (limit === undefined)
    return 'limit is required: the number of units that the rate limit allows, such as 100'
  const durationField = algorithm === 'concurrency' ? 'lease' : 'window'
  if (definition[durationField] === undefined)
    return `${durationField} is required for a rate limit: a duration such as 1m`
  const isCalendar = window !== undefined && parseLimitDurationMs(window) === null
  if (isCalendar && algorithm !== 'fixed_window')
    return `window must be a duration such as 1d for ${name}; only fixed_window supports calendar windows`
  if (zone !== undefined && !isCalendar)
    return "zone requires a calendar window: day, week, month or year (zone is the rate limit's time zone)"
  for (const [field, algorithms] of Object.entries(ALGORITHMS_BY_FIELD))
    if (definition[field as keyof LimitDefinition] !== undefined && !algorithms.includes(algorithm))
      return `${field} is not valid with the ${name} algorithm; it applies only to ${ALGORITHMS.filter((candidate) => algorithms.includes(algorithmOf({ algorithm: candidate }))).join(', ')} rate limits`
  const limitMax = LIMIT_MAX[algorithm] ?? AMOUNT_MAX
  if (limit > limitMax) return `limit must be at most ${limitMax} for the ${name} algorithm; got ${limit}`
  return null
}

const LIMIT_MAX: { readonly [Name in Algorithm]?: number } = {
  sliding_log: SLIDING_LOG_LIMIT_MAX,
  concurrency: CONCURRENCY_LIMIT_MAX,
}

/** Maps each algorithm-specific field to the algorithms that accept it. */
const ALGORITHMS_BY_FIELD: Readonly<Record<string, readonly string[]>> = {
  burst: ['token_bucket', 'gcra'],
  parts: ['sliding_counter'],
  rounding: ['sliding_counter'],
  lease: ['concurrency'],
  window: BASE_ALGORITHMS.filter((algorithm) => algorithm !== 'concurrency'),
}

/** Returns the fields that a definition cannot have with its algorithm and its kind of window. */
export function inapplicableLimitFields(definition: Partial<LimitDefinition>): readonly string[] {
  const algorithm = algorithmOf(definition)
  const fields = Object.keys(ALGORITHMS_BY_FIELD).filter(
    (field) => !ALGORITHMS_BY_FIELD[field]!.includes(algorithm),
  )
  return CALENDAR_UNITS.includes(definition.window as CalendarUnit) ? fields : [...fields, 'zone']
}

/** Returns the duration of a limit's window in ms, or null if it has a calendar window or no window. */
export function windowMsOf({ window }: LimitDefinition): number | null {
  return parseLimitDurationMs(window)
}

/** Parses a duration such as `10s` into ms. Returns null if it is malformed or exceeds 366 days. */
export function parseLimitDurationMs(text: unknown): number | null {
  const ms = typeof text === 'string' ? readDurationMs(text) : null
  return ms !== null && Number.isInteger(ms) && ms > 0 && ms <= DURATION_MS_MAX ? ms : null
}

/**
 * Creates the rate-limiting algorithm for a valid definition. For `debtMax`, see `TokenBucketMeter` and
 * `ConcurrencyMeter`.
 */
export function createMeter(definition: LimitDefinition, debtMax?: number): Meter {
  const { limit, window, burst, zone = 'UTC' } = definition
  const { parts = PARTS_DEFAULT, rounding = 'interpolate' } = definition
  const windowMs = parseLimitDurationMs(window) ?? 0
  switch (algorithmOf(definition)) {
    case 'token_bucket':
      return new TokenBucketMeter(limit, windowMs, burst ?? limit, debtMax)
    case 'gcra':
      return new TokenBucketMeter(limit, windowMs, burst ?? 1, debtMax)
    case 'fixed_window':
      return new FixedWindowMeter(
        limit,
        windowMs === 0 ? calendarWindows(window as CalendarUnit, zone) : epochAlignedWindows(windowMs),
        windowMs === 0 && zone !== 'UTC' ? ZONE_SHIFT_MS_MAX : 0,
      )
    case 'sliding_log':
      return new SlidingLogMeter(limit, windowMs)
    case 'sliding_counter':
      // For a small limit, a log of timestamps takes no more memory than the counts, and is exact.
      return limit <= SLIDING_LOG_LIMIT_MAX
        ? new SlidingLogMeter(limit, windowMs)
        : new SlidingCounterMeter(limit, windowMs, parts, rounding)
    case 'concurrency':
      return new ConcurrencyMeter(limit, parseLimitDurationMs(definition.lease)!, debtMax)
  }
}
