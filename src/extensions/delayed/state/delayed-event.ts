import { Packr } from 'msgpackr'
import { uuidFromBytes } from '../../../base/uuid.ts'
import { encodePartitionId } from '../../../state-machine/service/adapter/adapter-event.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { EventCodec } from '../../../state-machine/state-machine.ts'

/** The locations of pending delayed records that were copied to the internal copies topic. */
export interface RecordCopies {
  /** The partition that holds the copies. */
  readonly id: PartitionId
  /** Flattened pairs of original offset and copy offset. */
  readonly offsets: readonly number[]
}

/** Registers records of one delay topic partition as pending. Carries the complete state of each record. */
export interface RecordsPendingEvent {
  readonly kind: 'pending'
  readonly queue: PartitionId
  readonly topic: string
  /** The topic's owner, who is charged for the memory. */
  readonly user?: string
  /** Flattened pairs of offset and due time (epoch milliseconds), sorted by offset. */
  readonly rows: readonly number[]
  /**
   * Flattened pairs of offset and `schedule-id`, for records with that header. Each record replaces the
   * pending record with the same ID. An offset that is not in `rows` only cancels the earlier record.
   */
  readonly scheduleIds: readonly (number | string)[]
  /**
   * The locations of these delayed records' copies in an internal topic, which let retention delete the
   * originals. Omitted if none has a copy.
   */
  readonly copies?: RecordCopies
}

/**
 * An event in the log of the delayed records service. Each event applies to one partition of a delay topic.
 */
export type DelayedEvent = { readonly queue: PartitionId } & (
  | RecordsPendingEvent
  /** Some pending records were copied to the copies topic. */
  | { readonly kind: 'copied'; readonly copies: RecordCopies }
  /** The record at `offset` is no longer pending. */
  | { readonly kind: 'completed'; readonly offset: number }
  /**
   * The records before `offset` were deleted from the delay topic. Records that have a copy remain pending.
   */
  | { readonly kind: 'deleted'; readonly offset: number }
  /** A client deleted the records before `offset`. None of them is delivered, even if it has a copy. */
  | { readonly kind: 'purged'; readonly offset: number }
  /** The delay topic was deleted. */
  | { readonly kind: 'topic-deleted' }
)

type EncodedCopies = [topicId: Buffer, partition: number, ...steps: number[]]
type EncodedPending = [
  topic: string | [topic: string, user: string],
  ids: (number | string)[],
  copies: EncodedCopies | null,
  ...steps: number[],
]

const packr = new Packr({ useRecords: false })

/**
 * Encodes the events of the delayed records service as MessagePack arrays: `[kind number, topic ID,
 * partition, ...fields]`. The fields by kind:
 * - `pending` (0): the topic name or `[topic, owner]`, the schedule IDs, the copies or null, then pairs of
 *   offset and due time
 * - `completed` (1), `deleted` (2), `purged` (5): the offset
 * - `topic-deleted` (3): none
 * - `copied` (4): the copies
 *
 * Copies are encoded as `[topic ID, partition, ...offset pairs]`. Every pair is delta-encoded against the
 * previous pair.
 */
export const delayedCodec: EventCodec<DelayedEvent> = {
  encode(event) {
    return { key: null, value: packr.pack(encodeFields(event)) }
  },
  decode(_key, value) {
    if (value === null) return null
    const fields = packr.unpack(value) as [number, Buffer, number, ...unknown[]]
    const queue = { topicId: uuidFromBytes(fields[1], 0), partition: fields[2] }
    switch (fields[0]) {
      case 0: {
        const [topic, scheduleIds, copies, ...deltas] = fields.slice(3) as EncodedPending
        const names = typeof topic === 'string' ? { topic } : { topic: topic[0], user: topic[1] }
        const event = { kind: 'pending', queue, ...names, scheduleIds, rows: fromDeltas(deltas) } as const
        return copies === null ? event : { ...event, copies: decodeCopies(copies) }
      }
      case 1:
        return { kind: 'completed', queue, offset: fields[3] as number }
      case 2:
        return { kind: 'deleted', queue, offset: fields[3] as number }
      case 3:
        return { kind: 'topic-deleted', queue }
      case 4:
        return { kind: 'copied', queue, copies: decodeCopies(fields[3] as EncodedCopies) }
      case 5:
        return { kind: 'purged', queue, offset: fields[3] as number }
      default:
        return null
    }
  },
}

function encodeFields(event: DelayedEvent): readonly unknown[] {
  const id = encodePartitionId(event.queue)
  switch (event.kind) {
    case 'pending': {
      const topic = event.user === undefined ? event.topic : [event.topic, event.user]
      return [0, ...id, topic, event.scheduleIds, encodeCopies(event.copies), ...toDeltas(event.rows)]
    }
    case 'completed':
      return [1, ...id, event.offset]
    case 'deleted':
      return [2, ...id, event.offset]
    case 'topic-deleted':
      return [3, ...id]
    case 'copied':
      return [4, ...id, encodeCopies(event.copies)]
    case 'purged':
      return [5, ...id, event.offset]
  }
}

function encodeCopies(copies: RecordCopies | undefined): EncodedCopies | null {
  return copies === undefined ? null : [...encodePartitionId(copies.id), ...toDeltas(copies.offsets)]
}

function decodeCopies([topicId, partition, ...deltas]: EncodedCopies): RecordCopies {
  return { id: { topicId: uuidFromBytes(topicId, 0), partition }, offsets: fromDeltas(deltas) }
}

function toDeltas(rows: readonly number[]): number[] {
  return rows.map((value, index) => value - (rows[index - 2] ?? 0))
}

function fromDeltas(deltas: readonly number[]): number[] {
  const rows: number[] = []
  for (const [index, delta] of deltas.entries()) rows.push(delta + (rows[index - 2] ?? 0))
  return rows
}
