import type { ByteString, Reply } from '../../../endpoint/resp-reply.ts'
import { UnorderedSet } from '../store/values.ts'
import { keyword, SYNTAX_ERROR, toCount, toInteger } from './arguments.ts'
import {
  type Arguments,
  type Command,
  type CommandContext,
  CommandError,
  command,
  MOVE,
  READ,
  READ_ALL,
  READ_WRITE,
  usage,
  WRITE,
} from './command.ts'
import { lookUp } from './lookup.ts'
import { parseInteger } from './numbers.ts'
import { scanCollection } from './scan.ts'

type Operation = (sets: UnorderedSet[], context: CommandContext) => ByteString[]

/** Stands for a missing key. Never changed. */
const EMPTY = new UnorderedSet()
const INT64_MAX = 2n ** 63n - 1n
/** Redis's default for `set-max-intset-entries`. */
const SORTED_INTEGERS_MAX = 512
const STORE = usage({ access: 'write' }, { access: 'read', first: 2, last: -1 })
const COUNTED_KEYS = usage({ access: 'read', first: 2, last: 'counted' })

export const SET_COMMANDS: readonly Command[] = [
  command('SADD key member [member ...]', WRITE, edit('add')),
  command('SREM key member [member ...]', WRITE, edit('delete')),
  command('SMOVE source destination member', MOVE, move),
  command('SPOP key [count]', READ_WRITE, pop),
  command('SCARD key', READ, (args, context) => setOf(args[1]!, context).size),
  command('SISMEMBER key member', READ, (args, context) => testMembers(args, context)[0]!),
  command('SMISMEMBER key member [member ...]', READ, testMembers),
  command('SMEMBERS key', READ, combine(difference)),
  command('SRANDMEMBER key [count]', READ, randomMembers),
  command(
    'SSCAN key cursor [MATCH pattern] [COUNT count]',
    READ,
    scanCollection('set', (set, context) => inRedisOrder(set.members(), context)),
  ),
  command('SINTER key [key ...]', READ_ALL, combine(intersection)),
  command('SUNION key [key ...]', READ_ALL, combine(union)),
  command('SDIFF key [key ...]', READ_ALL, combine(difference)),
  command('SINTERSTORE destination key [key ...]', STORE, combineAndStore(intersection)),
  command('SUNIONSTORE destination key [key ...]', STORE, combineAndStore(union)),
  command('SDIFFSTORE destination key [key ...]', STORE, combineAndStore(difference)),
  command('SINTERCARD numkeys key [key ...] [LIMIT limit]', COUNTED_KEYS, countIntersection),
]

function setOf(key: ByteString, context: CommandContext): UnorderedSet {
  return lookUp(context, key, 'set') ?? EMPTY
}

function setsOf(keys: Arguments, context: CommandContext): UnorderedSet[] {
  context.spend(keys.length / 2)
  return keys.map((key) => setOf(key, context))
}

function membersOf(set: UnorderedSet, context: CommandContext): ByteString[] {
  context.spend(set.size / 8)
  return set.members()
}

function contains(set: UnorderedSet, member: ByteString, context: CommandContext): boolean {
  context.spend(1 / 4 + member.length / 256)
  return set.has(member)
}

/** Sorts a small set of integers, as Redis does. Redis promises no order, but applications come to rely on this one. */
function inRedisOrder(members: ByteString[], context: CommandContext): ByteString[] {
  if (members.length > SORTED_INTEGERS_MAX || parseInteger(members[0] ?? '') === undefined) return members
  const integers = members.map((member) => parseInteger(member))
  if (integers.includes(undefined)) return members
  context.spend(members.length / 2)
  return integers.sort((a, b) => (a! < b! ? -1 : 1)).map(String)
}

function edit(action: 'add' | 'delete'): Command['run'] {
  return (args, context) => {
    lookUp(context, args[1]!, 'set')
    return context.store.editSet(args[1]!, action, args.slice(2))
  }
}

function testMembers(args: Arguments, context: CommandContext): number[] {
  const set = setOf(args[1]!, context)
  return args.slice(2).map((member) => Number(contains(set, member, context)))
}

function move(args: Arguments, context: CommandContext): Reply {
  const source = setOf(args[1]!, context)
  if (source === EMPTY) return 0
  const destination = setOf(args[2]!, context)
  if (!contains(source, args[3]!, context)) return 0
  if (source === destination) return 1
  context.store.editSet(args[1]!, 'delete', [args[3]!])
  context.store.editSet(args[2]!, 'add', [args[3]!])
  return 1
}

/** Chooses `count` different members, or all. A negative count allows repeats, and is not capped by the size. */
function sample(set: UnorderedSet, count: number, context: CommandContext): ByteString[] {
  if (set.size === 0 || count >= set.size) return inRedisOrder(membersOf(set, context), context)
  context.spend(Math.abs(count) / 2)
  const below = (end: number) => Math.floor(context.random() * end)
  if (count < 0) return Array.from({ length: -count }, () => set.at(below(set.size)))
  // Robert Floyd's algorithm (Bentley, "A sample of brilliance", 1987) needs one random number per member.
  const chosen = new Set<number>()
  for (let last = set.size - count; last < set.size; last++) {
    const index = below(last + 1)
    chosen.add(chosen.has(index) ? last : index)
  }
  return Array.from(chosen, (index) => set.at(index))
}

/** The store logs the members that the leader chose, so a replay needs no random numbers. */
function pop(args: Arguments, context: CommandContext): Reply {
  if (args.length > 3) throw SYNTAX_ERROR
  const count = toCount(args[2] ?? '1')
  const members = sample(setOf(args[1]!, context), count, context)
  context.store.editSet(args[1]!, 'delete', members)
  return args.length === 2 ? (members[0] ?? null) : { set: members }
}

function randomMembers(args: Arguments, context: CommandContext): Reply {
  if (args.length > 3) throw SYNTAX_ERROR
  const count = toInteger(args[2] ?? '1')
  if (count < -INT64_MAX)
    throw new CommandError(`ERR value is out of range, value must between -${INT64_MAX} and ${INT64_MAX}`)
  const members = sample(setOf(args[1]!, context), Number(count), context)
  return args.length === 2 ? (members[0] ?? null) : members
}

function intersection(sets: UnorderedSet[], context: CommandContext, limit = Infinity): ByteString[] {
  const [smallest, ...others] = sets.sort((a, b) => a.size - b.size)
  const members: ByteString[] = []
  for (let index = 0; index < smallest!.size && members.length < limit; index++) {
    context.spend(1 / 8)
    const member = smallest!.at(index)
    if (others.every((set) => contains(set, member, context))) members.push(member)
  }
  return members
}

function difference([first, ...others]: UnorderedSet[], context: CommandContext): ByteString[] {
  return membersOf(first!, context).filter((member) => !others.some((set) => contains(set, member, context)))
}

function union(sets: UnorderedSet[], context: CommandContext): ByteString[] {
  const all = new UnorderedSet()
  for (const set of sets)
    for (const member of membersOf(set, context)) {
      context.spend(1 / 2 + member.length / 128)
      all.add(member)
    }
  return all.members()
}

function combine(operation: Operation): Command['run'] {
  return (args, context) => ({
    set: inRedisOrder(operation(setsOf(args.slice(1), context), context), context),
  })
}

function combineAndStore(operation: Operation): Command['run'] {
  return (args, context) => {
    const members = operation(setsOf(args.slice(2), context), context)
    context.store.delete(args[1]!)
    return context.store.editSet(args[1]!, 'add', members)
  }
}

function countIntersection(args: Arguments, context: CommandContext): Reply {
  const keysEnd = 2 + Number(parseInteger(args[1]!) ?? 0)
  if (keysEnd <= 2) throw new CommandError('ERR numkeys should be greater than 0')
  if (keysEnd > args.length) throw new CommandError("ERR Number of keys can't be greater than number of args")
  let limit = 0
  for (let index = keysEnd; index < args.length; index += 2) {
    if (keyword(args[index]) !== 'limit' || index + 1 === args.length) throw SYNTAX_ERROR
    limit = toCount(args[index + 1]!, "ERR LIMIT can't be negative")
  }
  return intersection(setsOf(args.slice(2, keysEnd), context), context, limit || Infinity).length
}
