import { Packr } from 'msgpackr'
import { readInt32, readInt64, writeInt32, writeInt64 } from '../../base/bytes.ts'
import type { Uuid } from '../../base/uuid.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { comparePositions, type LogPosition } from '../../raft/model/log-position.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import { type Mark, Marks } from '../../raft/model/term-marks.ts'
import { decodeSegmentSummary, encodeSegmentSummary, type SegmentSummary } from './segment-summary.ts'

/**
 * The persistent state of one Raft group (one partition replica) in the Raft journal. The state changes only
 * by applying journal records, in the same way at runtime and during replay.
 */
export interface JournalGroup {
  /** The numeric ID of the group within this journal. IDs are never reused. */
  readonly ref: number
  readonly topicId: Uuid
  readonly topic: string
  readonly partition: number
  /** The ID of this replica; '' for an imported log until the broker has opened it. */
  replicaId: ReplicaId
  term: number
  votedFor: ReplicaId | null
  readonly marks: Marks
  startOffset: number
  /**
   * Whether a log reset is unfinished. Any remaining segment files predate the reset and must be discarded.
   */
  isResetting: boolean
  /**
   * The offset of a truncation that may not have reached the segment files yet, or null if none is pending.
   * Batches from this offset on are invalid.
   */
  pendingTruncationOffset: number | null
  /**
   * Whether the log may contain empty batches, which fill offset gaps left by compaction on another replica.
   */
  hasGaps: boolean
  /**
   * Compaction, on this replica or the replica it was copied from, may have purged tombstones or transaction
   * markers below this offset.
   */
  purgedEnd: number
  /**
   * The durability claim: the highest log position that this replica may have acknowledged as durable, or
   * null if there is none.
   */
  claim: LogPosition | null
  /**
   * The first offset at which startup recovery found corrupt or missing records, or null if no damage is
   * known.
   */
  damagedFrom: number | null
  /** The summaries of the segments, by base offset. */
  readonly segments: Map<number, SegmentSummary>
  /** The CRC-32C of each `.txnindex` file that has entries, by base offset. */
  readonly txnIndexCrcs: Map<number, number>
  /** The checksum of each producer snapshot, by offset. Null until the log has a snapshot. */
  snapshotCrcs: Map<number, number> | null
  /** The offset up to which the log has been compacted; null if no compaction is recorded. */
  cleanedEnd: number | null
  /** The log's entries in the write-ahead log are obsolete if they have a lower epoch. */
  walEpoch: number
}

/** One entry of the Raft journal: a state change of the Raft group whose ID is `ref`. */
export type JournalRecord =
  | {
      readonly type: 'create'
      readonly ref: number
      readonly topicId: Uuid
      readonly topic: string
      readonly partition: number
      readonly replicaId: ReplicaId
      readonly term: number
      readonly startOffset: number
      readonly marks: readonly Mark[]
    }
  | {
      readonly type: 'hard-state'
      readonly ref: number
      readonly term: number
      readonly votedFor: ReplicaId | null
    }
  /**
   * Appends a term mark (a Raft entry without records) to the log. Never lowers the durability claim. With
   * `dropsEmpty`, the new mark replaces the previous mark. That is safe if the previous mark has no batches
   * and a single voter committed it, because no replica will ever compare it.
   */
  | { readonly type: 'mark'; readonly ref: number; readonly mark: Mark; readonly dropsEmpty: boolean }
  /**
   * Atomically truncates the log to `keep` and appends term marks.
   * - `truncatesBatches`: the segment files must be truncated too. A later 'log-start' record confirms that.
   * - `keepsClaim`: the removed entries were lost, so the durability claim stays. Otherwise they conflicted
   *   with the leader's log, and the claim is lowered.
   */
  | {
      readonly type: 'marks'
      readonly ref: number
      readonly keep: LogPosition
      readonly append: readonly Mark[]
      readonly truncatesBatches: boolean
      readonly keepsClaim: boolean
    }
  /**
   * Empties the log and restarts it at `startOffset` in the term of `mark`. A later 'log-start' record
   * confirms that the old files are deleted. `keepsClaim` retains the durability claim of a log that is still
   * missing lost records.
   */
  | {
      readonly type: 'reset'
      readonly ref: number
      readonly mark: Mark
      readonly startOffset: number
      readonly keepsClaim: boolean
    }
  /**
   * Sets the log start offset, and confirms that any pending truncation or reset has reached the segment
   * files.
   */
  | { readonly type: 'log-start'; readonly ref: number; readonly startOffset: number }
  | { readonly type: 'replica-id'; readonly ref: number; readonly replicaId: ReplicaId }
  | { readonly type: 'gaps'; readonly ref: number }
  /** Sets `purgedEnd`, and `walEpoch` if given. A version without a write-ahead log ignores the latter. */
  | { readonly type: 'purged'; readonly ref: number; readonly endOffset: number; readonly walEpoch?: number }
  | { readonly type: 'claim'; readonly ref: number; readonly position: LogPosition }
  /**
   * Records that the log is corrupt or incomplete from offset `from`, and must be restored up to `claim`. A
   * null `from` means that the log was repaired.
   */
  | {
      readonly type: 'damage'
      readonly ref: number
      readonly from: number | null
      readonly claim: LogPosition
    }
  /** The index files of a segment were written. A null summary means that the segment was deleted. */
  | {
      readonly type: 'segment'
      readonly ref: number
      readonly baseOffset: number
      readonly summary: SegmentSummary | null
    }
  /** The `.txnindex` file of a segment was written. A missing or empty file has the CRC 0. */
  | { readonly type: 'txn-index'; readonly ref: number; readonly baseOffset: number; readonly crc: number }
  /** A producer snapshot was written, or was deleted if `crc` is null. */
  | { readonly type: 'snapshot'; readonly ref: number; readonly offset: number; readonly crc: number | null }
  | { readonly type: 'cleaned'; readonly ref: number; readonly endOffset: number }
  | { readonly type: 'delete'; readonly ref: number }
  /** Marks a clean shutdown: the process wrote nothing after this record. */
  | { readonly type: 'clean'; readonly ref: 0 }

/**
 * The size of a journal frame without its body. A frame consists of:
 * - uint32: length of the bytes after the CRC
 * - uint32: CRC-32C of those bytes
 * - int64: log sequence number (LSN)
 * - uint32: this LSN minus the last fsynced LSN at the time of writing
 * - uint32: group ID
 * - uint8: record type
 * - the body, a MessagePack array
 *
 * Frames have no size limit, because the record that imports a Kafka log lists all of its leader epochs.
 */
const FRAME_HEADER_BYTES = 25
const LENGTH_AND_CRC_BYTES = 8

const RECORD_TYPES = [
  'create',
  'hard-state',
  'marks',
  'reset',
  'log-start',
  'claim',
  'delete',
  'clean',
  'mark',
  'damage',
  'gaps',
  'purged',
  'segment',
  'txn-index',
  'cleaned',
  'replica-id',
  'snapshot',
] as const

/** The MessagePack codec for Raft journal records and snapshots. */
export const journalPackr = new Packr({ useRecords: false, structuredClone: false })

/**
 * The stored form of a Raft term mark: term, number within the term, start offset, voters, and the previous
 * voters during a membership change. The log of a current or former mirror adds `mirroredEnd`.
 */
export type MarkFields = [number, number, number, readonly ReplicaId[], readonly ReplicaId[] | null, number?]

/** Converts a Raft term mark to its stored form. */
export function encodeMarkFields(mark: Mark): MarkFields {
  const fields: MarkFields = [mark.term, mark.minor, mark.startOffset, mark.voters, mark.oldVoters]
  if (mark.mirroredEnd !== undefined) fields.push(mark.mirroredEnd)
  return fields
}

/** Converts the stored form of a Raft term mark back. */
export function decodeMarkFields([
  term,
  minor,
  startOffset,
  voters,
  oldVoters,
  mirroredEnd,
]: MarkFields): Mark {
  return { term, minor, startOffset, voters, oldVoters, ...(mirroredEnd !== undefined && { mirroredEnd }) }
}

export function decodeLogPosition([term, minor, offset]: [number, number, number]): LogPosition {
  return { term, minor, offset }
}

function encodeBody(record: JournalRecord): unknown[] {
  switch (record.type) {
    case 'create': {
      const { topicId, topic, partition, replicaId, term, startOffset, marks } = record
      const ids = [Buffer.from(topicId, 'latin1'), replicaId]
      return [...ids, topic, partition, term, startOffset, marks.map(encodeMarkFields)]
    }
    case 'hard-state':
      return [record.term, record.votedFor]
    case 'mark':
      return [encodeMarkFields(record.mark), record.dropsEmpty]
    case 'marks': {
      const { keep, append, truncatesBatches, keepsClaim } = record
      return [keep.term, keep.minor, keep.offset, append.map(encodeMarkFields), truncatesBatches, keepsClaim]
    }
    case 'reset':
      return [encodeMarkFields(record.mark), record.startOffset, record.keepsClaim]
    case 'damage':
      return [record.from, record.claim.term, record.claim.minor, record.claim.offset]
    case 'log-start':
      return [record.startOffset]
    case 'replica-id':
      return [record.replicaId]
    case 'purged':
      return record.walEpoch === undefined ? [record.endOffset] : [record.endOffset, record.walEpoch]
    case 'cleaned':
      return [record.endOffset]
    case 'claim':
      return [record.position.term, record.position.minor, record.position.offset]
    case 'segment':
      return [record.baseOffset, ...(record.summary === null ? [] : encodeSegmentSummary(record.summary))]
    case 'txn-index':
      return [record.baseOffset, record.crc]
    case 'snapshot':
      return [record.offset, record.crc]
    case 'gaps':
    case 'delete':
    case 'clean':
      return []
  }
}

/**
 * Encodes a Raft journal record as a checksummed frame. `unsyncedCount` is the number of records that are not
 * fsynced yet, including this record.
 */
export function encodeJournalFrame(record: JournalRecord, lsn: number, unsyncedCount: number): Buffer {
  const body = journalPackr.pack(encodeBody(record))
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + body.length)
  writeInt32(frame, 0, frame.length - LENGTH_AND_CRC_BYTES)
  writeInt64(frame, 8, lsn)
  writeInt32(frame, 16, unsyncedCount)
  writeInt32(frame, 20, record.ref)
  frame[24] = RECORD_TYPES.indexOf(record.type)
  body.copy(frame, FRAME_HEADER_BYTES)
  writeInt32(frame, 4, crc32c(frame, LENGTH_AND_CRC_BYTES, frame.length))
  return frame
}

interface JournalFrame {
  readonly lsn: number
  /** The highest log sequence number that had been fsynced when this frame was written. */
  readonly syncedLsn: number
  readonly byteLength: number
  readonly record: JournalRecord
}

/** Decodes the Raft journal frame at byte `position`. Returns null if the frame is incomplete or corrupt. */
export function decodeJournalFrame(bytes: Buffer, position: number): JournalFrame | null {
  if (position + FRAME_HEADER_BYTES > bytes.length) return null
  const byteLength = readInt32(bytes, position) + LENGTH_AND_CRC_BYTES
  if (byteLength < FRAME_HEADER_BYTES) return null
  const end = position + byteLength
  if (end > bytes.length || bytes[position + 24]! >= RECORD_TYPES.length) return null
  if (crc32c(bytes, position + LENGTH_AND_CRC_BYTES, end) !== readInt32(bytes, position + 4) >>> 0)
    return null
  const lsn = readInt64(bytes, position + 8)
  const syncedLsn = lsn - (readInt32(bytes, position + 16) >>> 0)
  const ref = readInt32(bytes, position + 20) >>> 0
  const body = journalPackr.unpack(bytes.subarray(position + FRAME_HEADER_BYTES, end)) as unknown[]
  return { lsn, syncedLsn, byteLength, record: decodeBody(RECORD_TYPES[bytes[position + 24]!]!, ref, body) }
}

/** Decodes the output of `encodeBody`. Needs no validation, because the frame has passed its CRC check. */
function decodeBody(type: JournalRecord['type'], ref: number, body: unknown[]): JournalRecord {
  const numbers = body as number[]
  switch (type) {
    case 'create':
      return {
        type,
        ref,
        topicId: (body[0] as Buffer).toString('latin1') as Uuid,
        replicaId: body[1] as ReplicaId,
        topic: body[2] as string,
        partition: numbers[3]!,
        term: numbers[4]!,
        startOffset: numbers[5]!,
        marks: (body[6] as MarkFields[]).map(decodeMarkFields),
      }
    case 'hard-state':
      return { type, ref, term: numbers[0]!, votedFor: body[1] as ReplicaId | null }
    case 'mark':
      return { type, ref, mark: decodeMarkFields(body[0] as MarkFields), dropsEmpty: body[1] as boolean }
    case 'marks': {
      const keep = decodeLogPosition([numbers[0]!, numbers[1]!, numbers[2]!])
      const append = (body[3] as MarkFields[]).map(decodeMarkFields)
      return { type, ref, keep, append, truncatesBatches: body[4] === true, keepsClaim: body[5] === true }
    }
    case 'reset': {
      const mark = decodeMarkFields(body[0] as MarkFields)
      return { type, ref, mark, startOffset: numbers[1]!, keepsClaim: body[2] === true }
    }
    case 'damage': {
      const claim = decodeLogPosition([numbers[1]!, numbers[2]!, numbers[3]!])
      return { type, ref, from: body[0] as number | null, claim }
    }
    case 'log-start':
      return { type, ref, startOffset: numbers[0]! }
    case 'replica-id':
      return { type, ref, replicaId: body[0] as ReplicaId }
    case 'purged':
      return { type, ref, endOffset: numbers[0]!, ...(body.length > 1 && { walEpoch: numbers[1]! }) }
    case 'cleaned':
      return { type, ref, endOffset: numbers[0]! }
    case 'claim':
      return { type, ref, position: decodeLogPosition([numbers[0]!, numbers[1]!, numbers[2]!]) }
    case 'segment':
      return {
        type,
        ref,
        baseOffset: numbers[0]!,
        summary: body.length > 1 ? decodeSegmentSummary(numbers.slice(1)) : null,
      }
    case 'txn-index':
      return { type, ref, baseOffset: numbers[0]!, crc: numbers[1]! }
    case 'snapshot':
      return { type, ref, offset: numbers[0]!, crc: body[1] as number | null }
    case 'gaps':
    case 'delete':
      return { type, ref }
    case 'clean':
      return { type, ref: 0 }
  }
}

/** Applies a Raft journal record to the in-memory group states. Ignores records of deleted groups. */
export function applyJournalRecord(groups: Map<number, JournalGroup>, record: JournalRecord): void {
  if (record.type === 'create') {
    const { ref, topicId, topic, partition, replicaId, term, startOffset } = record
    groups.set(ref, {
      ref,
      topicId,
      topic,
      partition,
      replicaId,
      term,
      votedFor: null,
      marks: new Marks(record.marks),
      startOffset,
      isResetting: false,
      pendingTruncationOffset: null,
      hasGaps: false,
      purgedEnd: 0,
      claim: null,
      damagedFrom: null,
      segments: new Map(),
      txnIndexCrcs: new Map(),
      snapshotCrcs: null,
      cleanedEnd: null,
      walEpoch: 0,
    })
    return
  }
  const group = groups.get(record.ref)
  if (group !== undefined) applyToGroup(groups, group, record)
}

function applyToGroup(groups: Map<number, JournalGroup>, group: JournalGroup, record: JournalRecord): void {
  switch (record.type) {
    case 'hard-state':
      group.term = record.term
      group.votedFor = record.votedFor
      return
    case 'mark':
      if (record.dropsEmpty) group.marks.replaceLast(record.mark)
      else group.marks.append(record.mark)
      return
    case 'marks':
      group.marks.truncateTo(record.keep)
      for (const mark of record.append) group.marks.append(mark)
      if (record.truncatesBatches) group.pendingTruncationOffset = record.keep.offset
      group.purgedEnd = Math.min(group.purgedEnd, record.keep.offset)
      // Conflicting entries were never committed, so the claim need not cover them.
      if (!record.keepsClaim && group.claim !== null && comparePositions(record.keep, group.claim) < 0)
        group.claim = record.keep
      if (group.damagedFrom !== null && record.keep.offset <= group.damagedFrom) group.damagedFrom = null
      return
    case 'reset':
      group.marks.resetTo(record.mark)
      group.startOffset = record.startOffset
      group.isResetting = true
      group.purgedEnd = 0
      group.pendingTruncationOffset = null
      group.damagedFrom = null
      if (!record.keepsClaim) group.claim = null
      raiseClaim(group, { term: record.mark.term, minor: record.mark.minor, offset: record.startOffset })
      return
    case 'log-start':
      group.startOffset = record.startOffset
      group.isResetting = false
      group.pendingTruncationOffset = null
      group.marks.trimBelow(record.startOffset)
      return
    case 'replica-id':
      group.replicaId = record.replicaId
      return
    case 'gaps':
      group.hasGaps = true
      return
    case 'purged':
      group.purgedEnd = record.endOffset
      group.walEpoch = record.walEpoch ?? group.walEpoch
      return
    case 'claim':
      raiseClaim(group, record.position)
      return
    case 'damage':
      group.damagedFrom = record.from
      raiseClaim(group, record.claim)
      return
    case 'delete':
      groups.delete(group.ref)
      return
    default:
      applyFileChange(group, record)
  }
}

function applyFileChange(group: JournalGroup, record: JournalRecord): void {
  switch (record.type) {
    case 'segment':
      if (record.summary === null) group.segments.delete(record.baseOffset)
      else group.segments.set(record.baseOffset, record.summary)
      return
    case 'txn-index':
      if (record.crc === 0) group.txnIndexCrcs.delete(record.baseOffset)
      else group.txnIndexCrcs.set(record.baseOffset, record.crc)
      return
    case 'cleaned':
      group.cleanedEnd = record.endOffset
      return
    case 'snapshot':
      group.snapshotCrcs ??= new Map()
      if (record.crc === null) group.snapshotCrcs.delete(record.offset)
      else group.snapshotCrcs.set(record.offset, record.crc)
      return
  }
}

/**
 * Raises the group's durability claim (its highest acknowledged position) to `position`. Only a truncation or
 * reset lowers a claim, so a log that ends before its claim is known to have lost records.
 */
function raiseClaim(group: JournalGroup, position: LogPosition): void {
  if (group.claim === null || comparePositions(position, group.claim) > 0) group.claim = position
}
