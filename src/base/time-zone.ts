import { getOrCreate } from './collections.ts'
import { tryOrNull } from './errors.ts'

/** A period in which a time zone's UTC offset is constant. Times are in epoch seconds. */
interface OffsetPeriod {
  readonly startS: number
  /** The exclusive end of the period. */
  readonly endS: number
  /** The UTC offset: the seconds added to UTC to get local time. */
  readonly offsetS: number
  /**
   * The UTC offset just before the period. Less than `offsetS` if clocks moved forward, and greater if they
   * moved back.
   */
  readonly offsetBeforeS: number
  /**
   * The highest local time reached before the period. Local times below it occur for the second time in this
   * period.
   */
  readonly repeatsUntilLocalS: number
}

const DAY_S = 86_400
/**
 * The interval at which the UTC offset is sampled. The shortest daylight saving period lasted seven days (Boa
 * Vista, 2000).
 */
const PROBE_INTERVAL_S = 3 * DAY_S
/** Offset transitions are computed and cached in chunks of this duration, about one year. */
const CHUNK_S = 122 * PROBE_INTERVAL_S
const CACHED_CHUNKS_MAX = 256
const CACHED_OFFSETS_MAX = 1_024
/** An upper bound for any UTC offset and for any backward clock change. */
const OFFSET_S_MAX = 15 * 3_600
/** The range in which offsets are looked up, in epoch seconds: from 1900 to nearly the largest `Date`. */
const SUPPORTED_RANGE_S = [-2_208_988_800, 8_600_000_000_000] as const

/**
 * Converts between UTC and local time in an IANA time zone. A local time is represented as the epoch second
 * at which UTC has the same date and time. Reuse instances: each takes about 0.3 ms to create, and caches
 * offset transitions.
 */
export class TimeZone {
  readonly name: string
  /** The formatter used to look up the time zone's UTC offset. Null for UTC, which needs no lookup. */
  readonly #format: Intl.DateTimeFormat | null
  readonly #chunks = new Map<number, readonly OffsetPeriod[]>()
  readonly #offsets = new Map<number, number>()
  #lastPeriod: OffsetPeriod

  /**
   * Creates a converter for the IANA time zone `name`.
   * @throws RangeError if the time zone does not exist. Check with `isTimeZone` first.
   */
  constructor(name: string) {
    this.name = name
    this.#format = name === 'UTC' ? null : formatterOf(name)
    this.#lastPeriod = { startS: 0, endS: 0, offsetS: 0, offsetBeforeS: 0, repeatsUntilLocalS: 0 }
  }

  /**
   * Returns the period of constant UTC offset that contains the epoch second `atS`. A long period is split
   * into several with the same offset.
   */
  periodAt(atS: number): OffsetPeriod {
    if (atS >= this.#lastPeriod.startS && atS < this.#lastPeriod.endS) return this.#lastPeriod
    const chunk = Math.floor(atS / CHUNK_S)
    let periods = this.#chunks.get(chunk)
    if (periods === undefined) {
      if (this.#chunks.size >= CACHED_CHUNKS_MAX) this.#chunks.clear()
      periods = this.#computePeriods(chunk * CHUNK_S)
      this.#chunks.set(chunk, periods)
    }
    this.#lastPeriod = periods.find(({ endS }) => atS < endS)!
    return this.#lastPeriod
  }

  /** Converts an epoch second to local time. */
  toLocal(atS: number): number {
    return atS + this.periodAt(atS).offsetS
  }

  /**
   * Returns the first epoch second at which a local time occurs. If a clock change skips that time, returns
   * the end of the gap.
   */
  toEarliestUtc(localS: number): number {
    let period = this.periodAt(localS - OFFSET_S_MAX)
    while (period.endS + period.offsetS <= localS) period = this.periodAt(period.endS)
    return Math.max(period.startS, localS - period.offsetS)
  }

  /**
   * Checks whether `localS` is skipped by a recurrence of the clock change that starts `period`: the same
   * offsets at the same time of day. Returns the local end of that gap, or null. Takes two offset lookups,
   * while `periodAt` takes about 160 for each new year.
   */
  recurringGapEnd(period: OffsetPeriod, localS: number): number | null {
    const { startS, offsetBeforeS, offsetS } = period
    if (offsetS <= offsetBeforeS) return null
    const changeS = startS + Math.floor((localS - offsetBeforeS - startS) / DAY_S) * DAY_S
    const isSkipped =
      localS < changeS + offsetS &&
      this.#cachedOffsetAt(changeS - 1) === offsetBeforeS &&
      this.#cachedOffsetAt(changeS) === offsetS
    return isSkipped ? changeS + offsetS : null
  }

  #cachedOffsetAt(atS: number): number {
    if (this.#offsets.size >= CACHED_OFFSETS_MAX) this.#offsets.clear()
    return getOrCreate(this.#offsets, atS, () => this.#offsetAt(atS))
  }

  /**
   * Computes the offset periods of one chunk. Starts a few days early, to detect local times that repeat
   * within the chunk.
   */
  #computePeriods(chunkStartS: number): readonly OffsetPeriod[] {
    const periods: OffsetPeriod[] = []
    let startS = chunkStartS - PROBE_INTERVAL_S
    let offsetS = this.#offsetAt(startS)
    let offsetBeforeS = offsetS
    let repeatsUntilLocalS = startS + offsetS
    const endPeriod = (endS: number): void => {
      if (endS > chunkStartS)
        periods.push(
          startS >= chunkStartS
            ? { startS, endS, offsetS, offsetBeforeS, repeatsUntilLocalS }
            : { startS: chunkStartS, endS, offsetS, offsetBeforeS: offsetS, repeatsUntilLocalS },
        )
      repeatsUntilLocalS = Math.max(repeatsUntilLocalS, endS + offsetS)
      startS = endS
      offsetBeforeS = offsetS
    }
    for (let nextS = chunkStartS; nextS <= chunkStartS + CHUNK_S; nextS += PROBE_INTERVAL_S) {
      const nextOffsetS = this.#offsetAt(nextS)
      if (nextOffsetS === offsetS) continue
      endPeriod(this.#findTransition(nextS - PROBE_INTERVAL_S, nextS, nextOffsetS))
      offsetS = nextOffsetS
    }
    if (startS < chunkStartS + CHUNK_S) endPeriod(chunkStartS + CHUNK_S)
    return periods
  }

  /** Finds by binary search the first second in (`fromS`, `toS`] that has the new UTC offset `offsetS`. */
  #findTransition(fromS: number, toS: number, offsetS: number): number {
    let before = fromS
    let after = toS
    while (after - before > 1) {
      const middle = Math.floor((before + after) / 2)
      if (this.#offsetAt(middle) === offsetS) after = middle
      else before = middle
    }
    return after
  }

  #offsetAt(unclampedS: number): number {
    if (this.#format === null) return 0
    const atS = Math.min(Math.max(unclampedS, SUPPORTED_RANGE_S[0]), SUPPORTED_RANGE_S[1])
    const [month, day, year, hour, minute, second] = this.#format
      .format(atS * 1_000)
      .split(/\D+/)
      .map(Number)
    return Date.UTC(year!, month! - 1, day!, hour!, minute!, second!) / 1_000 - atS
  }
}

/**
 * Returns whether `name` is an IANA time zone name. Rejects numeric offsets, which some Node.js versions
 * accept.
 */
export function isTimeZone(name: string): boolean {
  if (name === 'UTC') return true
  if (/^[+-]/.test(name)) return false
  return tryOrNull(() => formatterOf(name)) !== null
}

/** The zones that users mean by an abbreviation. ICU picks one of them, or another: AST is Alaska, and BST is Bangladesh. */
const ABBREVIATIONS: Readonly<Record<string, string>> = {
  AST: 'America/Halifax, Asia/Riyadh or America/Anchorage',
  BST: 'Europe/London or Asia/Dhaka',
  CST: 'America/Chicago or Asia/Shanghai',
  EST: 'America/New_York or America/Panama (no daylight saving time)',
  IST: 'Asia/Kolkata, Europe/Dublin or Asia/Jerusalem',
  MST: 'America/Denver or America/Phoenix (no daylight saving time)',
  PST: 'America/Los_Angeles or Asia/Manila',
}
/** Matches an abbreviation, except those that are also IANA names with one meaning. */
const ABBREVIATION = /^(?!GMT|UCT|[CEMW]ET|HST)[A-Z]{2}T$/i

/**
 * Returns an error message if `name` is an ambiguous abbreviation such as BST, and otherwise null. Call it for new
 * input: `isTimeZone` accepts these names, because stored definitions keep their meaning.
 */
export function ambiguousZoneError(name: string | undefined): string | null {
  if (name === undefined || !ABBREVIATION.test(name) || !isTimeZone(name)) return null
  const readings =
    ABBREVIATIONS[name.toUpperCase()] ??
    `${formatterOf(name).resolvedOptions().timeZone} or another zone with that abbreviation`
  return `the time zone ${name} is ambiguous: it could mean ${readings}; use the IANA name`
}

/** Loads ICU's list of locales, which is most of the cost of the first time zone that a process uses. */
export function loadLocales(): void {
  Intl.DateTimeFormat.supportedLocalesOf('en-US')
}

/** Keyed by the valid names in lower case. Creating a formatter is slow, and takes memory outside the heap. */
const formatters = new Map<string, Intl.DateTimeFormat>()

function formatterOf(timeZone: string): Intl.DateTimeFormat {
  const key = timeZone.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
  return getOrCreate(formatters, key, () => createFormatter(timeZone))
}

function createFormatter(timeZone: string): Intl.DateTimeFormat {
  return new Intl.DateTimeFormat('en-US', {
    timeZone,
    calendar: 'gregory',
    numberingSystem: 'latn',
    hourCycle: 'h23',
    year: 'numeric',
    month: 'numeric',
    day: 'numeric',
    hour: 'numeric',
    minute: 'numeric',
    second: 'numeric',
  })
}
