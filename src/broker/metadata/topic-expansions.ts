import { KEY_RETENTION_MS } from '../../base/key-retention.ts'

/** How long after an expansion a broker with stale metadata may still have used the old partition count. */
const PROPAGATION_MS_MAX = 60 * 60 * 1000

/** An addition of partitions to a topic that had `from` partitions. */
export interface TopicExpansion {
  readonly from: number
  readonly atMs: number
}

/**
 * Returns the expansions that matter for idempotency keys. A retry must look for its records in the partitions
 * that it would have chosen before each of them (ADR 87).
 */
export function recentExpansions(
  expansions: readonly TopicExpansion[] | undefined,
  nowMs: number,
): readonly TopicExpansion[] {
  return expansions?.filter(({ atMs }) => nowMs - atMs < KEY_RETENTION_MS + PROPAGATION_MS_MAX) ?? []
}
