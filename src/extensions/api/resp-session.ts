import type { Caller } from '../../security/model/access-control.ts'
import type { Permission, PermissionCheck } from '../../security/model/permissions.ts'
import type { RespCall, RespLine, RespValue } from './resp-command.ts'

/** A Redis connection, as a command handler sees it. Encoded data is RESP in a latin1 string. */
export interface RespPeer {
  readonly protocol: 2 | 3
  readonly login: Caller & {
    /** Returns a NOPERM error if the user is missing a permission. */
    authorize(permissions: () => Iterable<Permission>): RespLine | null
    /** Checks a permission without an audit record. Always false after the credentials are revoked. */
    readonly isVisible: PermissionCheck
  }
  /** Set by the first handler that needs it. Only one service may use sessions. */
  session: RespSession | null
  /**
   * Returns a function that must be called once with the encoded reply of the current command. The handler
   * must then return undefined. Until the reply, the command and `extraBytes` count as request memory.
   */
  replyLater(extraBytes?: number): (encoded: string) => void
  /** Sends data ahead of the replies of incomplete commands. Disconnects a client that reads too slowly. */
  push(encoded: string): void
  /** Charges request memory until `release` or the end of the connection. Returns an error if it is full. */
  reserve(bytes: number): RespLine | null
  release(bytes: number): void
  /** Logs the reason and closes the connection without sending pending replies. */
  disconnect(reason: string): void
}

/** A service's state for one Redis connection, such as an open transaction. */
export interface RespSession {
  /** True if the client waits for pushes, which disables the idle timeout. */
  readonly isListening: boolean
  /** Called before the handler of any command. A result other than undefined replaces the handler. */
  intercept(name: string, call: RespCall): RespValue | undefined
  /** Called if the listener rejects a command before its handler runs. Returns the error to send. */
  onRejected(name: string, error: RespLine): RespLine
  /** While paused, the connection has too many unsent bytes, and the session should not produce replies. */
  setPaused(isPaused: boolean): void
  /** Restores the initial state, for the RESET command. */
  reset(): Promise<void>
  close(): void
}
