import type { Uuid } from '../../../base/uuid.ts'
import type { TopicCheck } from '../../../model/security/permissions.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { Charged } from '../charged-user.ts'

/**
 * The commands, events and replies of the group state machine, independent of Kafka API versions. The state
 * machine owns every buffer passed to it, so callers must copy bytes out of the request frame.
 */

/** The group types whose members only send heartbeats, and whose assignment the broker computes. */
export type HeartbeatGroupTypeName = 'consumer' | 'share' | 'streams'

/** The states of a classic consumer group, as reported by DescribeGroups. An unknown group is 'Dead'. */
export type GroupState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable' | 'Dead'

/**
 * A protocol (such as a partition assignor) that a member offers in JoinGroup, in order of preference. The
 * coordinator parses the metadata only for consumer groups.
 */
export interface GroupProtocol {
  readonly name: string
  readonly metadata: Buffer
}

/** The IDs by which requests and responses refer to a group member. */
export interface MemberIdentity {
  /** Empty if an administrator removes a static member by its instance ID. */
  readonly memberId: string
  /** The `group.instance.id` of a static member (KIP-345), or null for a dynamic member. */
  readonly instanceId: string | null
}

/** A request that a member sends within one generation of its group. */
interface MemberCommand extends MemberIdentity {
  readonly groupId: string
  /** The member's generation, or -1 in an offset commit of a client that is not a group member. */
  readonly generation: number
}

/** A group member as persisted in `__consumer_offsets`. */
export interface MemberRecord extends MemberIdentity {
  readonly clientId: string
  readonly clientHost: string
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
  readonly subscription: Buffer
  readonly assignment: Buffer
}

/**
 * A group's last completed generation, as persisted in `__consumer_offsets`. A group without members has been
 * empty since `stateTimestampMs`.
 */
export interface GroupRecord {
  /** The group's protocol type, such as `consumer`. Empty if no member has ever joined. */
  readonly protocolType: string
  readonly generation: number
  readonly protocol: string | null
  readonly leader: string | null
  /** The wall-clock time of the last state change, or -1 in records written by old brokers. */
  readonly stateTimestampMs: number
  readonly members: readonly MemberRecord[]
}

/** A consumer group's committed offset for one partition. */
export interface CommittedOffset {
  readonly offset: number
  /** The leader epoch of the committed offset, or -1 if the client did not send one. */
  readonly leaderEpoch: number
  readonly metadata: string
  readonly commitTimestampMs: number
  /**
   * The wall-clock expiry time that the client requested (OffsetCommit v2 to v4), or -1 to use the broker's
   * retention.
   */
  readonly expireTimestampMs: number
  /** The ID of the topic, or ZERO_UUID if it was unknown at commit time. */
  readonly topicId: Uuid
}

/**
 * An event of the group state machine, stored as one record in `__consumer_offsets`. A null value is a
 * tombstone.
 */
export type GroupEvent = Charged & GroupChange

type GroupChange =
  | HeartbeatGroupEvent
  | { readonly kind: 'group'; readonly groupId: string; readonly record: GroupRecord | null }
  | {
      readonly kind: 'offset'
      readonly groupId: string
      readonly topic: string
      readonly partition: number
      readonly committed: CommittedOffset | null
    }

/** A record of a consumer, share or streams group in `__consumer_offsets`. */
export interface HeartbeatGroupEvent {
  readonly kind: 'record'
  readonly groupId: string
  /** Kafka's record type, which is the first field of the key. */
  readonly type: number
  /** The key field after the group ID, such as a member ID, or null if the record type has none. */
  readonly subkey: string | null
  /** The fields of Kafka's record value, or null for a tombstone. */
  readonly value: unknown
}

/** A command that carries its own code, so that the state machine need not load it in advance (ADR 60). */
interface OperationCommand {
  readonly kind: 'operation'
  readonly groupId: string
  /** A `GroupOperation`. Its parameter types depend on this file. */
  readonly operation: (group: never, decision: never) => unknown
}

/** Returns whether a client may describe a topic under the current ACLs. Undefined without authorization. */
export type TopicVisibility = TopicCheck | undefined

/** A membership request of the classic protocol. */
export type ClassicCommand = JoinCommand | SyncCommand | HeartbeatCommand | LeaveCommand

/** A JoinGroup request. The reply is delayed until the next generation starts. */
export interface JoinCommand {
  readonly kind: 'join'
  /** The user whose share of the group memory is charged. */
  readonly user?: string
  readonly canDescribe?: TopicVisibility
  readonly groupId: string
  /** Empty to request a new member ID. */
  readonly memberId: string
  /** The `group.instance.id` of a static member (KIP-345), or null for a dynamic member. */
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  readonly protocolType: string
  readonly protocols: readonly GroupProtocol[]
  /**
   * Whether a new client must repeat the request with its assigned member ID before it becomes a member
   * (KIP-394).
   */
  readonly isMemberIdRequired: boolean
  /**
   * Whether the client supports a response that makes it group leader without computing an assignment
   * (KIP-814).
   */
  readonly canSkipAssignment: boolean
}

/**
 * A SyncGroup request. The reply carries the member's assignment, and is delayed until the group leader has
 * sent the assignments.
 */
export interface SyncCommand extends MemberCommand {
  readonly kind: 'sync'
  /** The user whose share of the group memory is charged. */
  readonly user?: string
  readonly canDescribe?: TopicVisibility
  /** The protocol type in the SyncGroup request, or null if the client sent none. */
  readonly protocolType: string | null
  readonly protocol: string | null
  /** The assignments computed by the group leader. Empty in requests from other members. */
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Buffer }[]
}

/**
 * A Heartbeat request, which extends the member's session and checks that its generation is still current.
 */
export interface HeartbeatCommand extends MemberCommand {
  readonly kind: 'heartbeat'
}

/** A LeaveGroup request, sent by a member or by an administrator. */
export interface LeaveCommand {
  readonly kind: 'leave'
  readonly groupId: string
  readonly members: readonly MemberIdentity[]
}

/** The offset to commit for one partition. */
export interface OffsetToCommit {
  readonly topic: string
  readonly topicId: Uuid
  readonly partition: number
  readonly offset: number
  readonly leaderEpoch: number
  readonly metadata: string
}

/** A non-transactional OffsetCommit request. */
export interface CommitCommand extends MemberCommand {
  readonly kind: 'commit'
  /** The user whose share of the group memory is charged. */
  readonly user?: string
  /** How long to keep the offsets, or -1 to use the broker's retention. */
  readonly retentionMs: number
  /** True if the request version is too old for members of consumer and streams groups. */
  readonly predatesMemberEpochs?: boolean
  /** Set if the broker adds to the progress of a redrive, instead of replacing it. */
  readonly isMerged?: boolean
  readonly offsets: readonly OffsetToCommit[]
}

/**
 * A TxnOffsetCommit request. The offsets become visible when the transaction's commit marker is written
 * (KIP-98, KIP-447).
 */
export interface TransactionalCommitCommand extends MemberCommand {
  readonly kind: 'transactional-commit'
  /** The user whose share of the group memory is charged. */
  readonly user?: string
  readonly producerId: number
  readonly producerEpoch: number
  readonly offsets: readonly OffsetToCommit[]
}

/** Partitions of one topic. */
export interface TopicPartitions {
  readonly topic: string
  readonly partitions: readonly number[]
}

/** OffsetFetch for one group. */
export interface FetchOffsetsCommand {
  readonly kind: 'fetch-offsets'
  readonly groupId: string
  /** The partitions to fetch offsets for, or null for all committed offsets of the group. */
  readonly topics: readonly TopicPartitions[] | null
  /** If true, partitions with a pending transactional commit return UNSTABLE_OFFSET_COMMIT (KIP-447). */
  readonly requireStable: boolean
  /** The member that sends the request, if it identifies itself (KIP-848). */
  readonly member?: { readonly id: string; readonly epoch: number } | undefined
  /**
   * Looks up current topic IDs, so that OffsetFetch hides the offsets of deleted topics. The caller must
   * confirm the IDs with a metadata read barrier.
   */
  readonly topicIdOf?: TopicIdOf
}

/** OffsetDelete (KIP-496). */
export interface DeleteOffsetsCommand {
  readonly kind: 'delete-offsets'
  readonly groupId: string
  readonly topics: readonly TopicPartitions[]
}

/** A DeleteGroups request for groups in one `__consumer_offsets` partition. Duplicate IDs are ignored. */
export interface DeleteGroupsCommand {
  readonly kind: 'delete-groups'
  readonly groupIds: readonly string[]
}

/** A DescribeGroups request for groups in one `__consumer_offsets` partition. */
interface DescribeGroupsCommand {
  readonly kind: 'describe-groups'
  readonly groupIds: readonly string[]
}

/** A request to list all groups in one `__consumer_offsets` partition. */
interface ListGroupsCommand {
  readonly kind: 'list-groups'
}

/**
 * The IDs of deleted topics, by name. ZERO_UUID stands for the offsets that were stored without a topic ID.
 */
export type DeletedTopics = ReadonlyMap<string, ReadonlySet<Uuid>>

/** Returns the ID of a topic in this broker's metadata image, or null. */
export type TopicIdOf = (topic: string) => Uuid | null

/**
 * Deletes a batch of the committed offsets of deleted topics. Resubmit the command until the reply has
 * `isDone`.
 */
export interface TopicsDeletedCommand {
  readonly kind: 'topics-deleted'
  readonly topics: DeletedTopics
  /**
   * A wall-clock cutoff. An offset without a topic ID that was committed later belongs to a newer topic of
   * the same name.
   */
  readonly untilMs: number
}

/** Reports that a client disconnected while its JoinGroup or SyncGroup request was pending. */
export interface MemberDisconnectedCommand {
  readonly kind: 'disconnected'
  readonly groupId: string
  /** The member ID that the pending request carried. */
  readonly memberId: string
  /** Identifies the pending JoinGroup or SyncGroup request. */
  readonly requestId: number
}

/** The commands that the group state machine schedules for one group with timers. */
export interface GroupTimerCommand {
  readonly kind: 'sessions-due' | 'join-due' | 'sync-due'
  readonly groupId: string
}

/** Any command of the group state machine. */
export type GroupCommand =
  | ClassicCommand
  | OperationCommand
  | CommitCommand
  | TransactionalCommitCommand
  | FetchOffsetsCommand
  | DeleteOffsetsCommand
  | DeleteGroupsCommand
  | DescribeGroupsCommand
  | ListGroupsCommand
  | TopicsDeletedCommand
  | MemberDisconnectedCommand
  | GroupTimerCommand
  | { readonly kind: 'retention-due' }

/** An entry of the member list that the group leader receives in its JoinGroup response. */
export interface JoinReplyMember extends MemberIdentity {
  readonly metadata: Buffer
}

/** The reply to JoinGroup. On an error, `memberId` is the only other meaningful field. */
export interface JoinReply {
  readonly kind: 'join'
  readonly error: ErrorName
  readonly generation: number
  readonly protocolType: string | null
  readonly protocol: string | null
  readonly leader: string
  readonly skipAssignment: boolean
  readonly memberId: string
  /** All members if the recipient is the group leader, otherwise empty. */
  readonly members: readonly JoinReplyMember[]
}

/** The reply to a SyncGroup. */
export interface SyncReply {
  readonly kind: 'sync'
  readonly error: ErrorName
  readonly protocolType: string | null
  readonly protocol: string | null
  readonly assignment: Buffer
}

/** The reply to a heartbeat. */
interface HeartbeatReply {
  readonly kind: 'heartbeat'
  readonly error: ErrorName
}

/** The reply to a LeaveGroup: the outcome of each member, in the order of the command. */
export interface LeaveReply {
  readonly kind: 'leave'
  readonly error: ErrorName
  readonly members: readonly (MemberIdentity & { readonly error: ErrorName })[]
}

/** The reply to a commit. */
export interface CommitReply {
  readonly kind: 'commit'
  /** An error that applies to all offsets of the request, or NONE. */
  readonly error: ErrorName
  /** The error for each offset, in request order. */
  readonly errors: readonly ErrorName[]
  /** Distinguishes a missing group from a share group, which also yields GROUP_ID_NOT_FOUND. */
  readonly isGroupMissing?: boolean
}

/** The committed offset of one partition. */
export interface FetchedOffset {
  readonly partition: number
  /** The committed offset, or -1 if there is none. */
  readonly offset: number
  readonly leaderEpoch: number
  readonly metadata: string
  readonly error: ErrorName
}

/** The reply to OffsetFetch, in request order. */
export interface FetchOffsetsReply {
  readonly kind: 'fetch-offsets'
  /** Set if the member failed validation. `topics` is then empty. */
  readonly error?: ErrorName
  readonly topics: readonly {
    readonly topic: string
    readonly partitions: readonly FetchedOffset[]
  }[]
}

/**
 * The reply to OffsetDelete, with one result per partition in request order. `topics` is empty on a top-level
 * error.
 */
export interface DeleteOffsetsReply {
  readonly kind: 'delete-offsets'
  readonly error: ErrorName
  readonly topics: readonly {
    readonly topic: string
    readonly partitions: readonly { readonly partition: number; readonly error: ErrorName }[]
  }[]
}

/** The reply to DeleteGroups, with one result per distinct group in request order. */
export interface DeleteGroupsReply {
  readonly kind: 'delete-groups'
  readonly groups: readonly {
    readonly groupId: string
    readonly error: ErrorName
    /** Set for an empty share group, which the caller must delete with `deleteShareGroup`. */
    readonly hasShareState?: true
  }[]
}

/** A member in a DescribeGroups response. */
type DescribedMember = JoinReplyMember & Pick<MemberRecord, 'clientId' | 'clientHost' | 'assignment'>

/** A group in a DescribeGroups response. An unknown group has the state 'Dead'. */
export interface DescribedGroup {
  readonly groupId: string
  readonly state: GroupState
  readonly protocolType: string
  readonly protocol: string
  readonly members: readonly DescribedMember[]
}

/** The reply to DescribeGroups, in request order. */
export interface DescribeGroupsReply {
  readonly kind: 'describe-groups'
  readonly groups: readonly DescribedGroup[]
}

/** The reply to ListGroups: all groups of one `__consumer_offsets` partition, in no particular order. */
export interface ListGroupsReply {
  readonly kind: 'list-groups'
  readonly groups: readonly {
    readonly groupId: string
    readonly protocolType: string
    readonly state: string
    /** Absent for a classic group. */
    readonly type?: HeartbeatGroupTypeName
  }[]
}

interface TopicsDeletedReply {
  readonly kind: 'topics-deleted'
  /** False if more offsets may remain to be deleted. */
  readonly isDone: boolean
}

/** Any reply of the group state machine. */
export type GroupReply =
  | JoinReply
  | SyncReply
  | HeartbeatReply
  | LeaveReply
  | CommitReply
  | FetchOffsetsReply
  | DeleteOffsetsReply
  | DeleteGroupsReply
  | DescribeGroupsReply
  | ListGroupsReply
  | TopicsDeletedReply
  | { readonly kind: 'operation'; readonly result: unknown }

/** The reply to a group command of this kind. */
export type GroupReplyTo<Kind> = Extract<
  GroupReply,
  { kind: Kind extends 'transactional-commit' ? 'commit' : Kind }
>
