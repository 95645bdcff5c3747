import { chunksOf } from '../../../../base/collections.ts'
import { createMeter } from '../../../../base/rate/limit-definition.ts'
import { createEmptyRow, type Meter, type MeterRow } from '../../../../base/rate/meter.ts'
import { type JobRateLimit, toLimitDefinition } from '../../queue-settings.ts'

/** The queue settings that define a rate limit. */
export const RATE_SCOPES = ['rate_limit', 'group_rate_limit'] as const
export type RateScope = (typeof RATE_SCOPES)[number]

/** A change to the usage of a rate limit. The queue's own limit uses the group 0. */
export type RateChange =
  /** Counts the attempts that each group has started. */
  | { readonly atMs: number; readonly starts: readonly (readonly [group: number, count: number])[] }
  /** Replaces the usage of groups with the cells of a `MeterRow`, or removes it. */
  | { readonly rows: readonly (readonly [group: number, cells: readonly number[] | null])[] }

/** The memory of a group's usage, without its cells. */
const ROW_BYTES = 350
const EVENT_ROWS_MAX = 100

/** The recent starts that count towards one rate limit of a queue, by group. */
export class RateUsage {
  /** The memory that the first start of a group adds. */
  readonly rowBytes: number
  readonly #meter: Meter
  /** The least recently charged row comes first. */
  readonly #rows = new Map<number, MeterRow>()

  constructor(limit: JobRateLimit) {
    this.#meter = createMeter(toLimitDefinition(limit))
    this.rowBytes = ROW_BYTES + 8 * this.#meter.width
  }

  get memoryBytes(): number {
    return this.#rows.size * this.rowBytes
  }

  /** Returns the number of attempts that a group can start now. */
  available(group: number, wallMs: number): number {
    const row = this.#rowAt(group, wallMs)
    return row === undefined ? this.#meter.limit : Math.max(0, this.#meter.available(row, wallMs))
  }

  /** Returns the time until a group can start `count` attempts. */
  waitMs(group: number, wallMs: number, count = 1): number {
    const row = this.#rowAt(group, wallMs)
    return row === undefined ? 0 : Math.ceil(this.#meter.waitMs(row, count, wallMs))
  }

  /** Returns the change that removes some usage that has expired, and the time until more expires. */
  expire(wallMs: number): { readonly change: RateChange | null; readonly waitMs: number } {
    const rows: [number, null][] = []
    let waitMs = Number.POSITIVE_INFINITY
    for (const group of this.#rows.keys()) {
      waitMs = this.waitMs(group, wallMs, this.#meter.limit)
      if (waitMs > 0 || rows.push([group, null]) === EVENT_ROWS_MAX) break
    }
    return { change: rows.length === 0 ? null : { rows }, waitMs }
  }

  apply(change: RateChange): void {
    if ('rows' in change) {
      for (const [group, cells] of change.rows)
        if (cells === null) this.#rows.delete(group)
        else this.#rows.set(group, { cells: Float64Array.from(cells), at: 0 })
      return
    }
    for (const [group, count] of change.starts) {
      const row = this.#rows.get(group) ?? createEmptyRow(this.#meter)
      this.#meter.advance(row, change.atMs)
      this.#meter.charge(row, count, change.atMs)
      this.#rows.delete(group)
      this.#rows.set(group, row)
    }
  }

  *checkpoint(): Generator<RateChange, void, undefined> {
    for (const groups of chunksOf([...this.#rows.keys()], EVENT_ROWS_MAX))
      yield {
        rows: groups.map((group) => {
          const row = this.#rows.get(group)
          return [group, row === undefined ? null : [...row.cells]]
        }),
      }
  }

  #rowAt(group: number, wallMs: number): MeterRow | undefined {
    const row = this.#rows.get(group)
    if (row !== undefined) this.#meter.advance(row, wallMs)
    return row
  }
}
