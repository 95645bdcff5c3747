import { elementHash } from '../../../base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../base/sketch/hyperloglog.ts'
import { type ByteString, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import {
  type Arguments,
  type Command,
  type CommandContext,
  CommandError,
  command,
  READ_ALL,
  usage,
  WRITE,
} from './command.ts'
import { lookUp } from './lookup.ts'
import { updateString } from './strings.ts'

/** A sketch is a string, as in Redis, but in another format: this prefix, then `HyperLogLog.encode`. */
const PREFIX = 'MHL1'
const VALUE_BYTES_MAX = PREFIX.length + 12 * 1024
const MERGE = usage({ access: 'read-write' }, { access: 'read', first: 2, last: -1 })

export const HYPERLOGLOG_COMMANDS: readonly Command[] = [
  command('PFADD key [element ...]', WRITE, add),
  command('PFCOUNT key [key ...]', READ_ALL, count),
  command('PFMERGE destination [source ...]', MERGE, (args, context) => {
    save(context, args[1]!, unionOf(args, context))
    return OK
  }),
]

function load(context: CommandContext, key: ByteString): HyperLogLog | undefined {
  const value = lookUp(context, key, 'string')
  if (value === undefined) return undefined
  if (!value.startsWith(PREFIX) || value.length % 4 !== 0 || value.length > VALUE_BYTES_MAX)
    throw new CommandError('WRONGTYPE Key is not a valid HyperLogLog string value.')
  context.spend(1 + value.length / 64)
  return HyperLogLog.decode(Buffer.from(value.slice(PREFIX.length), 'latin1'))
}

function save(context: CommandContext, key: ByteString, sketch: HyperLogLog): void {
  updateString(context, key, PREFIX + sketch.encode().toString('latin1'))
}

function add(args: Arguments, context: CommandContext): Reply {
  const existing = load(context, args[1]!)
  const sketch = existing ?? new HyperLogLog()
  let isChanged = existing === undefined
  for (const element of args.slice(2)) {
    context.spend(1 / 2 + element.length / 512)
    const hash = elementHash(Buffer.from(element, 'latin1'))
    isChanged ||= sketch.growthBytes(hash) !== null
    sketch.add(hash)
  }
  if (isChanged) save(context, args[1]!, sketch)
  return isChanged ? 1 : 0
}

function unionOf(args: Arguments, context: CommandContext): HyperLogLog {
  const union = load(context, args[1]!) ?? new HyperLogLog()
  for (const key of args.slice(2)) {
    const sketch = load(context, key)
    if (sketch !== undefined) union.merge(sketch)
  }
  return union
}

function count(args: Arguments, context: CommandContext): Reply {
  // A client can SET registers whose estimate is infinite.
  return Math.min(Math.round(unionOf(args, context).estimate()), Number.MAX_SAFE_INTEGER)
}
