import { type RespLine, respError } from '../../extensions/api/resp-command.ts'

const NOT_QUEUED = respError(
  'ERR transactions are not supported, so the command was not run; disable MULTI/EXEC in your client',
)

/** The commands that Redis runs immediately between MULTI and EXEC. */
const NEVER_QUEUED: ReadonlySet<string> = new Set(['MULTI', 'EXEC', 'DISCARD', 'RESET', 'QUIT'])

/**
 * Returns whether a Redis command opens or ends a transaction. Load shedding must not reject such a command,
 * or the commands after MULTI would run.
 */
export function controlsTransaction(name: string): boolean {
  return NEVER_QUEUED.has(name)
}

/**
 * The MULTI state of one connection. Transactions are not supported, but clients send a whole one without
 * waiting for replies. So MULTI succeeds, every command in it fails to queue, and EXEC aborts as it does in
 * Redis after such an error.
 */
export class RespTransaction {
  state: 'none' | 'open' | 'failed' = 'none'

  /** Returns the error for a command that would have to be queued, or null if the command may run. */
  reject(name: string): RespLine | null {
    if (this.state === 'none' || controlsTransaction(name)) return null
    this.state = 'failed'
    return NOT_QUEUED
  }
}
