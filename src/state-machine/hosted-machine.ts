import type { ProducerIdentity } from './event-batcher.ts'
import type { CheckpointSizes } from './rolling-checkpoint.ts'
import type { Decision, DecisionContext, StateMachine } from './state-machine.ts'

/**
 * A state machine decision that can also request side effects, write in a transaction, or continue in further
 * steps.
 */
export interface HostedDecision<Command, Event, Reply, Effect = never>
  extends Decision<Command, Event, Reply> {
  /**
   * If set, the events belong to this producer's transaction and take effect only when the transaction
   * commits.
   */
  readonly producer?: ProducerIdentity
  /**
   * Side effects to perform once the decision is committed. A leader change can lose them, so `resume` must
   * request again every effect that is not known to be complete.
   */
  readonly effects?: readonly Effect[]
  /**
   * Computes the next step of the decision, after this step's events are applied. Both steps are written to
   * one batch, of which `byteLength` bytes are already used. If `endsAtomicGroup` is set, a crash may instead
   * preserve this step without the next.
   */
  readonly next?: ((byteLength: number) => HostedDecision<Command, Event, Reply, Effect>) | undefined
  readonly endsAtomicGroup?: boolean
}

/** The client behind a command whose reply the state machine may defer. */
export interface Caller<Command> {
  /** Identifies the connection or tenant for the per-client limit on pending requests. */
  readonly client: object
  /**
   * Registers a callback that runs once when the client disconnects, or asynchronously if it already has.
   * Returns a function that unsubscribes.
   */
  onClose(callback: () => void): () => void
  /**
   * Returns the command to run if the client disconnects while its request is pending. The state machine must
   * still reply to that request.
   */
  disconnectCommand(requestId: number): Command
}

/**
 * A state machine with the optional features that `CommandProcessor` supports: queries, effects,
 * backpressure, checkpoints and transactions.
 */
export interface HostedMachine<Command, Event, Reply, Effect = never, Query = never>
  extends StateMachine<Command, Event, Reply> {
  decide(
    command: Command,
    requestId: number,
    context: DecisionContext,
  ): HostedDecision<Command, Event, Reply, Effect>
  /** Applies an event. `offset` is the offset of its record in the log. */
  apply(event: Event, offset?: number): void
  resume(context: DecisionContext): HostedDecision<Command, Event, Reply, Effect>
  /**
   * Returns true if the state machine has no capacity for the command. A request is then rejected as
   * 'overloaded', and a timer is retried.
   */
  isOverloaded?(command: Command): boolean
  /**
   * Returns true if a request must not use the reserved disk space. It is rejected as 'unavailable' while no
   * other space is left. Return false for requests that free space or finish earlier work (ADR 29).
   */
  needsDiskSpace?(command: Command): boolean
  /**
   * Returns true if the command must not run while the cluster is fenced. A request is then rejected as
   * 'write-fenced'. A timer is dropped, so a machine with such timers must be reloaded after the fence.
   * @param isFailingBack See `MachineLog.isFailingBack`.
   */
  isStoppedByFence?(command: Command, isFailingBack: boolean): boolean
  /** Returns the user whose share of the pending requests a command or query takes, if it names one. */
  userOf?(request: Command | Query): string | undefined
  /**
   * If true, the events of one decision are never split across batches, and a decision that exceeds one batch
   * is an error.
   */
  readonly isAtomic?: boolean
  /** Computes the reply to a query. Must not change the state. */
  query?(query: Query, context: DecisionContext): Reply
  /**
   * Yields a snapshot of the state: for each key, an event that sets the full value that the key has when the
   * event is yielded (see `StateMap.checkpointEntries`). Yield null to let other work run. `startOffset` is
   * the offset of the checkpoint's first event.
   *
   * If this method exists, the log is trimmed periodically, which `apply` must tolerate. A key's new value
   * may depend only on the event and that key's old value, and an update of a missing key must do nothing.
   * Not supported for logs with transactional writes.
   */
  checkpoint?(startOffset?: number): Iterator<Event | null, void>
  /** Called after a replay from `startOffset`. Returns false if state from before that offset is missing. */
  isComplete?(startOffset: number): boolean
  readonly checkpointSizes?: CheckpointSizes | undefined
  /**
   * The size of the live values that the state machine keeps only in its log, if it stores values. Such a log
   * can be large, so its checkpoints continue while there are no commands.
   */
  readonly storedValueBytes?: number | undefined
  /**
   * Applies an event of an open transaction, which `endTransaction` later commits or aborts. Needed only for
   * logs with transactional writes.
   */
  applyInTransaction?(event: Event, producerId: number): void
  endTransaction?(producerId: number, isCommit: boolean): void
}
