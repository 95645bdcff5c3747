import { type RespCall, type RespCommand, type RespPeer, wrongArity } from '../../endpoint/resp-command.ts'
import { type ErrorReply, type Reply, respError } from '../../endpoint/resp-reply.ts'
import type { CommandReader } from './command-reader.ts'
import type { RespLogin } from './resp-login.ts'

/** The per-connection state that Redis commands such as HELLO and CLIENT read and change. */
export interface RespClient extends RespPeer {
  readonly id: number
  /** The client's address as `host:port`. */
  readonly address: string
  readonly login: RespLogin
  protocol: 2 | 3
  /** The name set by CLIENT SETNAME or HELLO, or an empty string. */
  name: string
  /** The client library name, as reported by CLIENT SETINFO. */
  library: string
  libraryVersion: string
  /** Closes the connection after the replies to all commands so far are sent. */
  quit(): void
}

/** A Redis command of the listener itself, whose handler may change the connection state. */
export interface RespServerCommand extends Omit<RespCommand, 'handle'> {
  /** Whether a client may run the command before it has authenticated. */
  readonly isAllowedBeforeAuth?: boolean
  handle(call: RespCall, client: RespClient): Reply | Promise<Reply> | undefined
}

/** A command with its minimum and maximum number of arguments. */
interface CommandWithArity {
  readonly command: RespServerCommand
  readonly min: number
  readonly max: number
}

/** The maximum number of characters of client input quoted in an error message. */
const ECHOED_LENGTH_MAX = 60
const QUOTED_ARGS_BYTES_MAX = 128

/** The commands that a Redis listener supports, by name. */
export class RespCommandTable {
  readonly #commands = new Map<string, CommandWithArity>()

  constructor(commands: readonly RespServerCommand[]) {
    for (const command of commands) this.#commands.set(command.name, { command, ...parseArity(command) })
  }

  get names(): readonly string[] {
    return [...this.#commands.keys()]
  }

  get(name: string): CommandWithArity | undefined {
    return this.#commands.get(name)
  }

  /** Returns the parsed command, or an error reply if it is unknown or has the wrong number of arguments. */
  find(call: CommandReader): RespServerCommand | ErrorReply {
    const { name, count } = call
    const found = this.#commands.get(name)
    if (found === undefined) return unknownCommand(call)
    const { command, min, max } = found
    if (count >= min && count <= max) return command
    if (command.arity !== undefined) return wrongArity(name)
    return respError(
      `ERR wrong number of arguments for '${name}'; expected: ${command.usage || 'no arguments'}`,
    )
  }
}

/** Uses Redis's wording, which clients match to detect features. Redis quotes a word up to its first NUL. */
function unknownCommand(call: CommandReader): ErrorReply {
  const quote = (word: string) => `'${word.split('\0', 1)[0]}'`
  let args = ''
  for (let index = 0; index < call.count && args.length < QUOTED_ARGS_BYTES_MAX; index++)
    args += `${quote(call.latin1(index).slice(0, QUOTED_ARGS_BYTES_MAX - args.length))} `
  return { error: `ERR unknown command ${quote(call.rawName)}, with args beginning with: ${args}` }
}

/** Truncates client input for quoting in an error message. */
export function truncateForError(text: string): string {
  return text.length <= ECHOED_LENGTH_MAX ? text : `${text.slice(0, ECHOED_LENGTH_MAX)}…`
}

function parseArity({ usage, arity }: RespServerCommand): { readonly min: number; readonly max: number } {
  if (arity !== undefined)
    return { min: Math.abs(arity) - 1, max: arity < 0 ? Number.POSITIVE_INFINITY : arity - 1 }
  const words = usage.split(' ').filter((word) => word !== '')
  const isVariadic = words.at(-1) === '...'
  const min = words.filter((word) => word !== '...' && !word.startsWith('[')).length
  return { min, max: isVariadic ? Number.POSITIVE_INFINITY : words.length }
}
