/** The UTC offsets of a time zone. `offsetsS[i]` applies until the epoch second `timesS[i]`, and the last for ever. */
export interface Transitions {
  readonly timesS: readonly number[]
  readonly offsetsS: readonly number[]
}

/** The last year with daylight saving time, as in the shipped data. Cron patterns end in 2199. */
const RULE_YEAR_MAX = 2499
const HEADER_BYTES = 44
const NAME = '(?:<[^>]+>|[A-Za-z]+)'
const TIME = '([+-]?\\d+(?::\\d+){0,2})'
const CHANGE = `,(M\\d+\\.[1-5]\\.[0-6]|J?\\d+)(?:/${TIME})?`
const POSIX_RULE = new RegExp(`^${NAME}${TIME}(?:${NAME}${TIME}?${CHANGE}${CHANGE})?$`)

/**
 * Parses a TZif file of version 2 or later (RFC 9636), and returns a function that computes its transitions. The
 * file has a header and data with 32-bit times, the same with 64-bit times, and a POSIX TZ rule for later times.
 * @throws Error if the file is damaged or counts leap seconds
 */
export function parseTzif(file: Buffer): () => Transitions {
  const readBlock = (position: number, timeBytes: number) => {
    if (!/^TZif[2-9]/.test(file.toString('latin1', position, position + 5))) throw new Error('no TZif header')
    const count = (index: number) => file.readUInt32BE(position + 20 + 4 * index)
    if (count(2) > 0) throw new Error('it counts leap seconds')
    const times = position + HEADER_BYTES
    const indexes = times + count(3) * timeBytes
    const types = indexes + count(3)
    const end = types + 6 * count(4) + count(5) + count(0) + count(1)
    if (end >= file.length) throw new Error('it is truncated')
    return { times, indexes, types, typeCount: count(4), end }
  }
  const { times, indexes, types, typeCount, end } = readBlock(readBlock(0, 4).end, 8)
  const typeIndexes = [...file.subarray(indexes, types)]
  const timesS = typeIndexes.map((_, index) => Number(file.readBigInt64BE(times + 8 * index)))
  const offsetsS = [0, ...typeIndexes].map((type) =>
    type < typeCount ? file.readInt32BE(types + 6 * type) : NaN,
  )
  const isValid =
    offsetsS.every((offsetS) => Math.abs(offsetS) < 86_400) &&
    timesS.every((atS, index) => index === 0 || atS > timesS[index - 1]!)
  const rule = /^\n(.*)\n/.exec(file.toString('latin1', end))?.[1]
  const compute = rule === '' ? () => ({ timesS, offsetsS }) : withPosixRule({ timesS, offsetsS }, rule ?? '')
  if (!isValid || compute === null) throw new Error('it has invalid transitions')
  return compute
}

/**
 * Returns a function that continues `history` with a POSIX TZ rule such as `CET-1CEST,M3.5.0,M10.5.0/3`, or null if
 * the rule is invalid. POSIX counts offsets westward.
 */
export function withPosixRule(history: Transitions | null, rule: string): (() => Transitions) | null {
  const [, standard, daylight, start, startTime = '2', end, endTime = '2'] = POSIX_RULE.exec(rule) ?? []
  if (standard === undefined) return null
  const standardS = 0 - secondsOf(standard)
  const daylightS = daylight === undefined ? standardS + 3_600 : 0 - secondsOf(daylight)
  return () => {
    const timesS = [...(history?.timesS ?? [])]
    const offsetsS = [...(history?.offsetsS ?? [standardS])]
    const changes: [atS: number, offsetS: number][] = []
    for (let year = 1970; start !== undefined && year <= RULE_YEAR_MAX; year++)
      changes.push(
        [startOfDayS(year, start) + secondsOf(startTime) - standardS, daylightS],
        [startOfDayS(year, end!) + secondsOf(endTime) - daylightS, standardS],
      )
    // If daylight saving time lasts all year, its next start replaces its end.
    for (const [atS, offsetS] of new Map(changes.sort(([a], [b]) => a - b)))
      if (atS > (timesS.at(-1) ?? 0)) {
        timesS.push(atS)
        offsetsS.push(offsetS)
      }
    return { timesS, offsetsS }
  }
}

/** Parses `[+-]hh[:mm[:ss]]`. */
function secondsOf(time: string): number {
  const [hours, minutes = 0, seconds = 0] = time.split(':').map((part) => Math.abs(Number(part)))
  return (time.startsWith('-') ? -1 : 1) * (hours! * 3_600 + minutes * 60 + seconds)
}

/** Resolves `Mmonth.week.weekday` (week 5 is the last), `Jday` (from 1, without February 29) or `day` (from 0). */
function startOfDayS(year: number, date: string): number {
  const [number, week, weekday] = date.match(/\d+/g)!.map(Number) as [number, number?, number?]
  if (date.startsWith('J'))
    return (number < 60 ? Date.UTC(year, 0, number) : Date.UTC(year, 2, number - 59)) / 1_000
  if (week === undefined) return Date.UTC(year, 0, number + 1) / 1_000
  const first = new Date(week === 5 ? Date.UTC(year, number, -6) : Date.UTC(year, number - 1, 7 * week - 6))
  return first.getTime() / 1_000 + ((weekday! - first.getUTCDay() + 7) % 7) * 86_400
}
