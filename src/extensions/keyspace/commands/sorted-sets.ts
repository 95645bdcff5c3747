import type { ByteString, Reply } from '../../../endpoint/resp-reply.ts'
import type { SortedSet } from '../store/values.ts'
import { countIf, keyword, NOT_A_FLOAT, SYNTAX_ERROR, toCount } from './arguments.ts'
import {
  type Arguments,
  accessError,
  type Command,
  type CommandContext,
  CommandError,
  command,
  READ,
  READ_WRITE,
  type Usage,
  WRITE,
} from './command.ts'
import { lookUp } from './lookup.ts'
import { formatDouble, parseDouble } from './numbers.ts'
import { scanCollection } from './scan.ts'
import { type Direction, parseRange, parseRangeQuery, type RangeKind, rankRange } from './sorted-set-range.ts'

const LIMIT = '[LIMIT offset count]'
const ADD_USAGE: Usage = {
  ...WRITE,
  checkOtherAccess: (args, context) =>
    parseAddFlags(args).incr ? accessError(context, 'read', 'key', args[1]!) : undefined,
}

export const SORTED_SET_COMMANDS: readonly Command[] = [
  command('ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]', ADD_USAGE, add),
  command('ZINCRBY key amount member', READ_WRITE, (args, context) =>
    add(args.toSpliced(2, 0, 'incr'), context),
  ),
  command('ZCARD key', READ, (args, context) => setOf(args, context)?.size ?? 0),
  command('ZSCORE key member', READ, (args, context) => getScores(args, context)[0]!),
  command('ZMSCORE key member [member ...]', READ, getScores),
  command('ZRANK key member', READ, getRank('ascending')),
  command('ZREVRANK key member', READ, getRank('descending')),
  command('ZCOUNT key min max', READ, countRange('byscore', 'keep')),
  command('ZLEXCOUNT key min max', READ, countRange('bylex', 'keep')),
  command(`ZRANGE key first last [BYSCORE|BYLEX] [REV] ${LIMIT} [WITHSCORES]`, READ, getRange()),
  command('ZREVRANGE key first last [WITHSCORES]', READ, getRange('byrank', 'descending')),
  command(`ZRANGEBYSCORE key min max ${LIMIT} [WITHSCORES]`, READ, getRange('byscore', 'ascending')),
  command(`ZREVRANGEBYSCORE key max min ${LIMIT} [WITHSCORES]`, READ, getRange('byscore', 'descending')),
  command(`ZRANGEBYLEX key min max ${LIMIT}`, READ, getRange('bylex', 'ascending')),
  command(`ZREVRANGEBYLEX key max min ${LIMIT}`, READ, getRange('bylex', 'descending')),
  command('ZREM key member [member ...]', WRITE, remove),
  command('ZREMRANGEBYRANK key first last', WRITE, countRange('byrank', 'delete')),
  command('ZREMRANGEBYSCORE key min max', WRITE, countRange('byscore', 'delete')),
  command('ZREMRANGEBYLEX key min max', WRITE, countRange('bylex', 'delete')),
  command('ZPOPMIN key [count]', READ_WRITE, pop('ascending')),
  command('ZPOPMAX key [count]', READ_WRITE, pop('descending')),
  command(
    'ZSCAN key cursor [MATCH pattern] [COUNT count]',
    READ,
    scanCollection(
      'zset',
      (set) => set.members,
      (set, member, context) => formatScore(set.scoreOf(member)!, context),
    ),
  ),
]

function setOf(args: Arguments, context: CommandContext): SortedSet | undefined {
  return lookUp(context, args[1]!, 'zset')
}

function formatScore(score: number, context: CommandContext): ByteString {
  context.spend(Number.isSafeInteger(score) ? 1 / 4 : 1)
  return formatDouble(score)
}

function scoreReply(score: number | undefined, context: CommandContext): Reply {
  return score === undefined ? null : { double: formatScore(score, context) }
}

type AddFlags = ReturnType<typeof parseAddFlags>

function parseAddFlags(args: Arguments) {
  const flags = { nx: false, xx: false, gt: false, lt: false, ch: false, incr: false, pairsStart: 2 }
  for (; ; flags.pairsStart++) {
    const flag = keyword(args[flags.pairsStart])
    if (flag !== 'nx' && flag !== 'xx' && flag !== 'gt' && flag !== 'lt' && flag !== 'ch' && flag !== 'incr')
      return flags
    flags[flag] = true
  }
}

function parsePairs(args: Arguments, start: number, context: CommandContext): [number, ByteString][] {
  const pairs: [number, ByteString][] = []
  for (let index = start; index < args.length; index += 2) {
    context.spend(1 / 4 + args[index]!.length / 128)
    const score = parseDouble(args[index]!, 'reject')
    if (score === undefined) throw new CommandError(NOT_A_FLOAT)
    pairs.push([score, args[index + 1]!])
  }
  return pairs
}

/** Throws the error that Redis returns for a ZADD with these flags and this number of arguments, if any. */
function validateAdd({ nx, xx, gt, lt, incr, pairsStart }: AddFlags, argumentCount: number): void {
  const pairCount = (argumentCount - pairsStart) / 2
  if (pairCount === 0 || !Number.isInteger(pairCount)) throw SYNTAX_ERROR
  if (nx && xx) throw new CommandError('ERR XX and NX options at the same time are not compatible')
  if ((gt && lt) || (nx && (gt || lt)))
    throw new CommandError('ERR GT, LT, and/or NX options at the same time are not compatible')
  if (incr && pairCount > 1)
    throw new CommandError('ERR INCR option supports a single increment-element pair')
}

/** Returns the score that ZADD gives a member, or undefined if a flag excludes the member. */
function newScoreOf(
  { nx, xx, gt, lt, incr }: AddFlags,
  old: number | undefined,
  amount: number,
): number | undefined {
  if (old === undefined) return xx ? undefined : amount
  if (nx) return undefined
  const score = incr ? old + amount : amount
  if (Number.isNaN(score)) throw new CommandError('ERR resulting score is not a number (NaN)')
  if ((gt && score <= old) || (lt && score >= old)) return undefined
  return score
}

function add(args: Arguments, context: CommandContext): Reply {
  const flags = parseAddFlags(args)
  validateAdd(flags, args.length)
  let count = 0
  let acceptedScore: number | undefined
  for (const [amount, member] of parsePairs(args, flags.pairsStart, context)) {
    const old = setOf(args, context)?.scoreOf(member)
    const score = newScoreOf(flags, old, amount)
    if (score === undefined) continue
    acceptedScore = score
    if (score === old) continue
    // Adding 0 converts -0 to 0, as Redis does in a small sorted set.
    context.store.setScore(args[1]!, member, score + 0)
    if (flags.ch || old === undefined) count++
  }
  return flags.incr ? scoreReply(acceptedScore, context) : count
}

function getScores(args: Arguments, context: CommandContext): Reply[] {
  const set = setOf(args, context)
  return args.slice(2).map((member) => scoreReply(set?.scoreOf(member), context))
}

function getRank(direction: Direction): Command['run'] {
  return (args, context) => {
    const set = setOf(args, context)
    const rank = set?.rankOf(args[2]!)
    if (set === undefined || rank === undefined) return null
    return direction === 'ascending' ? rank : set.size - 1 - rank
  }
}

function spendOnBounds(args: Arguments, context: CommandContext): void {
  context.spend(1 + (args[2]!.length + args[3]!.length) / 128)
}

function countRange(kind: RangeKind, action: 'keep' | 'delete'): Command['run'] {
  return (args, context) => {
    spendOnBounds(args, context)
    const range = parseRange(kind, args[2]!, args[3]!)
    const set = setOf(args, context)
    if (set === undefined) return 0
    const [start, end] = range(set)
    if (action === 'delete' && start < end) context.store.deleteRanks(args[1]!, start, end)
    return end - start
  }
}

function pairsOf(set: SortedSet, start: number, end: number, direction: Direction, context: CommandContext) {
  const pairs: Reply[] = []
  for (let index = 0; index < end - start; index++) {
    const rank = direction === 'ascending' ? start + index : end - 1 - index
    pairs.push(set.members.at(rank)!, scoreReply(set.scores.at(rank), context))
  }
  return pairs
}

function getRange(impliedKind?: RangeKind, impliedDirection?: Direction): Command['run'] {
  return (args, context) => {
    spendOnBounds(args, context)
    const { range, direction, hasScores } = parseRangeQuery(args, impliedKind, impliedDirection)
    const set = setOf(args, context)
    if (set === undefined) return []
    const [start, end] = range(set)
    if (hasScores) return { pairs: pairsOf(set, start, end, direction, context) }
    const members = set.members.slice(start, end)
    return direction === 'ascending' ? members : members.reverse()
  }
}

function remove(args: Arguments, context: CommandContext): Reply {
  if (setOf(args, context) === undefined) return 0
  return countIf(args.slice(2), (member) => context.store.deleteMember(args[1]!, member))
}

function pop(direction: Direction): Command['run'] {
  return (args, context) => {
    if (args.length > 3) throw SYNTAX_ERROR
    const count = toCount(args[2] ?? '1')
    const set = setOf(args, context)
    if (set === undefined || count === 0) return []
    const [start, end] = rankRange(0, count - 1, direction)(set)
    const pairs = pairsOf(set, start, end, direction, context)
    context.store.deleteRanks(args[1]!, start, end)
    return args.length === 2 ? pairs : { pairs }
  }
}
