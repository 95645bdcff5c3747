import type { Environment, Timer } from '../../../base/environment.ts'
import { SlabCopier } from '../../../base/slab-copier.ts'
import type { MachineLog } from '../../machine-log.ts'
import type { ValueBlock } from './value-block.ts'

const SLAB_BYTES = 32_768
/** The memory of a block's objects. */
const BLOCK_OVERHEAD_BYTES = 512
const VALUE_OVERHEAD_BYTES = 16
/** How long blocks that exceed the cache stay in it, so that the jobs of a large batch share one read. */
const OVERSIZED_MS = 1_000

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
    return this.#newer.get(offset) ?? this.#older.get(offset)
  }

  /** Adds blocks by offset. Copies the bytes of a small block if they are part of a larger allocation. */
  add(blocks: Iterable<readonly [number, ValueBlock]>): void {
    for (const [offset, block] of blocks) {
      const { bytes } = block
      const isSlice = bytes.length < bytes.buffer.byteLength && bytes.length <= this.#bytesMax / 2
      this.#newer.set(offset, isSlice ? { ...block, bytes: this.#copier.copy(bytes) } : block)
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
  }
}
