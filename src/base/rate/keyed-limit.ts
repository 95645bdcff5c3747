import { type DrainedKey, KeyTable, type KeyTableOptions } from './key-table.ts'
import {
  buildLimitResult,
  convertRow,
  createEmptyRow,
  decodeRow,
  encodeRow,
  type LimitResult,
  type Meter,
  type MeterRow,
  withBlock,
} from './meter.ts'

/** The kind of per-key state in a row: the key's usage, or a temporary block of the key. */
type RowKind = 'use' | 'block'

/** The rate limit state of one key, in a form that can be persisted and passed to `restore`. */
export interface StoredRow {
  readonly kind: RowKind
  readonly key: string
  readonly cells: readonly number[]
}

/**
 * Number of values stored for a key that a rate limit has blocked: the end time of the block and its original
 * duration.
 */
const BLOCK_WIDTH = 2

/**
 * Per-key usage recorded under an earlier definition of a rate limit, with the algorithms and the timestamp
 * needed to convert it.
 */
interface RetiredTable {
  readonly table: KeyTable
  readonly drain: Iterator<DrainedKey, void>
  readonly from: Meter
  readonly to: Meter
  readonly atMs: number
}

/**
 * The fixed cost of converting one key's usage to a changed rate limit, in work units. Each stored number
 * adds one unit.
 */
const KEY_WORK = 40
/** The work units per call to `convertBatch`, which take one or two milliseconds. */
const CONVERT_WORK_MAX = 40_000
/**
 * The maximum number of rate limit changes whose per-key usage still awaits conversion. Bounded because a
 * lookup may pass through all of them.
 */
const RETIRED_MAX = 4

/** The options of a `KeyedLimit`. If the account has a reserve that `canGrow` opens, blocked keys may use it. */
type Options = Omit<KeyTableOptions, 'usageOf' | 'onEvict'> & {
  readonly account: { canGrow?(bytes: number): boolean }
}

/**
 * Applies one rate limit separately to each of many keys, storing a few numbers per key. If the table is
 * full, the key with the least usage is evicted, which resets that usage.
 */
export class KeyedLimit {
  /** The number of keys that were evicted although they had usage or a block, and when that last happened. */
  readonly evictions = { count: 0, lastMs: Number.NEGATIVE_INFINITY }
  #tableOptions: Options
  #meter: Meter
  /** The limit's own meter, which `withMeter` does not replace. */
  #ownMeter: Meter
  /** The time of the latest write, or 0 if it is unknown. The tables compare the usage of their keys at this time. */
  #nowMs = 0
  #emptyRow: MeterRow
  #usage: KeyTable
  /**
   * Usage tables of earlier rate limit definitions that await conversion, oldest first. The newest table that
   * has a key holds its usage.
   */
  readonly #retired: RetiredTable[] = []
  /** The blocked keys, or null if no key has been blocked yet. */
  #blocks: KeyTable | null = null

  constructor(meter: Meter, tableOptions: Options) {
    this.#tableOptions = tableOptions
    this.#meter = meter
    this.#ownMeter = meter
    this.#emptyRow = createEmptyRow(meter)
    this.#usage = this.#createUsageTable()
  }

  #createUsageTable(): KeyTable {
    // Advancing a row can change it, and the clock may have been set back.
    const copy = createEmptyRow(this.#ownMeter)
    return this.#createTable(copy.cells.length, this.#tableOptions, ({ cells, at }) => {
      const meter = this.#ownMeter
      for (let cell = 0; cell < meter.width; cell++) copy.cells[cell] = cells[at + cell]!
      meter.advance(copy, this.#nowMs)
      // Whole tokens would be too coarse for keys that bring their own bucket size.
      if (meter.kind === 'bucket') return meter.waitMs(copy, meter.limit, this.#nowMs)
      return meter.limit - meter.available(copy, this.#nowMs)
    })
  }

  #createTable(width: number, options: Options, usageOf: KeyTableOptions['usageOf']): KeyTable {
    return new KeyTable(width, {
      ...options,
      usageOf: (row) => (this.#nowMs === 0 ? 1 : usageOf(row)),
      onEvict: () => {
        this.evictions.count++
        this.evictions.lastMs = this.#nowMs
      },
    })
  }

  /** Frees the memory of some idle keys. Returns how many numbers it has read. See `KeyTable.trim`. */
  trim(nowMs: number): number {
    this.#nowMs = nowMs
    return this.#usage.trim() + (this.#blocks?.trim() ?? 0)
  }

  /** The number of tracked keys. Approximate while rows are converted to a new definition. */
  get keyCount(): number {
    return this.#retired.reduce((count, { table }) => Math.max(count, table.keyCount), this.#usage.keyCount)
  }

  /** The part of the key cap that is in use. */
  get fullness(): number {
    return Math.max(this.keyCount, this.#blocks?.keyCount ?? 0) / this.#tableOptions.keysMax
  }

  /** How many numbers the rate limit stores for each key's usage. */
  get width(): number {
    return this.#meter.width
  }

  /** The maximum number of units that one key can have in use. */
  get limit(): number {
    return this.#meter.limit
  }

  /**
   * Returns the end of the fixed window that contains `nowMs`, or Infinity if the limit has no fixed windows.
   */
  windowEndMs(nowMs: number): number {
    return this.#meter.windowEndMs?.(nowMs) ?? Number.POSITIVE_INFINITY
  }

  get meter(): Meter {
    return this.#meter
  }

  /**
   * Replaces the rate-limiting algorithm without converting the per-key state. The new algorithm must have
   * the same state layout.
   */
  changeMeter(meter: Meter): void {
    this.#ownMeter = meter
    this.#meter = meter
  }

  /**
   * Runs `work` under another rate-limiting algorithm with the same per-key state layout, for callers that
   * supply their own limit.
   */
  withMeter<Result>(meter: Meter, work: (keyed: this) => Result): Result {
    const previous = this.#meter
    this.#meter = meter
    const result = work(this)
    this.#meter = previous
    return result
  }

  /**
   * Switches to another algorithm and key cap, preserving the units that each key has used at `nowMs`. There
   * can be millions of keys, so each is converted on its next use or by `convertBatch`, with the same result.
   */
  convertTo(meter: Meter, keysMax: number, nowMs: number): void {
    const table = this.#usage
    this.#retired.push({ table, drain: table.drain(), from: this.#meter, to: meter, atMs: nowMs })
    this.#tableOptions = { ...this.#tableOptions, keysMax }
    this.#meter = meter
    this.#ownMeter = meter
    this.#emptyRow = createEmptyRow(meter)
    this.#usage = this.#createUsageTable()
    this.convertBatch(nowMs)
  }

  get isConverting(): boolean {
    return this.#retired.length > 0
  }

  /**
   * Whether `convertTo` can change the rate limit's algorithm now. False while too many earlier changes still
   * have usage to convert.
   */
  get canConvert(): boolean {
    return this.#retired.length < RETIRED_MAX
  }

  /**
   * Continues converting per-key usage to a changed rate limit, for a few milliseconds at most. Drops keys
   * that have no usage at `nowMs`.
   */
  convertBatch(nowMs: number): void {
    this.#nowMs = nowMs
    const keyWork = this.#retired.reduce((work, { from, to }) => work + KEY_WORK + from.width + to.width, 0)
    for (let work = 0; work < CONVERT_WORK_MAX && this.isConverting; work += keyWork) {
      const { done, value } = this.#retired[0]!.drain.next()
      if (done === true) this.#retired.shift()
      else if (this.#usage.find(value.key) === null) {
        const row = this.#convertedRow(value.key)!
        // An empty row is kept if it still has to be persisted, as after a reset.
        if (value.isChanged || this.#isUsed(row, nowMs)) this.#store(value.key, row)
      }
    }
  }

  /**
   * Returns a copy of a key's usage under an earlier rate limit definition, converted to the current
   * algorithm. Null if there is none.
   */
  #convertedRow(key: string): MeterRow | null {
    let row: MeterRow | null = null
    for (const { table, from, to, atMs } of this.#retired) {
      row = table.find(key) ?? row
      if (row !== null) row = convertRow(from, row, to, atMs)
    }
    return row
  }

  #store(key: string, { cells }: MeterRow): void {
    const row = this.#usage.getOrCreate(key)
    row.cells.set(cells, row.at)
  }

  #isUsed(row: MeterRow, nowMs: number): boolean {
    this.#meter.advance(row, nowMs)
    return this.#meter.available(row, nowMs) < this.#meter.limit
  }

  /**
   * Returns the rate limit's current usage table, after moving the key into it from an earlier definition's
   * table if needed.
   */
  #usageTableFor(key: string): KeyTable {
    if (this.#retired.length === 0 || this.#usage.find(key) !== null) return this.#usage
    const row = this.#convertedRow(key)
    if (row !== null) this.#store(key, row)
    return this.#usage
  }

  /**
   * Checks the limit for a key, and consumes `cost` units if they are available. A cost of 0 only reads the
   * state.
   */
  check(key: string, cost: number, nowMs: number): LimitResult {
    this.#nowMs = nowMs
    const found = this.#usageTableFor(key).find(key)
    let row: MeterRow = found ?? this.#emptyRow
    this.#meter.advance(row, nowMs)
    const waitMs = Math.max(this.#meter.waitMs(row, cost, nowMs), this.blockedMs(key, nowMs))
    if (waitMs === 0 && cost > 0) {
      if (found === null) {
        row = this.#usage.getOrCreate(key)
        this.#meter.advance(row, nowMs)
      } else found.markChanged()
      this.#meter.charge(row, cost, nowMs)
    }
    return this.#resultOf(key, row, waitMs, 0, nowMs)
  }

  /**
   * Returns the ms until `cost` units are available in addition to `reserved` units: 0 if they are now, or
   * Infinity if they never will be.
   */
  waitMs(key: string, cost: number, reserved: number, nowMs: number): number {
    const row = this.#usageTableFor(key).find(key) ?? this.#emptyRow
    this.#meter.advance(row, nowMs)
    const waitMs = this.#meter.waitMs(row, cost === 0 ? 0 : cost + reserved, nowMs)
    return Math.max(waitMs, this.blockedMs(key, nowMs))
  }

  /** Builds the check result for a key from an already computed `waitMs`. Consumes nothing. */
  result(key: string, waitMs: number, reserved: number, nowMs: number): LimitResult {
    const row = this.#usageTableFor(key).find(key) ?? this.#emptyRow
    this.#meter.advance(row, nowMs)
    return this.#resultOf(key, row, waitMs, reserved, nowMs)
  }

  #resultOf(key: string, row: MeterRow, waitMs: number, reserved: number, nowMs: number): LimitResult {
    return withBlock(buildLimitResult(this.#meter, row, waitMs, reserved, nowMs), this.blockedMs(key, nowMs))
  }

  /** Returns a key's usage row, which is valid only until the next call of another method. */
  rowOf(key: string): MeterRow {
    return this.#usageTableFor(key).find(key) ?? createEmptyRow(this.#meter)
  }

  /** Consumes `cost` units, even beyond the limit. A negative cost is a refund. */
  charge(key: string, cost: number, nowMs: number): void {
    this.#nowMs = nowMs
    if (cost === 0) return
    const row = this.#usageTableFor(key).getOrCreate(key)
    this.#meter.advance(row, nowMs)
    this.#meter.charge(row, cost, nowMs)
  }

  /** Returns the ID of the key's most recent lease, or null if this is not a concurrency limit. */
  latestLease(key: string): number | null {
    return this.#meter.latestLease?.(this.#usage.find(key) ?? this.#emptyRow) ?? null
  }

  /**
   * Releases a concurrency lease. Returns false if it had already ended, or if this is not a concurrency
   * limit.
   */
  release(key: string, lease: number, nowMs: number): boolean {
    if (this.#usageTableFor(key).find(key) === null) return false
    return this.#meter.release?.(this.#usage.getOrCreate(key), lease, nowMs) ?? false
  }

  /** Rejects all checks of a key for `durationMs`. */
  block(key: string, durationMs: number, nowMs: number): void {
    this.#nowMs = nowMs
    const { cells, at } = this.#blockTable().getOrCreate(key)
    cells[at] = nowMs + durationMs
    cells[at + 1] = durationMs
  }

  /** Clears a key's usage and unblocks the key. */
  reset(key: string): void {
    for (const table of [this.#usageTableFor(key), this.#blocks]) {
      if (table === null || table.find(key) === null) continue
      const { cells, at } = table.getOrCreate(key)
      cells.fill(0, at, at + (table === this.#usage ? this.#meter.width : BLOCK_WIDTH))
    }
  }

  /**
   * Passes each row that changed since it was last reported to `visit`, until `visit` returns 'enough'.
   * Returns whether all changed rows were visited.
   */
  takeChanged(visit: (row: StoredRow) => 'more' | 'enough', nowMs: number): boolean {
    const visitorFor = (kind: RowKind) => (key: string, row: MeterRow) =>
      visit(this.#toStoredRow(kind, key, row, nowMs))
    return (
      this.#usage.takeChanged(visitorFor('use')) && (this.#blocks?.takeChanged(visitorFor('block')) ?? true)
    )
  }

  /**
   * Lazily yields the current row of each used or blocked key, and null for each idle key. See
   * `KeyTable.keys`. `now` is called for every row, because advancing a row to a stale time would discard
   * later usage.
   */
  *rows(now: () => number): Generator<StoredRow | null, void, undefined> {
    const lists = [...this.#retired.map(({ table }) => table.keys()), this.#usage.keys()]
    for (const keys of lists)
      for (const key of keys) {
        const nowMs = now()
        const row = this.#usage.find(key) ?? this.#convertedRow(key)
        yield row !== null && this.#isUsed(row, nowMs) ? this.#toStoredRow('use', key, row, nowMs) : null
      }
    for (const key of this.#blocks?.keys() ?? []) {
      const nowMs = now()
      const row = this.#blocks!.find(key)
      yield row !== null && row.cells[row.at]! > nowMs ? this.#toStoredRow('block', key, row, nowMs) : null
    }
  }

  /**
   * Returns a key's rate limit state for storage: its usage, even if empty, and its temporary block if there
   * is one.
   */
  rowsOf(key: string, nowMs: number): readonly StoredRow[] {
    const rows = [this.#toStoredRow('use', key, this.#usageTableFor(key).find(key) ?? this.#emptyRow, nowMs)]
    const block = this.#blocks?.find(key) ?? null
    if (block !== null) rows.push(this.#toStoredRow('block', key, block, nowMs))
    return rows
  }

  /**
   * Restores one key's persisted rate limit state. Ignores state whose size does not fit the current
   * algorithm. `atMs` is when the state was read, if that is known.
   */
  restore({ kind, key, cells }: StoredRow, atMs = 0): void {
    this.#nowMs = atMs
    const meter = this.#meter
    if (kind === 'block') this.#blockTable().restore(key, cells)
    else if (meter.decode !== undefined) {
      const row = createEmptyRow(meter)
      if (decodeRow(meter, row, cells)) this.#usage.restore(key, row.cells)
    } else if (cells.length === meter.width) this.#usage.restore(key, cells)
  }

  #blockTable(): KeyTable {
    if (this.#blocks !== null) return this.#blocks
    const { account } = this.#tableOptions
    const fits = (account.canGrow ?? account.fits).bind(account)
    const options = { ...this.#tableOptions, account: { fits, add: account.add.bind(account) } }
    const remainingMs = ({ cells, at }: MeterRow) => Math.max(0, cells[at]! - this.#nowMs)
    this.#blocks = this.#createTable(BLOCK_WIDTH, options, remainingMs)
    return this.#blocks
  }

  #toStoredRow(kind: RowKind, key: string, row: MeterRow, nowMs: number): StoredRow {
    if (kind === 'use') return { kind, key, cells: encodeRow(this.#meter, row, nowMs) }
    return { kind, key, cells: [...row.cells.subarray(row.at, row.at + BLOCK_WIDTH)] }
  }

  /** Returns how long a key stays blocked, or 0 if it is not. */
  blockedMs(key: string, nowMs: number): number {
    const row = this.#blocks?.find(key) ?? null
    if (row === null) return 0
    // If the clock jumped back, cap the remaining time at the block's original duration.
    return Math.max(0, Math.min(row.cells[row.at]! - nowMs, row.cells[row.at + 1]!))
  }
}
