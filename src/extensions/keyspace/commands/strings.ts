import { type ByteString, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import { NO_DEADLINE } from '../store/key-store.ts'
import { arityError, keyword, NOT_A_FLOAT, OVERFLOW, SYNTAX_ERROR, toInteger } from './arguments.ts'
import {
  type Arguments,
  accessError,
  type Command,
  type CommandContext,
  CommandError,
  command,
  READ,
  READ_ALL,
  READ_WRITE,
  type Usage,
  usage,
  WRITE,
} from './command.ts'
import {
  expireAt,
  MILLISECONDS,
  parseDeadline,
  persist,
  SECONDS,
  type TimeFormat,
  UNIX_MILLISECONDS,
  UNIX_SECONDS,
} from './expiry.ts'
import { formatSum, parseLongDouble } from './long-double.ts'
import { lookUp } from './lookup.ts'
import { addIntegers, INT64_MIN, type Integer } from './numbers.ts'

const TIME_SYNTAX = 'EX seconds|PX ms|EXAT unix-seconds|PXAT unix-ms'
const TIME_OPTIONS = new Map(
  Object.entries({ ex: SECONDS, px: MILLISECONDS, exat: UNIX_SECONDS, pxat: UNIX_MILLISECONDS }),
)
/** The strings that GETRANGE has read, by `KeyStore.versionOf`. The first read after an APPEND copies the whole string. */
const FLATTENED = new WeakSet<object>()
const WRITE_PAIRS = usage({ access: 'write', last: -1, step: 2 })
const SET_USAGE: Usage = {
  ...WRITE,
  checkOtherAccess: (args, context) =>
    args.length > 3 &&
    args.some((option, index) => index > 2 && option.length === 3 && keyword(option) === 'get')
      ? accessError(context, 'read', 'key', args[1]!)
      : undefined,
}

export const STRING_COMMANDS: readonly Command[] = [
  command('GET key', READ, get),
  command('MGET key [key ...]', READ_ALL, getMany),
  command('GETDEL key', READ_WRITE, getAndDelete),
  command(`GETEX key [${TIME_SYNTAX}|PERSIST]`, READ_WRITE, getAndExpire),
  command('GETSET key value', READ_WRITE, (args, context) => set([...args, 'get'], context)),
  command(`SET key value [NX|XX] [GET] [${TIME_SYNTAX}|KEEPTTL]`, SET_USAGE, set),
  command('SETNX key value', WRITE, setManyIfMissing),
  command('SETEX key seconds value', WRITE, setWithExpiry(SECONDS)),
  command('PSETEX key ms value', WRITE, setWithExpiry(MILLISECONDS)),
  command('MSET key value [key value ...]', WRITE_PAIRS, setMany),
  command('MSETNX key value [key value ...]', WRITE_PAIRS, setManyIfMissing),
  command('APPEND key value', WRITE, append),
  command('STRLEN key', READ, (args, context) => get(args, context)?.length ?? 0),
  command('GETRANGE key first last', READ, getRange),
  command('SETRANGE key offset value', WRITE, setRange),
  command('INCR key', READ_WRITE, (args, context) => increment(args, context, 1)),
  command('DECR key', READ_WRITE, (args, context) => increment(args, context, -1)),
  command('INCRBY key amount', READ_WRITE, (args, context) => increment(args, context, toInteger(args[2]!))),
  command('DECRBY key amount', READ_WRITE, decrement),
  command('INCRBYFLOAT key amount', READ_WRITE, incrementFloat),
]

/** Sets a string and keeps the deadline of its key. */
export function updateString({ store }: CommandContext, key: ByteString, value: ByteString): ByteString {
  store.setString(key, value, store.deadlineOf(key))
  return value
}

function get(args: Arguments, context: CommandContext): ByteString | null {
  return lookUp(context, args[1]!, 'string') ?? null
}

function getMany(args: Arguments, { store }: CommandContext): Reply {
  return args.slice(1).map((key) => {
    const value = store.get(key)
    return typeof value === 'string' ? value : null
  })
}

/** Unlike in LRANGE, a `last` before the start of the string selects the first byte. */
function getRange(args: Arguments, context: CommandContext): Reply {
  const first = toInteger(args[2]!)
  const last = toInteger(args[3]!)
  const value = get(args, context) ?? ''
  const version = context.store.versionOf(args[1]!)
  if (version !== undefined && !FLATTENED.has(version)) {
    context.spend(value.length >> 10)
    FLATTENED.add(version)
  }
  if (first < 0 && first > last) return ''
  return value.slice(Number(first), Math.max(0, Number(last) + (last < 0 ? value.length : 0)) + 1)
}

function getAndDelete(args: Arguments, context: CommandContext): Reply {
  const value = get(args, context)
  context.store.delete(args[1]!)
  return value
}

/** An option may be repeated, but not combined with one of its alternatives. */
function parseOptions(args: Arguments, name: 'set' | 'getex') {
  const isSet = name === 'set'
  const options = { condition: '', expiry: '', time: '', returnsOld: false }
  for (let index = isSet ? 3 : 2; index < args.length; index++) {
    const option = keyword(args[index])
    if (isSet && option === 'get') options.returnsOld = true
    else if (isSet && (option === 'nx' || option === 'xx'))
      options.condition = choose(options.condition, option)
    else {
      options.expiry = choose(options.expiry, option)
      if (TIME_OPTIONS.has(option) && index + 1 < args.length) options.time = args[++index]!
      else if (option !== (isSet ? 'keepttl' : 'persist')) throw SYNTAX_ERROR
    }
  }
  return options
}

function choose(previous: string, option: string): string {
  if (previous !== '' && previous !== option) throw SYNTAX_ERROR
  return option
}

function getAndExpire(args: Arguments, context: CommandContext): Reply {
  const { expiry, time } = parseOptions(args, 'getex')
  const value = get(args, context)
  if (value === null) return null
  const format = TIME_OPTIONS.get(expiry)
  if (format !== undefined) expireAt(context, args[1]!, parseDeadline('getex', time, format, context))
  else if (expiry === 'persist') persist(args, context)
  return value
}

function set(args: Arguments, context: CommandContext): Reply {
  const { store } = context
  const key = args[1]!
  if (args.length === 3) return setMany(args, context)
  const { condition, expiry, time, returnsOld } = parseOptions(args, 'set')
  const format = TIME_OPTIONS.get(expiry)
  const deadlineMs = format === undefined ? NO_DEADLINE : parseDeadline('set', time, format, context)
  const old = returnsOld ? get(args, context) : null
  if (condition !== '' && store.has(key) !== (condition === 'xx')) return old
  if (expiry === 'keepttl') updateString(context, key, args[2]!)
  else store.setString(key, args[2]!, deadlineMs)
  return returnsOld ? old : OK
}

function setWithExpiry(format: TimeFormat): Command['run'] {
  return (args, context) => {
    context.store.setString(args[1]!, args[3]!, parseDeadline(args[0]!, args[2]!, format, context))
    return OK
  }
}

function setMany(args: Arguments, { store }: CommandContext): Reply {
  if (args.length % 2 === 0) throw arityError(args[0]!)
  for (let index = 1; index < args.length; index += 2) store.setString(args[index]!, args[index + 1]!)
  return OK
}

function setManyIfMissing(args: Arguments, context: CommandContext): Reply {
  if (args.length % 2 === 0) throw arityError(args[0]!)
  for (let index = 1; index < args.length; index += 2) if (context.store.has(args[index]!)) return 0
  setMany(args, context)
  return 1
}

function append(args: Arguments, context: CommandContext): Reply {
  const length = get(args, context)?.length ?? 0
  context.store.spliceString(args[1]!, length, 0, args[2]!)
  return length + args[2]!.length
}

function setRange(args: Arguments, context: CommandContext): Reply {
  const offset = Number(toInteger(args[2]!))
  if (offset < 0) throw new CommandError('ERR offset is out of range')
  const length = get(args, context)?.length ?? 0
  if (args[3] === '') return length
  const end = offset + args[3]!.length
  context.store.checkSize('the string', end, 'value')
  const start = Math.min(offset, length)
  context.store.spliceString(
    args[1]!,
    start,
    Math.min(end, length) - start,
    args[3]!.padStart(end - start, '\0'),
  )
  return Math.max(end, length)
}

function increment(args: Arguments, context: CommandContext, amount: Integer): Reply {
  const sum = addIntegers(toInteger(get(args, context) ?? '0'), amount)
  if (sum === undefined) throw OVERFLOW
  updateString(context, args[1]!, String(sum))
  return sum
}

function decrement(args: Arguments, context: CommandContext): Reply {
  const amount = toInteger(args[2]!)
  if (amount === INT64_MIN) throw new CommandError('ERR decrement would overflow')
  return increment(args, context, -amount)
}

function incrementFloat(args: Arguments, context: CommandContext): Reply {
  const value = parseLongDouble(get(args, context) ?? '0', NOT_A_FLOAT, context)
  return updateString(context, args[1]!, formatSum(value, parseLongDouble(args[2]!, NOT_A_FLOAT, context)))
}
