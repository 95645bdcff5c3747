import type { MachineLog } from '../../machine-log.ts'
import type { ValueBlock } from './value-block.ts'

/** Covers a block's objects, and its part of the pooled buffer that it keeps alive. */
const BLOCK_OVERHEAD_BYTES = 1_536
const VALUE_OVERHEAD_BYTES = 16

/**
 * The blocks of stored values that were recently written or read, by offset. When the newer half of the cache
 * is full, the older half is dropped. Uncommitted blocks always stay, because the log cannot return them yet.
 */
export class ValueCache {
  readonly #log: Pick<MachineLog, 'highWatermark'>
  readonly #bytesMax: number
  #newer = new Map<number, ValueBlock>()
  #older = new Map<number, ValueBlock>()
  #newerBytes = 0

  constructor(log: Pick<MachineLog, 'highWatermark'>, bytesMax: number) {
    this.#log = log
    this.#bytesMax = bytesMax
  }

  get(offset: number): ValueBlock | undefined {
    return this.#newer.get(offset) ?? this.#older.get(offset)
  }

  /** Adds a block, and retains its buffer. */
  add(offset: number, block: ValueBlock): void {
    this.#newer.set(offset, block)
    this.#newerBytes += BLOCK_OVERHEAD_BYTES + block.keys.length * VALUE_OVERHEAD_BYTES + block.bytes.length
    if (this.#newerBytes > this.#bytesMax / 2) this.#dropOlder()
  }

  #dropOlder(): void {
    const { highWatermark } = this.#log
    for (const [offset, block] of this.#older) if (offset >= highWatermark) this.#newer.set(offset, block)
    this.#older = this.#newer
    this.#newer = new Map()
    this.#newerBytes = 0
  }
}
