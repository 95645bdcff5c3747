import { isBoundedString, isIntegerAtLeast, isUuid, listOf } from '../../base/peer-schemas.ts'
import type { Uuid } from '../../base/uuid.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import type { Envelope, RaftEntry, RaftMessage } from '../../raft/messages.ts'
import type { LogPosition } from '../../raft/model/log-position.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { Mark } from '../../raft/model/term-marks.ts'

/** Identifies a Raft group by its partition. */
interface RaftGroupId {
  readonly topicId: Uuid
  readonly partition: number
}

/**
 * A Raft message in the form that `PeerNetwork.send` takes. `bytes` reference the message's batches without a
 * copy, and are borrowed by `send`.
 */
interface EncodedMessage {
  readonly fields: readonly unknown[]
  readonly bytes: readonly Buffer[]
}

/** A received Raft message and the group that it is addressed to. */
interface DecodedMessage {
  readonly group: RaftGroupId
  readonly message: RaftMessage
}

/**
 * The Raft message types, indexed by wire code. A frame header contains the type code, topic id, partition,
 * from, to and term, followed by `bodyFields`. A position is encoded as term, minor, offset. The batches of
 * an append are concatenated in the payload.
 */
const MESSAGE_TYPES = [
  'vote-request',
  'vote-reply',
  'append',
  'heartbeat',
  'append-ack',
  'append-reject',
  'reset',
  'data-loss',
  'timeout-now',
  'stale-term',
] as const satisfies readonly RaftMessage['type'][]
const BODY_FIELDS_START = 6

const REPLICA_ID_LENGTH_MAX = 200
const VOTERS_MAX = 100
const TERM_MAX = 2 ** 31 - 1

const NO_PIECES: readonly Buffer[] = []
const isVoterList = listOf(isReplicaId, VOTERS_MAX)

/**
 * Encodes a Raft message as a frame. Its term marks must fit in the frame header and its batches in the
 * payload; `FollowerReplicator` limits both.
 */
export function encodeRaftMessage({ topicId, partition }: RaftGroupId, message: RaftMessage): EncodedMessage {
  const { type, from, to, term } = message
  const fields = [MESSAGE_TYPES.indexOf(type), topicId, partition, from, to, term, ...bodyFields(message)]
  if (type !== 'append') return { fields, bytes: NO_PIECES }
  const bytes: Buffer[] = []
  for (const entry of message.entries)
    if (entry.type === 'batches' && entry.bytes.length > 0) bytes.push(entry.bytes)
  return { fields, bytes }
}

function bodyFields(message: RaftMessage): readonly unknown[] {
  switch (message.type) {
    case 'vote-request':
      return [
        message.isPreVote,
        message.hasAllCommitted,
        ...positionFields(message.position),
        message.isInEveryQuorum,
      ]
    case 'vote-reply':
      return [message.isPreVote, message.isGranted, ...positionFields(message.position)]
    case 'append': {
      const { previous, commit, startOffset, entries, purged } = message
      const positions = [...positionFields(previous), ...positionFields(commit)]
      const purge = purged === undefined ? [] : [purged.endOffset, purged.count]
      return [...positions, startOffset, entries.map(entryFields), ...purge]
    }
    case 'heartbeat':
      return [...positionFields(message.commit), message.startOffset]
    case 'append-ack':
      return [...positionFields(message.position), message.startOffset ?? 0]
    case 'data-loss':
      return positionFields(message.position)
    case 'append-reject':
      return message.hint === null ? [] : positionFields(message.hint)
    case 'reset':
      return [markFields(message.mark), message.startOffset]
    case 'timeout-now':
    case 'stale-term':
      return []
  }
}

function positionFields({ term, minor, offset }: LogPosition): readonly number[] {
  return [term, minor, offset]
}

function markFields({ term, minor, startOffset, voters, oldVoters, mirroredEnd }: Mark): readonly unknown[] {
  return [term, minor, startOffset, voters, oldVoters, ...(mirroredEnd === undefined ? [] : [mirroredEnd])]
}

/** Encodes a log entry. The field count identifies its type: five or six for a term mark, three for batches. */
function entryFields(entry: RaftEntry): readonly unknown[] {
  return entry.type === 'mark' ? markFields(entry.mark) : [entry.from, entry.to, entry.bytes.length]
}

/**
 * Decodes a Raft message from a frame, or returns null if it is malformed. The batches of an append are
 * slices of `bytes`, with their structure, offsets and checksums verified. `RaftGroup` decides whether the
 * message is valid in the group's state.
 */
export function decodeRaftMessage(fields: readonly unknown[], bytes: Buffer): DecodedMessage | null {
  const [code, topicId, partition, from, to, term] = fields
  const type = isIntegerAtLeast(code, 0) ? MESSAGE_TYPES[code] : undefined
  if (type === undefined || !isUuid(topicId) || !isIntegerAtLeast(partition, 0) || partition > TERM_MAX)
    return null
  if (!isReplicaId(from) || !isReplicaId(to) || !isTerm(term, 0)) return null
  const group = { topicId, partition }
  const envelope = { from, to, term }
  const message =
    type === 'append' ? decodeAppend(envelope, fields, bytes) : decodeBody(type, envelope, fields)
  return message === null || (type !== 'append' && bytes.length > 0) ? null : { group, message }
}

function decodeBody(
  type: Exclude<RaftMessage['type'], 'append'>,
  envelope: Envelope,
  fields: readonly unknown[],
): RaftMessage | null {
  const index = BODY_FIELDS_START
  const first = fields[index]
  const second = fields[index + 1]
  switch (type) {
    case 'vote-request':
    case 'vote-reply': {
      const position = decodePosition(fields, index + 2)
      if (typeof first !== 'boolean' || typeof second !== 'boolean' || position === null) return null
      if (type === 'vote-reply') return { type, ...envelope, isPreVote: first, isGranted: second, position }
      const isInEveryQuorum = fields[index + 5] === true
      return { type, ...envelope, isPreVote: first, hasAllCommitted: second, isInEveryQuorum, position }
    }
    case 'heartbeat': {
      const commit = decodePosition(fields, index)
      const startOffset = fields[index + 3]
      return commit === null || !isIntegerAtLeast(startOffset, 0)
        ? null
        : { type, ...envelope, commit, startOffset }
    }
    case 'append-ack':
    case 'data-loss': {
      const position = decodePosition(fields, index)
      if (position === null) return null
      const startOffset = fields[index + 3]
      const hasStart = type === 'append-ack' && isIntegerAtLeast(startOffset, 1)
      const { from, to, term } = envelope
      return hasStart ? { type, from, to, term, position, startOffset } : { type, from, to, term, position }
    }
    case 'append-reject': {
      const hint = decodePosition(fields, index)
      return hint === null && fields.length > index ? null : { type, ...envelope, hint }
    }
    case 'reset': {
      const mark = decodeMark(first)
      if (mark === null || !isIntegerAtLeast(second, mark.startOffset)) return null
      return { type, ...envelope, mark, startOffset: second }
    }
    case 'timeout-now':
    case 'stale-term':
      return { type, ...envelope }
  }
}

function decodeAppend(
  { from, to, term }: Envelope,
  fields: readonly unknown[],
  bytes: Buffer,
): RaftMessage | null {
  const previous = decodePosition(fields, BODY_FIELDS_START)
  const commit = decodePosition(fields, BODY_FIELDS_START + 3)
  const startOffset = fields[BODY_FIELDS_START + 6]
  const encodedEntries = fields[BODY_FIELDS_START + 7]
  if (previous === null || commit === null) return null
  if (!isIntegerAtLeast(startOffset, 0) || !Array.isArray(encodedEntries)) return null
  const entries: RaftEntry[] = []
  let position = 0
  for (const encoded of encodedEntries as readonly unknown[]) {
    const entry = decodeEntry(encoded, bytes, position)
    if (entry === null) return null
    entries.push(entry)
    if (entry.type === 'batches') position += entry.bytes.length
  }
  if (position !== bytes.length) return null
  const append = { type: 'append' as const, from, to, term, previous, entries, commit, startOffset }
  if (fields.length <= BODY_FIELDS_START + 8) return append
  const [endOffset, count] = fields.slice(BODY_FIELDS_START + 8)
  return isIntegerAtLeast(endOffset, 0) && isIntegerAtLeast(count, 0)
    ? { ...append, purged: { endOffset, count } }
    : null
}

function decodeEntry(encoded: unknown, bytes: Buffer, position: number): RaftEntry | null {
  if (!Array.isArray(encoded)) return null
  if (encoded.length === 5 || encoded.length === 6) {
    const mark = decodeMark(encoded)
    return mark === null ? null : { type: 'mark', mark }
  }
  const [from, to, byteLength] = encoded as readonly unknown[]
  if (!isIntegerAtLeast(from, 0) || !isIntegerAtLeast(to, from + 1) || !isIntegerAtLeast(byteLength, 0))
    return null
  const end = position + byteLength
  if (end > bytes.length) return null
  if (findValidBatchPrefix(bytes, position, end, { from, to, epoch: null }).position < end) return null
  return { type: 'batches', from, to, bytes: bytes.subarray(position, end) }
}

function decodeMark(encoded: unknown): Mark | null {
  if (!Array.isArray(encoded)) return null
  const [term, minor, startOffset, voters, oldVoters, mirroredEnd] = encoded as readonly unknown[]
  if (!isTerm(term, -1) || !isIntegerAtLeast(minor, 0) || !isIntegerAtLeast(startOffset, 0)) return null
  if (!isVoterList(voters) || !(oldVoters === null || isVoterList(oldVoters))) return null
  const mark = { term, minor, startOffset, voters, oldVoters }
  if (mirroredEnd === undefined) return mark
  return isIntegerAtLeast(mirroredEnd, 0) ? { ...mark, mirroredEnd } : null
}

function decodePosition(fields: readonly unknown[], index: number): LogPosition | null {
  const term = fields[index]
  const minor = fields[index + 1]
  const offset = fields[index + 2]
  return isTerm(term, -1) && isIntegerAtLeast(minor, 0) && isIntegerAtLeast(offset, 0)
    ? { term, minor, offset }
    : null
}

/** Returns whether `value` is a term of at least `min`. An uninitialized log has term -1. */
function isTerm(value: unknown, min: number): value is number {
  return isIntegerAtLeast(value, min) && value <= TERM_MAX
}

function isReplicaId(value: unknown): value is ReplicaId {
  return isBoundedString(value, REPLICA_ID_LENGTH_MAX) && value.length > 0
}
