import { keyHash } from '../../../base/rate/key-hash.ts'
import { type CronDialect, type CronFieldSpec, WEEKDAY_FIELD, YEAR_FIELD } from './dialect.ts'
import { ScheduleError } from './schedule-error.ts'

/** A piece of a cron expression, with its character index in the full text for error messages. */
export interface CronToken {
  readonly text: string
  readonly position: number
}

const STEP_MAX = 9_999

function sizeOf({ first, last }: CronFieldSpec): number {
  return last - first + 1
}

/** Returns ranges that select the same values as one that wraps around: `22-23/3,1-4/3` for `22-4/3`. */
function unwrapRange(
  spec: CronFieldSpec,
  [first, last]: readonly [number, number],
  text: string,
  step?: string,
): string {
  const end = spec === WEEKDAY_FIELD ? 6 : spec.last
  const increment = Number(step) || 1
  const restart = first + Math.ceil((end + 1 - first) / increment) * increment - (end + 1 - spec.first)
  const spell = (value: number) => (/^\d/.test(text) ? value : (spec.names?.[value - spec.first] ?? value))
  return [[first, end] as const, [restart, last] as const]
    .filter(([from, to]) => from <= to)
    .map(([from, to]) => `${spell(from)}-${spell(to)}${step === undefined ? '' : `/${step}`}`)
    .join()
}

/** Splits a token at `separator`, tracking the position of each piece. */
export function splitToken({ text, position }: CronToken, separator: string): CronToken[] {
  let next = position
  return text.split(separator).map((part) => {
    const token = { text: part, position: next }
    next += part.length + separator.length
    return token
  })
}

/**
 * Parses the fields of one cron pattern. The values `H` and `~` are a hash of the schedule's `name`, and are
 * errors if that is null.
 */
export class CronFieldParser {
  readonly dialect: CronDialect
  readonly #name: string | null
  /** Parsing continues after an error, but only the first one is reported. */
  firstError: ScheduleError | null = null

  constructor(dialect: CronDialect, name: string | null) {
    this.dialect = dialect
    this.#name = name
  }

  addError(position: number, message: string): void {
    this.firstError ??= new ScheduleError(message, position)
  }

  /** Splits a field into the items of its list, and rejects those that the dialect does not support. */
  splitItems(field: CronToken): readonly CronToken[] {
    const { name, unsupported } = this.dialect
    const items = splitToken(field, ',')
    for (const { text, position } of items)
      if (unsupported?.test(text))
        this.addError(position, `the ${name} cron dialect does not support ${text}`)
    return items
  }

  /** Returns the values that a comma-separated cron field selects. */
  parseField(spec: CronFieldSpec, field: CronToken): ReadonlySet<number> {
    return this.parseItems(spec, this.splitItems(field))
  }

  parseItems(spec: CronFieldSpec, items: readonly CronToken[]): ReadonlySet<number> {
    const values = new Set<number>()
    for (const item of items) this.#addItem(spec, item, values)
    return values
  }

  /** Parses one number or name, such as `5` or `MON`. Records an error and returns NaN if it is invalid. */
  parseValue({ label, first, last, names }: CronFieldSpec, { text, position }: CronToken): number {
    const named = names?.indexOf(text) ?? -1
    const value = named >= 0 ? first + named : /^\d{1,4}$/.test(text) ? Number(text) : Number.NaN
    if (value >= first && value <= last) return value
    const namesHint = names === undefined ? '' : `, or ${names[0]} to ${names.at(-1)}`
    const actual = text === '' ? 'got nothing' : `got ${text}`
    this.addError(position, `the ${label} must be a number from ${first} to ${last}${namesHint}, ${actual}`)
    return Number.NaN
  }

  /** Adds the values that a `RANGE` or `RANGE/STEP` item selects to `values`. */
  #addItem(spec: CronFieldSpec, item: CronToken, values: Set<number>): void {
    const [range, step, ...rest] = splitToken(item, '/')
    if (rest.length > 0) this.addError(rest[0]!.position, 'a cron range can have only one /step')
    const isHashed = /^H|~/.test(range!.text)
    const [first, last] = this.#parseRange(spec, range!, step !== undefined && !isHashed)
    // Stored schedules can have an open range that starts after its implied end, such as the days `29~`.
    if (first > last && /[-~]\w/.test(range!.text)) {
      const advice =
        isHashed || spec === YEAR_FIELD
          ? 'its start must not be after its end'
          : `write ${unwrapRange(spec, [first, last], range!.text, step?.text)} instead`
      this.addError(range!.position, `a cron range cannot wrap around: ${advice}`)
    }
    const count = last - first + 1
    const parsedStep =
      step === undefined ? 1 : this.#parseStep(spec, step, range!, isHashed ? count - 1 : null)
    // Quartz ignores a step after a name.
    const ignoresStep = this.dialect.name === 'quartz' && /^[A-Z]/.test(range!.text)
    const increment = !ignoresStep ? parsedStep : range!.text.includes('-') ? 1 : count
    if (Number.isNaN(first + last + increment)) return
    // A Quartz range such as 22-2 continues after the end of the field.
    const wrapped = (value: number) => (value > spec.last ? value - sizeOf(spec) : value)
    if (!isHashed) for (let value = first; value <= last; value += increment) values.add(wrapped(value))
    else if (step === undefined) values.add(first + this.#hashOf(spec, range!, count))
    else
      for (let value = first + this.#hashOf(spec, range!, increment); value <= last; value += increment)
        values.add(value)
  }

  /**
   * Returns the first and last value of `*`, `5`, `5-10`, `H`, `H(5-10)` or `5~10`. A single value with a
   * step extends to the end of the field.
   */
  #parseRange(spec: CronFieldSpec, range: CronToken, hasStep: boolean): readonly [number, number] {
    const { text, position } = range
    const end = spec === WEEKDAY_FIELD ? 6 : spec.last
    const { name } = this.dialect
    if (text === '*' || text === '?' || (text === '' && hasStep && name === 'quartz'))
      return [spec.first, end]
    if (text === 'H') return [spec.first, spec.lastHashed ?? end]
    const isHashed = text.startsWith('H(') && text.endsWith(')')
    const inner = isHashed ? { text: text.slice(2, -1), position: position + 2 } : range
    const isTildeRange = !isHashed && text.includes('~')
    const [from, to, ...rest] = splitToken(inner, isTildeRange ? '~' : '-')
    if (rest.length > 0)
      this.addError(rest[0]!.position, 'a cron range must have exactly one start and one end, such as 9-17')
    const first = isTildeRange && from!.text === '' ? spec.first : this.parseValue(spec, from!)
    if (to === undefined) return [first, hasStep ? end : first]
    if (isTildeRange && to.text === '') return [first, spec.lastHashed ?? end]
    const named = this.parseValue(spec, to)
    const last = name === 'millrace' && spec === WEEKDAY_FIELD && named === 0 && first > 0 ? 7 : named
    if (first > last && name === 'quartz' && spec !== YEAR_FIELD) return [first, last + sizeOf(spec)]
    return [first, last]
  }

  /**
   * Parses a step, or records an error and returns NaN. `hashedMax` is the largest step of a hashed range, or
   * null for other ranges.
   */
  #parseStep(
    spec: CronFieldSpec,
    { text, position }: CronToken,
    range: CronToken,
    hashedMax: number | null,
  ): number {
    const step = /^\d{1,4}$/.test(text) ? Number(text) : 0
    const last = Math.max(1, hashedMax ?? this.#stepMax(spec, range))
    if (step >= 1 && (step <= last || Number.isNaN(last))) return step
    const hint = step > last ? '; use @every for longer intervals' : ''
    this.addError(
      position,
      `the step in the ${spec.label} field must be from 1 to ${last}, got ${text || 'nothing'}${hint}`,
    )
    return Number.NaN
  }

  /**
   * Returns the largest valid step. A step beyond the field selects only the first value, which is usually a
   * mistake, but some dialects allow it.
   */
  #stepMax(spec: CronFieldSpec, range: CronToken): number {
    const { name } = this.dialect
    if (name === 'millrace') return spec === WEEKDAY_FIELD ? 7 : sizeOf(spec)
    return name === 'quartz' && /^[\d*]*$/.test(range.text) ? spec.last : STEP_MAX
  }

  /** Hashes the schedule name and the field label to an integer in [0, `count`). */
  #hashOf({ label }: CronFieldSpec, { position }: CronToken, count: number): number {
    if (this.#name === null)
      this.addError(
        position,
        'the cron values H and ~ are derived from a hash of the schedule name: specify --name',
      )
    return hashBelow(`${label}\n${this.#name}`, count)
  }
}

/** Hashes a string deterministically to an integer in [0, `count`). */
export function hashBelow(text: string, count: number): number {
  return Math.floor(((keyHash(text, { low: 0, high: 0 }) >>> 0) / 2 ** 32) * count)
}
