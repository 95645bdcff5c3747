import type { Environment, Timer } from '../../../base/environment.ts'
import { SlabCopier } from '../../../base/slab-copier.ts'
import { LARGE_VALUE_BYTES } from '../../../model/broker/large-values.ts'
import type { MachineLog } from '../../machine-log.ts'
import type { ValueBlock } from './value-block.ts'

const SLAB_BYTES = 32_768
/** The memory of a block's objects. */
const BLOCK_OVERHEAD_BYTES = 512
const VALUE_OVERHEAD_BYTES = 16
/** How long blocks that exceed the cache stay in it. */
const OVERSIZED_MS = 1_000
/** The same after each use of a large block with several values, so that the jobs of a batch share one read. */
const SHARED_MS = 10_000

/**
 * The blocks of stored values that were recently written or read, by offset. When the newer half of the cache
 * is full, the older half is dropped. Uncommitted blocks always stay, because the log cannot return them yet.
 */
export class ValueCache {
  readonly #log: Pick<MachineLog, 'highWatermark'>
  readonly #bytesMax: number
  readonly #environment: Environment
  readonly #copier = new SlabCopier(SLAB_BYTES)
  #newer = new Map<number, ValueBlock>()
  #older = new Map<number, ValueBlock>()
  #newerBytes = 0
  #timer: Timer | null = null

  constructor(log: Pick<MachineLog, 'highWatermark'>, bytesMax: number, environment: Environment) {
    this.#environment = environment
    this.#log = log
    this.#bytesMax = bytesMax
  }

  get(offset: number): ValueBlock | undefined {
    const block = this.#older.get(offset)
    if (this.#timer && block && block.keys.length > 1 && block.bytes.length > LARGE_VALUE_BYTES) {
      this.#timer.cancel()
      this.#timer = this.#environment.setTimer(SHARED_MS, () => this.#dropOlder())
    }
    return this.#newer.get(offset) ?? block
  }

  /** Adds blocks by offset. Copies the bytes of a small block if they are part of a larger allocation. */
  add(blocks: Iterable<readonly [number, ValueBlock]>): void {
    for (const [offset, block] of blocks) {
      const { bytes, memory } = block
      const isSlice = bytes.length < bytes.buffer.byteLength && bytes.length <= this.#bytesMax / 2
      this.#newer.set(offset, isSlice && !memory ? { ...block, bytes: this.#copier.copy(bytes) } : block)
      this.#newerBytes += BLOCK_OVERHEAD_BYTES + block.keys.length * VALUE_OVERHEAD_BYTES + bytes.length
    }
    if (this.#newerBytes > this.#bytesMax / 2) this.#dropOlder()
  }

  #dropOlder(): void {
    const { highWatermark } = this.#log
    for (const [offset, block] of this.#older)
      if (offset >= highWatermark) {
        this.#newer.set(offset, block)
        this.#newerBytes += block.bytes.length
      }
    this.#timer?.cancel()
    const isOversized = this.#newerBytes > this.#bytesMax
    this.#timer = isOversized ? this.#environment.setTimer(OVERSIZED_MS, () => this.#dropOlder()) : null
    this.#older = this.#newer
    this.#newer = new Map()
    this.#newerBytes = 0
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = null
  }
}
