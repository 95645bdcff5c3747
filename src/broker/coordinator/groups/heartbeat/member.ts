import type { Assignment } from '../assignors/assignor.ts'
import { countPartitions, NO_PARTITIONS, type OwnedPartitions, type Partitions } from './partitions.ts'

/** The member epochs with a special meaning in a heartbeat (KIP-848). */
export const JOIN_EPOCH = 0
export const LEAVE_EPOCH = -1
export const STATIC_LEAVE_EPOCH = -2

/**
 * A member's progress towards its target, in the order of Kafka's state codes. An `unrevoked` member must give
 * up partitions, and an `unreleased` member waits for other members to do so.
 */
export const MEMBER_STATES = ['stable', 'unrevoked', 'unreleased'] as const

/** A member's epoch and the partitions that it owns. Immutable. */
export interface CurrentAssignment {
  readonly epoch: number
  readonly previousEpoch: number
  readonly state: (typeof MEMBER_STATES)[number]
  readonly assigned: OwnedPartitions
  /** The partitions pending revocation, which the member still owns. */
  readonly revoking: OwnedPartitions
}

export const UNASSIGNED: CurrentAssignment = {
  epoch: JOIN_EPOCH,
  previousEpoch: -1,
  state: 'stable',
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
}

/** The fields of a member's metadata record that all group types treat alike. Immutable. */
export interface MemberMetadata {
  readonly clientId: string
  readonly clientHost: string
  readonly instanceId?: string | null
  readonly rebalanceTimeoutMs?: number
}

/**
 * A member of a consumer, share or streams group. `metadata`, `current` and `target` are each replaced when
 * their record is applied, so a shallow copy is a snapshot.
 */
export interface HeartbeatMember<Metadata = MemberMetadata> {
  readonly id: string
  metadata: Metadata
  current: CurrentAssignment
  /** Null until a target assignment includes the member. */
  target: Assignment | null
  /** The monotonic times at which the member is removed, or Infinity. */
  sessionDeadlineMs: number
  rebalanceDeadlineMs: number
}

const KEY_BYTES = 768
const PARTITION_BYTES = 160

/**
 * Estimates the heap size of a member's target, current assignment and ownership entries. A target is charged
 * for all three in advance, so reconciliation cannot run out of memory.
 */
export function assignmentBytes(
  { assigned, revoking }: CurrentAssignment,
  target: Partitions | null,
): number {
  return Math.max(
    partitionsBytes(assigned) + partitionsBytes(revoking),
    partitionsBytes(target ?? NO_PARTITIONS),
  )
}

function partitionsBytes(partitions: Partitions): number {
  return partitions.size * KEY_BYTES + countPartitions(partitions) * PARTITION_BYTES
}

/** Estimates the heap size of a decoded record value: strings, buffers, numbers, arrays and plain objects. */
export function valueBytes(value: unknown): number {
  if (typeof value === 'string') return 32 + 2 * value.length
  if (typeof value !== 'object' || value === null) return 8
  if (Buffer.isBuffer(value)) return 192 + value.length
  let bytes = 48
  for (const field of Object.values(value)) bytes += valueBytes(field)
  return bytes
}

/** Returns the `WorkMeter` units of encoding and applying one of a member's records. */
export function recordWork(groupId: string, memberId: string, partitions: Partitions): number {
  return 50 + (groupId.length + memberId.length) / 8 + 10 * partitions.size + countPartitions(partitions)
}
