import { ByteAccount } from '../../../base/byte-account.ts'
import type { ErrorName } from '../../../protocol/error-codes.ts'
import { type UserPercent, UserShares } from '../user-shares.ts'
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
  readonly total: ByteAccount
  /** The account for committed offsets, which also count towards the broker's total. */
  readonly offsets: ByteAccount
  readonly users: UserShares

  private constructor(total: ByteAccount, offsets: ByteAccount, users: UserShares) {
    this.total = total
    this.offsets = offsets
    this.users = users
  }

  /** Creates the root account for all consumer groups of a broker. */
  static create(bytesMax: number, userPercent?: UserPercent): GroupMemory {
    const total = new ByteAccount(bytesMax)
    const offsets = new ByteAccount(bytesMax * OFFSETS_SHARE, total)
    return new GroupMemory(total, offsets, new UserShares(total, userPercent))
  }

  /**
   * Creates a child account for one state machine, which `clear()` releases in one step. The child's `total`
   * excludes offsets.
   */
  createChild(): GroupMemory {
    const total = new ByteAccount(Number.POSITIVE_INFINITY, this.total)
    const offsets = new ByteAccount(Number.POSITIVE_INFINITY, this.offsets)
    return new GroupMemory(total, offsets, this.users.createChild())
  }

  /** Creates the memory accounts of one group: for its members, its committed offsets, and everything else. */
  createGroupAccounts(): Readonly<Record<'members' | 'offsets' | 'overhead', GroupAccount>> {
    const { capacityBytes } = this.users.total
    return {
      members: new GroupAccount(capacityBytes * GROUP_MEMBERS_SHARE, this.total, this.users),
      offsets: new GroupAccount(capacityBytes * GROUP_OFFSETS_SHARE, this.offsets, this.users),
      overhead: new GroupAccount(Number.POSITIVE_INFINITY, this.total, this.users),
    }
  }

  clear(): void {
    this.total.clear()
    this.offsets.clear()
    this.users.clear()
  }
}

/** A memory account of one group, which also counts towards a user's share once that user is known. */
export class GroupAccount extends ByteAccount {
  readonly #users: UserShares
  #user: string | undefined

  constructor(capacityBytes: number, parent: ByteAccount, users: UserShares) {
    super(capacityBytes, parent)
    this.#users = users
  }

  /** Charges the account's current and future bytes to a user. Only the first call has an effect. */
  chargeTo(user: string): void {
    if (this.#user !== undefined) return
    this.#user = user
    this.#users.add(user, this.usedBytes)
  }

  override fits(bytes: number): boolean {
    return super.fits(bytes) && this.#users.fits(this.#user, bytes)
  }

  override add(bytes: number): void {
    super.add(bytes)
    this.#users.add(this.#user, bytes)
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
