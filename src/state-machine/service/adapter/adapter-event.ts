import { Packr } from 'msgpackr'
import { packLarge } from '../../../base/message-pack.ts'
import { type Uuid, uuidFromBytes } from '../../../base/uuid.ts'
import type { Fence } from '../../../model/broker/fencing-token.ts'
import type { DecodedRecord, RecordHeader } from '../../../protocol/records.ts'
import type { EventCodec } from '../../state-machine.ts'
import { decodeLegacyReply, encodeLegacyReply, type LegacySessionCodec } from '../requests/legacy-sessions.ts'
import type { RelayBatch } from '../requests/relayed-rows.ts'
import { SESSION_TYPES, type SessionEvent, type SessionReply } from '../requests/session.ts'
import type { EffectRecord, PartitionId } from '../service-machine.ts'
import type { ValueBlock } from '../values/value-block.ts'

/**
 * Adds records for one target partition to the output buffer. Their sequences are permanent, start at 0 for each
 * target and never reset. `firstSequence` therefore identifies the entry, and a checkpoint can repeat the
 * event.
 */
export interface EffectsEvent {
  readonly kind: 'effects'
  readonly target: PartitionId
  readonly firstSequence: number
  /** The timestamp of the records, in ms since the Unix epoch. */
  readonly timestamp: number
  readonly records: readonly EffectRecord[]
  /** The user that is charged for the records' memory. */
  readonly user?: string
}

/**
 * Sets the output buffer's delivery state for a target partition: the producer epoch, the sequence at which that
 * epoch starts, the next sequence to assign, and the last delivered sequence.
 */
export interface OutputTargetEvent {
  readonly kind: 'target'
  readonly target: PartitionId
  readonly epoch: number
  readonly epochStart: number
  readonly nextSequence: number
  readonly deliveredSequence: number
}

/** Stores the receipts of a user's idempotency keys. See receipt-table.ts for the layout of the rows. */
export interface ReceiptsEvent {
  readonly kind: 'key-receipts'
  readonly user: string
  readonly rows: Buffer
}

/** Stores a user's idempotency slots that no longer have replies. Written by checkpoints. */
export interface RetiredSlotsEvent {
  readonly kind: 'retired-slots'
  readonly user: string
  /** When the slots were last used, in ms since the Unix epoch. */
  readonly atMs: number
  readonly slots: readonly (readonly [hash: number, sequence: number])[]
}

/**
 * Records the fencing token of an accepted command. `evictedLock` is a lock whose entry is removed to free
 * memory.
 */
export interface FencingTokenEvent extends Fence {
  readonly kind: 'token'
  /** The user that is charged for the stored fencing token's memory. */
  readonly user: string
  readonly evictedLock: string | null
}

/** Adds receipts to the latest batch of an application's outbox table, or starts a later batch. See `RowReceipts`. */
export interface RowReceiptsEvent extends RelayBatch {
  readonly kind: 'receipts'
  /** The user that is charged for the memory. */
  readonly user: string
  readonly isClosed: boolean
  /** The IDs of applied rows, separated by spaces. */
  readonly rowIds: string
  /** If true, the event removes the outbox's entry instead. Null in an entry of format 12. */
  readonly isDeletion: boolean | null
}

/**
 * The bookkeeping events that `ServiceAdapter` writes to a service's log, in addition to the service's own
 * events.
 */
export type InternalEvent =
  | EffectsEvent
  | SessionEvent
  | ReceiptsEvent
  | RetiredSlotsEvent
  | ValueBlock
  | FencingTokenEvent
  | RowReceiptsEvent
  /**
   * An event recording that the target partition has committed all output records up to and including
   * `sequence`.
   */
  | { readonly kind: 'delivered'; readonly target: PartitionId; readonly sequence: number }
  | OutputTargetEvent
  /** Removes all output buffer and inbox state for a deleted topic. */
  | { readonly kind: 'topic-deleted'; readonly topicId: Uuid }
  /** Assigns the permanent producer ID with which the output buffer writes to every target. */
  | { readonly kind: 'producer'; readonly producerId: number }
  /**
   * Ends a checkpoint: the records from `startOffset` to this event contain the complete state. See
   * `LogStartValidator`.
   */
  | { readonly kind: 'checkpoint'; readonly startOffset: number }
  /** Sets the offset up to which a source partition must be consumed. See `SourceLimit`. */
  | { readonly kind: 'limit'; readonly source: PartitionId; readonly untilOffset: number | null }
  /**
   * The source was consumed up to `offset` (exclusive). `missed` counts the offsets that were deleted before
   * they were consumed.
   */
  | {
      readonly kind: 'position'
      readonly source: PartitionId
      readonly offset: number
      readonly missed: number
    }

/**
 * An entry in a built-in service's log: either one of the service's events or an internal bookkeeping event.
 */
export type AdapterEvent<Event> =
  | { readonly internal: null; readonly event: Event }
  | { readonly internal: InternalEvent; readonly event: null }

/**
 * Marks a record as an `InternalEvent`. The record's value is a MessagePack array of a type number followed
 * by the fields.
 */
const INTERNAL_HEADERS: readonly RecordHeader[] = [{ key: 'adapter', value: null }]

const SESSION_RECORD = 14
const VALUE_BLOCK_TYPE = 21

const packr = new Packr({ useRecords: false })

/** Extends a service's event codec so that it also encodes and decodes internal bookkeeping events. */
export function adapterCodec<Event>(codec: LegacySessionCodec<Event>): EventCodec<AdapterEvent<Event>> {
  return {
    encode({ internal, event }) {
      if (internal === null) return codec.encode(event)
      if (
        internal.kind === 'session' &&
        internal.isLegacy &&
        internal.type !== 'key' &&
        internal.type !== 'slot'
      )
        return codec.encodeSession!(internal)
      const isInPlace = internal.kind === 'values' && internal.memory !== undefined
      const value = isInPlace ? encodeInPlace(internal) : packLarge(packr, encodeFields(internal))
      return { key: null, value, headers: INTERNAL_HEADERS }
    },
    decode(key, value, headers) {
      if (headers === undefined || headers[0]?.key !== INTERNAL_HEADERS[0]!.key) {
        const event = codec.decode(key, value, headers)
        const internal = codec.decodeSession?.(event, key, value)
        if (internal) return { internal, event: null }
        return event === null ? null : { internal: null, event }
      }
      if (value === null)
        throw new RangeError(
          'a record in the internal topic of a built-in service (such as locks or webhooks) has no value',
        )
      // A broker's reply is retained, with any Buffers in it.
      const internal = decodeFields(
        packr.unpack(value[1] === SESSION_RECORD ? Buffer.from(value) : value) as unknown[],
      )
      return internal === null ? null : { internal, event: null }
    },
  }
}

/** Encodes a large block as `packr` would, but without a copy of its bytes, which are the last field. */
function encodeInPlace(block: ValueBlock): Buffer {
  const memory = block.memory!
  const fields = packr.pack(encodeFields({ ...block, bytes: Buffer.alloc(0) }))
  // Replaces the two bytes of the empty `bin 8` with the type and length of a `bin 32`.
  const typeAt = memory.length - block.bytes.length - 5
  const start = typeAt - (fields.length - 2)
  fields.copy(memory, start)
  memory[typeAt] = 0xc6
  memory.writeUInt32BE(block.bytes.length, typeAt + 1)
  return memory.subarray(start)
}

/** Decodes a record of a service's log if it holds stored values. Returns null for any other record. */
export function decodeValueBlock({ value, headers }: DecodedRecord): ValueBlock | null {
  // The type number follows the one-byte header of the MessagePack array.
  if (headers[0]?.key !== INTERNAL_HEADERS[0]!.key || value?.[1] !== VALUE_BLOCK_TYPE) return null
  return decodeFields(packr.unpack(value) as unknown[]) as ValueBlock
}

function encodeFields(event: InternalEvent): unknown[] {
  switch (event.kind) {
    case 'effects': {
      const records = event.records.map(({ key, value, headers }) =>
        headers === undefined
          ? [key, value]
          : [key, value, headers.map((header) => [header.key, header.value])],
      )
      const { target, firstSequence, timestamp, user = null } = event
      return [0, ...encodePartitionId(target), firstSequence, timestamp, records, user]
    }
    case 'delivered':
      return [1, ...encodePartitionId(event.target), event.sequence]
    case 'target': {
      const { target, epoch, epochStart, nextSequence, deliveredSequence } = event
      return [2, ...encodePartitionId(target), epoch, epochStart, nextSequence, deliveredSequence]
    }
    case 'topic-deleted':
      return [3, Buffer.from(event.topicId, 'latin1')]
    case 'producer':
      return [4, event.producerId]
    case 'position':
      return [5, ...encodePartitionId(event.source), event.offset, event.missed]
    case 'session': {
      if (event.isLegacy) return encodeLegacyReply(event)
      const { type, user, sender, sequence, atMs, timeline, replies } = event
      return [SESSION_RECORD, SESSION_TYPES.indexOf(type), user, sender, sequence, atMs, timeline, replies]
    }
    case 'key-receipts':
      return [13, event.user, event.rows]
    case 'retired-slots':
      return [12, event.user, event.atMs, event.slots]
    case 'token':
      return [7, event.lock, event.token, event.evictedLock, event.user]
    case 'values':
      return [VALUE_BLOCK_TYPE, event.keys, event.ends, event.bytes]
    case 'receipts':
      return [40, event.user, event.outbox, event.batch, event.isClosed, event.rowIds, event.isDeletion]
    case 'checkpoint':
      return [20, event.startOffset]
    case 'limit':
      return [8, ...encodePartitionId(event.source), event.untilOffset]
  }
}

/** Returns the two MessagePack fields that identify a partition in a stored event. */
export function encodePartitionId({ topicId, partition }: PartitionId): [Buffer, number] {
  return [Buffer.from(topicId, 'latin1'), partition]
}

/** Decodes an internal event, or returns null for an unknown type from a newer version. */
function decodeFields(fields: unknown[]): InternalEvent | null {
  const numberAt = (index: number) => fields[index] as number
  const id = () => ({ topicId: uuidFromBytes(fields[1] as Buffer, 0), partition: numberAt(2) })
  switch (fields[0]) {
    case 0: {
      const records = (fields[5] as EncodedRecord[]).map(decodeRecord)
      const charged = typeof fields[6] === 'string' ? { user: fields[6] } : {}
      const firstSequence = numberAt(3)
      const timestamp = numberAt(4)
      return { kind: 'effects', target: id(), firstSequence, timestamp, records, ...charged }
    }
    case 1:
      return { kind: 'delivered', target: id(), sequence: numberAt(3) }
    case 2: {
      const [epoch, epochStart, nextSequence, deliveredSequence] = fields.slice(3) as EncodedTarget
      return { kind: 'target', target: id(), epoch, epochStart, nextSequence, deliveredSequence }
    }
    case 3:
      return { kind: 'topic-deleted', topicId: uuidFromBytes(fields[1] as Buffer, 0) }
    case 4:
      return { kind: 'producer', producerId: numberAt(1) }
    case 5:
      return { kind: 'position', source: id(), offset: numberAt(3), missed: numberAt(4) }
    case 6:
      return decodeLegacyReply(fields)
    case 7: {
      const [, lock, token, evictedLock] = fields as [number, string, number, string | null]
      return { kind: 'token', user: fields[4] as string, lock, token, evictedLock }
    }
    case 8:
      return { kind: 'limit', source: id(), untilOffset: fields[3] as number | null }
    case 12: {
      const [, user, atMs, slots] = fields as [number, string, number, RetiredSlotsEvent['slots']]
      return { kind: 'retired-slots', user, atMs, slots }
    }
    case 13:
      return { kind: 'key-receipts', user: fields[1] as string, rows: Buffer.from(fields[2] as Buffer) }
    case SESSION_RECORD: {
      const [, typeIndex, user, sender, sequence, atMs, timeline, replies] = fields as EncodedSession
      const type = SESSION_TYPES[typeIndex]!
      return { kind: 'session', type, user, sender, sequence, atMs, timeline, isLegacy: false, replies }
    }
    case VALUE_BLOCK_TYPE: {
      const [, keys, ends, bytes] = fields as [number, number[], number[], Buffer]
      return { kind: 'values', keys, ends, bytes }
    }
    case 40: {
      const [user, outbox, batch, isClosed, rowIds, last] = fields.slice(1) as EncodedReceipts
      // Format 12 has null or the ID of an evicted outbox there.
      const isDeletion = typeof last === 'boolean' ? last : null
      return { kind: 'receipts', user, outbox, batch, isClosed, rowIds, isDeletion }
    }
    case 20:
      return { kind: 'checkpoint', startOffset: numberAt(1) }
    default:
      return null
  }
}

type EncodedReceipts = [string, string, number, boolean, string, unknown]
type EncodedSession = [number, number, string, string, number, number, number, SessionReply[]]
type EncodedTarget = [number, number, number, number]
type EncodedRecord = [Buffer | null, Buffer | null, [string, Buffer | null][]?]

/**
 * Decodes an output record. The bytes are copied, because the batch buffer is valid only during the replay
 * callback.
 */
function decodeRecord([key, value, headers]: EncodedRecord): EffectRecord {
  const record = { key: copyOf(key), value: copyOf(value) }
  if (headers === undefined) return record
  return { ...record, headers: headers.map(([name, text]) => ({ key: name, value: copyOf(text) })) }
}

function copyOf(bytes: Buffer | null): Buffer | null {
  return bytes === null ? null : Buffer.from(bytes)
}
