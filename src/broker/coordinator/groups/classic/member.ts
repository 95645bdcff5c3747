import type { GroupProtocol, MemberRecord, TopicVisibility } from '../group-types.ts'

/**
 * The coordinator's in-memory state of a group member: its persisted fields, pending requests and session
 * deadline.
 */
export interface Member {
  readonly id: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  sessionTimeoutMs: number
  rebalanceTimeoutMs: number
  /** The supported protocols, in order of preference. */
  protocols: readonly GroupProtocol[]
  /** The permissions of the client that sent `protocols`. Not persisted. */
  canDescribe?: TopicVisibility
  /** The member's assignment in the last completed generation. Empty before the first one. */
  assignment: Buffer
  /** Whether the member has not been part of any generation yet. */
  isNew: boolean
  /** The ID of the member's pending JoinGroup request, or null. */
  joinRequestId: number | null
  /** The ID of the member's pending SyncGroup request, or null. */
  syncRequestId: number | null
  /** Whether the member is in the current generation but has not sent SyncGroup yet. */
  isSyncExpected: boolean
  /** Whether the client can learn its member ID only from the response to its pending JoinGroup request. */
  isAwaitingMemberId: boolean
  /** Whether the connection of the member's pending request has closed. */
  isDisconnected: boolean
  /** The monotonic time at which the member's session expires, unless it has a pending request. */
  deadlineMs: number
}

/** Returns the member's metadata for `protocol`, or an empty buffer if the member does not support it. */
export function protocolMetadata(member: Member, protocol: string | null): Buffer {
  return member.protocols.find(({ name }) => name === protocol)?.metadata ?? NO_BYTES
}

/** Returns whether two lists have the same protocol names and metadata in the same order. */
export function areProtocolsEqual(a: readonly GroupProtocol[], b: readonly GroupProtocol[]): boolean {
  if (a.length !== b.length) return false
  return a.every(
    (protocol, index) => protocol.name === b[index]!.name && protocol.metadata.equals(b[index]!.metadata),
  )
}

/**
 * Returns the monotonic time at which the member expires. A member with a pending request never expires,
 * unless it is new or has disconnected.
 */
export function effectiveDeadlineMs(member: Member): number {
  if (member.isNew || member.isDisconnected) return member.deadlineMs
  return member.joinRequestId !== null || member.syncRequestId !== null
    ? Number.POSITIVE_INFINITY
    : member.deadlineMs
}

/** Returns the persisted form of a group member. */
export function toMemberRecord(member: Member, protocol: string | null): MemberRecord {
  return {
    memberId: member.id,
    instanceId: member.instanceId,
    clientId: member.clientId,
    clientHost: member.clientHost,
    rebalanceTimeoutMs: member.rebalanceTimeoutMs,
    sessionTimeoutMs: member.sessionTimeoutMs,
    subscription: protocolMetadata(member, protocol),
    assignment: member.assignment,
  }
}

/**
 * Restores a member from its persisted record. The member supports only the protocol that the group had
 * selected.
 */
export function memberFromRecord(record: MemberRecord, protocol: string | null, deadlineMs: number): Member {
  const protocols = protocol === null ? [] : [{ name: protocol, metadata: record.subscription }]
  return { ...createMember(record.memberId, record, protocols), assignment: record.assignment, deadlineMs }
}

/** The fields of a classic member that describe its client. */
export type MemberClient = Pick<
  Member,
  'instanceId' | 'clientId' | 'clientHost' | 'sessionTimeoutMs' | 'rebalanceTimeoutMs' | 'canDescribe'
>

/** Creates a member without an assignment or pending requests. The caller starts its session. */
export function createMember(id: string, client: MemberClient, protocols: readonly GroupProtocol[]): Member {
  return {
    id,
    instanceId: client.instanceId,
    clientId: client.clientId,
    clientHost: client.clientHost,
    sessionTimeoutMs: client.sessionTimeoutMs,
    rebalanceTimeoutMs: client.rebalanceTimeoutMs,
    canDescribe: client.canDescribe,
    protocols,
    assignment: NO_BYTES,
    isNew: false,
    joinRequestId: null,
    syncRequestId: null,
    isSyncExpected: false,
    isAwaitingMemberId: false,
    isDisconnected: false,
    deadlineMs: 0,
  }
}

export const NO_BYTES: Buffer = Buffer.alloc(0)
