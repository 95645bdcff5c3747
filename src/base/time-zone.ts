import { findTransitions, shippedTimeZones } from './time-zone-data.ts'
import type { Transitions } from './tzif.ts'

/** A period in which a time zone's UTC offset is constant. Times are in epoch seconds. */
interface OffsetPeriod {
  readonly startS: number
  /** The exclusive end of the period. Infinite for the last one. */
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

/** An upper bound for any UTC offset and for any backward clock change. */
const OFFSET_S_MAX = 15 * 3_600
const UTC: Transitions = { timesS: [], offsetsS: [0] }

/**
 * Converts between UTC and local time in an IANA time zone. A local time is represented as the epoch second
 * at which UTC has the same date and time.
 */
export class TimeZone {
  readonly name: string
  readonly #transitions: Transitions

  /**
   * Creates a converter for the IANA time zone `name`. UTC loads no time zone data.
   * @throws RangeError if the time zone does not exist. Check with `isTimeZone` first.
   */
  constructor(name: string) {
    const transitions = name === 'UTC' ? UTC : findTransitions(name)
    if (transitions === null) throw new RangeError(`unknown time zone ${name}`)
    this.name = name
    this.#transitions = transitions
  }

  /** Returns the period of constant UTC offset that contains the epoch second `atS`. The next may have the same offset. */
  periodAt(atS: number): OffsetPeriod {
    const { timesS, offsetsS } = this.#transitions
    let index = 0
    for (let end = timesS.length; index < end; ) {
      const middle = (index + end) >>> 1
      if (timesS[middle]! <= atS) index = middle + 1
      else end = middle
    }
    const startS = timesS[index - 1] ?? Number.NEGATIVE_INFINITY
    const endS = timesS[index] ?? Number.POSITIVE_INFINITY
    const offsetS = offsetsS[index]!
    const offsetBeforeS = offsetsS[index - 1] ?? offsetS
    return { startS, endS, offsetS, offsetBeforeS, repeatsUntilLocalS: startS + offsetBeforeS }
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
}

/** Formats a Unix time as local time in `zone`, such as `2026-03-29T03:00:00+02:00`. */
export function formatLocalTime(zone: TimeZone, atMs: number): string {
  const { offsetS } = zone.periodAt(Math.floor(atMs / 1_000))
  const minutes = Math.abs(Math.round(offsetS / 60))
  const twoDigits = (value: number) => String(value).padStart(2, '0')
  const offset = `${offsetS < 0 ? '-' : '+'}${twoDigits(Math.floor(minutes / 60))}:${twoDigits(minutes % 60)}`
  return `${new Date(atMs + offsetS * 1_000).toISOString().replace(/(\.000)?Z/, '')}${offset}`
}

/** Returns whether `name` is an IANA time zone name, in any case. */
export function isTimeZone(name: string): boolean {
  return name === 'UTC' || findTransitions(name) !== null
}

/** Returns the zone of a stored definition, or UTC if only a broker with newer data knows it. */
export function storedTimeZone(name: string): TimeZone {
  return new TimeZone(isTimeZone(name) ? name : 'UTC')
}

/** The zones that users mean by an abbreviation. A stored one means one of them, or another: AST is Alaska, and BST is Bangladesh. */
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
    `${shippedTimeZones().links.get(name.toLowerCase())} or another zone with that abbreviation`
  return `the time zone ${name} is ambiguous: it could mean ${readings}; use the IANA name`
}

/** Loads the data and its decoder, which is most of the cost of the first time zone that a process uses. */
export function loadTimeZones(): void {
  findTransitions('Etc/UTC')
}
