import { AssertionError } from '../base/assert.ts'
import { readEndTransactionMarker } from '../protocol/control-record.ts'
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
} from '../protocol/record-batch.ts'
import { decodeRecords } from '../protocol/records.ts'
import type { HostedMachine } from './hosted-machine.ts'
import { CodecNotLoadedError, type EventCodec } from './state-machine.ts'

/**
 * Thrown if a state machine fails to decode or apply a record of its log. Every later replay would reach the
 * same record.
 */
export class ReplayError extends Error {
  override readonly name = 'ReplayError'
  /** The base offset of the batch that contains the record. */
  readonly offset: number

  constructor(offset: number, cause: unknown) {
    super(`failed to apply log records starting at offset ${offset}: ${String(cause)}`, { cause })
    this.offset = offset
  }
}

type ReplayTarget<Event> = Pick<
  HostedMachine<never, Event, never>,
  'apply' | 'applyInTransaction' | 'endTransaction'
>

/**
 * Applies the events and transaction markers of one stored batch to a state machine.
 * @throws ReplayError if a record cannot be decoded or applied
 */
export function replayBatch<Event>(
  batch: Buffer,
  codec: EventCodec<Event>,
  machine: ReplayTarget<Event>,
): void {
  try {
    visitEventBatch(batch, codec, machine)
  } catch (error) {
    if (error instanceof AssertionError || error instanceof CodecNotLoadedError) throw error
    throw new ReplayError(batchBaseOffset(batch, 0), error)
  }
}

/** Returns the events of a batch from `fromOffset` on, including those of open transactions. */
export function decodeEvents<Event>(batch: Buffer, codec: EventCodec<Event>, fromOffset = 0): Event[] {
  const events: Event[] = []
  const apply = (event: Event) => void events.push(event)
  visitEventBatch(batch, codec, { apply, applyInTransaction: apply }, fromOffset)
  return events
}

/**
 * Decodes one batch of a state machine's log and passes its contents to `visitor`. Skips events before
 * `fromOffset` and records that the codec does not recognize. Throws if the batch is corrupt.
 */
export function visitEventBatch<Event>(
  batch: Buffer,
  codec: EventCodec<Event>,
  visitor: ReplayTarget<Event>,
  fromOffset = 0,
): void {
  const producerId = batchProducerId(batch, 0)
  if (batchIsControl(batch, 0)) {
    const marker = readEndTransactionMarker(batch, 0)
    if (marker !== null) visitor.endTransaction?.(producerId, marker.committed)
    return
  }
  const isTransactional = batchIsTransactional(batch, 0)
  for (const { offset, key, value, headers } of decodeRecords(batch)) {
    if (offset < fromOffset) continue
    const event = codec.decode(key, value, headers)
    if (event === null) continue
    if (isTransactional) visitor.applyInTransaction?.(event, producerId)
    else visitor.apply(event, offset)
  }
}
