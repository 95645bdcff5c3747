import type { Principal } from '../../security/model/access-control.ts'
import type { Permission } from '../../security/model/permissions.ts'

/**
 * A single-line Redis protocol (RESP) reply: a status such as `+OK`, an error such as `-ERR no such key`, or
 * an integer beyond 2^53.
 */
export interface RespLine {
  readonly sign: '+' | '-' | ':'
  /** The text after the sign. In an error, the first word is the uppercase error code. */
  readonly line: string
}

/**
 * The reply of a Redis command handler. A Map is encoded as a map in RESP3, and as alternating keys and
 * values in RESP2.
 */
export type RespValue =
  | string
  | number
  | null
  | Buffer
  | RespLine
  | readonly RespValue[]
  | ReadonlyMap<string, RespValue>

/**
 * A received Redis command. Read the arguments before the handler returns, because their buffer is then
 * reused.
 */
export interface RespCall {
  /** The user that sent the command. */
  readonly principal: Principal
  /** The number of arguments, excluding the command name. */
  readonly count: number
  /** Returns the argument at the zero-based `index` as a string. */
  text(index: number): string
  bytes(index: number): Buffer
  /** Parses an argument as a safe integer, or returns null if it is not one. */
  integer(index: number): number | null
  /**
   * Calls `callback` after the commands that have already arrived from all clients are read. Lets handlers
   * batch their work.
   */
  defer(callback: () => void): void
}

/** A Redis command that the broker serves if `resp.listener` is set. */
export interface RespCommand {
  /** The command name, in uppercase. */
  readonly name: string
  /**
   * The argument syntax, such as `key [quantity]`. Brackets mark optional arguments, and `...` repeats the
   * previous argument.
   */
  readonly usage: string
  readonly summary: string
  /** Returns the permissions that a call requires. `nothing` allows every client that the listener admits. */
  readonly requires: 'nothing' | ((call: RespCall) => Iterable<Permission>)
  /**
   * Executes the command. Called in the order in which a client sent its commands, even while earlier replies
   * are pending.
   */
  handle(call: RespCall): RespValue | Promise<RespValue>
}

/** Creates a Redis error reply. The first word of `line` is the error code. */
export function respError(line: string): RespLine {
  return { sign: '-', line }
}

export const RESP_OK: RespLine = { sign: '+', line: 'OK' }
