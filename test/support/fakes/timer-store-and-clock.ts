import { assert } from '../../../src/base/assert.ts'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import type { TimerBlockStore } from '../../../src/state-machine/timers/timer-block-store.ts'

/** A manual environment whose wall clock can jump, as after an operator's change or a VM pause. */
export class SteppedEnvironment extends ManualEnvironment {
  /** The offset of the wall clock from elapsed time. */
  stepMs = 0

  override wallMs(): number {
    return super.wallMs() + this.stepMs
  }
}

/** In-memory storage for spilled timers, which can reject writes, lose blocks and stall. */
export class MemoryBlocks implements TimerBlockStore {
  readonly stored = new Map<number, Buffer>()
  acceptsWrites = true
  writeCount = 0
  /** Operations on the fake timer storage wait for this promise, so a test can stall them. */
  ready = Promise.resolve()
  readonly #used = new Set<number>()
  readonly #reading = new Set<number>()
  #nextSlot = 0

  async write(block: Buffer): Promise<number | null> {
    this.writeCount++
    await this.ready
    if (!this.acceptsWrites) return null
    this.stored.set(this.#nextSlot, Buffer.from(block))
    this.#used.add(this.#nextSlot)
    return this.#nextSlot++
  }

  async read(slot: number, block: Buffer): Promise<boolean> {
    this.#reading.add(slot)
    await this.ready
    this.#reading.delete(slot)
    return (this.stored.get(slot)?.copy(block) ?? 0) > 0
  }

  free(slot: number): void {
    assert(
      this.#used.delete(slot) && !this.#reading.has(slot),
      'a slot must be freed only once, and not during a read',
    )
    this.stored.delete(slot)
  }

  async close(): Promise<void> {}
}
