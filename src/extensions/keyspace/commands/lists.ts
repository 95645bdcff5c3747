import { type ByteString, NULL_ARRAY, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import type { KeyStore } from '../store/key-store.ts'
import type { Sequence } from '../store/sequence.ts'
import { arityError, indexRange, keyword, NO_SUCH_KEY, SYNTAX_ERROR, toCount, toNumber } from './arguments.ts'
import {
  type Arguments,
  type Command,
  type CommandContext,
  CommandError,
  command,
  MOVE,
  READ,
  READ_WRITE,
  WRITE,
} from './command.ts'
import { lookUp } from './lookup.ts'

type Side = 'left' | 'right'

const SPLICE_GAP_MAX = 8
const ZERO_RANK = new CommandError(
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
)

export const LIST_COMMANDS: readonly Command[] = [
  command('LPUSH key item [item ...]', WRITE, push('left', 'create')),
  command('RPUSH key item [item ...]', WRITE, push('right', 'create')),
  command('LPUSHX key item [item ...]', WRITE, push('left', 'skip')),
  command('RPUSHX key item [item ...]', WRITE, push('right', 'skip')),
  command('LPOP key [count]', READ_WRITE, pop('left')),
  command('RPOP key [count]', READ_WRITE, pop('right')),
  command('LLEN key', READ, (args, context) => itemsOf(args, context).length),
  command('LINDEX key index', READ, getItem),
  command('LRANGE key first last', READ, getRange),
  command('LPOS key item [RANK rank] [COUNT count] [MAXLEN length]', READ, findItem),
  command('LSET key index item', WRITE, setItem),
  command('LINSERT key BEFORE|AFTER pivot item', WRITE, insert),
  command('LREM key count item', WRITE, remove),
  command('LTRIM key first last', WRITE, trim),
  command('LMOVE source destination LEFT|RIGHT LEFT|RIGHT', MOVE, (args, { store }) =>
    move(store, args[1]!, args[2]!, toSide(args[3]!), toSide(args[4]!)),
  ),
  command('RPOPLPUSH source destination', MOVE, (args, { store }) =>
    move(store, args[1]!, args[2]!, 'right', 'left'),
  ),
]

/** The result is valid until the next write. It is empty only if the key is missing. */
function itemsOf(args: Arguments, context: CommandContext): Sequence<ByteString> {
  return lookUp(context, args[1]!, 'list')?.items ?? []
}

function push(side: Side, ifMissing: 'create' | 'skip'): Command['run'] {
  return (args, context) => {
    const { length } = itemsOf(args, context)
    if (length === 0 && ifMissing === 'skip') return 0
    const items = args.slice(2)
    if (side === 'left') context.store.splice(args[1]!, 0, 0, items.reverse())
    else context.store.splice(args[1]!, length, 0, items)
    return length + items.length
  }
}

function pop(side: Side): Command['run'] {
  return (args, context) => {
    if (args.length > 3) throw arityError(args[0]!)
    const countMax = toCount(args[2] ?? '1')
    const { length } = itemsOf(args, context)
    if (length === 0) return args.length === 2 ? null : NULL_ARRAY
    const count = Math.min(countMax, length)
    if (count === 0) return []
    const items = context.store.splice(args[1]!, side === 'left' ? 0 : length - count, count)
    if (args.length === 2) return items[0]!
    return side === 'left' ? items : items.toReversed()
  }
}

function getItem(args: Arguments, context: CommandContext): Reply {
  const items = itemsOf(args, context)
  return items.length === 0 ? null : (items.at(toNumber(args[2]!)) ?? null)
}

function rangeOf(args: Arguments, context: CommandContext): [start: number, end: number] {
  return indexRange(toNumber(args[2]!), toNumber(args[3]!), itemsOf(args, context).length)
}

function getRange(args: Arguments, context: CommandContext): Reply {
  const [start, end] = rangeOf(args, context)
  return itemsOf(args, context).slice(start, end)
}

function trim(args: Arguments, context: CommandContext): Reply {
  const [start, end] = rangeOf(args, context)
  const { length } = itemsOf(args, context)
  const { store } = context
  // In Redis, LTRIM aborts a WATCH even if it removes nothing.
  if (length > 0 && end - start === length) store.setDeadline(args[1]!, store.deadlineOf(args[1]!)!)
  store.splice(args[1]!, end, length - end)
  store.splice(args[1]!, 0, start)
  return OK
}

function setItem(args: Arguments, context: CommandContext): Reply {
  const { length } = itemsOf(args, context)
  if (length === 0) throw NO_SUCH_KEY
  const index = toNumber(args[2]!)
  if (index < -length || index >= length) throw new CommandError('ERR index out of range')
  context.store.splice(args[1]!, index < 0 ? length + index : index, 1, [args[3]!])
  return OK
}

/** Returns the first `count` matches among `lengthMax` items. A negative count searches from the tail. */
function indexesOf(
  items: Sequence<ByteString>,
  item: ByteString,
  count: number,
  context: CommandContext,
  lengthMax = Infinity,
): number[] {
  const indexes: number[] = []
  const length = Math.min(items.length, lengthMax)
  let comparedBytes = 0
  let step = 0
  for (; step < length && indexes.length < Math.abs(count); step++) {
    const index = count < 0 ? items.length - 1 - step : step
    const other = items.at(index)!
    if (other.length !== item.length) continue
    comparedBytes += item.length
    // Comparing two strings is a call, and items such as IDs often differ in their last byte.
    if (item === '' || (other[item.length - 1] === item[item.length - 1] && other === item))
      indexes.push(index)
  }
  context.spend(step / 64 + indexes.length / 32 + comparedBytes / 1024)
  return indexes
}

function findItem(args: Arguments, context: CommandContext): Reply {
  let rank = 1
  let count: number | undefined
  let lengthMax = Infinity
  for (let index = 3; index < args.length; index += 2) {
    const option = keyword(args[index])
    const value = args[index + 1]
    if (value === undefined) throw SYNTAX_ERROR
    if (option === 'rank') rank = toNumber(value)
    else if (option === 'count') count = toCount(value, "ERR COUNT can't be negative") || Infinity
    else if (option === 'maxlen') lengthMax = toCount(value, "ERR MAXLEN can't be negative") || Infinity
    else throw SYNTAX_ERROR
    if (rank === 0) throw ZERO_RANK
  }
  const skipCount = Math.abs(rank) - 1
  const matchCount = Math.sign(rank) * (skipCount + (count ?? 1))
  const found = indexesOf(itemsOf(args, context), args[2]!, matchCount, context, lengthMax).slice(skipCount)
  return count === undefined ? (found[0] ?? null) : found
}

function insert(args: Arguments, context: CommandContext): Reply {
  const distance = ['before', 'after'].indexOf(keyword(args[2]))
  if (distance === -1) throw SYNTAX_ERROR
  const items = itemsOf(args, context)
  const { length } = items
  const [pivot] = indexesOf(items, args[3]!, 1, context)
  if (pivot === undefined) return length === 0 ? 0 : -1
  context.store.splice(args[1]!, pivot + distance, 0, [args[4]!])
  return length + 1
}

function remove(args: Arguments, context: CommandContext): Reply {
  const count = toNumber(args[2]!)
  const items = itemsOf(args, context)
  const removed = indexesOf(items, args[3]!, count || -Infinity, context)
  if (count > 0) removed.reverse()
  // Matches that are close to each other share a splice. The last go first, so that the other indexes stay valid.
  for (let next = 0; next < removed.length; next++) {
    const end = removed[next]! + 1
    while (next + 1 < removed.length && removed[next]! - removed[next + 1]! <= SPLICE_GAP_MAX) next++
    const span = itemsOf(args, context).slice(removed[next]!, end)
    const kept = span.filter((item) => item !== args[3])
    context.store.splice(args[1]!, removed[next]!, span.length, kept)
  }
  return removed.length
}

/** Parses LEFT or RIGHT. */
export function toSide(text: ByteString): Side {
  const side = keyword(text)
  if (side !== 'left' && side !== 'right') throw SYNTAX_ERROR
  return side
}

/** Moves an item between two lists, and returns it. Returns null if `source` is missing. */
export function move(store: KeyStore, source: ByteString, destination: ByteString, from: Side, to: Side) {
  const items = lookUp({ store }, source, 'list')?.items
  if (items === undefined) return null
  const index = from === 'left' ? 0 : items.length - 1
  const item = items.at(index)!
  const destinationSize = lookUp({ store }, destination, 'list')?.size ?? 0
  // Pushing first keeps the deadline when a list with one item is rotated.
  store.splice(destination, to === 'left' ? 0 : destinationSize, 0, [item])
  store.splice(source, source === destination && to === 'left' ? index + 1 : index, 1)
  return item
}
