import { sumBy } from '../../../base/collections.ts'
import { type ByteString, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import { arityError, keyword, toDatabase } from './arguments.ts'
import {
  type Arguments,
  accessError,
  type Command,
  type CommandContext,
  command,
  NO_KEYS,
  type Usage,
} from './command.ts'
import { matchesGlob } from './glob.ts'

const WRITE_CHANNEL: Usage = {
  keys: [],
  isWrite: true,
  checkOtherAccess: (args, context) => accessError(context, 'write', 'channel', args[1] ?? ''),
}
const READ_CHANNELS: Usage = {
  ...NO_KEYS,
  checkOtherAccess(args, context) {
    for (const channel of keyword(args[1]) === 'numsub' ? args.slice(2) : []) {
      const error = accessError(context, 'read', 'channel', channel)
      if (error !== undefined) return error
    }
    return undefined
  },
}

/** PING, ECHO, SELECT and UNWATCH run here only as part of a transaction or script. */
export const SERVER_COMMANDS: readonly Command[] = [
  command('PUBLISH channel message', WRITE_CHANNEL, (args, context) => context.publish(args[1]!, args[2]!)),
  command('PUBSUB CHANNELS|NUMSUB [pattern|channel ...]', READ_CHANNELS, describeChannels),
  command('TIME', NO_KEYS, time),
  command('PING [message]', NO_KEYS, ping),
  command('ECHO message', NO_KEYS, (args) => args[1]!),
  command('SELECT index', NO_KEYS, (args, { store }) => {
    store.select(toDatabase(args[1]!))
    return OK
  }),
  command('UNWATCH', NO_KEYS, () => OK),
]

function describeChannels([, name, ...args]: Arguments, context: CommandContext): Reply {
  const parts = context.subscriberCounts()
  if (keyword(name) === 'numsub')
    return args.flatMap((channel) => {
      context.spend(parts.length * (1 / 8 + channel.length / 1024))
      return [channel, sumBy(parts, (counts) => counts.get(channel) ?? 0)]
    })
  if (keyword(name) !== 'channels')
    return { error: `ERR unknown subcommand '${name!.slice(0, 60)}' for PUBSUB; supported: CHANNELS, NUMSUB` }
  if (args.length > 1) throw arityError('pubsub|channels')
  const channels = new Set<ByteString>()
  for (const counts of parts)
    for (const channel of counts.keys()) {
      context.spend(1 / 2 + channel.length / 256)
      // As in KEYS, the ACL check comes first, so that the cost of a pattern reveals no hidden name.
      if (
        context.allows('read', 'channel', channel) &&
        (args.length === 0 || matchesGlob(args[0]!, channel, context))
      )
        channels.add(channel)
    }
  return [...channels]
}

function time(_: Arguments, context: CommandContext): Reply {
  const unixUs = context.readUnixUs()
  return [String(Math.floor(unixUs / 1e6)), String(unixUs % 1e6)]
}

function ping(args: Arguments): Reply {
  if (args.length > 2) throw arityError('ping')
  return args[1] ?? { status: 'PONG' }
}
