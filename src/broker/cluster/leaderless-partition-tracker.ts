import type { Environment } from '../../base/environment.ts'

/**
 * A partition without a leader for this long counts as offline, since an election would have finished by
 * then.
 */
const OFFLINE_AFTER_MS = 5_000
/** Older observations are discarded, because the partitions may have had a leader in the meantime. */
const OBSERVATION_AGE_MS_MAX = 30_000

/** Distinguishes offline partitions from partitions that are only briefly leaderless during an election. */
export class LeaderlessPartitionTracker {
  readonly #environment: Environment
  #sinceMs: ReadonlyMap<string, number> = new Map()
  #observedMs = Number.NEGATIVE_INFINITY

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /**
   * Records which partitions have no leader now. Returns true if all of them have been leaderless for at
   * least `OFFLINE_AFTER_MS`.
   */
  observe(keys: readonly string[]): boolean {
    const nowMs = this.#environment.monotonicMs()
    const previous =
      nowMs - this.#observedMs > OBSERVATION_AGE_MS_MAX ? new Map<string, number>() : this.#sinceMs
    this.#sinceMs = new Map(keys.map((key) => [key, previous.get(key) ?? nowMs]))
    this.#observedMs = nowMs
    return [...this.#sinceMs.values()].every((sinceMs) => nowMs - sinceMs >= OFFLINE_AFTER_MS)
  }
}
