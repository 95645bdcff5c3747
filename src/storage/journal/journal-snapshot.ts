import { readInt32, readInt64, writeInt32, writeInt64 } from '../../base/bytes.ts'
import type { TimeSlice } from '../../base/time-slice.ts'
import type { Uuid } from '../../base/uuid.ts'
import { crc32c } from '../../protocol/crc32c.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import { Marks } from '../../raft/model/term-marks.ts'
import {
  decodeLogPosition,
  decodeMarkFields,
  encodeMarkFields,
  type JournalGroup,
  journalPackr,
  type MarkFields,
} from './journal-record.ts'
import { decodeSegmentSummary, encodeSegmentSummary } from './segment-summary.ts'

/**
 * The first bytes of a journal snapshot, the file that holds the state of all Raft groups. Layout: `MRS1` ·
 * LSN int64 · length uint32 · CRC-32C uint32 (of LSN and body) · next group ID uint32 · body (MessagePack
 * array).
 */
const SNAPSHOT_MAGIC = 'MRS1'
const SNAPSHOT_HEADER_BYTES = 24
/** The MessagePack type byte of an array with a uint32 length. */
const ARRAY_32 = 0xdd
const ARRAY_32_BYTES = 5
/**
 * The number of groups and segment summaries to encode between two clock checks: a fraction of a millisecond.
 */
const SLICE_ROWS = 128

/**
 * Encodes a point-in-time snapshot of all Raft groups across several event loop iterations. The journal calls
 * `beforeChange` before modifying a group, so changes made after construction are not in the snapshot.
 */
export class JournalSnapshotEncoder {
  readonly #groups: ReadonlyMap<number, JournalGroup>
  readonly #lsn: number
  readonly #nextRef: number
  readonly #parts: Buffer[] = []
  /** The IDs of the groups that are already in the snapshot, or must stay out of it. */
  readonly #encodedRefs = new Set<number>()
  #count = 0
  #isDone = false

  /**
   * Starts a snapshot of the Raft groups in the journal. `lsn` is the sequence number of the last record
   * applied to `groups`. Groups with an ID of `nextRef` or higher are newer than the snapshot.
   */
  constructor(groups: ReadonlyMap<number, JournalGroup>, lsn: number, nextRef: number) {
    this.#groups = groups
    this.#lsn = lsn
    this.#nextRef = nextRef
  }

  /**
   * Captures a group's current state in the snapshot. Call it before the group is changed, created or
   * deleted.
   */
  beforeChange(ref: number): void {
    if (this.#isDone || this.#encodedRefs.has(ref)) return
    this.#encodedRefs.add(ref)
    const group = this.#groups.get(ref)
    if (group !== undefined) this.#encodeGroups([group])
  }

  /**
   * Encodes the remaining groups, yielding to the event loop regularly, and resolves to the file's bytes.
   * Call it only once.
   */
  async encode(timeSlice: TimeSlice): Promise<Buffer> {
    let slice: JournalGroup[] = []
    let sliceRows = 0
    for (const group of this.#groups.values()) {
      if (group.ref >= this.#nextRef || this.#encodedRefs.has(group.ref)) continue
      this.#encodedRefs.add(group.ref)
      slice.push(group)
      sliceRows += 1 + group.segments.size
      if (sliceRows < SLICE_ROWS) continue
      sliceRows = 0
      this.#encodeGroups(slice)
      slice = []
      if (timeSlice.isExpired) await timeSlice.next()
    }
    this.#encodeGroups(slice)
    this.#isDone = true
    return this.#assembleFile()
  }

  #encodeGroups(groups: readonly JournalGroup[]): void {
    if (groups.length === 0) return
    this.#count += groups.length
    const encoded = journalPackr.pack(groups.map(groupToRow))
    this.#parts.push(Buffer.from(encoded.subarray(arrayHeaderBytes(encoded))))
  }

  #assembleFile(): Buffer {
    const bodyBytes = this.#parts.reduce((sum, part) => sum + part.length, ARRAY_32_BYTES)
    const bytes = Buffer.allocUnsafe(SNAPSHOT_HEADER_BYTES + bodyBytes)
    bytes.write(SNAPSHOT_MAGIC, 0, 'latin1')
    writeInt64(bytes, 4, this.#lsn)
    writeInt32(bytes, 12, bodyBytes)
    writeInt32(bytes, 20, this.#nextRef)
    bytes[SNAPSHOT_HEADER_BYTES] = ARRAY_32
    writeInt32(bytes, SNAPSHOT_HEADER_BYTES + 1, this.#count)
    let at = SNAPSHOT_HEADER_BYTES + ARRAY_32_BYTES
    for (const part of this.#parts) at += part.copy(bytes, at)
    writeInt32(bytes, 16, snapshotCrc(bytes))
    return bytes
  }
}

/** Returns the header size of an encoded MessagePack array. */
function arrayHeaderBytes(encoded: Buffer): number {
  const first = encoded[0]!
  if (first < 0xa0) return 1
  return first === ARRAY_32 ? ARRAY_32_BYTES : 3
}

function groupToRow(group: JournalGroup): unknown[] {
  return [
    group.ref,
    Buffer.from(group.topicId, 'latin1'),
    group.topic,
    group.partition,
    group.replicaId,
    group.term,
    group.votedFor,
    group.marks.list().map(encodeMarkFields),
    group.startOffset,
    group.isResetting,
    group.claim === null ? null : [group.claim.term, group.claim.minor, group.claim.offset],
    group.damagedFrom,
    group.pendingTruncationOffset,
    group.hasGaps,
    group.purgedEnd,
    Array.from(group.segments, ([baseOffset, summary]) => [baseOffset, ...encodeSegmentSummary(summary)]),
    [...group.txnIndexCrcs],
    group.cleanedEnd,
    group.snapshotCrcs && [...group.snapshotCrcs],
    group.walEpoch,
  ]
}

function snapshotCrc(bytes: Buffer): number {
  return crc32c(bytes, 20, bytes.length, crc32c(bytes, 4, 12))
}

interface JournalSnapshot {
  readonly lsn: number
  readonly nextRef: number
  readonly groups: Map<number, JournalGroup>
}

/** Decodes a Raft journal snapshot file. Returns null if the file is incomplete or corrupt. */
export function decodeJournalSnapshot(bytes: Buffer): JournalSnapshot | null {
  if (bytes.length < SNAPSHOT_HEADER_BYTES || bytes.toString('latin1', 0, 4) !== SNAPSHOT_MAGIC) return null
  if (readInt32(bytes, 12) !== bytes.length - SNAPSHOT_HEADER_BYTES) return null
  if (readInt32(bytes, 16) >>> 0 !== snapshotCrc(bytes)) return null
  const groups = new Map<number, JournalGroup>()
  for (const row of journalPackr.unpack(bytes.subarray(SNAPSHOT_HEADER_BYTES)) as unknown[][]) {
    const claim = row[10] as [number, number, number] | null
    const segments = row[15] as number[][]
    groups.set(row[0] as number, {
      ref: row[0] as number,
      topicId: (row[1] as Buffer).toString('latin1') as Uuid,
      topic: row[2] as string,
      partition: row[3] as number,
      replicaId: row[4] as ReplicaId,
      term: row[5] as number,
      votedFor: row[6] as ReplicaId | null,
      marks: new Marks((row[7] as MarkFields[]).map(decodeMarkFields)),
      startOffset: row[8] as number,
      isResetting: row[9] as boolean,
      claim: claim === null ? null : decodeLogPosition(claim),
      damagedFrom: row[11] as number | null,
      pendingTruncationOffset: row[12] as number | null,
      hasGaps: row[13] as boolean,
      purgedEnd: row[14] as number,
      segments: new Map(segments.map((fields) => [fields[0]!, decodeSegmentSummary(fields.slice(1))])),
      txnIndexCrcs: new Map(row[16] as [number, number][]),
      cleanedEnd: row[17] as number | null,
      snapshotCrcs: row[18] === null ? null : new Map(row[18] as [number, number][]),
      walEpoch: (row[19] as number | undefined) ?? 0,
    })
  }
  return { lsn: readInt64(bytes, 4), nextRef: readInt32(bytes, 20) >>> 0, groups }
}
