import type { Uuid } from '../../../base/uuid.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { EffectRecord, PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { LoadedShareState } from './share-state-store.ts'
import type { ShareProgress } from './state-runs.ts'

/** The start offset of a share-partition until its leader applies `share.auto.offset.reset`. */
export const NO_START_OFFSET = -1

/** The committed offset range of a partition, as its leader reports it. */
export interface LogRange {
  readonly leaderEpoch: number
  readonly startOffset: number
  readonly endOffset: number
}

/** The fencing tokens and the start offset of a share-partition. */
export interface SharePartitionHeader {
  readonly stateEpoch: number
  /** The leader epoch of the consumed partition in which the stored offsets were valid. */
  readonly leaderEpoch: number
  readonly startOffset: number
}

/** Dead letters of a share group, with the partition that they go to and the user who writes them. */
export interface RoutedDeadLetters {
  readonly topic: string
  readonly target: PartitionId
  readonly owner: Owner | undefined
  readonly records: readonly EffectRecord[]
}

/**
 * The commands of the share state machine. `version` and `stateEpoch` are the values that the sender last
 * read. If they have changed, the command is fenced, so a delayed command cannot destroy newer state.
 */
interface Commands {
  subscribe: {
    readonly topics: readonly { readonly topicId: Uuid; readonly partitionCount: number }[]
    /** False if the partition counts may be stale, in which case no topic is added. */
    readonly isCurrent: boolean
  }
  reset: {
    readonly version: number
    readonly partitions: readonly (PartitionId &
      Omit<SharePartitionHeader, 'stateEpoch'> &
      Partial<ShareProgress>)[]
  }
  /** Deletes the state of some topics, or of the whole group if `topicIds` is null. */
  delete: { readonly version: number; readonly topicIds: readonly Uuid[] | null }
  /** `startOffset` applies if none is stored. State from `endOffset` on is discarded. */
  load: PartitionId & LogRange & { readonly stateEpoch: number }
  write: PartitionId &
    ShareProgress & {
      readonly stateEpoch: number
      readonly deadLetters: RoutedDeadLetters | null
      readonly isReopening?: boolean
    }
}

interface Queries {
  group: unknown
  version: unknown
  /** Covers all groups in the same partition of the share state topic. */
  'dead-letters': PartitionId & { readonly fromOffset: number }
  header: PartitionId
  lag: { readonly partitions: readonly (PartitionId & LogRange)[] }
}

/** The topics for which a share group has state. */
export interface ShareGroupSummary {
  /** Changes with each subscription, reset and deletion. 0 if the group has no state. */
  readonly version: number
  readonly topics: readonly {
    readonly topicId: Uuid
    /** If true, the group consumes all partitions, not only those that have state so far. */
    readonly isSubscribed: boolean
    readonly partitions: readonly number[]
  }[]
}

/** The successful replies of the share state machine, by command or query. */
export interface ShareStateResults {
  subscribe: { readonly version: number }
  reset: { readonly version: number }
  delete: { readonly version: number }
  load: LoadedShareState
  write: { readonly isStored: true }
  group: ShareGroupSummary
  version: { readonly version: number }
  /** The first record of each group that waits for its dead letter. */
  'dead-letters': { readonly waiting: readonly { readonly groupId: string; readonly offset: number }[] }
  header: SharePartitionHeader
  lag: { readonly partitions: readonly { readonly startOffset: number; readonly lag: number }[] }
}

/** The reply to a share state request that did not succeed. */
export interface ShareStateFailure {
  readonly error: 'fenced' | 'uninitialized' | 'blocked' | 'unavailable' | 'write-fenced'
  readonly message?: string
}

type RequestsOf<Table> = {
  [Kind in keyof Table]: { readonly kind: Kind; readonly groupId: string } & Table[Kind]
}

export type ShareStateCommand<Kind extends keyof Commands = keyof Commands> = RequestsOf<Commands>[Kind]
export type ShareStateQuery = RequestsOf<Queries>[keyof Queries]
export type ShareStateReply = ShareStateResults[keyof ShareStateResults] | ShareStateFailure
