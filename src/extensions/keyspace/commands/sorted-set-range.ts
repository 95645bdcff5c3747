import { firstIndexNotBefore } from '../../../base/collections.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import type { Sequence } from '../store/sequence.ts'
import type { SortedSet } from '../store/values.ts'
import { indexRange, keyword, SYNTAX_ERROR, toNumber } from './arguments.ts'
import { type Arguments, CommandError } from './command.ts'
import { parseDouble } from './numbers.ts'

export type RangeKind = 'byrank' | 'byscore' | 'bylex'
export type Direction = 'ascending' | 'descending'
/** Finds the ranks that a range covers in a sorted set. `start` is at most `end`. */
type Range = (set: SortedSet) => readonly [start: number, end: number]
/** Returns the number of members below one end of a range. */
type Bound = (set: SortedSet) => number

/** Parses the two ends of a range. Throws `CommandError` if one is invalid. */
export function parseRange(kind: RangeKind, min: ByteString, max: ByteString): Range {
  if (kind === 'byrank') return rankRange(toNumber(min), toNumber(max), 'ascending')
  const parseBound = kind === 'byscore' ? parseScoreBound : parseMemberBound
  const lower = parseBound(min, false)
  const upper = parseBound(max, true)
  return (set) => {
    const start = lower(set)
    return [start, Math.max(start, upper(set))]
  }
}

/** Parses the arguments of ZRANGE, or of a relative whose name implies the kind and direction. */
export function parseRangeQuery(args: Arguments, impliedKind?: RangeKind, impliedDirection?: Direction) {
  let kind = impliedKind
  let direction = impliedDirection
  let hasScores = false
  let skipCount = 0
  let count = -1
  for (let index = 4; index < args.length; index++) {
    const option = keyword(args[index])
    if (option === 'withscores') hasScores = true
    else if (option === 'rev' && direction === undefined) direction = 'descending'
    else if ((option === 'byscore' || option === 'bylex') && kind === undefined) kind = option
    else if (option === 'limit' && index + 2 < args.length) {
      skipCount = toNumber(args[++index]!)
      count = toNumber(args[++index]!)
    } else throw SYNTAX_ERROR
  }
  direction ??= 'ascending'
  if (kind === undefined || kind === 'byrank') {
    if (count !== -1)
      throw new CommandError(
        'ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX',
      )
    return { range: rankRange(toNumber(args[2]!), toNumber(args[3]!), direction), direction, hasScores }
  }
  if (hasScores && kind === 'bylex')
    throw new CommandError('ERR syntax error, WITHSCORES not supported in combination with BYLEX')
  const range =
    direction === 'ascending' ? parseRange(kind, args[2]!, args[3]!) : parseRange(kind, args[3]!, args[2]!)
  return { range: limited(range, skipCount, count, direction), direction, hasScores }
}

/** The ranks `first` to `last`, counted in `direction`. */
export function rankRange(first: number, last: number, direction: Direction): Range {
  return ({ size }) => {
    const [start, end] = indexRange(first, last, size)
    return direction === 'ascending' ? [start, end] : [size - end, size - start]
  }
}

/** Applies LIMIT. A negative `count` means no limit. */
function limited(range: Range, skipCount: number, count: number, direction: Direction): Range {
  return (set) => {
    const [start, end] = range(set)
    const length = Math.min(end - start - skipCount, count < 0 ? Infinity : count)
    if (skipCount < 0 || length <= 0) return [0, 0]
    const first = direction === 'ascending' ? start + skipCount : end - skipCount - length
    return [first, first + length]
  }
}

/** Redis is more lenient with a bound than with a score: it reads a C string that may be empty or indented. */
function parseScoreBound(text: ByteString, isUpper: boolean): Bound {
  const isExclusive = text[0] === '('
  const literal = text.slice(isExclusive ? 1 : 0).split('\0', 1)[0]!
  const score = literal === '' ? 0 : parseDouble(literal.replace(/^[\t-\r ]+/, ''), 'round')
  if (score === undefined) throw new CommandError('ERR min or max is not a float')
  return (set) => countBelow(set.scores, score, isUpper !== isExclusive)
}

function parseMemberBound(text: ByteString, isUpper: boolean): Bound {
  if (text === '-') return () => 0
  if (text === '+') return (set) => set.size
  const isExclusive = text[0] === '('
  if (!isExclusive && text[0] !== '[') throw new CommandError('ERR min or max not valid string range item')
  return (set) => countBelow(set.members, text.slice(1), isUpper !== isExclusive)
}

function countBelow<Item>(sorted: Sequence<Item>, bound: Item, includesEqual: boolean): number {
  return firstIndexNotBefore(sorted.length, (rank) =>
    includesEqual ? sorted.at(rank)! <= bound : sorted.at(rank)! < bound,
  )
}
