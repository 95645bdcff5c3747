import { type ByteString, OK, type Reply } from '../../../endpoint/resp-reply.ts'
import { keyword } from '../commands/arguments.ts'
import type { Command, CommandContext } from '../commands/command.ts'
import { parseInteger } from '../commands/numbers.ts'
import type { Scripting } from './scripting.ts'

const SHA_LENGTH = 40
const NO_SCRIPT = { error: 'NOSCRIPT No matching script. Please use EVAL.' }

/** The context of the script commands. `scripting` must be loaded before they run. */
export interface ScriptContext extends CommandContext {
  readonly user: string
  readonly scripting: Scripting
}

/** These commands declare no keys, because ACLs apply to each command that a script calls. */
export const SCRIPT_COMMANDS: readonly Command<ScriptContext>[] = [
  ...['eval', 'eval_ro', 'evalsha', 'evalsha_ro'].map(evalCommand),
  {
    name: 'script',
    syntax: 'LOAD script | EXISTS sha1 [sha1 ...] | FLUSH [ASYNC | SYNC] | KILL',
    arity: -2,
    keys: [],
    isWrite: false,
    run: manageScripts,
  },
]
const BY_NAME = new Map(SCRIPT_COMMANDS.map((command) => [command.name, command]))

/** Ignores the case of `name`. */
export function findScriptCommand(name: ByteString): Command<ScriptContext> | undefined {
  return BY_NAME.get(keyword(name))
}

function evalCommand(name: string): Command<ScriptContext> {
  const isBySha = name.startsWith('evalsha')
  const isWrite = !name.endsWith('_ro')
  return {
    name,
    syntax: `${isBySha ? 'sha1' : 'script'} numkeys [key ...] [arg ...]`,
    arity: -3,
    keys: [],
    isWrite,
    run(args, context) {
      const { scripting, user } = context
      if (isBySha && args[1]!.length !== SHA_LENGTH) return NO_SCRIPT
      const keyCount = parseInteger(args[2]!)
      if (keyCount === undefined) return { error: 'ERR value is not an integer or out of range' }
      if (keyCount < 0) return { error: "ERR Number of keys can't be negative" }
      const keysEnd = 3 + Number(keyCount)
      if (keysEnd > args.length) return { error: "ERR Number of keys can't be greater than number of args" }
      const script = isBySha ? scripting.find(user, args[1]!) : scripting.add(user, args[1]!, context)
      if (script === undefined) return NO_SCRIPT
      if (!isWrite && script.declaredAccess === 'write')
        return { error: 'ERR Can not execute a script with write flag using *_ro command.' }
      const isReadOnly = !isWrite || script.declaredAccess === 'read'
      const { database } = context.store
      const reply = scripting.vm.run(script, args.slice(3, keysEnd), args.slice(keysEnd), context, isReadOnly)
      // A script's SELECT ends with the script.
      context.store.select(database)
      return reply
    },
  }
}

function manageScripts([, name = '', ...args]: readonly ByteString[], context: ScriptContext): Reply {
  const { scripting, user } = context
  const subcommand = keyword(name)
  const wrongArity = { error: `ERR wrong number of arguments for 'script|${subcommand}' command` }
  switch (subcommand) {
    case 'load':
      return args.length === 1 ? scripting.add(user, args[0]!, context).sha : wrongArity
    case 'exists':
      return args.length > 0
        ? args.map((sha) => Number(sha.length === SHA_LENGTH && scripting.find(user, sha) !== undefined))
        : wrongArity
    case 'flush':
      if (args.length > 1 || !/^a?sync$/i.test(args[0] ?? 'sync'))
        return { error: 'ERR SCRIPT FLUSH only support SYNC|ASYNC option' }
      scripting.flush(user)
      return OK
    case 'kill':
      return args.length === 0 ? { error: 'NOTBUSY No scripts in execution right now.' } : wrongArity
    default:
      return { error: `ERR unknown subcommand '${name.slice(0, 128)}'. Try SCRIPT HELP.` }
  }
}
