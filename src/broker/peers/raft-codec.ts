import type { LogPosition } from '../../base/log-position.ts'
import type { Mark } from '../../base/marks.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import { wholeBatchesIn } from '../../protocol/record-batch-run.ts'
import type { Entry, Message } from '../../raft/messages.ts'
import { isText, isUuid, isWhole } from './fields.ts'

/** The partition whose replicas talk. */
interface RaftGroupId {
  readonly topicId: Uuid
  readonly partition: number
}

/** A message as `PeerNetwork.send` takes it. The bytes are those of the message: they are borrowed as it says. */
interface EncodedMessage {
  readonly fields: readonly unknown[]
  readonly bytes: readonly Buffer[]
}

/** A message that has come, and for which group. */
interface DecodedMessage {
  readonly group: RaftGroupId
  readonly message: Message
}

/**
 * The control part of every message: type (its place in TYPES) · topic id · partition · from · to · term, then what `ownFields`
 * adds. A position is term · minor · offset. The batches of an append lie behind each other in the raw part.
 */
const TYPES = [
  'vote-request',
  'vote-reply',
  'append',
  'heartbeat',
  'held',
  'mismatch',
  'reset',
  'reminder',
  'stand-now',
  'outdated',
] as const satisfies readonly Message['type'][]
const OWN_FIELDS_AT = 6

const REPLICA_ID_LENGTH_MAX = 200
const VOTERS_MAX = 100
const TERM_MAX = 2 ** 31 - 1

const NO_PIECES: readonly Buffer[] = []

/**
 * Encodes a message. Its marks must fit into the control part of a frame, and its batches into the frame: `FollowerFeed` limits
 * both.
 */
export function encodeMessage({ topicId, partition }: RaftGroupId, message: Message): EncodedMessage {
  const { type, from, to, term } = message
  const fields = [TYPES.indexOf(type), topicId, partition, from, to, term, ...ownFields(message)]
  if (type !== 'append') return { fields, bytes: NO_PIECES }
  const bytes: Buffer[] = []
  for (const entry of message.entries)
    if (entry.type === 'batches' && entry.bytes.length > 0) bytes.push(entry.bytes)
  return { fields, bytes }
}

function ownFields(message: Message): readonly unknown[] {
  switch (message.type) {
    case 'vote-request':
      return [message.isPreVote, message.isComplete, ...positionFields(message.position), message.isNeeded]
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
    case 'held':
      return [...positionFields(message.position), message.startOffset ?? 0]
    case 'reminder':
      return positionFields(message.position)
    case 'mismatch':
      return message.hint === null ? [] : positionFields(message.hint)
    case 'reset':
      return [markFields(message.mark), message.startOffset]
    case 'stand-now':
    case 'outdated':
      return []
  }
}

function positionFields({ term, minor, offset }: LogPosition): readonly number[] {
  return [term, minor, offset]
}

function markFields({ term, minor, startOffset, voters, oldVoters }: Mark): readonly unknown[] {
  return [term, minor, startOffset, voters, oldVoters]
}

/** A mark has five fields, and batches three. */
function entryFields(entry: Entry): readonly unknown[] {
  return entry.type === 'mark' ? markFields(entry.mark) : [entry.from, entry.to, entry.bytes.length]
}

/**
 * The message in a frame of another broker; null where it is none. The batches of an append are slices of `bytes`, and whole: their
 * shape, offsets and checksums were checked. Whether a message makes sense in its group is for the Raft core to say.
 */
export function decodeMessage(fields: readonly unknown[], bytes: Buffer): DecodedMessage | null {
  const [code, topicId, partition, from, to, term] = fields
  const type = isWhole(code, 0) ? TYPES[code] : undefined
  if (type === undefined || !isUuid(topicId) || !isWhole(partition, 0) || partition > TERM_MAX) return null
  if (!isReplicaId(from) || !isReplicaId(to) || !isTerm(term, 0)) return null
  const group = { topicId, partition }
  const envelope = { from, to, term }
  const message = type === 'append' ? appendIn(envelope, fields, bytes) : messageIn(type, envelope, fields)
  return message === null || (type !== 'append' && bytes.length > 0) ? null : { group, message }
}

interface Envelope {
  readonly from: ReplicaId
  readonly to: ReplicaId
  readonly term: number
}

function messageIn(
  type: Exclude<Message['type'], 'append'>,
  envelope: Envelope,
  fields: readonly unknown[],
): Message | null {
  const at = OWN_FIELDS_AT
  const first = fields[at]
  const second = fields[at + 1]
  switch (type) {
    case 'vote-request':
    case 'vote-reply': {
      const position = positionAt(fields, at + 2)
      if (typeof first !== 'boolean' || typeof second !== 'boolean' || position === null) return null
      return type === 'vote-request'
        ? {
            type,
            ...envelope,
            isPreVote: first,
            isComplete: second,
            isNeeded: fields[at + 5] === true,
            position,
          }
        : { type, ...envelope, isPreVote: first, isGranted: second, position }
    }
    case 'heartbeat': {
      const commit = positionAt(fields, at)
      const startOffset = fields[at + 3]
      return commit === null || !isWhole(startOffset, 0) ? null : { type, ...envelope, commit, startOffset }
    }
    case 'held':
    case 'reminder': {
      const position = positionAt(fields, at)
      if (position === null) return null
      const startOffset = fields[at + 3]
      const hasStart = type === 'held' && isWhole(startOffset, 1)
      return hasStart ? { type, ...envelope, position, startOffset } : { type, ...envelope, position }
    }
    case 'mismatch': {
      const hint = positionAt(fields, at)
      return hint === null && fields.length > at ? null : { type, ...envelope, hint }
    }
    case 'reset': {
      const mark = markIn(first)
      if (mark === null || !isWhole(second, mark.startOffset)) return null
      return { type, ...envelope, mark, startOffset: second }
    }
    case 'stand-now':
    case 'outdated':
      return { type, ...envelope }
  }
}

function appendIn(envelope: Envelope, fields: readonly unknown[], bytes: Buffer): Message | null {
  const previous = positionAt(fields, OWN_FIELDS_AT)
  const commit = positionAt(fields, OWN_FIELDS_AT + 3)
  const startOffset = fields[OWN_FIELDS_AT + 6]
  const list = fields[OWN_FIELDS_AT + 7]
  if (previous === null || commit === null || !isWhole(startOffset, 0) || !Array.isArray(list)) return null
  const entries: Entry[] = []
  let position = 0
  for (const said of list as readonly unknown[]) {
    const entry = entryIn(said, bytes, position)
    if (entry === null) return null
    entries.push(entry)
    if (entry.type === 'batches') position += entry.bytes.length
  }
  if (position !== bytes.length) return null
  const append = { type: 'append' as const, ...envelope, previous, entries, commit, startOffset }
  if (fields.length <= OWN_FIELDS_AT + 8) return append
  const [endOffset, count] = fields.slice(OWN_FIELDS_AT + 8)
  return isWhole(endOffset, 0) && isWhole(count, 0) ? { ...append, purged: { endOffset, count } } : null
}

function entryIn(said: unknown, bytes: Buffer, position: number): Entry | null {
  if (!Array.isArray(said)) return null
  if (said.length === 5) {
    const mark = markIn(said)
    return mark === null ? null : { type: 'mark', mark }
  }
  const [from, to, byteLength] = said as readonly unknown[]
  if (!isWhole(from, 0) || !isWhole(to, from + 1) || !isWhole(byteLength, 0)) return null
  const end = position + byteLength
  if (end > bytes.length) return null
  if (wholeBatchesIn(bytes, position, end, { from, to, epoch: null }).position < end) return null
  return { type: 'batches', from, to, bytes: bytes.subarray(position, end) }
}

function markIn(said: unknown): Mark | null {
  if (!Array.isArray(said)) return null
  const [term, minor, startOffset, voters, oldVoters] = said as readonly unknown[]
  if (!isTerm(term, -1) || !isWhole(minor, 0) || !isWhole(startOffset, 0)) return null
  if (!areVoters(voters) || !(oldVoters === null || areVoters(oldVoters))) return null
  return { term, minor, startOffset, voters, oldVoters }
}

function positionAt(fields: readonly unknown[], at: number): LogPosition | null {
  const term = fields[at]
  const minor = fields[at + 1]
  const offset = fields[at + 2]
  return isTerm(term, -1) && isWhole(minor, 0) && isWhole(offset, 0) ? { term, minor, offset } : null
}

/** −1 is the term of a log that nobody has filled yet. */
function isTerm(value: unknown, min: number): value is number {
  return isWhole(value, min) && value <= TERM_MAX
}

function isReplicaId(value: unknown): value is ReplicaId {
  return isText(value, REPLICA_ID_LENGTH_MAX) && value.length > 0
}

function areVoters(value: unknown): value is readonly ReplicaId[] {
  return Array.isArray(value) && value.length <= VOTERS_MAX && value.every(isReplicaId)
}
