import { OK, type Reply } from '../../../endpoint/resp-reply.ts'
import { arityError, toDatabase } from './arguments.ts'
import {
  type Arguments,
  accessError,
  type Command,
  type CommandContext,
  command,
  NO_KEYS,
  type Usage,
} from './command.ts'

const WRITE_CHANNEL: Usage = {
  keys: [],
  isWrite: true,
  checkOtherAccess: (args, context) => accessError(context, 'write', 'channel', args[1] ?? ''),
}

/** PING, ECHO, SELECT and UNWATCH run here only as part of a transaction or script. */
export const SERVER_COMMANDS: readonly Command[] = [
  command('PUBLISH channel message', WRITE_CHANNEL, (args, context) => context.publish(args[1]!, args[2]!)),
  command('TIME', NO_KEYS, time),
  command('PING [message]', NO_KEYS, ping),
  command('ECHO message', NO_KEYS, (args) => args[1]!),
  command('SELECT index', NO_KEYS, (args, { store }) => {
    store.select(toDatabase(args[1]!))
    return OK
  }),
  command('UNWATCH', NO_KEYS, () => OK),
]

function time(_: Arguments, { nowMs, wallOffsetMs }: CommandContext): Reply {
  const unixMs = nowMs + wallOffsetMs
  return [String(Math.floor(unixMs / 1000)), String((unixMs % 1000) * 1000)]
}

function ping(args: Arguments): Reply {
  if (args.length > 2) throw arityError('ping')
  return args[1] ?? { status: 'PONG' }
}
