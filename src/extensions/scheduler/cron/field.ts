import { keyHash } from '../../../base/rate/key-hash.ts'
import type { Dialect } from './dialect.ts'
import { type FieldKind, WEEKDAY, YEAR } from './field-kind.ts'
import type { Faults } from './schedule-fault.ts'

/** A part of a pattern, and the character of the whole text where it begins. */
export interface Part {
  readonly text: string
  readonly position: number
}

const STEP_MAX = 9_999

function sizeOf({ first, last }: FieldKind): number {
  return last - first + 1
}

/** Splits a text where `separator` is, and knows where the parts were. */
export function partsOf({ text, position }: Part, separator: string): Part[] {
  let next = position
  return text.split(separator).map((part) => {
    const found = { text: part, position: next }
    next += part.length + separator.length
    return found
  })
}

/** Reads the fields of one pattern. `name` is the schedule's, from which H and ~ follow; null: it has none. */
export class FieldReader {
  readonly dialect: Dialect
  readonly #name: string | null
  readonly #faults: Faults

  constructor(dialect: Dialect, name: string | null, faults: Faults) {
    this.dialect = dialect
    this.#name = name
    this.#faults = faults
  }

  fault(position: number, message: string): void {
    this.#faults.add(position, message)
  }

  /** Splits a field into the items of its list, and rejects those that the dialect does not support. */
  itemsOf(field: Part): readonly Part[] {
    const { name, unsupported } = this.dialect
    const items = partsOf(field, ',')
    for (const { text, position } of items)
      if (unsupported?.test(text)) this.fault(position, `the ${name} cron dialect does not support ${text}`)
    return items
  }

  /** The values of a list. */
  valuesOf(kind: FieldKind, field: Part): ReadonlySet<number> {
    return this.valuesOfItems(kind, this.itemsOf(field))
  }

  valuesOfItems(kind: FieldKind, items: readonly Part[]): ReadonlySet<number> {
    const values = new Set<number>()
    for (const item of items) this.#addItem(kind, item, values)
    return values
  }

  /** One value, by its number or name. NaN where it is none, which is a fault. */
  valueOf({ label, first, last, names }: FieldKind, { text, position }: Part): number {
    const named = names?.indexOf(text) ?? -1
    const value = named >= 0 ? first + named : /^\d{1,4}$/.test(text) ? Number(text) : Number.NaN
    if (value >= first && value <= last) return value
    const or = names === undefined ? '' : `, or ${names[0]} to ${names.at(-1)}`
    const not = text === '' ? 'got nothing' : `got ${text}`
    this.fault(position, `the ${label} must be a number from ${first} to ${last}${or}, ${not}`)
    return Number.NaN
  }

  /** Adds the values of `RANGE` or `RANGE/STEP`. */
  #addItem(kind: FieldKind, item: Part, values: Set<number>): void {
    const [range, step, ...rest] = partsOf(item, '/')
    if (rest.length > 0) this.fault(rest[0]!.position, 'a cron range can have only one /step')
    const isHashed = /^H|~/.test(range!.text)
    const [first, last] = this.#rangeOf(kind, range!, step !== undefined && !isHashed)
    const count = last - first + 1
    const stepped = step === undefined ? 1 : this.#stepOf(kind, step, range!, isHashed ? count - 1 : null)
    // Quartz ignores a step after a name.
    const ignoresStep = this.dialect.name === 'quartz' && /^[A-Z]/.test(range!.text)
    const by = !ignoresStep ? stepped : range!.text.includes('-') ? 1 : count
    if (Number.isNaN(first + last + by)) return
    // A Quartz range such as 22-2 continues after the end of the field.
    const wrapped = (value: number) => (value > kind.last ? value - sizeOf(kind) : value)
    if (!isHashed) for (let value = first; value <= last; value += by) values.add(wrapped(value))
    else if (step === undefined) values.add(first + this.#hashOf(kind, range!, count))
    else
      for (let value = first + this.#hashOf(kind, range!, by); value <= last; value += by) values.add(value)
  }

  /** The first and the last value of `*`, `5`, `5-10`, `H`, `H(5-10)`, `5~10`. A single one that has steps goes on to the end. */
  #rangeOf(kind: FieldKind, range: Part, hasStep: boolean): readonly [number, number] {
    const { text, position } = range
    const end = kind === WEEKDAY ? 6 : kind.last
    const { name } = this.dialect
    if (text === '*' || text === '?' || (text === '' && hasStep && name === 'quartz'))
      return [kind.first, end]
    if (text === 'H') return [kind.first, kind.lastHashed ?? end]
    const isHashed = text.startsWith('H(') && text.endsWith(')')
    const inner = isHashed ? { text: text.slice(2, -1), position: position + 2 } : range
    const isSpread = !isHashed && text.includes('~')
    const [from, to, ...rest] = partsOf(inner, isSpread ? '~' : '-')
    if (rest.length > 0)
      this.fault(rest[0]!.position, 'a cron range must have exactly one start and one end, such as 9-17')
    const first = isSpread && from!.text === '' ? kind.first : this.valueOf(kind, from!)
    if (to === undefined) return [first, hasStep ? end : first]
    if (isSpread && to.text === '') return [first, kind.lastHashed ?? end]
    const named = this.valueOf(kind, to)
    const last = name === 'millrace' && kind === WEEKDAY && named === 0 && first > 0 ? 7 : named
    if (first > last && name === 'quartz' && kind !== YEAR) return [first, last + sizeOf(kind)]
    if (first > last) {
      const [start, stop] = [kind.names?.[0] ?? kind.first, kind.names?.at(-1) ?? end]
      this.fault(
        position,
        `a cron range cannot wrap around: write ${from!.text}-${stop},${start}-${to.text} instead`,
      )
    }
    return [first, last]
  }

  /** `hashedMax` is the largest step of a hashed range, or null if the range is not hashed. */
  #stepOf(kind: FieldKind, { text, position }: Part, range: Part, hashedMax: number | null): number {
    const step = /^\d{1,4}$/.test(text) ? Number(text) : 0
    const last = Math.max(1, hashedMax ?? this.#stepMax(kind, range))
    if (step >= 1 && (step <= last || Number.isNaN(last))) return step
    const other = step > last ? '; use @every for longer intervals' : ''
    this.fault(
      position,
      `the step in the ${kind.label} field must be from 1 to ${last}, got ${text || 'nothing'}${other}`,
    )
    return Number.NaN
  }

  /** A step beyond the field selects only the first value. That is usually a mistake, but some dialects allow it. */
  #stepMax(kind: FieldKind, range: Part): number {
    const { name } = this.dialect
    if (name === 'millrace') return kind === WEEKDAY ? 7 : sizeOf(kind)
    return name === 'quartz' && /^[\d*]*$/.test(range.text) ? kind.last : STEP_MAX
  }

  /** A number below `count` that follows from the schedule's name, and is another one in each field. */
  #hashOf({ label }: FieldKind, { position }: Part, count: number): number {
    if (this.#name === null)
      this.fault(
        position,
        'the cron values H and ~ are derived from a hash of the schedule name: specify --name',
      )
    return hashBelow(`${label}\n${this.#name}`, count)
  }
}

/** A number from 0 to below `count` that is always the same for a text. */
export function hashBelow(text: string, count: number): number {
  return Math.floor(((keyHash(text, { low: 0, high: 0 }) >>> 0) / 2 ** 32) * count)
}
