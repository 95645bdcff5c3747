import { type ByteString, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import type { Hash } from '../store/values.ts'
import { arityError, countIf, NOT_A_FLOAT, OVERFLOW, toInteger } from './arguments.ts'
import {
  type Arguments,
  type Command,
  type CommandContext,
  CommandError,
  command,
  READ,
  READ_WRITE,
  type Usage,
  WRITE,
} from './command.ts'
import { formatSum, parseLongDouble } from './long-double.ts'
import { lookUp } from './lookup.ts'
import { addIntegers } from './numbers.ts'
import { scanCollection } from './scan.ts'

/**
 * RQ needs a stream only after a job has run, and then fails or repeats the job. Current releases do so whatever
 * version INFO reports. Every way to enqueue a job or start a worker first saves a hash with one of these prefixes.
 */
const RQ_KEY = /^rq:(?:job|worker):/
const RQ_ERROR = {
  error:
    'ERR RQ is not supported, because it records results in Redis streams: use Celery, Dramatiq, Huey or arq. If this is not RQ, use a key that does not start with rq:',
}
const WRITE_UNLESS_RQ: Usage = {
  ...WRITE,
  checkOtherAccess: (args) => (RQ_KEY.test(args[1]!) ? RQ_ERROR : undefined),
}

export const HASH_COMMANDS: readonly Command[] = [
  command('HSET key field value [field value ...]', WRITE_UNLESS_RQ, setFields),
  command('HMSET key field value [field value ...]', WRITE_UNLESS_RQ, (args, context) => {
    setFields(args, context)
    return OK
  }),
  command('HSETNX key field value', WRITE, (args, context) =>
    getField(args, context) === null ? setFields(args, context) : 0,
  ),
  command('HDEL key field [field ...]', WRITE, deleteFields),
  command('HGET key field', READ, getField),
  command('HMGET key field [field ...]', READ, getFields),
  command('HEXISTS key field', READ, (args, context) => (getField(args, context) === null ? 0 : 1)),
  command('HSTRLEN key field', READ, (args, context) => getField(args, context)?.length ?? 0),
  command('HLEN key', READ, (args, context) => hashOf(args, context)?.size ?? 0),
  command('HGETALL key', READ, (args, context) => ({ map: entriesOf(args, context) })),
  command('HKEYS key', READ, (args, context) => entriesOf(args, context).filter(isField)),
  command('HVALS key', READ, (args, context) =>
    entriesOf(args, context).filter((_, index) => index % 2 === 1),
  ),
  command('HINCRBY key field amount', READ_WRITE, increment),
  command('HINCRBYFLOAT key field amount', READ_WRITE, incrementFloat),
  command(
    'HSCAN key cursor [MATCH pattern] [COUNT count]',
    READ,
    scanCollection(
      'hash',
      (hash) => hash.fieldsAndValues().filter(isField),
      (hash, field) => hash.get(field)!,
    ),
  ),
]

function hashOf(args: Arguments, context: CommandContext): Hash | undefined {
  return lookUp(context, args[1]!, 'hash')
}

function isField(_: ByteString, index: number): boolean {
  return index % 2 === 0
}

function entriesOf(args: Arguments, context: CommandContext): ByteString[] {
  const hash = hashOf(args, context)
  context.spend((hash?.size ?? 0) / 4)
  return hash?.fieldsAndValues() ?? []
}

function getField(args: Arguments, context: CommandContext): ByteString | null {
  return hashOf(args, context)?.get(args[2]!) ?? null
}

function getFields(args: Arguments, context: CommandContext): Reply {
  const hash = hashOf(args, context)
  return args.slice(2).map((field) => hash?.get(field) ?? null)
}

function setFields(args: Arguments, context: CommandContext): Reply {
  if (args.length % 2 === 1) throw arityError(args[0]!)
  lookUp(context, args[1]!, 'hash')
  let addedCount = 0
  for (let index = 2; index < args.length; index += 2)
    if (context.store.setField(args[1]!, args[index]!, args[index + 1]!)) addedCount++
  return addedCount
}

function deleteFields(args: Arguments, context: CommandContext): Reply {
  if (hashOf(args, context) === undefined) return 0
  return countIf(args.slice(2), (field) => context.store.deleteField(args[1]!, field))
}

function increment(args: Arguments, context: CommandContext): Reply {
  const amount = toInteger(args[3]!)
  const sum = addIntegers(
    toInteger(getField(args, context) ?? '0', 'ERR hash value is not an integer'),
    amount,
  )
  if (sum === undefined) throw OVERFLOW
  context.store.setField(args[1]!, args[2]!, String(sum))
  return sum
}

function incrementFloat(args: Arguments, context: CommandContext): Reply {
  const amount = parseLongDouble(args[3]!, NOT_A_FLOAT, context)
  if (amount === 'infinite') throw new CommandError('ERR value is NaN or Infinity')
  const value = parseLongDouble(getField(args, context) ?? '0', 'ERR hash value is not a float', context)
  const sum = formatSum(value, amount)
  context.store.setField(args[1]!, args[2]!, sum)
  return sum
}
