import { Packr } from 'msgpackr'
import { ANONYMOUS } from '../../base/access.ts'
import type { Fence } from '../../base/fence.ts'
import type { IdempotencyKey } from '../../base/idempotency-key.ts'
import { type Uuid, uuidFromBytes } from '../../base/uuid.ts'
import type { RecordHeader } from '../../protocol/records.ts'
import type { EventCodec } from '../machine.ts'
import type { EffectRecord, PartitionId } from './system-machine.ts'

/**
 * The event of effects: records that a machine owes to a partition, under the sequences that they have there for good.
 * Sequences count from 0 on for each target and never begin again, so that this sets the whole value of its key, the
 * first sequence.
 */
export interface EffectsEvent {
  readonly kind: 'effects'
  readonly target: PartitionId
  readonly firstSequence: number
  /** ms since 1970. */
  readonly timestamp: number
  readonly records: readonly EffectRecord[]
  /** See `Effect.user`. */
  readonly user?: string
}

/**
 * The event of a target: under which epoch its sequences are told to it, and which of them is 0 there. `nextSequence` is
 * the one after all that were ever decided, `doneSequence` the last that is there.
 */
export interface TargetEvent {
  readonly kind: 'target'
  readonly target: PartitionId
  readonly epoch: number
  readonly epochStart: number
  readonly nextSequence: number
  readonly doneSequence: number
}

/** The event of an answer that is kept for whoever sends the command again. `reply` is packed; null: it comes later. */
interface AnswerEvent extends IdempotencyKey {
  readonly kind: 'answer'
  /** The user that sent the key. Each user has its own keys. */
  readonly user: string
  /** ms since 1970. */
  readonly atMs: number
  readonly reply: Buffer | null
}

/** The event of a lock: the token under which a command was decided. `forgotten`: a lock that is not known any more, to have room. */
export interface TokenEvent extends Fence {
  readonly kind: 'token'
  /** The user that is charged for the entry. */
  readonly user: string
  readonly forgotten: string | null
}

/** The events that the shell of a machine writes to its log beside those of the system. */
export type OwnEvent =
  | EffectsEvent
  | AnswerEvent
  | TokenEvent
  /** Everything up to and with `sequence` is there. */
  | { readonly kind: 'done'; readonly target: PartitionId; readonly sequence: number }
  | TargetEvent
  /** The topic is gone for good. */
  | { readonly kind: 'gone'; readonly topicId: Uuid }
  /** The id that this machine's records have in every target, for good. */
  | { readonly kind: 'producer'; readonly producerId: number }
  /** The records from `startOffset` up to this one hold the whole state. See `LogStart`. */
  | { readonly kind: 'checkpoint'; readonly startOffset: number }
  /** See SourceLimit. */
  | { readonly kind: 'limit'; readonly source: PartitionId; readonly untilOffset: number | null }
  /** All of a source before `offset` has been taken; `missed` offsets of it were gone before they could be. */
  | {
      readonly kind: 'position'
      readonly source: PartitionId
      readonly offset: number
      readonly missed: number
    }

/** The events in the log of a system's machine. */
export type ShellEvent<Event> =
  | { readonly own: null; readonly event: Event }
  | { readonly own: OwnEvent; readonly event: null }

/** A record with this header is the shell's. The value is a msgpack array: the kind's number, then its fields in order. */
const OWN_HEADERS: readonly RecordHeader[] = [{ key: 'shell', value: null }]

const packr = new Packr({ useRecords: false })

/** The codec of a system's log, around the one of the system's own events. */
export function shellCodec<Event>(codec: EventCodec<Event>): EventCodec<ShellEvent<Event>> {
  return {
    encode({ own, event }) {
      if (own === null) return codec.encode(event)
      return { key: null, value: packr.pack(fieldsOf(own)), headers: OWN_HEADERS }
    },
    decode(key, value, headers) {
      if (headers === undefined || headers[0]?.key !== OWN_HEADERS[0]!.key) {
        const event = codec.decode(key, value, headers)
        return event === null ? null : { own: null, event }
      }
      if (value === null)
        throw new RangeError(
          'a record in the internal topic of a built-in service (such as locks or webhooks) has no value',
        )
      const own = eventOf(packr.unpack(value) as unknown[])
      return own === null ? null : { own, event: null }
    },
  }
}

function fieldsOf(event: OwnEvent): unknown[] {
  switch (event.kind) {
    case 'effects': {
      const records = event.records.map(({ key, value, headers }) =>
        headers === undefined
          ? [key, value]
          : [key, value, headers.map((header) => [header.key, header.value])],
      )
      return [0, ...idOf(event.target), event.firstSequence, event.timestamp, records, event.user ?? null]
    }
    case 'done':
      return [1, ...idOf(event.target), event.sequence]
    case 'target': {
      const { target, epoch, epochStart, nextSequence, doneSequence } = event
      return [2, ...idOf(target), epoch, epochStart, nextSequence, doneSequence]
    }
    case 'gone':
      return [3, Buffer.from(event.topicId, 'latin1')]
    case 'producer':
      return [4, event.producerId]
    case 'position':
      return [5, ...idOf(event.source), event.offset, event.missed]
    case 'answer':
      return [6, event.key, event.requestHash, event.atMs, event.reply, event.user]
    case 'token':
      return [7, event.lock, event.token, event.forgotten, event.user]
    case 'checkpoint':
      return [20, event.startOffset]
    case 'limit':
      return [8, ...idOf(event.source), event.untilOffset]
  }
}

function idOf({ topicId, partition }: PartitionId): [Buffer, number] {
  return [Buffer.from(topicId, 'latin1'), partition]
}

/** null: of a kind that a later version writes. */
function eventOf(fields: unknown[]): OwnEvent | null {
  const number = (index: number) => fields[index] as number
  const user = (index: number) => (fields[index] as string | undefined) ?? ANONYMOUS.name
  const id = () => ({ topicId: uuidFromBytes(fields[1] as Buffer, 0), partition: number(2) })
  switch (fields[0]) {
    case 0: {
      const records = (fields[5] as PackedRecord[]).map(recordOf)
      const charged = typeof fields[6] === 'string' ? { user: fields[6] } : {}
      return {
        kind: 'effects',
        target: id(),
        firstSequence: number(3),
        timestamp: number(4),
        records,
        ...charged,
      }
    }
    case 1:
      return { kind: 'done', target: id(), sequence: number(3) }
    case 2:
      return {
        kind: 'target',
        target: id(),
        epoch: number(3),
        epochStart: number(4),
        nextSequence: number(5),
        doneSequence: number(6),
      }
    case 3:
      return { kind: 'gone', topicId: uuidFromBytes(fields[1] as Buffer, 0) }
    case 4:
      return { kind: 'producer', producerId: number(1) }
    case 5:
      return { kind: 'position', source: id(), offset: number(3), missed: number(4) }
    case 6: {
      const [, key, requestHash] = fields as [number, string, string]
      const reply = copyOf(fields[4] as Buffer | null)
      return { kind: 'answer', user: user(5), key, requestHash, atMs: number(3), reply }
    }
    case 7: {
      const [, lock, token, forgotten] = fields as [number, string, number, string | null]
      return { kind: 'token', user: user(4), lock, token, forgotten }
    }
    case 8:
      return { kind: 'limit', source: id(), untilOffset: fields[3] as number | null }
    case 20:
      return { kind: 'checkpoint', startOffset: number(1) }
    default:
      return null
  }
}

type PackedRecord = [Buffer | null, Buffer | null, [string, Buffer | null][]?]

/** Keys and values are cut from the batch, which is only lent. */
function recordOf([key, value, headers]: PackedRecord): EffectRecord {
  const record = { key: copyOf(key), value: copyOf(value) }
  if (headers === undefined) return record
  return { ...record, headers: headers.map(([name, text]) => ({ key: name, value: copyOf(text) })) }
}

function copyOf(bytes: Buffer | null): Buffer | null {
  return bytes === null ? null : Buffer.from(bytes)
}
