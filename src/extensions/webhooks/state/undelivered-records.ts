import { sumBy } from '../../../base/collections.ts'

/** The records that were deleted without having been delivered to a webhook or dead-lettered. */
export interface MissedRecords {
  /** The number of records that got no dead letter, because of `dead.letter.bytes.max` or their own size. */
  readonly count: number
  /** The lowest and highest timestamp of those records, or null if `count` is 0. */
  readonly firstMs: number | null
  readonly lastMs: number | null
  /**
   * The number of records that were deleted, or whose topic was removed from the webhook, before it could read or copy
   * them. Not all may match its filter.
   */
  readonly unreadCount: number
}

/** The size of consecutive dead letters of a webhook, and when the last of them was written. */
type DeadLetterRun = readonly [bytes: number, lastMs: number]

/** The totals of the records that a webhook has failed to deliver. Both fields are absent in older data. */
export interface UndeliveredRecords {
  /** The dead letters that may be pending, oldest first. */
  readonly deadLetterRuns?: readonly DeadLetterRun[]
  readonly missed?: MissedRecords
}

/** A worker's change to the `UndeliveredRecords` of a webhook. */
export interface UndeliveredChange {
  readonly id: string
  readonly instance: string | undefined
  readonly deadLetterBytes?: number
  /** The time before which all dead letters have been redriven or deleted. */
  readonly handledBeforeMs?: number
  readonly missed?: MissedRecords
}

/**
 * A run of dead letters ends at this part of the limit. A run counts until all of it is handled, so this is the
 * precision of the sum.
 */
export const RUN_SHARE = 1 / 16

export const NONE_MISSED: MissedRecords = { count: 0, firstMs: null, lastMs: null, unreadCount: 0 }

/** Returns the estimated size of a webhook's dead letters that are neither redriven nor deleted. */
export function pendingDeadLetterBytes({ deadLetterRuns = [] }: UndeliveredRecords): number {
  return sumBy(deadLetterRuns, ([bytes]) => bytes)
}

/** Returns a webhook's `UndeliveredRecords` after a change. `bytesMax` is the limit of its dead letters. */
export function applyUndeliveredChange(
  before: UndeliveredRecords,
  { deadLetterBytes = 0, handledBeforeMs = 0, missed }: UndeliveredChange,
  nowMs: number,
  bytesMax: number,
): UndeliveredRecords {
  const deadLetterRuns = (before.deadLetterRuns ?? []).filter(([, lastMs]) => lastMs >= handledBeforeMs)
  if (deadLetterBytes > 0) {
    // Each resume at the limit adds a few dead letters, which must not add runs for ever.
    const isFull = deadLetterRuns.length >= 2 / RUN_SHARE
    const extendsLast = isFull || (deadLetterRuns.at(-1)?.[0] ?? bytesMax) < bytesMax * RUN_SHARE
    deadLetterRuns.push([deadLetterBytes + (extendsLast ? deadLetterRuns.pop()![0] : 0), nowMs])
  }
  const total = missed === undefined ? before.missed : addMissed(before.missed ?? NONE_MISSED, missed)
  return { deadLetterRuns, ...(total && { missed: total }) }
}

/** Returns the sum of two counts of missed records, with a time range that covers both. */
export function addMissed(a: MissedRecords, b: MissedRecords): MissedRecords {
  const times = [a.firstMs, a.lastMs, b.firstMs, b.lastMs].filter((ms) => ms !== null)
  return {
    count: a.count + b.count,
    firstMs: times.length === 0 ? null : Math.min(...times),
    lastMs: times.length === 0 ? null : Math.max(...times),
    unreadCount: a.unreadCount + b.unreadCount,
  }
}
