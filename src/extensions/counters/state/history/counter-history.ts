import { sumBy } from '../../../../base/collections.ts'
import { addInt64, type Int64, parseInt64 } from '../../../../base/int64.ts'
import type { TopicPositions } from '../../../../state-machine/service/service-machine.ts'

/**
 * A baseline from which a counter can be recomputed: the starting `value`, plus `directSum`, plus the source
 * topic's records after `from`.
 */
export interface HistoryPeriod {
  /** The start of the period, in Unix seconds. */
  readonly sinceS: number
  /** The settings revision that enabled history retention; see `SettingsRecord`. */
  readonly revision: number
  readonly value: Int64
  /**
   * The source topic offsets that had been counted when the period started, or null if there was no source
   * topic.
   */
  readonly from: TopicPositions | null
  /** The sum of the increments from client requests in this period, wrapped to 64 bits; see `wrappedSum`. */
  readonly directSum: Int64
}

/**
 * The last one or two periods from which a counter can be recomputed, oldest first. The older period is
 * retained because the newer one may not cover the retention time yet.
 */
export type CounterHistory = readonly HistoryPeriod[]

/** A counter's current value, with the history needed to verify it. */
export interface CounterSnapshot {
  readonly name: string
  readonly value: Int64
  /** The counter's history. Empty if none was recorded. */
  readonly history: CounterHistory
}

/** The estimated memory of a counter history period, excluding its offsets. */
const PERIOD_BYTES = 150
const OFFSET_BYTES = 8

/** Returns the estimated memory of a counter's history in bytes. */
export function historyBytes(history: CounterHistory): number {
  return sumBy(history, ({ from }) => PERIOD_BYTES + (from?.offsets.length ?? 0) * OFFSET_BYTES)
}

/**
 * Adds two integers with signed 64-bit wraparound. The total of a counter's direct increments can overflow if
 * topic records subtract a similar amount. The recomputed value is still exact, because a counter fits in 64
 * bits.
 */
export function wrappedSum(a: Int64, b: Int64): Int64 {
  return addInt64(a, b) ?? parseInt64(String(BigInt.asIntN(64, BigInt(a) + BigInt(b))))!
}

/**
 * Returns a copy of a counter's history with an increment from a client request added to the latest period.
 */
export function withDirectIncrement(history: CounterHistory, by: Int64): CounterHistory {
  const last = history.at(-1)!
  return [...history.slice(0, -1), { ...last, directSum: wrappedSum(last.directSum, by) }]
}
