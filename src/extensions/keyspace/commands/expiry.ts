import type { ByteString, Reply } from '../../../endpoint/resp-reply.ts'
import { NO_DEADLINE } from '../store/key-store.ts'
import { keyword, toInteger } from './arguments.ts'
import {
  type Arguments,
  type Command,
  type CommandContext,
  CommandError,
  command,
  READ,
  WRITE,
} from './command.ts'
import { INT64_MAX, INT64_MIN, type Integer } from './numbers.ts'

/** How a command expresses an expiry time. */
export interface TimeFormat {
  readonly unitMs: 1 | 1000
  readonly isAbsolute: boolean
}

export const SECONDS: TimeFormat = { unitMs: 1000, isAbsolute: false }
export const MILLISECONDS: TimeFormat = { unitMs: 1, isAbsolute: false }
export const UNIX_SECONDS: TimeFormat = { unitMs: 1000, isAbsolute: true }
export const UNIX_MILLISECONDS: TimeFormat = { unitMs: 1, isAbsolute: true }

export const EXPIRY_COMMANDS: readonly Command[] = [
  command('EXPIRE key seconds [NX|XX|GT|LT]', WRITE, expire(SECONDS)),
  command('PEXPIRE key ms [NX|XX|GT|LT]', WRITE, expire(MILLISECONDS)),
  command('EXPIREAT key unix-seconds [NX|XX|GT|LT]', WRITE, expire(UNIX_SECONDS)),
  command('PEXPIREAT key unix-ms [NX|XX|GT|LT]', WRITE, expire(UNIX_MILLISECONDS)),
  command('PERSIST key', WRITE, persist),
  command('TTL key', READ, readExpiry(SECONDS)),
  command('PTTL key', READ, readExpiry(MILLISECONDS)),
  command('EXPIRETIME key', READ, readExpiry(UNIX_SECONDS)),
  command('PEXPIRETIME key', READ, readExpiry(UNIX_MILLISECONDS)),
]

/** Converts the time argument of the command `name` to a deadline. The time must be positive. */
export function parseDeadline(
  name: ByteString,
  text: ByteString,
  format: TimeFormat,
  context: CommandContext,
): number {
  const time = toInteger(text)
  if (time <= 0) throw invalidTime(name)
  return toDeadline(name, time, format, context)
}

/** Sets the deadline of an existing key, or deletes the key if the deadline has been reached. */
export function expireAt({ store, nowMs }: CommandContext, key: ByteString, deadlineMs: number): void {
  if (deadlineMs <= nowMs) store.delete(key)
  else store.setDeadline(key, deadlineMs)
}

/** The Unix time must fit in 64 bits, as in Redis. It is then capped at 2^53 ms, about 285,000 years. */
function toDeadline(name: ByteString, time: Integer, format: TimeFormat, context: CommandContext): number {
  const baseMs = format.isAbsolute ? 0 : context.nowMs + context.wallOffsetMs
  const unixMs = baseMs + Number(time) * format.unitMs
  if (Math.abs(unixMs) > Number.MAX_SAFE_INTEGER) {
    const exactMs = BigInt(time) * BigInt(format.unitMs)
    if (exactMs < INT64_MIN || exactMs + BigInt(baseMs) > INT64_MAX) throw invalidTime(name)
  }
  return Math.min(unixMs, Number.MAX_SAFE_INTEGER) - context.wallOffsetMs
}

function invalidTime(name: ByteString): CommandError {
  return new CommandError(`ERR invalid expire time in '${keyword(name)}' command`)
}

function expire(format: TimeFormat): Command['run'] {
  return (args, context) => {
    const { nx, xx, gt, lt } = parseConditions(args)
    const deadlineMs = toDeadline(args[0]!, toInteger(args[2]!), format, context)
    const currentMs = context.store.deadlineOf(args[1]!)
    if (currentMs === undefined || (currentMs === NO_DEADLINE ? xx : nx)) return 0
    if ((gt && deadlineMs <= currentMs) || (lt && deadlineMs >= currentMs)) return 0
    expireAt(context, args[1]!, deadlineMs)
    return 1
  }
}

function parseConditions(args: Arguments) {
  const flags = { nx: false, xx: false, gt: false, lt: false }
  for (const argument of args.slice(3)) {
    const flag = keyword(argument)
    if (!Object.hasOwn(flags, flag)) throw new CommandError(`ERR Unsupported option ${printable(argument)}`)
    flags[flag as keyof typeof flags] = true
  }
  if (flags.nx && (flags.xx || flags.gt || flags.lt))
    throw new CommandError('ERR NX and XX, GT or LT options at the same time are not compatible')
  if (flags.gt && flags.lt)
    throw new CommandError('ERR GT and LT options at the same time are not compatible')
  return flags
}

/** Redis quotes an argument up to its first zero byte, without trailing line breaks. */
function printable(argument: ByteString): ByteString {
  return argument
    .slice(0, 512)
    .split('\0', 1)[0]!
    .replace(/(?<![\r\n])[\r\n]+$/, '')
    .replace(/[\r\n]/g, ' ')
}

/** Removes the deadline of the key `args[1]`. Returns 1 if it had one. */
export function persist(args: Arguments, { store }: CommandContext): Reply {
  if ((store.deadlineOf(args[1]!) ?? NO_DEADLINE) === NO_DEADLINE) return 0
  store.setDeadline(args[1]!, NO_DEADLINE)
  return 1
}

function readExpiry({ unitMs, isAbsolute }: TimeFormat): Command['run'] {
  return (args, { store, nowMs, wallOffsetMs }) => {
    const deadlineMs = store.deadlineOf(args[1]!)
    if (deadlineMs === undefined) return -2
    if (deadlineMs === NO_DEADLINE) return -1
    return Math.round((isAbsolute ? deadlineMs + wallOffsetMs : deadlineMs - nowMs) / unitMs)
  }
}
