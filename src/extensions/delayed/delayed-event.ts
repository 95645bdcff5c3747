import { Packr } from 'msgpackr'
import { uuidFromBytes } from '../../base/uuid.ts'
import type { EventCodec } from '../../machine/machine.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'

/** Copies of records that wait. */
export interface Copies {
  /** The partition that has them. */
  readonly id: PartitionId
  /** The offset of each record, and that of its copy, in turns. */
  readonly offsets: readonly number[]
}

/** Records of a waiting room that wait: the whole value of each. */
export interface WaitingEvent {
  readonly kind: 'waiting'
  readonly room: PartitionId
  readonly topic: string
  /** The topic's owner, who is charged for the memory. */
  readonly user?: string
  /** The offset of each and when it is due, in turns, in order of the offsets. */
  readonly rows: readonly number[]
  /**
   * Offset and `schedule-id`, in turns, of those that brought one: each takes the place of the one that waits under it. One that has no
   * row only takes it away.
   */
  readonly ids: readonly (number | string)[]
  /** Left out where there are none. */
  readonly copies?: Copies
}

/** The events of delayed records, each about those of one partition of a waiting room. */
export type DelayedEvent = { readonly room: PartitionId } & (
  | WaitingEvent
  /** There are copies of some. */
  | { readonly kind: 'copied'; readonly copies: Copies }
  /** It waits no longer. */
  | { readonly kind: 'ended'; readonly offset: number }
  /** All before the offset were deleted; those that have a copy wait on. */
  | { readonly kind: 'deleted'; readonly offset: number }
  /** All before the offset are not to be delivered, copies or not. */
  | { readonly kind: 'taken-back'; readonly offset: number }
  /** The partition is gone with its topic. */
  | { readonly kind: 'gone' }
)

type PackedCopies = [topicId: Buffer, partition: number, ...steps: number[]]
type PackedWaiting = [
  topic: string | [topic: string, user: string],
  ids: (number | string)[],
  copies: PackedCopies | null,
  ...steps: number[],
]

const packr = new Packr({ useRecords: false })

/**
 * The codec of the log. A value is a MessagePack array: the kind's number, the topic's id and the partition, then of `ended` (1) and
 * `deleted` (2) and `taken-back` (5) the offset, of `gone` (3) nothing, of `copied` (4) the copies, of `waiting` (0) the topic (with its owner as a pair), the ids, the copies or null,
 * and offset and due time in turns, each less the one before. Copies are an array of their topic's id and partition, and of the offsets
 * in the same way.
 */
export const delayedCodec: EventCodec<DelayedEvent> = {
  encode(event) {
    return { key: null, value: packr.pack(fieldsOf(event)) }
  },
  decode(_key, value) {
    if (value === null) return null
    const fields = packr.unpack(value) as [number, Buffer, number, ...unknown[]]
    const room = { topicId: uuidFromBytes(fields[1], 0), partition: fields[2] }
    switch (fields[0]) {
      case 0: {
        const [topic, ids, copies, ...steps] = fields.slice(3) as PackedWaiting
        const names = typeof topic === 'string' ? { topic } : { topic: topic[0], user: topic[1] }
        const event = { kind: 'waiting', room, ...names, ids, rows: sums(steps) } as const
        return copies === null ? event : { ...event, copies: copiesOf(copies) }
      }
      case 1:
        return { kind: 'ended', room, offset: fields[3] as number }
      case 2:
        return { kind: 'deleted', room, offset: fields[3] as number }
      case 3:
        return { kind: 'gone', room }
      case 4:
        return { kind: 'copied', room, copies: copiesOf(fields[3] as PackedCopies) }
      case 5:
        return { kind: 'taken-back', room, offset: fields[3] as number }
      default:
        return null
    }
  },
}

function fieldsOf(event: DelayedEvent): readonly unknown[] {
  const id = idOf(event.room)
  switch (event.kind) {
    case 'waiting':
      return [
        0,
        ...id,
        event.user === undefined ? event.topic : [event.topic, event.user],
        event.ids,
        packedCopies(event.copies),
        ...steps(event.rows),
      ]
    case 'ended':
      return [1, ...id, event.offset]
    case 'deleted':
      return [2, ...id, event.offset]
    case 'gone':
      return [3, ...id]
    case 'copied':
      return [4, ...id, packedCopies(event.copies)]
    case 'taken-back':
      return [5, ...id, event.offset]
  }
}

function packedCopies(copies: Copies | undefined): PackedCopies | null {
  return copies === undefined ? null : [...idOf(copies.id), ...steps(copies.offsets)]
}

function copiesOf([topicId, partition, ...steps]: PackedCopies): Copies {
  return { id: { topicId: uuidFromBytes(topicId, 0), partition }, offsets: sums(steps) }
}

function idOf({ topicId, partition }: PartitionId): [Buffer, number] {
  return [Buffer.from(topicId, 'latin1'), partition]
}

function steps(rows: readonly number[]): number[] {
  return rows.map((value, index) => value - (rows[index - 2] ?? 0))
}

function sums(steps: readonly number[]): number[] {
  const rows: number[] = []
  for (const [index, step] of steps.entries()) rows.push(step + (rows[index - 2] ?? 0))
  return rows
}
