import type { Principal } from './access.ts'
import type { Right } from './rights.ts'

/** A line of a RESP reply: a status such as `+OK`, an error such as `-ERR there is no such thing`, or a number beyond 2^53. */
export interface RespLine {
  readonly sign: '+' | '-' | ':'
  /** Of an error the first word is its code, in capitals. */
  readonly line: string
}

/** A reply as a command gives it. A Map is one in RESP3; in RESP2 its names and values come in turns. */
export type RespValue =
  | string
  | number
  | null
  | Buffer
  | RespLine
  | readonly RespValue[]
  | ReadonlyMap<string, RespValue>

/** A command as it was sent. To be read before the handler returns: its bytes are overwritten then. */
export interface RespCall {
  /** The user that sent the command. */
  readonly principal: Principal
  /** The number of arguments behind the name. */
  readonly count: number
  /** An argument, the first being 0. */
  text(index: number): string
  bytes(index: number): Buffer
  /** An argument as a whole number that is exact; null: it is none. */
  integer(index: number): number | null
  /** Calls back when all commands have been read that have come by now, of whatever client: for whoever asks about many at a time. */
  afterTurn(callback: () => void): void
}

/** A command that clients of Redis can send, where `resp.listener` is set. */
export interface RespCommand {
  /** In capitals. */
  readonly name: string
  /** The names of its arguments, those that may be left out in brackets: `key [quantity]`. An argument `...` stands for more of the last. */
  readonly usage: string
  readonly summary: string
  /** The rights that it takes; `nothing`: everybody who is let in may have it. */
  readonly needs: 'nothing' | ((call: RespCall) => Iterable<Right>)
  /** Called in the order in which a client sends its commands, also while earlier ones are not answered. */
  handle(call: RespCall): RespValue | Promise<RespValue>
}

/** An error whose first word is its code. */
export function respError(line: string): RespLine {
  return { sign: '-', line }
}

export const RESP_OK: RespLine = { sign: '+', line: 'OK' }
