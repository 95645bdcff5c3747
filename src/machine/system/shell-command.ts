import type { IdempotencyKey } from '../../base/idempotency-key.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { SourceLimit, SourcePosition, SourceSlice } from './inbox.ts'
import type { KeyRefusal } from './kept-answers.ts'
import type { FenceRefusal, KnownFence } from './seen-tokens.ts'
import type { FoundRecord, PartitionId } from './system-machine.ts'

/** A command to the shell of a machine: by clients of the system, and by those who work for it. */
export type ShellCommand<Command> =
  /** `asked`: by whom it was perhaps sent before; it is decided once then. `fence`: the lock without which it is not to be decided. */
  | {
      readonly kind: 'command'
      readonly command: Command
      /** See `SystemNow.principal`. */
      readonly principal?: string
      readonly asked?: IdempotencyKey
      readonly fence?: KnownFence
    }
  | { readonly kind: 'take'; readonly slice: SourceSlice }
  /** `records`: those that the machine is to see, by the id of the moment; null: gone for good. */
  | {
      readonly kind: 'due'
      readonly ids: readonly number[]
      readonly records?: ReadonlyMap<number, FoundRecord | null>
    }
  /** A timer of the machine has fired. `isOfTurn`: it was for the end of a turn, and is about what clients have asked for in that. */
  | { readonly kind: 'timer'; readonly key: string; readonly command: Command; readonly isOfTurn: boolean }
  /** The target says that everything up to and with `sequence` is there, committed. */
  | { readonly kind: 'answered'; readonly target: PartitionId; readonly sequence: number }
  /** The target does not know of all that is there up to and with `sequence`. */
  | { readonly kind: 'forgotten'; readonly target: PartitionId; readonly sequence: number }
  | { readonly kind: 'topic-gone'; readonly topicId: Uuid }
  /** A source begins there now, and would begin at `wantedStart` by retention. The answer says what the machine still needs of it. */
  | ({ readonly kind: 'source-start' } & SourceStart)
  | ({ readonly kind: 'limit' } & SourceLimit)
  | { readonly kind: 'producer'; readonly producerId: number }
  | { readonly kind: 'note' }

/** The reply to those who work for the machine: to 'take' how far the machine is, null to all others. */
export interface PositionReply {
  readonly position: SourcePosition | null
  /** It has not taken a digest, and asks for a finer one. */
  readonly isTooCoarse?: boolean
}

/** The start of a source, and the one that retention wants it to have. */
export interface SourceStart {
  readonly source: PartitionId
  readonly startOffset: number
  readonly wantedStart: number
  /** The system does not read it any more, and needs nothing that it has not taken by now. */
  readonly isFormer?: boolean
  /** Only the needs of definitions that are paused for lack of a permission count. */
  readonly isPausedOnly?: boolean
  /** A client wants all before `startOffset` deleted. */
  readonly isWanted?: boolean
}

/** The first offset of a source that the machine still needs; infinity: nothing of it. */
export interface NeededReply {
  readonly neededFrom: number
  /** The machine has forgotten some of what was deleted, and is to be told again: there may be more. */
  readonly isPartial?: boolean
}

export interface LimitsReply {
  readonly limits: readonly SourceLimit[]
  /** See `SourceLimit.ifVersion`. */
  readonly version: string
}

export type ShellReply = PositionReply | LimitsReply | NeededReply | KeyRefusal | FenceRefusal

export type ShellQuery<Query> =
  | { readonly kind: 'query'; readonly query: Query }
  | { readonly kind: 'position'; readonly source: PartitionId }
  /** The limit of `source`, or all limits. */
  | { readonly kind: 'limits'; readonly source?: PartitionId }
  /** Answered by whoever serves. */
  | { readonly kind: 'anybody' }
