import { integerInRange, isUuid, oneOf } from '../../base/peer-schemas.ts'
import type { LogPosition } from '../model/log-position.ts'
import type {
  CoalescedHeartbeat,
  CoalescedHeartbeatResponse,
  GroupAnnouncement,
  GroupCommitUpdate,
} from './coalesced-heartbeat.ts'

/** The number of fields per group in the flattened lists of a heartbeat. */
const ANNOUNCEMENT_FIELDS = 10
const UPDATE_FIELDS = 5
const REPLICA_ID_LENGTH_MAX = 256

const isNonNegativeInteger = integerInRange(0)
const isFlag = oneOf(0, 1)

/**
 * Encodes a heartbeat as arrays of numbers and strings: [sequence, isReset (0 or 1), groupCount, announced,
 * updated, ended, intervalMs (0 for Infinity)]. Two lists are flattened, with these fields per group:
 * - announced: handle, topicId, partition, from, to, term, commit (term, minor, offset), log start offset
 * - updated: handle, commit (term, minor, offset), log start offset
 */
export function encodeHeartbeat(heartbeat: CoalescedHeartbeat): unknown[] {
  const { sequence, isReset, groupCount, announced, updated, ended } = heartbeat
  const announcedFields: (number | string)[] = []
  for (const { handle, topicId, partition, from, to, term, commit, startOffset } of announced) {
    announcedFields.push(handle, topicId, partition, from, to, term)
    announcedFields.push(commit.term, commit.minor, commit.offset, startOffset)
  }
  const updatedFields: number[] = []
  for (const { handle, commit, startOffset } of updated)
    updatedFields.push(handle, commit.term, commit.minor, commit.offset, startOffset)
  const interval = Number.isFinite(heartbeat.intervalMs) ? heartbeat.intervalMs : 0
  return [sequence, isReset ? 1 : 0, groupCount, announcedFields, updatedFields, ended, interval]
}

/** Decodes an untrusted heartbeat, or returns null if it is malformed. */
export function decodeHeartbeat(fields: unknown): CoalescedHeartbeat | null {
  if (!Array.isArray(fields) || fields.length !== 7) return null
  const [sequence, isReset, groupCount, announcedFields, updatedFields, ended, interval] = fields as unknown[]
  if (!isNonNegativeInteger(sequence) || !isFlag(isReset) || !isNonNegativeInteger(groupCount)) return null
  if (!isListOf(announcedFields, ANNOUNCEMENT_FIELDS) || !isListOf(updatedFields, UPDATE_FIELDS)) return null
  if (!isListOf(ended, 1) || !ended.every(isNonNegativeInteger) || !isNonNegativeInteger(interval))
    return null
  const announced: GroupAnnouncement[] = []
  for (let index = 0; index < announcedFields.length; index += ANNOUNCEMENT_FIELDS) {
    const group = decodeAnnouncement(announcedFields, index)
    if (group === null) return null
    announced.push(group)
  }
  const updated: GroupCommitUpdate[] = []
  for (let index = 0; index < updatedFields.length; index += UPDATE_FIELDS) {
    const handle = updatedFields[index]
    const commit = decodePosition(updatedFields, index + 1)
    const startOffset = updatedFields[index + 4]
    if (!isNonNegativeInteger(handle) || commit === null || !isNonNegativeInteger(startOffset)) return null
    updated.push({ handle, commit, startOffset })
  }
  const intervalMs = interval === 0 ? Number.POSITIVE_INFINITY : interval
  return { sequence, isReset: isReset === 1, groupCount, announced, updated, ended, intervalMs }
}

/** Encodes a heartbeat response as [sequence, needsReset (0 or 1), notFollowing]. */
export function encodeHeartbeatResponse(response: CoalescedHeartbeatResponse): unknown[] {
  return [response.sequence, response.needsReset ? 1 : 0, response.notFollowing]
}

/** Decodes an untrusted heartbeat response, or returns null if it is malformed. */
export function decodeHeartbeatResponse(fields: unknown): CoalescedHeartbeatResponse | null {
  if (!Array.isArray(fields) || fields.length !== 3) return null
  const [sequence, needsReset, notFollowing] = fields as unknown[]
  if (!isNonNegativeInteger(sequence) || !isFlag(needsReset)) return null
  if (!isListOf(notFollowing, 1) || !notFollowing.every(isNonNegativeInteger)) return null
  return { sequence, needsReset: needsReset === 1, notFollowing }
}

function decodeAnnouncement(fields: readonly unknown[], index: number): GroupAnnouncement | null {
  const [handle, topicId, partition, from, to, term] = fields.slice(index, index + 6)
  const commit = decodePosition(fields, index + 6)
  const startOffset = fields[index + 9]
  if (!isNonNegativeInteger(handle) || !isNonNegativeInteger(partition) || !isNonNegativeInteger(term))
    return null
  if (commit === null || !isNonNegativeInteger(startOffset)) return null
  if (!isReplicaId(from) || !isReplicaId(to) || !isUuid(topicId)) return null
  return { handle, topicId, partition, from, to, term, commit, startOffset }
}

/**
 * Decodes a commit position. Term -1 is invalid here, because a replica with an uninitialized log never
 * leads.
 */
function decodePosition(fields: readonly unknown[], index: number): LogPosition | null {
  const [term, minor, offset] = fields.slice(index, index + 3)
  return isNonNegativeInteger(term) && isNonNegativeInteger(minor) && isNonNegativeInteger(offset)
    ? { term, minor, offset }
    : null
}

function isReplicaId(value: unknown): value is string {
  return typeof value === 'string' && value.length > 0 && value.length <= REPLICA_ID_LENGTH_MAX
}

function isListOf(value: unknown, fieldCount: number): value is unknown[] {
  return Array.isArray(value) && value.length % fieldCount === 0
}
