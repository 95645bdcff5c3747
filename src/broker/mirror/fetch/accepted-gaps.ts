import { uuidToString } from '../../../base/uuid.ts'
import type { Link, OffsetRange } from '../../../model/broker/link.ts'
import type { Partition } from '../../partition/partition.ts'

/** The ranges that describe the gaps of one partition. A link stores them in the metadata. */
export const RANGES_MAX = 100

/**
 * Adds the offsets from `start` to `end` to ascending, disjoint ranges. Beyond `RANGES_MAX`, the two closest ranges become
 * one, which then also covers the offsets between them.
 */
export function addRange(ranges: OffsetRange[], [start, end]: OffsetRange): void {
  ranges.splice(ranges.findLastIndex((range) => range[0] <= start) + 1, 0, [start, end])
  const distanceAt = (index: number) => ranges[index]![0] - ranges[index - 1]![1]
  while (ranges.length > 1) {
    let closest = 1
    for (let index = 2; index < ranges.length; index++)
      if (distanceAt(index) < distanceAt(closest)) closest = index
    if (distanceAt(closest) > 0 && ranges.length <= RANGES_MAX) return
    const first = ranges[closest - 1]!
    const second = ranges[closest]!
    ranges.splice(closest - 1, 2, [first[0], Math.max(first[1], second[1])])
  }
}

/** Returns whether one of the ranges has all offsets from `start` to `end`. */
export function coversRange(ranges: readonly OffsetRange[], start: number, end = start + 1): boolean {
  return ranges.some((range) => range[0] <= start && end <= range[1])
}

/** Returns the offsets of a partition at which an operator has accepted that only one cluster has a record. */
export function acceptedRangesOf(
  link: Link | null,
  { topicId, index }: Pick<Partition, 'topicId' | 'index'>,
): readonly OffsetRange[] {
  const id = uuidToString(topicId)
  return link?.acceptedGaps?.find((gaps) => gaps.topicId === id && gaps.partition === index)?.ranges ?? []
}
