import { elementHash } from '../../../base/sketch/element-hash.ts'
import { editOfEncoded, HyperLogLog } from '../../../base/sketch/hyperloglog.ts'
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
/** Each edit copies the string. After this many, it is cheaper to decode the sketch and encode it again. */
const EDITS_MAX = 4
/** The results of PFCOUNT, by `KeyStore.versionOf`. */
const COUNTS = new WeakMap<object, number>()
const MERGE = usage({ access: 'read-write' }, { access: 'read', first: 2, last: -1 })

export const HYPERLOGLOG_COMMANDS: readonly Command[] = [
  command('PFADD key [element ...]', WRITE, add),
  command('PFCOUNT key [key ...]', READ_ALL, count),
  command('PFMERGE destination [source ...]', MERGE, (args, context) => {
    save(context, args[1]!, unionOf(args, context))
    return OK
  }),
]

function read(context: CommandContext, key: ByteString): ByteString | undefined {
  const value = lookUp(context, key, 'string')
  if (
    value !== undefined &&
    (value.length > VALUE_BYTES_MAX || value.length % 4 !== 0 || !value.startsWith(PREFIX))
  )
    throw new CommandError('WRONGTYPE Key is not a valid HyperLogLog string value.')
  return value
}

function load(context: CommandContext, key: ByteString): HyperLogLog {
  const value = read(context, key) ?? PREFIX
  context.spend(1 + value.length / 64)
  return HyperLogLog.decode(Buffer.from(value.slice(PREFIX.length), 'latin1'))
}

function save(context: CommandContext, key: ByteString, sketch: HyperLogLog): void {
  updateString(context, key, PREFIX + sketch.encode().toString('latin1'))
}

function add(args: Arguments, context: CommandContext): Reply {
  const key = args[1]!
  let value = read(context, key)
  let editCount = value === undefined ? 1 : 0
  value ??= updateString(context, key, PREFIX)
  let decoded: HyperLogLog | undefined
  for (const element of args.slice(2)) {
    context.spend(1 / 2 + element.length / 512)
    const hash = elementHash(Buffer.from(element, 'latin1'))
    const edit = decoded ? 'decode' : editOfEncoded(value.slice(PREFIX.length), hash)
    if (edit === null) continue
    if (edit === 'decode' || ++editCount > EDITS_MAX) {
      decoded ??= load(context, key)
      decoded.add(hash)
    } else {
      context.store.spliceString(key, PREFIX.length + edit.position, edit.deleteCount, edit.bytes)
      value = read(context, key)!
    }
  }
  if (decoded) save(context, key, decoded)
  return decoded || editCount > 0 ? 1 : 0
}

function unionOf(args: Arguments, context: CommandContext): HyperLogLog {
  const union = load(context, args[1]!)
  for (const key of args.slice(2)) union.merge(load(context, key))
  return union
}

function count(args: Arguments, context: CommandContext): Reply {
  // A client can SET registers whose estimate is infinite.
  const estimate = () => Math.min(Math.round(unionOf(args, context).estimate()), Number.MAX_SAFE_INTEGER)
  const version = args.length === 2 && read(context, args[1]!) && context.store.versionOf(args[1]!)
  if (!version) return estimate()
  if (!COUNTS.has(version)) COUNTS.set(version, estimate())
  return COUNTS.get(version)!
}
