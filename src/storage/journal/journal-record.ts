import { Packr } from 'msgpackr'
import { readInt32, readInt64, writeInt32, writeInt64 } from '../../base/bytes.ts'
import { comparePositions, type LogPosition } from '../../base/log-position.ts'
import { type Mark, Marks } from '../../base/marks.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import { type SegmentSummary, summaryFields, summaryOf } from './segment-summary.ts'

/**
 * The state of one replicated log in the journal. Changed by records alone, the same way when they are made and when they
 * are read again.
 */
export interface JournalGroup {
  /** Short name of the group within its journal; never used twice. */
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
  /** Whether files of before a reset may still be there: nothing in them counts. */
  isResetting: boolean
  /** Offset of a cut that the files may not have followed yet: nothing behind it counts. null: they have. */
  cutOffset: number | null
  /** Whether there may be batches without records: they stand for what compaction has left out elsewhere. */
  hasGaps: boolean
  /** Compaction, here or on the source of this copy, may have purged tombstones or transaction markers below this offset. */
  purgedEnd: number
  /** The claim of this replica: the log position that it has said, or may have said, that it holds durably. null: nothing. */
  claim: LogPosition | null
  /** Offset from which on a start has found records broken or missing; null: of no damage is known. */
  damagedFrom: number | null
  /** The summaries of the segments, by base offset. */
  readonly segments: Map<number, SegmentSummary>
  /** The CRC-32C of each `.txnindex` file that has entries, by base offset. */
  readonly txnIndexCrcs: Map<number, number>
  /** The offset up to which the log has been compacted; null if no compaction is recorded. */
  cleanedEnd: number | null
}

/** One record of the journal, about the group `ref`. */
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
   * A mark at the end of the log. It lowers no claim: what was said to be held still is. `dropsEmpty`: the mark before it
   * has no batch and is of a group of one, which has committed it, so that nobody will ever compare it: it goes.
   */
  | { readonly type: 'mark'; readonly ref: number; readonly mark: Mark; readonly dropsEmpty: boolean }
  /**
   * Cuts to `keep` and appends, as one: a crash sees both or neither. `cutsBatches`: files are to follow, and log-start says
   * that they have. `keepsClaim`: what lay behind is missing; otherwise it conflicts, and may be forgotten.
   */
  | {
      readonly type: 'marks'
      readonly ref: number
      readonly keep: LogPosition
      readonly append: readonly Mark[]
      readonly cutsBatches: boolean
      readonly keepsClaim: boolean
    }
  /**
   * Everything before is dropped; the log starts, empty, at `startOffset` under `mark`. log-start says that it is done.
   * `keepsClaim`: the log lacked something that it had once, and still does.
   */
  | {
      readonly type: 'reset'
      readonly ref: number
      readonly mark: Mark
      readonly startOffset: number
      readonly keepsClaim: boolean
    }
  /** The log starts at `startOffset`, and its files are what the journal says. */
  | { readonly type: 'log-start'; readonly ref: number; readonly startOffset: number }
  | { readonly type: 'replica-id'; readonly ref: number; readonly replicaId: ReplicaId }
  | { readonly type: 'gaps'; readonly ref: number }
  | { readonly type: 'purged'; readonly ref: number; readonly endOffset: number }
  | { readonly type: 'claim'; readonly ref: number; readonly position: LogPosition }
  /** Records from an offset on are broken or missing, which `claim` says are owed; or (null) they have been brought back. */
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
  | { readonly type: 'cleaned'; readonly ref: number; readonly endOffset: number }
  | { readonly type: 'delete'; readonly ref: number }
  /** The process ended in order: nothing was written after this. */
  | { readonly type: 'clean'; readonly ref: 0 }

/**
 * A frame: length uint32 (of what follows the CRC) · CRC-32C uint32 (of the same) · LSN int64 · how far the LSN is
 * behind which all was synced when this frame was written, uint32 · group uint32 · type uint8 · body (msgpack array).
 * Its size has no limit, because the record that adopts a Kafka log lists every leader epoch of that log.
 */
const FRAME_HEADER_BYTES = 25
const LENGTH_BYTES = 8

const TYPES = [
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
] as const

/** The MessagePack encoder of all bodies, in the journal and in its snapshots. */
export const packr = new Packr({ useRecords: false, structuredClone: false })

/** A replica in the journal: once voters were the numbers of their nodes. */
type StoredReplicaId = ReplicaId | number

/** A mark in the journal: term, minor, start offset, voters, and those before them while they change. */
export type MarkFields = [
  number,
  number,
  number,
  readonly StoredReplicaId[],
  readonly StoredReplicaId[] | null,
]

export function markFields(mark: Mark): MarkFields {
  return [mark.term, mark.minor, mark.startOffset, mark.voters, mark.oldVoters]
}

/** The mark that `markFields` has made these of, in this release or one before. */
export function markOf([term, minor, startOffset, voters, oldVoters]: MarkFields): Mark {
  return {
    term,
    minor,
    startOffset,
    voters: voters.map(String),
    oldVoters: oldVoters === null ? null : oldVoters.map(String),
  }
}

/** The name of a replica; before they had names there were ids that nobody else knew. */
export function replicaIdOf(stored: unknown): ReplicaId {
  return typeof stored === 'string' ? stored : ''
}

export function votedForOf(stored: unknown): ReplicaId | null {
  return stored === null ? null : String(stored)
}

export function positionOf([term, minor, offset]: [number, number, number]): LogPosition {
  return { term, minor, offset }
}

function bodyOf(record: JournalRecord): unknown[] {
  switch (record.type) {
    case 'create': {
      const { topicId, topic, partition, replicaId, term, startOffset, marks } = record
      const ids = [Buffer.from(topicId, 'latin1'), replicaId]
      return [...ids, topic, partition, term, startOffset, marks.map(markFields)]
    }
    case 'hard-state':
      return [record.term, record.votedFor]
    case 'mark':
      return [markFields(record.mark), record.dropsEmpty]
    case 'marks': {
      const { keep, append, cutsBatches, keepsClaim } = record
      return [keep.term, keep.minor, keep.offset, append.map(markFields), cutsBatches, keepsClaim]
    }
    case 'reset':
      return [markFields(record.mark), record.startOffset, record.keepsClaim]
    case 'damage':
      return [record.from, record.claim.term, record.claim.minor, record.claim.offset]
    case 'log-start':
      return [record.startOffset]
    case 'replica-id':
      return [record.replicaId]
    case 'purged':
      return [record.endOffset]
    case 'claim':
      return [record.position.term, record.position.minor, record.position.offset]
    case 'segment':
      return [record.baseOffset, ...(record.summary === null ? [] : summaryFields(record.summary))]
    case 'txn-index':
      return [record.baseOffset, record.crc]
    case 'cleaned':
      return [record.endOffset]
    case 'gaps':
    case 'delete':
    case 'clean':
      return []
  }
}

/** The frame of a record. `unsyncedCount` is the number of LSNs, this one included, that were not yet synced. */
export function encodeFrame(record: JournalRecord, lsn: number, unsyncedCount: number): Buffer {
  const body = packr.pack(bodyOf(record))
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + body.length)
  writeInt32(frame, 0, frame.length - LENGTH_BYTES)
  writeInt64(frame, 8, lsn)
  writeInt32(frame, 16, unsyncedCount)
  writeInt32(frame, 20, record.ref)
  frame[24] = TYPES.indexOf(record.type)
  body.copy(frame, FRAME_HEADER_BYTES)
  writeInt32(frame, 4, crc32c(frame, LENGTH_BYTES, frame.length))
  return frame
}

interface JournalFrame {
  readonly lsn: number
  /** The LSN up to and with which everything was synced when the frame was written. */
  readonly syncedLsn: number
  readonly byteLength: number
  readonly record: JournalRecord
}

/** The frame at `position`, or null where there is no whole one. */
export function decodeFrame(bytes: Buffer, position: number): JournalFrame | null {
  if (position + FRAME_HEADER_BYTES > bytes.length) return null
  const byteLength = readInt32(bytes, position) + LENGTH_BYTES
  if (byteLength < FRAME_HEADER_BYTES) return null
  const end = position + byteLength
  if (end > bytes.length || bytes[position + 24]! >= TYPES.length) return null
  if (crc32c(bytes, position + LENGTH_BYTES, end) !== readInt32(bytes, position + 4) >>> 0) return null
  const lsn = readInt64(bytes, position + 8)
  const syncedLsn = lsn - (readInt32(bytes, position + 16) >>> 0)
  const ref = readInt32(bytes, position + 20) >>> 0
  const body = packr.unpack(bytes.subarray(position + FRAME_HEADER_BYTES, end)) as unknown[]
  return { lsn, syncedLsn, byteLength, record: recordOf(TYPES[bytes[position + 24]!]!, ref, body) }
}

/** The CRC has vouched for the body: it is what bodyOf made. */
function recordOf(type: JournalRecord['type'], ref: number, body: unknown[]): JournalRecord {
  const numbers = body as number[]
  switch (type) {
    case 'create':
      return {
        type,
        ref,
        topicId: (body[0] as Buffer).toString('latin1') as Uuid,
        replicaId: replicaIdOf(body[1]),
        topic: body[2] as string,
        partition: numbers[3]!,
        term: numbers[4]!,
        startOffset: numbers[5]!,
        marks: (body[6] as MarkFields[]).map(markOf),
      }
    case 'hard-state':
      return { type, ref, term: numbers[0]!, votedFor: votedForOf(body[1]) }
    case 'mark':
      return { type, ref, mark: markOf(body[0] as MarkFields), dropsEmpty: body[1] as boolean }
    case 'marks': {
      const keep = positionOf([numbers[0]!, numbers[1]!, numbers[2]!])
      const append = (body[3] as MarkFields[]).map(markOf)
      return { type, ref, keep, append, cutsBatches: body[4] === true, keepsClaim: body[5] === true }
    }
    case 'reset': {
      const mark = markOf(body[0] as MarkFields)
      return { type, ref, mark, startOffset: numbers[1]!, keepsClaim: body[2] === true }
    }
    case 'damage': {
      const claim = positionOf([numbers[1]!, numbers[2]!, numbers[3]!])
      return { type, ref, from: body[0] as number | null, claim }
    }
    case 'log-start':
      return { type, ref, startOffset: numbers[0]! }
    case 'replica-id':
      return { type, ref, replicaId: replicaIdOf(body[0]) }
    case 'purged':
      return { type, ref, endOffset: numbers[0]! }
    case 'claim':
      return { type, ref, position: positionOf([numbers[0]!, numbers[1]!, numbers[2]!]) }
    case 'segment':
      return {
        type,
        ref,
        baseOffset: numbers[0]!,
        summary: body.length > 1 ? summaryOf(numbers.slice(1)) : null,
      }
    case 'txn-index':
      return { type, ref, baseOffset: numbers[0]!, crc: numbers[1]! }
    case 'cleaned':
      return { type, ref, endOffset: numbers[0]! }
    case 'gaps':
    case 'delete':
      return { type, ref }
    case 'clean':
      return { type, ref: 0 }
  }
}

/** Brings the groups to what they are with `record`. Records of a group that is gone say nothing. */
export function applyRecord(groups: Map<number, JournalGroup>, record: JournalRecord): void {
  if (record.type === 'create') {
    const { ref, topicId, topic, partition, replicaId, term, startOffset } = record
    const marks = new Marks(record.marks)
    const group = {
      ref,
      topicId,
      topic,
      partition,
      replicaId,
      term,
      votedFor: null,
      marks,
      startOffset,
      isResetting: false,
      cutOffset: null,
      hasGaps: false,
      purgedEnd: 0,
      claim: null,
      damagedFrom: null,
      segments: new Map(),
      txnIndexCrcs: new Map(),
      cleanedEnd: null,
    }
    groups.set(ref, group)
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
      if (record.cutsBatches) group.cutOffset = record.keep.offset
      group.purgedEnd = Math.min(group.purgedEnd, record.keep.offset)
      // What conflicts was never committed: it may be forgotten.
      if (!record.keepsClaim && group.claim !== null && comparePositions(record.keep, group.claim) < 0)
        group.claim = record.keep
      if (group.damagedFrom !== null && record.keep.offset <= group.damagedFrom) group.damagedFrom = null
      return
    case 'reset':
      group.marks.restart(record.mark)
      group.startOffset = record.startOffset
      group.isResetting = true
      group.purgedEnd = 0
      group.cutOffset = null
      group.damagedFrom = null
      if (!record.keepsClaim) group.claim = null
      claim(group, { term: record.mark.term, minor: record.mark.minor, offset: record.startOffset })
      return
    case 'log-start':
      group.startOffset = record.startOffset
      group.isResetting = false
      group.cutOffset = null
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
      return
    case 'claim':
      claim(group, record.position)
      return
    case 'damage':
      group.damagedFrom = record.from
      claim(group, record.claim)
      return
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
    case 'delete':
      groups.delete(group.ref)
      return
  }
}

/** A log that ends before what was claimed still owes it: a claim goes down by a cut or a reset alone. */
function claim(group: JournalGroup, position: LogPosition): void {
  if (group.claim === null || comparePositions(position, group.claim) > 0) group.claim = position
}
