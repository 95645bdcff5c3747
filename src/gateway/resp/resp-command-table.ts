import {
  type RespCall,
  type RespCommand,
  type RespLine,
  type RespValue,
  respError,
} from '../../extensions/api/resp-command.ts'
import type { RespVersion } from './encode-reply.ts'
import type { RespLogin } from './resp-login.ts'
import type { RespTransaction } from './transaction.ts'

/** The per-connection state that Redis commands such as HELLO and CLIENT read and change. */
export interface RespClient {
  readonly id: number
  /** The client's address as `host:port`. */
  readonly address: string
  readonly login: RespLogin
  readonly transaction: RespTransaction
  protocol: RespVersion
  /** The name set by CLIENT SETNAME or HELLO, or an empty string. */
  name: string
  /** The client library name, as reported by CLIENT SETINFO. */
  library: string
  libraryVersion: string
  /** Closes the connection after the replies to all commands so far are sent. */
  quit(): void
}

/**
 * A Redis command whose handler also receives the connection state. The commands of built-in services ignore
 * that argument.
 */
export interface RespServerCommand extends Omit<RespCommand, 'handle'> {
  /** Whether a client may run the command before it has authenticated. */
  readonly isAllowedBeforeAuth?: boolean
  handle(call: RespCall, client: RespClient): RespValue | Promise<RespValue>
}

/** A command with its minimum and maximum number of arguments. */
interface CommandWithArity {
  readonly command: RespServerCommand
  readonly min: number
  readonly max: number
}

/** The maximum number of characters of client input quoted in an error message. */
const ECHOED_LENGTH_MAX = 60

/** The commands that a Redis listener supports, by name. */
export class RespCommandTable {
  readonly #commands = new Map<string, CommandWithArity>()

  constructor(commands: readonly RespServerCommand[]) {
    for (const command of commands)
      this.#commands.set(command.name, { command, ...parseArity(command.usage) })
  }

  get names(): readonly string[] {
    return [...this.#commands.keys()]
  }

  get(name: string): CommandWithArity | undefined {
    return this.#commands.get(name)
  }

  /** Returns the named command, or an error reply if it is unknown or does not accept `count` arguments. */
  find(name: string, count: number): RespServerCommand | RespLine {
    const found = this.#commands.get(name)
    if (found === undefined)
      return respError(
        `ERR unknown command '${truncateForError(name)}'; supported commands: ${this.names.join(', ')}`,
      )
    if (count < found.min || count > found.max)
      return respError(
        `ERR wrong number of arguments for '${name}'; expected: ${found.command.usage || 'no arguments'}`,
      )
    return found.command
  }
}

/** Truncates client input for quoting in an error message. */
export function truncateForError(text: string): string {
  return text.length <= ECHOED_LENGTH_MAX ? text : `${text.slice(0, ECHOED_LENGTH_MAX)}…`
}

function parseArity(usage: string): { readonly min: number; readonly max: number } {
  const words = usage.split(' ').filter((word) => word !== '')
  const isVariadic = words.at(-1) === '...'
  const min = words.filter((word) => word !== '...' && !word.startsWith('[')).length
  return { min, max: isVariadic ? Number.POSITIVE_INFINITY : words.length }
}
