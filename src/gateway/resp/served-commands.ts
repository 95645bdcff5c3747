import {
  type RespCall,
  type RespCommand,
  type RespLine,
  type RespValue,
  respError,
} from '../../base/resp-command.ts'
import type { Protocol } from './reply.ts'
import type { RespLogin } from './resp-login.ts'
import type { RespTransaction } from './transaction.ts'

/** A client as commands see it that are about its connection. */
export interface RespClient {
  readonly id: number
  /** HOST:PORT. */
  readonly address: string
  readonly login: RespLogin
  readonly transaction: RespTransaction
  protocol: Protocol
  /** The name that it has given itself; '' if none. */
  name: string
  /** The library that it says to be, and its version. */
  library: string
  libraryVersion: string
  /** Has the connection closed when all is answered that was asked by now. */
  quit(): void
}

/** A command as the listener serves it. Those of systems do not look at the client. */
export interface ServedCommand extends Omit<RespCommand, 'handle'> {
  /** Taken also before the client has said who it is. */
  readonly isForEverybody?: boolean
  handle(call: RespCall, client: RespClient): RespValue | Promise<RespValue>
}

/** A command with how many arguments it takes. */
interface CountedCommand {
  readonly command: ServedCommand
  readonly min: number
  readonly max: number
}

/** The most characters of what a client has sent that an error repeats. */
const SHOWN_MAX = 60

/** The commands of a listener, by name. */
export class ServedCommands {
  readonly #commands = new Map<string, CountedCommand>()

  constructor(commands: readonly ServedCommand[]) {
    for (const command of commands)
      this.#commands.set(command.name, { command, ...argumentCounts(command.usage) })
  }

  get names(): readonly string[] {
    return [...this.#commands.keys()]
  }

  get(name: string): CountedCommand | undefined {
    return this.#commands.get(name)
  }

  /** The command of that name where it takes so many arguments, else the error to answer. */
  find(name: string, count: number): ServedCommand | RespLine {
    const found = this.#commands.get(name)
    if (found === undefined)
      return respError(`ERR unknown command '${shown(name)}'; supported commands: ${this.names.join(', ')}`)
    if (count < found.min || count > found.max)
      return respError(
        `ERR wrong number of arguments for '${name}'; expected: ${found.command.usage || 'no arguments'}`,
      )
    return found.command
  }
}

/** A word from a client, as far as an error needs it. */
export function shown(text: string): string {
  return text.length <= SHOWN_MAX ? text : `${text.slice(0, SHOWN_MAX)}…`
}

function argumentCounts(usage: string): { readonly min: number; readonly max: number } {
  const words = usage.split(' ').filter((word) => word !== '')
  const isOpen = words.at(-1) === '...'
  const min = words.filter((word) => word !== '...' && !word.startsWith('[')).length
  return { min, max: isOpen ? Number.POSITIVE_INFINITY : words.length }
}
