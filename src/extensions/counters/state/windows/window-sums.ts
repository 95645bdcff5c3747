import { chunksOf, sumBy } from '../../../../base/collections.ts'
import { addInt64, type Int64 } from '../../../../base/int64.ts'
import type { CalendarDays } from '../../../../base/rate/calendar-days.ts'

/** The resolutions of time-window sums, finest first: the bucket width and the number of buckets retained. */
const TIERS = [
  { seconds: 1, count: 120 },
  { seconds: 60, count: 120 },
  { seconds: 3_600, count: 72 },
  // These are calendar days in a time zone, so a day can be an hour longer or shorter.
  { seconds: 86_400, count: 400 },
] as const
const DAY_TIER = TIERS.length - 1
/** The tolerated clock difference between the old and the new leader after a failover. */
const CLOCK_SKEW_S_MAX = 5
/** The estimated memory of a counter's time-window sums, excluding the buckets. */
export const WINDOW_SUMS_BASE_BYTES = 500
const BUCKET_BYTES = 20
/**
 * The maximum memory that one increment adds to a counter's time-window sums: one new bucket per resolution.
 */
export const WINDOW_INCREMENT_BYTES_MAX = TIERS.length * BUCKET_BYTES

/** The sum of a counter's increments since a given time. */
export interface WindowTotal {
  /** The start of the window, in Unix seconds. */
  readonly sinceS: number
  readonly sum: Int64
}

/** The start of a time bucket in Unix seconds, and the sum of its increments. */
export type BucketSum = readonly [startS: number, sum: Int64]

/**
 * The time buckets of one resolution, as a sorted flat list of (bucket number since the Unix epoch, sum)
 * pairs. Buckets without increments are omitted.
 */
type Buckets = Int64[]

/** A counter's per-second, per-minute, per-hour and per-day sums, as stored in a log event. */
export type SerializedWindowSums = readonly [sinceS: number, ...tiers: readonly (readonly Int64[])[]]

/**
 * Sums a counter's recent increments in second, minute, hour and day buckets, for time-window queries. Uses
 * at most about 14 KB.
 */
export class WindowSums {
  /** The IANA time zone for day boundaries, or null for UTC. */
  readonly zone: string | null
  #sinceS: number
  readonly #tiers: readonly Buckets[]

  constructor([sinceS, ...tiers]: SerializedWindowSums, zone: string | null = null) {
    this.zone = zone
    this.#sinceS = sinceS
    this.#tiers = TIERS.map((_, index) => [...(tiers[index] ?? [])])
  }

  get byteLength(): number {
    return WINDOW_SUMS_BASE_BYTES + sumBy(this.#tiers, (sums) => (sums.length / 2) * BUCKET_BYTES)
  }

  /**
   * Adds an increment made at `atS` (Unix seconds), which may be out of order. `day` is its day number in the
   * counter's time zone.
   */
  add(atS: number, by: Int64, day: number): void {
    if (atS < this.#sinceS) return
    for (const [index, { seconds, count }] of TIERS.entries())
      addToBucket(this.#tiers[index]!, index === DAY_TIER ? day : Math.floor(atS / seconds), by, count)
  }

  /**
   * Returns whether an increment is recorded later than `atS` plus the tolerated skew, which means that the
   * clock has moved backward.
   */
  isAheadOf(atS: number): boolean {
    return ((this.#tiers[0]!.at(-2) ?? 0) as number) > atS + CLOCK_SKEW_S_MAX
  }

  /**
   * Moves all increments with future times into the current buckets, after the clock has moved backward.
   * `day` is the current day number in the counter's time zone.
   */
  rewindTo(nowS: number, day: number): void {
    this.#sinceS = Math.min(this.#sinceS, nowS)
    for (const [index, { seconds, count }] of TIERS.entries()) {
      const sums = this.#tiers[index]!
      const bucket = index === DAY_TIER ? day : Math.floor(nowS / seconds)
      let futureSum: Int64 = 0
      while (sums.length > 0 && (sums.at(-2) as number) > bucket) {
        futureSum = addInt64(futureSum, sums.at(-1)!) ?? futureSum
        sums.length -= 2
      }
      addToBucket(sums, bucket, futureSum, count)
    }
  }

  /**
   * Returns the sum of the increments in at least the last `windowS` seconds. The window start is rounded
   * down to a second, minute, hour or day. `days` is the calendar of the counter's time zone.
   */
  sumOver(windowS: number, nowS: number, days: CalendarDays): WindowTotal {
    const { sums, firstBucket, startOf } = this.#select(windowS, nowS, days)
    let sum: Int64 = 0
    for (let index = sums.length - 2; index >= 0 && (sums[index] as number) >= firstBucket; index -= 2)
      sum = addInt64(sum, sums[index + 1]!) ?? sum
    return { sinceS: Math.max(this.#sinceS, startOf(firstBucket)), sum }
  }

  /** Returns the buckets that `sumOver` adds up, oldest first. Includes empty ones since the tracking began. */
  history(windowS: number, nowS: number, days: CalendarDays): BucketSum[] {
    const { sums, firstBucket, bucketOf, startOf } = this.#select(windowS, nowS, days)
    const byBucket = new Map(chunksOf(sums, 2) as Iterable<[number, Int64]>)
    const history: BucketSum[] = []
    for (
      let bucket = Math.max(firstBucket, bucketOf(this.#sinceS)), last = bucketOf(nowS);
      bucket <= last;
      bucket++
    )
      history.push([startOf(bucket), byBucket.get(bucket) ?? 0])
    return history
  }

  /** Selects the finest resolution that covers a window. */
  #select(windowS: number, nowS: number, days: CalendarDays) {
    const found = TIERS.findIndex(({ seconds, count }) => seconds * count >= windowS)
    const tier = found < 0 ? DAY_TIER : found
    const { seconds, count } = TIERS[tier]!
    const bucketOf = (atS: number) => (tier === DAY_TIER ? days.dayAt(atS) : Math.floor(atS / seconds))
    const startOf = (bucket: number) => (tier === DAY_TIER ? days.startOfDayS(bucket) : bucket * seconds)
    const firstBucket = Math.max(bucketOf(nowS - windowS), bucketOf(nowS) - count)
    return { sums: this.#tiers[tier]!, firstBucket, bucketOf, startOf }
  }

  serialize(): SerializedWindowSums {
    return [this.#sinceS, ...this.#tiers.map((sums) => [...sums])]
  }
}

/**
 * Adds `by` to a time bucket, then drops the buckets that are more than `count` intervals older than the
 * newest.
 */
function addToBucket(sums: Buckets, bucket: number, by: Int64, count: number): void {
  let index = sums.length - 2
  if (index >= 0 && bucket < (sums[index] as number) - count) return
  while (index >= 0 && (sums[index] as number) > bucket) index -= 2
  if (index >= 0 && sums[index] === bucket)
    sums[index + 1] = addInt64(sums[index + 1]!, by) ?? sums[index + 1]!
  else sums.splice(index + 2, 0, bucket, by)
  const newest = sums.at(-2) as number
  let expiredLength = 0
  while ((sums[expiredLength] as number) < newest - count) expiredLength += 2
  if (expiredLength > 0) sums.splice(0, expiredLength)
}
