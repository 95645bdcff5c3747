import type { RaftMessage } from './messages.ts'
import type { HardState } from './raft-group-options.ts'
import type { LogChange } from './replicated-log.ts'

/**
 * The output of a `RaftGroup`, like etcd's Ready. The caller applies the log changes, writes the hard state
 * and sends the messages, in that order.
 */
export interface Ready {
  readonly changes: readonly LogChange[]
  /** The term and vote to write to the Raft journal after the records of `changes`, or null if unchanged. */
  readonly hardState: HardState | null
  readonly messages: readonly RaftMessage[]
}
