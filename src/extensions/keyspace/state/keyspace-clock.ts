import type { DecisionContext } from '../../../state-machine/state-machine.ts'

type Clocks = Pick<DecisionContext, 'wallMs' | 'leadMs' | 'monotonicMs'>

/** A smaller change of the wall clock's offset is jitter. Following it would make EXPIRETIME unstable. */
const STEP_MS_MIN = 50

/**
 * The time against which keys expire. It starts at the last logged value and advances with the leader's
 * monotonic clock. It never runs faster than real time, so neither a failover nor a clock step expires a key
 * early.
 */
export class KeyspaceClock {
  nowMs: number
  /** Added to `nowMs` to get the Unix time in ms. */
  wallOffsetMs: number
  readonly #startMs: number
  readonly #startMonotonicMs: number
  /** The part of a millisecond that `nowMs` omits. */
  #fractionMs = 0
  #lastReadUs = Number.NEGATIVE_INFINITY

  constructor(loggedMs: number, { wallMs, leadMs = 0, monotonicMs }: Clocks) {
    this.nowMs = loggedMs
    this.wallOffsetMs = Math.floor(wallMs - leadMs) - loggedMs
    this.#startMs = loggedMs
    this.#startMonotonicMs = monotonicMs
  }

  advance({ wallMs, leadMs = 0, monotonicMs }: Clocks): void {
    const elapsedMs = monotonicMs - this.#startMonotonicMs
    this.nowMs = this.#startMs + Math.floor(elapsedMs)
    this.#fractionMs = elapsedMs % 1
    const offsetMs = Math.floor(wallMs - leadMs) - this.nowMs
    if (Math.abs(offsetMs - this.wallOffsetMs) >= STEP_MS_MIN) this.wallOffsetMs = offsetMs
  }

  /**
   * Returns the Unix time in µs, `elapsedMs` after the last `advance`. No two calls return the same time unless the wall
   * clock steps back, because scripts use it as a unique member of a sorted set.
   */
  readUnixUs(elapsedMs: number): number {
    const nowUs = this.nowMs * 1000 + Math.floor((this.#fractionMs + elapsedMs) * 1000)
    this.#lastReadUs = Math.max(nowUs, this.#lastReadUs + 1)
    return this.#lastReadUs + this.wallOffsetMs * 1000
  }
}
