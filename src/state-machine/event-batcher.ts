import { encodeBatch, type RecordInput } from '../protocol/records.ts'
import type { EventCodec } from './state-machine.ts'

/** The transactional producer that a batch belongs to. */
export interface ProducerIdentity {
  readonly id: number
  readonly epoch: number
}

const RECORD_OVERHEAD_BYTES = 32
const BATCH_OVERHEAD_BYTES = 128
const HEADER_OVERHEAD_BYTES = 10

/**
 * Encodes a state machine's events into record batches, in order, with one record per event.
 *
 * The events of one decision share a batch, so a crash preserves all of them or none. Several decisions share
 * a batch up to `sharedBytesMax`. A decision above `batchBytesMax` is split across batches unless `isAtomic`
 * is set, and an oversized event gets its own batch.
 */
export class EventBatcher<Event> {
  readonly #codec: EventCodec<Event>
  readonly #batchBytesMax: number
  readonly #sharedBytesMax: number
  readonly #producer: ProducerIdentity | null
  readonly #isAtomic: boolean
  /** The records written since the last `endDecision`. */
  #decisionRecords: RecordInput[] = []
  #decisionBytes = 0
  #sealed: Buffer[] = []
  #records: RecordInput[] = []
  #byteLength = BATCH_OVERHEAD_BYTES
  #addedBytes = 0

  constructor(
    codec: EventCodec<Event>,
    batchBytesMax: number,
    producer: ProducerIdentity | null = null,
    isAtomic = false,
    sharedBytesMax = batchBytesMax,
  ) {
    this.#sharedBytesMax = Math.min(sharedBytesMax, batchBytesMax)
    this.#codec = codec
    this.#isAtomic = isAtomic
    this.#batchBytesMax = batchBytesMax
    this.#producer = producer
  }

  get isEmpty(): boolean {
    return this.#records.length === 0 && this.#sealed.length === 0
  }

  /**
   * Adds all events of one state machine decision (the result of a command) to the pending record batches.
   * Equivalent to `write` followed by `endDecision`.
   */
  add(events: readonly Event[], wallMs: number): void {
    this.write(events, wallMs)
    this.endDecision()
  }

  /** Adds events to the current decision and returns the decision's size so far, in bytes. */
  write(events: readonly Event[], wallMs: number): number {
    for (const event of events) {
      const { key, value, headers } = this.#codec.encode(event)
      const record =
        headers === undefined ? { timestamp: wallMs, key, value } : { timestamp: wallMs, key, value, headers }
      this.#decisionRecords.push(record)
      this.#decisionBytes += recordBytes(record)
    }
    return this.#decisionBytes
  }

  /**
   * Ends the current decision and moves its records into the pending batches.
   * @throws RangeError if `isAtomic` is set and the events do not fit in one batch
   */
  endDecision(): void {
    const records = this.#decisionRecords
    const byteLength = this.#decisionBytes
    if (records.length === 0) return
    this.#decisionRecords = []
    this.#decisionBytes = 0
    if (this.#isAtomic && BATCH_OVERHEAD_BYTES + byteLength > this.#batchBytesMax)
      throw new RangeError(
        `a coordinator or built-in service produced a state update of ${byteLength} bytes, which exceeds the batch limit of ${this.#batchBytesMax} bytes`,
      )
    this.#addedBytes += byteLength
    if (this.#byteLength + byteLength > this.#sharedBytesMax) this.#seal()
    for (const record of records) {
      const bytes = recordBytes(record)
      if (this.#byteLength + bytes > this.#batchBytesMax) this.#seal()
      this.#records.push(record)
      this.#byteLength += bytes
    }
  }

  /** Returns the number of bytes added since the previous call. */
  takeAddedBytes(): number {
    const bytes = this.#addedBytes
    this.#addedBytes = 0
    return bytes
  }

  /** Removes and returns the encoded batches of all decisions that ended since the previous call. */
  drain(): readonly Buffer[] {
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

/** Returns an upper bound on the encoded size of a record. */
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
