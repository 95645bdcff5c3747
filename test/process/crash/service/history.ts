import type { WrittenValue } from '../history.ts'

/** A command as its client observed it. `sentAt` and `at` are logical times shared by all clients. */
export interface SentCommand {
  readonly word: string
  /** The increment. It is unique per word, so that a change identifies its command. */
  readonly by: number
  /**
   * The Unix time at which to count, or null to count immediately. A delayed command has a word of its own.
   */
  readonly dueMs: number | null
  readonly sentAt: number
  /** Null if the command was rejected or the response was lost. */
  response: { readonly at: number; readonly count: number } | null
}

/** A committed record of the source. */
export interface SourceWord {
  readonly offset: number
  readonly word: string
  readonly written: WrittenValue | null
}

/** A record in the service's output topic. */
export interface EmittedChange {
  readonly offset: number
  /** The Unix time at which the state machine decided the change. */
  readonly timestampMs: number
  readonly word: string
  readonly reason: string
}

/** The state after all clients have stopped. `source` and `changes` are keyed by partition. */
export interface WordCountOutcome {
  readonly wallMs: number
  readonly source: ReadonlyMap<number, readonly SourceWord[]>
  /** Source partitions whose last stable offset is held back by an open transaction. */
  readonly heldBack: readonly number[]
  readonly changes: ReadonlyMap<number, readonly EmittedChange[]>
  /** The counts that the service returns, by word. */
  readonly counts: ReadonlyMap<string, number>
}
