/** The bounds of the offsets and timestamps of some records of one partition. */
export type RecordRange = readonly [start: number, end: number, timestampMin: number, timestampMax: number]

/**
 * The records that a namespace has counted in one partition of its topic. A link delivers records again if their topic is
 * deleted or their partition is copied again. They keep their offsets and timestamps, unlike the records that replace them.
 */
export interface CountedRanges {
  readonly latest: RecordRange
  /** Everything that was counted before the offsets last started again, or null if they never did. */
  readonly earlier: RecordRange | null
}
