import type { Environment } from './environment.ts'

/** The wall clock has jumped if it moves by more than this relative to the monotonic clock. */
const JUMP_THRESHOLD_MS = 60_000
/** How long an operator has to correct a clock that jumped forward. */
const GRACE_PERIOD_MS = 3_600_000

/**
 * A wall clock for irreversible actions, such as deleting old records. A forward jump of the underlying clock
 * takes effect only after an hour. A backward jump takes effect immediately.
 */
export class JumpGuardedClock {
  readonly #environment: Environment
  /** Called with the size of each forward clock jump, in ms. */
  readonly #onJump: (aheadMs: number) => void
  #wallMs: number
  #monotonicMs: number
  #aheadMs = 0
  #graceEndMs = 0

  constructor(environment: Environment, onJump: (aheadMs: number) => void) {
    this.#environment = environment
    this.#onJump = onJump
    this.#wallMs = environment.wallMs()
    this.#monotonicMs = environment.monotonicMs()
  }

  /** Returns the time in epoch ms, excluding recent forward jumps. Must be called more than once per hour. */
  read(): number {
    const wallMs = this.#environment.wallMs()
    const monotonicMs = this.#environment.monotonicMs()
    const jumpMs = wallMs - this.#wallMs - (monotonicMs - this.#monotonicMs)
    this.#wallMs = wallMs
    this.#monotonicMs = monotonicMs
    if (monotonicMs >= this.#graceEndMs) this.#aheadMs = 0
    if (jumpMs > JUMP_THRESHOLD_MS) {
      this.#aheadMs += jumpMs
      this.#graceEndMs = monotonicMs + GRACE_PERIOD_MS
      this.#onJump(jumpMs)
    } else if (jumpMs < -JUMP_THRESHOLD_MS) this.#aheadMs = Math.max(0, this.#aheadMs + jumpMs)
    return wallMs - this.#aheadMs
  }
}
