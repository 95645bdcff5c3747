import type { Caller, Principal } from '../model/security/access-control.ts'
import type { Permission, PermissionCheck } from '../model/security/permissions.ts'
import { type ErrorReply, type Reply, respError } from './resp-reply.ts'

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
  /** Returns a copy of an argument with one character per byte. */
  latin1(index: number): string
  /** The estimated memory for copies of all arguments, in bytes. */
  readonly size: number
  /** Parses an argument as a safe integer, or returns null if it is not one. */
  integer(index: number): number | null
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
  /**
   * Set for a command that Redis also has: the number of arguments including the name, or a negated minimum.
   * Default: derived from `usage`, which the error then quotes.
   */
  readonly arity?: number
  /** The first key, the last key and the step, for COMMAND INFO. Default: derived from `usage`. */
  readonly keyPositions?: readonly [number, number, number]
  /**
   * Returns the maximum bytes of one argument and of the command, and the end of the error. This also raises the limit
   * of 1,024 arguments. The handler must then limit its own work. Default: 64 KiB and 128 KiB.
   */
  readonly inputLimits?: () => { readonly value: number; readonly command: number; readonly advice: string }
  /** Exempts the command from load shedding, because pipelined commands would be unsafe without it. */
  readonly isNeverShed?: boolean
  /** The command starts after the connection's earlier commands complete, and later ones wait for it. */
  readonly isExclusive?: boolean
  /** Returns the permissions that a call requires. `nothing` allows every client that the listener admits. */
  readonly requires: 'nothing' | ((call: RespCall) => Iterable<Permission>)
  /**
   * Executes the command. Called in the order in which a client sent its commands, even while earlier replies
   * are pending. Returns undefined only after calling `peer.replyLater`.
   */
  handle(call: RespCall, peer: RespPeer): Reply | Promise<Reply> | undefined
}

/** Fields of the Redis INFO command, by the title of their section, such as `Memory`. */
export type InfoSections = Readonly<Record<string, Readonly<Record<string, string | number>>>>

/** A service's part of the Redis INFO command. */
export interface RespInfoSource {
  /** The titles of the sections that `read` can return. */
  readonly sections: readonly string[]
  /** Resolves to an error if the values are unknown, or if the client may not see them. */
  read(peer: RespPeer): Promise<InfoSections | ErrorReply>
}

/** Returns Redis's error for a wrong number of arguments. */
export function wrongArity(name: string): ErrorReply {
  return respError(`ERR wrong number of arguments for '${name.toLowerCase()}' command`)
}

/** A Redis connection, as a command handler sees it. Encoded data is RESP in a latin1 string. */
export interface RespPeer {
  readonly protocol: 2 | 3
  /** The database that the client has selected. */
  database: number
  readonly login: Caller & {
    /** True if `authorize` allows everything and audits nothing. */
    readonly isUnrestricted: boolean
    /** Returns a NOPERM error if the user is missing a permission. */
    authorize(permissions: () => Iterable<Permission>): ErrorReply | null
    /** Checks a permission without an audit record. Always false after the credentials are revoked. */
    readonly isVisible: PermissionCheck
  }
  /** Set by the first handler that needs it. Only one service may use sessions. */
  session: RespSession | null
  /**
   * Returns a function that must be called once with the encoded reply of the current command. The handler
   * must then return undefined. Until the reply, the command and `extraBytes` count as request memory.
   * A connection's functions must be called in the order in which they were returned.
   */
  replyLater(extraBytes?: number): (encoded: string) => void
  /**
   * Makes later commands wait until the current command has its reply. Call it after `replyLater`.
   * @param interrupt For a command that may wait for ever. It is called, possibly repeatedly, if the connection
   * must end first. `isGone` is true if the client has closed its side. The reply may then be empty.
   */
  holdInput(interrupt?: (isGone: boolean) => void): void
  /** Sends data ahead of the replies of incomplete commands. Disconnects a client that reads too slowly. */
  push(encoded: string): void
  /** Charges request memory until `release` or the end of the connection. Returns an error if it is full. */
  reserve(bytes: number): ErrorReply | null
  release(bytes: number): void
  /** Charges work that a service did to the user's `request_percentage`. Returns the throttle time in ms. */
  chargeTime(ms: number): number
  /** Logs the reason and closes the connection without sending pending replies. */
  disconnect(reason: string): void
}

/** A service's state for one Redis connection, such as an open transaction. */
export interface RespSession {
  /** True if the client waits for pushes, which disables the idle timeout. */
  readonly isListening: boolean
  /** Called before the handler of any command. A result other than undefined replaces the handler. */
  intercept(name: string, call: RespCall): Reply | undefined
  /** Called if the listener rejects a command before its handler runs. Returns the error to send. */
  onRejected(name: string, error: ErrorReply): ErrorReply
  /** While paused, the connection has too many unsent bytes, and the session should not produce replies. */
  setPaused(isPaused: boolean): void
  /** Restores the initial state, for the RESET command. */
  reset(): Promise<void>
  close(): void
}
