/** The log start offset and the high watermark of a partition. */
export interface LogBounds {
  readonly startOffset: number
  readonly endOffset: number
}

/** A group's committed offset, the end of the log at which it will start, or null if that is unknown. */
export type GroupPosition = number | 'earliest' | 'latest' | null

/** The lag in one partition or in several, or null if it is unknown. */
export interface Lagging {
  readonly lag: number | null
}

/**
 * Returns a group's lag in one partition, or null if it is unknown. Offsets below `startOffset` do not count. Every
 * view of lag uses this rule (ADR 77).
 */
export function lagAt(
  position: GroupPosition,
  { startOffset, endOffset }: { readonly [Bound in keyof LogBounds]?: number | undefined } = {},
): number | null {
  if (endOffset === undefined) return null
  if (position === 'latest' || (startOffset === endOffset && position === null)) return 0
  const offset = position === 'earliest' ? startOffset : position
  return typeof offset === 'number' ? Math.max(0, endOffset - Math.max(offset, startOffset ?? 0)) : null
}

/**
 * Returns the sum of the known lags, which is a lower bound if `unknownLagCount` is positive. Returns 0 only if
 * there are partitions and all are caught up, and null if no lag is known otherwise.
 */
export function totalLag(partitions: readonly Lagging[]): number | null {
  const sum = partitions.reduce((total, { lag }) => total + (lag ?? 0), 0)
  return sum > 0 || (partitions.length > 0 && unknownLagCount(partitions) === 0) ? sum : null
}

/** Counts the partitions that `totalLag` leaves out. */
export function unknownLagCount(partitions: readonly Lagging[]): number {
  return partitions.filter(({ lag }) => lag === null).length
}
