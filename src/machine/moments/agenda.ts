import { assert } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import { FarMoments } from './far-moments.ts'
import type { MomentBlocks } from './moment-blocks.ts'
import { MomentRows } from './moment-rows.ts'
import { TimingWheel } from './timing-wheel.ts'

/** The agenda of one machine instance: the moments (timestamps of the wall clock) that it waits for. */
export interface Agenda {
  /**
   * Has `id` told as due once the wall clock shows `dueMs` or later; never before. `id` is a safe integer that means something to the
   * machine. There is no taking back: whoever is told looks whether it still counts.
   */
  add(dueMs: number, id: number): void
}

/** The owner of an agenda, who is told of what is due. Both are called in turns of their own, never by `add`. */
export interface AgendaOwner {
  /**
   * Takes the ids that are due, in order of their time, and as they were added where that is the same; at most 1,000.
   * False: not now, they are offered again in a moment.
   */
  onDue(ids: readonly number[]): boolean
  /** The agenda has lost what it kept out of memory, and forgotten all: whatever is still to come is to be added again. */
  onLost(): void
}

/** The agenda as the driver of the machine has it. */
export interface OpenAgenda extends Agenda {
  /** The machine is loaded: from now on it is told. */
  start(): void
  /** The machine is gone; what was added is forgotten. */
  close(): void
  readonly pending: number
}

const IDS_MAX = 1_000
const OFFER_AGAIN_MS = 100
/** The end of what a number tells exactly. */
const DUE_MS_MAX = Number.MAX_SAFE_INTEGER

/** The dependencies of an agenda. */
interface MomentAgendaOptions {
  readonly owner: AgendaOwner
  readonly environment: Environment
  readonly blocks: MomentBlocks | null
  /** Called when it has something to do earlier than was known. */
  onSooner(): void
  onLost(): void
  onClose(): void
}

/** An agenda that knows what is due; the service tells it when to look. Takes no memory before the first `add`. */
export class MomentAgenda implements OpenAgenda {
  readonly #options: MomentAgendaOptions
  #rows = new MomentRows()
  /**
   * The first goes with the wall clock. A moment that is behind it, since it is past already or the clock has stepped back, goes to
   * another that begins at zero: all in it is due before all in those before it.
   */
  #wheels: TimingWheel[] = []
  #far: FarMoments | null = null
  /** Taken out, and not accepted yet. */
  #offered: readonly number[] | null = null
  /** Monotonic. */
  #offerAgainMs = 0
  /** The time of the wall clock before which there is nothing to do. */
  #nextMs = Number.POSITIVE_INFINITY
  #keepsAll: boolean
  #isStarted = false
  #isClosed = false

  constructor(options: MomentAgendaOptions) {
    this.#options = options
    this.#keepsAll = options.blocks === null
  }

  get pending(): number {
    let count = (this.#far?.count ?? 0) + (this.#offered?.length ?? 0)
    for (const wheel of this.#wheels) count += wheel.count
    return count
  }

  add(dueMs: number, id: number): void {
    assert(
      Number.isSafeInteger(id) && !Number.isNaN(dueMs),
      'a timer must have a valid due time and a safe integer id',
    )
    if (this.#isClosed) return
    const wholeMs = Math.min(DUE_MS_MAX, Math.max(0, Math.ceil(dueMs)))
    const wheel = this.#wheelFor(wholeMs)
    wheel.add(wholeMs, id)
    if (wheel.isCrowded) this.#far?.move()
    if (wholeMs >= this.#nextMs) return
    this.#nextMs = wholeMs
    if (this.#isStarted) this.#options.onSooner()
  }

  start(): void {
    this.#isStarted = true
    this.#options.onSooner()
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#forget()
    this.#options.onClose()
  }

  /** The time for which there is nothing to do as the clocks stand; infinity: until `onSooner`. */
  waitMs(wallMs: number, monotonicMs: number): number {
    if (!this.#isStarted) return Number.POSITIVE_INFINITY
    return this.#offered === null ? this.#nextMs - wallMs : this.#offerAgainMs - monotonicMs
  }

  /** Does a bounded piece of what there is to do, and tells the owner at most once. */
  work(): void {
    const { environment, owner } = this.#options
    this.#far?.move()
    this.#offered ??= this.#takeDue(environment.wallMs())
    if (this.#offered === null) return
    if (owner.onDue(this.#offered)) this.#offered = null
    else this.#offerAgainMs = environment.monotonicMs() + OFFER_AGAIN_MS
  }

  #takeDue(wallMs: number): readonly number[] | null {
    const ids: number[] = []
    while (this.#wheels.length > 0) {
      const wheel = this.#wheels.at(-1)!
      const isFirst = this.#wheels.length === 1
      const byMs = isFirst && this.#far !== null ? Math.min(wallMs, this.#far.readyMs) : wallMs
      // There is more: it is called again.
      if (!wheel.take(byMs, ids, IDS_MAX)) break
      if (isFirst || wheel.count > 0) {
        this.#setNext()
        break
      }
      this.#wheels.pop()
    }
    return ids.length > 0 ? ids : null
  }

  #setNext(): void {
    const nextMs = this.#wheels.at(-1)!.nextMs
    const isMissing = this.#far !== null && this.#wheels.length === 1 && nextMs > this.#far.readyMs
    this.#nextMs = Math.min(
      isMissing ? Number.POSITIVE_INFINITY : nextMs,
      this.#far?.wakeMs ?? Number.POSITIVE_INFINITY,
    )
  }

  #wheelFor(dueMs: number): TimingWheel {
    if (this.#wheels.length === 0) {
      const first = new TimingWheel(this.#rows, this.#options.environment.wallMs())
      this.#wheels.push(first)
      if (!this.#keepsAll) this.#far = this.#farOf(first)
    }
    for (const wheel of this.#wheels) if (wheel.nowMs <= dueMs) return wheel
    const behind = new TimingWheel(this.#rows, 0)
    this.#wheels.push(behind)
    return behind
  }

  #farOf(wheel: TimingWheel): FarMoments {
    const { environment, blocks } = this.#options
    return new FarMoments({
      wheel,
      blocks: blocks!,
      environment,
      onMoved: () => {
        this.#setNext()
        this.#options.onSooner()
      },
      onLost: () => this.#lost(),
    })
  }

  /** Keeps all in memory from now on: who has lost moments once would lose them again. */
  #lost(): void {
    this.#keepsAll = true
    this.#forget()
    this.#options.onLost()
    this.#options.owner.onLost()
  }

  #forget(): void {
    this.#far?.close()
    this.#far = null
    this.#rows = new MomentRows()
    this.#wheels = []
    this.#offered = null
    this.#nextMs = Number.POSITIVE_INFINITY
  }
}
