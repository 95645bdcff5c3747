import type { DecisionContext } from '../state-machine.ts'

/**
 * The threshold for reporting a backward jump of the wall clock. Smaller jumps are normal clock corrections.
 */
const JUMP_MS_MIN = 60_000

/** A backward jump of the wall clock. */
interface BackwardJump {
  readonly byMs: number
  /** The time of the last check before the jump, expressed in the new wall-clock time. */
  readonly sinceMs: number
}

/** Detects backward jumps of the wall clock by comparing it with the monotonic clock. */
export class ClockJumpDetector {
  /** The largest value of wall-clock time minus monotonic time since the last jump. */
  #clockOffsetMs = Number.NEGATIVE_INFINITY
  /** The monotonic time of the last check. */
  #checkedAtMs = 0

  /**
   * Returns the jump if the wall clock has moved backward by more than a minute, or null otherwise. Each jump
   * is reported once.
   */
  check({ wallMs, monotonicMs }: Pick<DecisionContext, 'wallMs' | 'monotonicMs'>): BackwardJump | null {
    const clockOffsetMs = wallMs - monotonicMs
    const byMs = this.#clockOffsetMs - clockOffsetMs
    const jump = byMs > JUMP_MS_MIN ? { byMs, sinceMs: this.#checkedAtMs + clockOffsetMs } : null
    this.#clockOffsetMs = jump === null ? Math.max(clockOffsetMs, this.#clockOffsetMs) : clockOffsetMs
    this.#checkedAtMs = monotonicMs
    return jump
  }
}
