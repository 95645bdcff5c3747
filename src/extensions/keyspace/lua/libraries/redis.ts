import {
  type ByteString,
  type ErrorReply,
  isErrorReply,
  type Reply,
} from '../../../../endpoint/resp-reply.ts'
import type { CommandContext } from '../../commands/command.ts'
import { findCommand } from '../../commands/command-table.ts'
import { checkAccess, execute, hasValidArity } from '../../commands/execute.ts'
import { cString, type Library, type LuaStack } from '../lua-stack.ts'
import { formatNumber, pushReply, pushTagged } from '../replies.ts'
import { sha1Hex } from '../script.ts'

const ARGUMENT_WORK = 0.2
const COMMAND_WORK = 1
const HASH_WORK = 3
const CONNECTION_COMMAND =
  /^(?:auth|client|config|discard|eval(?:sha)?(?:_ro)?|exec|hello|multi|p?(?:un)?subscribe|quit|reset|script|(?:un)?watch)$/i
const NOT_ALLOWED = { error: 'ERR This Redis command is not allowed from script' }
const BAD_REPLY_ARGUMENTS = 'ERR wrong number or type of arguments'

/** The state of one script execution that is outside the VM's memory. */
export interface ScriptRun {
  readonly context: CommandContext
  readonly isReadOnly: boolean
  isResp3: boolean
  /** The state of `math.random`, once the script has called `math.randomseed`. */
  seed: bigint | undefined
}

/** The `redis` table. */
export function redisLibrary(currentRun: () => ScriptRun): Library {
  return {
    call(lua) {
      const run = currentRun()
      const reply = callCommand(lua, run)
      return isErrorReply(reply) ? raise(lua, reply.error) : pushReply(lua, reply, run.isResp3)
    },
    pcall: (lua) => pushReply(lua, callCommand(lua, currentRun()), currentRun().isResp3),
    acl_check_cmd(lua) {
      const args = readArguments(lua)
      if ('error' in args) return raise(lua, args.error)
      const command = findCommand(args[0]!)
      if (command === undefined || !hasValidArity(command, args.length))
        return raise(lua, 'ERR Invalid command passed to redis.acl_check_cmd()')
      return lua.push(checkAccess(command, args, currentRun().context) === undefined)
    },
    setresp(lua) {
      if (lua.top !== 1) return raise(lua, 'ERR redis.setresp() requires one argument.')
      const version = lua.api.lua_tonumber(lua.state, 1)
      if (version !== 2 && version !== 3) return raise(lua, 'ERR RESP version must be 2 or 3.')
      currentRun().isResp3 = version === 3
      return 0
    },
    ...HELPERS,
  }
}

const HELPERS: Library = {
  error_reply(lua) {
    if (lua.top !== 1 || lua.type(1) !== 'string') return pushTagged(lua, 'err', BAD_REPLY_ARGUMENTS)
    const message = cString(lua.string(1)).replace(/^-/, '')
    return pushTagged(lua, 'err', message.includes(' ') ? message : `ERR ${message}`)
  },
  status_reply(lua) {
    if (lua.top !== 1 || lua.type(1) !== 'string') return pushTagged(lua, 'err', BAD_REPLY_ARGUMENTS)
    return pushTagged(lua, 'ok', lua.string(1))
  },
  sha1hex(lua) {
    if (lua.top !== 1) return raise(lua, 'ERR wrong number of arguments')
    lua.spend(HASH_WORK)
    return lua.push(sha1Hex(lua.type(1) === 'string' || lua.type(1) === 'number' ? lua.string(1) : ''))
  },
  // The message is discarded, so that a client cannot flood or forge the broker's log.
  log(lua) {
    if (lua.top < 2) return raise(lua, 'ERR redis.log() requires two arguments or more.')
    if (!lua.api.lua_isnumber(lua.state, 1))
      return raise(lua, 'ERR First argument must be a number (log level).')
    return lua.number(1) > -1 && lua.number(1) < 4 ? 0 : raise(lua, 'ERR Invalid debug level.')
  },
  // Every effect is always replicated.
  replicate_commands: (lua) => lua.push(true),
  set_repl: () => 0,
  LOG_DEBUG: 0,
  LOG_VERBOSE: 1,
  LOG_NOTICE: 2,
  LOG_WARNING: 3,
  REPL_NONE: 0,
  REPL_AOF: 1,
  REPL_REPLICA: 2,
  REPL_SLAVE: 2,
  REPL_ALL: 3,
  REDIS_VERSION: '7.0.15',
  REDIS_VERSION_NUM: 0x07_00_0f,
}

function callCommand(lua: LuaStack, run: ScriptRun): Reply {
  const args = readArguments(lua)
  if ('error' in args) return args
  const command = findCommand(args[0]!)
  if (command === undefined || command.name === 'unwatch')
    return CONNECTION_COMMAND.test(args[0]!)
      ? NOT_ALLOWED
      : { error: 'ERR Unknown Redis command called from script' }
  if (!hasValidArity(command, args.length))
    return { error: 'ERR Wrong number of args calling Redis command from script' }
  if (command.isBlocking) return NOT_ALLOWED
  if (run.isReadOnly && command.isWrite)
    return { error: 'ERR Write commands are not allowed from read-only scripts.' }
  return execute(args, run.context, command)
}

function readArguments(lua: LuaStack): ByteString[] | ErrorReply {
  const count = lua.top
  if (count === 0) return { error: 'ERR Please specify at least one argument for this redis lib call' }
  lua.spend(COMMAND_WORK + count * ARGUMENT_WORK)
  const args: ByteString[] = []
  for (let index = 1; index <= count; index++) {
    const type = lua.type(index)
    if (type === 'string') args.push(lua.string(index))
    else if (type === 'number') args.push(formatNumber(lua, index))
    else return { error: 'ERR Lua redis lib command arguments must be strings or integers' }
  }
  return args
}

function raise(lua: LuaStack, error: ByteString): never {
  pushTagged(lua, 'err', error)
  return lua.raise()
}
