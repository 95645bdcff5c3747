import { type DrainedKey, type KeyRoom, KeyTable } from './key-table.ts'
import { convertRow, type Meter, newRow, type Row, type Verdict, verdictOf } from './meter.ts'

/** The kinds of numbers that a limit keeps of a key: what it has used, and until when it is blocked. */
type Kept = 'use' | 'block'

/** The numbers of one key, to be kept elsewhere and given to `restore`. */
export interface KeptRow {
  readonly kept: Kept
  readonly key: string
  readonly cells: readonly number[]
}

/** The moment at which a block ends, and how long it was to last. */
const BLOCK_WIDTH = 2

/** A table that was filled under an earlier definition, and the change that ended that definition. */
interface RetiredTable {
  readonly table: KeyTable
  readonly drain: Iterator<DrainedKey, void>
  readonly from: Meter
  readonly to: Meter
  readonly atMs: number
}

/** The work of converting one key, in addition to its cells. */
const KEY_WORK = 40
/** The work of one call to `convertSome`: one or two milliseconds. */
const CONVERT_WORK_MAX = 40_000
/** The most changes whose conversion may be pending, since a lookup can pass through all of them. */
const RETIRED_MAX = 4

/**
 * One limit for each of many keys. What it keeps of a key are a few numbers; where there is no room for more keys, whoever was not asked
 * about for a long time begins anew.
 */
export class KeyedLimit {
  #room: KeyRoom
  #meter: Meter
  #unused: Row
  #use: KeyTable
  /** Oldest first. The newest table that has a key holds its usage. */
  readonly #retired: RetiredTable[] = []
  /** The evictions from earlier tables. */
  #evictionCount = 0
  /** null: nobody was blocked yet. */
  #blocks: KeyTable | null = null

  constructor(meter: Meter, room: KeyRoom) {
    this.#room = room
    this.#meter = meter
    this.#unused = newRow(meter)
    this.#use = new KeyTable(meter.width, room)
  }

  /** Approximate during a conversion. */
  get keyCount(): number {
    return this.#retired.reduce((count, { table }) => Math.max(count, table.keyCount), this.#use.keyCount)
  }

  get evictionCount(): number {
    return this.#evictionCount + this.#use.evictionCount
  }

  /** The numbers that are kept of the use of one key. */
  get width(): number {
    return this.#meter.width
  }

  /** The most that one key can have used. */
  get limit(): number {
    return this.#meter.limit
  }

  /** The end of the window that a moment lies in; Infinity where windows slide. */
  endOf(nowMs: number): number {
    return this.#meter.endOf?.(nowMs) ?? Number.POSITIVE_INFINITY
  }

  get meter(): Meter {
    return this.#meter
  }

  /** Replaces the meter without touching the rows. The new meter must have the same row layout. */
  changeMeter(meter: Meter): void {
    this.#meter = meter
  }

  /** Runs `work` under another meter with the same row layout, for callers that bring their own limit. */
  withMeter<Result>(meter: Meter, work: (keyed: this) => Result): Result {
    const own = this.#meter
    this.#meter = meter
    const result = work(this)
    this.#meter = own
    return result
  }

  /**
   * Switches to any other meter and key cap, and keeps the units that each key has used at `nowMs`. There can be
   * millions of keys, so each is converted on its next use or by `convertSome`, with the same result.
   */
  convertTo(meter: Meter, keysMax: number, nowMs: number): void {
    const table = this.#use
    this.#retired.push({ table, drain: table.drain(), from: this.#meter, to: meter, atMs: nowMs })
    this.#evictionCount += table.evictionCount
    this.#room = { ...this.#room, keysMax }
    this.#meter = meter
    this.#unused = newRow(meter)
    this.#use = new KeyTable(meter.width, this.#room)
    this.convertSome(nowMs)
  }

  get isConverting(): boolean {
    return this.#retired.length > 0
  }

  /** False while too many conversions are pending: postpone the next `convertTo`. */
  get canConvert(): boolean {
    return this.#retired.length < RETIRED_MAX
  }

  /** Continues pending conversions for a few milliseconds at most. Drops keys that have no usage at `nowMs`. */
  convertSome(nowMs: number): void {
    const keyWork = this.#retired.reduce((work, { from, to }) => work + KEY_WORK + from.width + to.width, 0)
    for (let work = 0; work < CONVERT_WORK_MAX && this.isConverting; work += keyWork) {
      const { done, value } = this.#retired[0]!.drain.next()
      if (done === true) this.#retired.shift()
      else if (this.#use.findAgain(value.key) === null) {
        const row = this.#converted(value.key)!
        // An empty row is kept if it still has to be persisted, as after a reset.
        if (value.isChanged || this.#isUsed(row, nowMs)) this.#store(value.key, row)
      }
    }
  }

  /** A copy of a key's row in the retired tables, converted to the current meter; null if there is none. */
  #converted(key: string): Row | null {
    let row: Row | null = null
    for (const { table, from, to, atMs } of this.#retired) {
      row = table.findAgain(key) ?? row
      if (row !== null) row = convertRow(from, row, to, atMs)
    }
    return row
  }

  #store(key: string, { cells }: Row): void {
    const row = this.#use.open(key)
    row.cells.set(cells, row.at)
  }

  #isUsed(row: Row, nowMs: number): boolean {
    this.#meter.settle(row, nowMs)
    return this.#meter.free(row, nowMs) < this.#meter.limit
  }

  /** Returns the table of usage, after moving the key into it if its conversion was pending. */
  #tableWith(key: string): KeyTable {
    if (this.#retired.length === 0 || this.#use.findAgain(key) !== null) return this.#use
    const row = this.#converted(key)
    if (row !== null) this.#store(key, row)
    return this.#use
  }

  /** Uses `cost` where that is left. A cost of 0 only looks. */
  check(key: string, cost: number, nowMs: number): Verdict {
    const found = this.#tableWith(key).find(key)
    let row: Row = found ?? this.#unused
    this.#meter.settle(row, nowMs)
    const waitMs = Math.max(this.#meter.waitMs(row, cost, nowMs), this.#blockedMs(key, nowMs))
    if (waitMs === 0 && cost > 0) {
      if (found === null) {
        row = this.#use.open(key)
        this.#meter.settle(row, nowMs)
      } else found.changed()
      this.#meter.charge(row, cost, nowMs)
    }
    return this.#verdictOf(key, row, waitMs, 0, nowMs)
  }

  /** ms until `cost` is left beside what is `reserved` for others: 0 where it is, Infinity where it never will be. */
  waitMs(key: string, cost: number, reserved: number, nowMs: number): number {
    const row = this.#tableWith(key).find(key) ?? this.#unused
    this.#meter.settle(row, nowMs)
    const waitMs = this.#meter.waitMs(row, cost === 0 ? 0 : cost + reserved, nowMs)
    return Math.max(waitMs, this.#blockedMs(key, nowMs))
  }

  /** How a key stands, where a cost had to wait for `waitMs`. */
  verdict(key: string, waitMs: number, reserved: number, nowMs: number): Verdict {
    const row = this.#tableWith(key).findAgain(key) ?? this.#unused
    this.#meter.settle(row, nowMs)
    return this.#verdictOf(key, row, waitMs, reserved, nowMs)
  }

  #verdictOf(key: string, row: Row, waitMs: number, reserved: number, nowMs: number): Verdict {
    const verdict = verdictOf(this.#meter, row, waitMs, reserved, nowMs)
    const blockedMs = this.#blockedMs(key, nowMs)
    if (blockedMs === 0) return verdict
    return { ...verdict, remaining: 0, resetMs: Math.max(verdict.resetMs, blockedMs) }
  }

  /** Uses `cost`, whether it is left or not; a negative one gives back. */
  charge(key: string, cost: number, nowMs: number): void {
    if (cost === 0) return
    const row = this.#tableWith(key).open(key)
    this.#meter.settle(row, nowMs)
    this.#meter.charge(row, cost, nowMs)
  }

  /** The lease that a key was given last; null where a use is over at once. */
  leaseOf(key: string): number | null {
    return this.#meter.leaseOf?.(this.#use.find(key) ?? this.#unused) ?? null
  }

  /** Ends a lease. False: it had ended, or uses of this limit have none. */
  release(key: string, lease: number, nowMs: number): boolean {
    if (this.#tableWith(key).find(key) === null) return false
    return this.#meter.release?.(this.#use.open(key), lease, nowMs) ?? false
  }

  /** Lets nothing of a key pass for so long. */
  block(key: string, forMs: number, nowMs: number): void {
    const { cells, at } = this.#blocked().open(key)
    cells[at] = nowMs + forMs
    cells[at + 1] = forMs
  }

  /** The key begins anew: nothing is used, and it is not blocked. */
  reset(key: string): void {
    for (const table of [this.#tableWith(key), this.#blocks]) {
      if (table === null || table.find(key) === null) continue
      const { cells, at } = table.open(key)
      cells.fill(0, at, at + (table === this.#use ? this.#meter.width : BLOCK_WIDTH))
    }
  }

  /** Hands over what has changed since it was last taken, until `take` says that it is enough. Returns whether that was all. */
  takeChanged(take: (row: KeptRow) => 'more' | 'enough', nowMs: number): boolean {
    const taking = (kept: Kept) => (key: string, row: Row) => take(this.#keptRow(kept, key, row, nowMs))
    return this.#use.takeChanged(taking('use')) && (this.#blocks?.takeChanged(taking('block')) ?? true)
  }

  /**
   * All keys that are used or blocked, each as it is when it is asked for; see KeyTable.keys. null: a key of which nothing is used. `now`
   * tells the time of that, since to settle a row at an earlier one would take away what was used since.
   */
  *rows(now: () => number): Generator<KeptRow | null, void, undefined> {
    const lists = [...this.#retired.map(({ table }) => table.keys()), this.#use.keys()]
    for (const keys of lists)
      for (const key of keys) {
        const nowMs = now()
        const row = this.#use.findAgain(key) ?? this.#converted(key)
        yield row !== null && this.#isUsed(row, nowMs) ? this.#keptRow('use', key, row, nowMs) : null
      }
    for (const key of this.#blocks?.keys() ?? []) {
      const nowMs = now()
      const row = this.#blocks!.findAgain(key)
      yield row !== null && row.cells[row.at]! > nowMs ? this.#keptRow('block', key, row, nowMs) : null
    }
  }

  /** The numbers of one key, whether anything of it is used or not. */
  rowsOf(key: string, nowMs: number): readonly KeptRow[] {
    const rows = [this.#keptRow('use', key, this.#tableWith(key).find(key) ?? this.#unused, nowMs)]
    const block = this.#blocks?.find(key) ?? null
    if (block !== null) rows.push(this.#keptRow('block', key, block, nowMs))
    return rows
  }

  /** Sets the numbers of a key. Those of another kind of limit are left out. */
  restore({ kept, key, cells }: KeptRow): void {
    const meter = this.#meter
    if (kept === 'block') this.#blocked().restore(key, cells)
    else if (meter.unpack !== undefined && cells.length <= meter.width) {
      const row = newRow(meter)
      meter.unpack(row, cells)
      this.#use.restore(key, row.cells)
    } else if (cells.length === meter.width) this.#use.restore(key, cells)
  }

  #blocked(): KeyTable {
    this.#blocks ??= new KeyTable(BLOCK_WIDTH, this.#room)
    return this.#blocks
  }

  #keptRow(kept: Kept, key: string, row: Row, nowMs: number): KeptRow {
    const packed = kept === 'use' ? this.#meter.packed?.(row, nowMs) : undefined
    if (packed !== undefined) return { kept, key, cells: packed }
    const { cells, at } = row
    const width = kept === 'use' ? this.#meter.width : BLOCK_WIDTH
    return { kept, key, cells: [...cells.subarray(at, at + width)] }
  }

  #blockedMs(key: string, nowMs: number): number {
    const row = this.#blocks?.find(key) ?? null
    if (row === null) return 0
    // Where the clock has gone back, a block lasts no longer than it was to.
    return Math.max(0, Math.min(row.cells[row.at]! - nowMs, row.cells[row.at + 1]!))
  }
}
