import { encodeEndTransactionMarker, readEndTransactionMarker } from '../protocol/control-record.ts'
import { batchIsControl, batchIsTransactional, batchProducerId } from '../protocol/record-batch.ts'
import { decodeRecords, encodeBatch, type RecordInput } from '../protocol/records.ts'
import type { EventCodec } from './machine.ts'

/** The transactional producer that a batch belongs to. */
export interface ProducerIdentity {
  readonly id: number
  readonly epoch: number
}

/** The reader of a batch of a machine's log, called by what it means. */
export interface BatchVisitor<Event> {
  event(event: Event): void
  /** An event that counts only once its producer's transaction ends with a commit. */
  eventInTransaction(event: Event, producerId: number): void
  marker(producerId: number, isCommit: boolean): void
}

const RECORD_OVERHEAD_BYTES = 32
const BATCH_OVERHEAD_BYTES = 128
const HEADER_OVERHEAD_BYTES = 10

/**
 * Packs a machine's events into batches for its log, in order, one record an event. The events of one decision lie in one
 * batch, so that a crash keeps all of them or none, and other decisions with them as long as `batchBytesMax` is not
 * passed. Those of a decision that is larger by itself are spread over several, unless `isAtomic`; an event above that
 * has a batch of its own.
 */
export class EventBatches<Event> {
  readonly #codec: EventCodec<Event>
  readonly #batchBytesMax: number
  readonly #producer: ProducerIdentity | null
  readonly #isAtomic: boolean
  /** Of the decision that is being made. */
  #open: RecordInput[] = []
  #openBytes = 0
  #sealed: Buffer[] = []
  #records: RecordInput[] = []
  #byteLength = BATCH_OVERHEAD_BYTES
  #addedBytes = 0

  constructor(
    codec: EventCodec<Event>,
    batchBytesMax: number,
    producer: ProducerIdentity | null = null,
    isAtomic = false,
  ) {
    this.#codec = codec
    this.#isAtomic = isAtomic
    this.#batchBytesMax = batchBytesMax
    this.#producer = producer
  }

  get isEmpty(): boolean {
    return this.#records.length === 0 && this.#sealed.length === 0
  }

  /** Takes the events of one decision; see `close`. */
  add(events: readonly Event[], wallMs: number): void {
    this.write(events, wallMs)
    this.close()
  }

  /** Takes events of the decision that is being made. Returns how many bytes that has come to. */
  write(events: readonly Event[], wallMs: number): number {
    for (const event of events) {
      const { key, value, headers } = this.#codec.encode(event)
      const record =
        headers === undefined ? { timestamp: wallMs, key, value } : { timestamp: wallMs, key, value, headers }
      this.#open.push(record)
      this.#openBytes += recordBytes(record)
    }
    return this.#openBytes
  }

  /**
   * The decision is whole.
   * @throws RangeError when its events do not fit in a batch and must not be spread
   */
  close(): void {
    const records = this.#open
    const byteLength = this.#openBytes
    if (records.length === 0) return
    this.#open = []
    this.#openBytes = 0
    if (this.#isAtomic && BATCH_OVERHEAD_BYTES + byteLength > this.#batchBytesMax)
      throw new RangeError(
        `a coordinator or built-in service produced a state update of ${byteLength} bytes, which exceeds the batch limit of ${this.#batchBytesMax} bytes`,
      )
    this.#addedBytes += byteLength
    if (this.#byteLength + byteLength > this.#batchBytesMax) this.#seal()
    for (const record of records) {
      const bytes = recordBytes(record)
      if (this.#byteLength + bytes > this.#batchBytesMax) this.#seal()
      this.#records.push(record)
      this.#byteLength += bytes
    }
  }

  /** The bytes that were added since the last call. */
  takeAddedBytes(): number {
    const bytes = this.#addedBytes
    this.#addedBytes = 0
    return bytes
  }

  /** The batches of all that was added since the last call. */
  take(): readonly Buffer[] {
    this.#seal()
    const batches = this.#sealed
    this.#sealed = []
    return batches
  }

  #seal(): void {
    if (this.#records.length > 0) this.#sealed.push(sealBatch(this.#records, this.#producer))
    this.#records = []
    this.#byteLength = BATCH_OVERHEAD_BYTES
  }
}

/** Bytes of a record, no less than it comes to. */
function recordBytes({ key, value, headers }: RecordInput): number {
  let bytes = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  if (headers !== undefined)
    for (const header of headers)
      bytes += HEADER_OVERHEAD_BYTES + 3 * header.key.length + (header.value?.length ?? 0)
  return bytes
}

function sealBatch(records: readonly RecordInput[], producer: ProducerIdentity | null): Buffer {
  if (producer === null) return encodeBatch({ records })
  return encodeBatch({
    records,
    producerId: producer.id,
    producerEpoch: producer.epoch,
    isTransactional: true,
  })
}

/** A transaction marker: the control batch that ends a transaction in one partition (E12). */
export function markerBatch(
  producer: ProducerIdentity,
  coordinatorEpoch: number,
  isCommit: boolean,
  wallMs: number,
): Buffer {
  return encodeEndTransactionMarker({
    committed: isCommit,
    coordinatorEpoch,
    producerId: producer.id,
    producerEpoch: producer.epoch,
    timestamp: wallMs,
  })
}

/** Reads one batch back, from an offset on. Records that the codec does not know are passed over. Throws on damage. */
export function visitBatch<Event>(
  batch: Buffer,
  codec: EventCodec<Event>,
  visitor: BatchVisitor<Event>,
  fromOffset = 0,
): void {
  const producerId = batchProducerId(batch, 0)
  if (batchIsControl(batch, 0)) {
    const marker = readEndTransactionMarker(batch, 0)
    if (marker !== null) visitor.marker(producerId, marker.committed)
    return
  }
  const isTransactional = batchIsTransactional(batch, 0)
  for (const { offset, key, value, headers } of decodeRecords(batch)) {
    if (offset < fromOffset) continue
    const event = codec.decode(key, value, headers)
    if (event === null) continue
    if (isTransactional) visitor.eventInTransaction(event, producerId)
    else visitor.event(event)
  }
}
