import type { ByteAccount } from '../../../base/byte-account.ts'
import { ClaimableAccount, fixedLimits, MemoryPool, type PoolLimits } from '../../../base/memory-pool.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import type { Member } from './classic/member.ts'
import type { CommittedOffset, GroupRecord } from './group-types.ts'

/**
 * The share of group memory that committed offsets may use. Offsets outlive their clients by days, so the
 * rest is reserved to let members still join.
 */
const OFFSETS_SHARE = 3 / 4
/**
 * The largest share of group memory that a single group may use for its members, and for its committed
 * offsets.
 */
const GROUP_MEMBERS_SHARE = 1 / 16
const GROUP_OFFSETS_SHARE = 1 / 8

/**
 * Heap overhead per object, excluding strings and buffers, based on measurements. A character counts as two
 * bytes.
 */
const GROUP_BYTES = 4096
const MEMBER_BYTES = 1024
const PROTOCOL_BYTES = 256
const RECORD_MEMBER_BYTES = 512
const PENDING_MEMBER_BYTES = 256
const OFFSET_BYTES = 512
/** The additional heap overhead of each pending transactional offset. */
export const PENDING_OFFSET_BYTES = 256
const TOPIC_BYTES = 512
const SUBSCRIBED_TOPIC_BYTES = 80
const CHARACTER_BYTES = 2

/**
 * Tracks and limits the memory of a broker's consumer groups: members and their metadata, pending member IDs
 * and committed offsets. There is one limit for all groups, and each group has child accounts with smaller
 * limits. A user's groups may take a percentage of the memory that other users leave free (ADR 49).
 */
export class GroupMemory {
  readonly total: MemoryPool
  /** The pool for committed offsets, which also count towards the broker's total. */
  readonly offsets: MemoryPool

  constructor(bytesMax: number, userPercent?: PoolLimits['userPercent']) {
    this.total = new MemoryPool(fixedLimits(bytesMax, userPercent))
    this.offsets = new MemoryPool(fixedLimits(bytesMax * OFFSETS_SHARE, userPercent))
  }

  /** Creates the memory accounts of one group: for its members, its committed offsets, and everything else. */
  createGroupAccounts(): Readonly<
    Record<'members' | 'offsets' | 'offsetsShare' | 'overhead', ClaimableAccount>
  > {
    const { capacityBytes } = this.total
    // The parent of `offsets`, which charges the same bytes to the second pool.
    const offsetsShare = new ClaimableAccount(this.offsets)
    return {
      members: new ClaimableAccount(this.total, capacityBytes * GROUP_MEMBERS_SHARE),
      offsets: new ClaimableAccount(this.total, capacityBytes * GROUP_OFFSETS_SHARE, offsetsShare),
      offsetsShare,
      overhead: new ClaimableAccount(this.total),
    }
  }
}

/**
 * Returns NONE if a group's memory account can grow by `bytes`. Returns `groupLimitError`, which clients
 * treat as fatal, if the group's own limit is reached, and the retriable COORDINATOR_NOT_AVAILABLE if the
 * user's share or the broker-wide limit is reached.
 */
export function checkGroupMemory(account: ByteAccount, bytes: number, groupLimitError: ErrorName): ErrorName {
  if (!account.fitsLocally(bytes)) return groupLimitError
  return account.fits(bytes) ? 'NONE' : 'COORDINATOR_NOT_AVAILABLE'
}

/** Estimates the heap size of an empty group. */
export function groupBytes(groupId: string): number {
  return GROUP_BYTES + textBytes(groupId)
}

/** Estimates the heap size of a group member, including its protocol metadata and assignment. */
export function memberBytes(
  member: Pick<Member, 'id' | 'instanceId' | 'clientId' | 'clientHost' | 'protocols' | 'assignment'>,
): number {
  let bytes = MEMBER_BYTES + textBytes(member.id) + textBytes(member.instanceId)
  bytes += textBytes(member.clientId) + textBytes(member.clientHost) + member.assignment.length
  for (const { name, metadata } of member.protocols)
    bytes += PROTOCOL_BYTES + textBytes(name) + metadata.length
  return bytes
}

/**
 * Estimates the heap size of a group's persisted record, assuming that it shares no memory with the live
 * members.
 */
export function groupRecordBytes(record: GroupRecord | null): number {
  let bytes = 0
  for (const member of record?.members ?? []) {
    const { memberId, instanceId, clientId, clientHost, subscription, assignment } = member
    bytes += RECORD_MEMBER_BYTES + textBytes(memberId) + textBytes(instanceId) + textBytes(clientId)
    bytes += textBytes(clientHost) + subscription.length + assignment.length
  }
  return bytes
}

/** Estimates the heap size of a member ID that was issued but not yet used to join. */
export function pendingMemberBytes(memberId: string): number {
  return PENDING_MEMBER_BYTES + textBytes(memberId)
}

export function offsetBytes(committed: Pick<CommittedOffset, 'metadata'>): number {
  return OFFSET_BYTES + textBytes(committed.metadata)
}

/** Estimates the heap overhead of one topic in a group's committed offsets. */
export function topicBytes(topic: string): number {
  return TOPIC_BYTES + textBytes(topic)
}

/** Estimates the heap size of a group's cached set of subscribed topics. */
export function subscriptionBytes(topics: ReadonlySet<string> | null): number {
  let bytes = 0
  for (const topic of topics ?? []) bytes += SUBSCRIBED_TOPIC_BYTES + textBytes(topic)
  return bytes
}

function textBytes(text: string | null): number {
  return text === null ? 0 : text.length * CHARACTER_BYTES
}
