import type { RecordInput } from '../../protocol/records.ts'
import type { OutgoingRecord } from '../record.ts'

/** The ID and epoch of an idempotent producer, which brokers use to drop duplicate batches (KIP-98). */
export interface ProducerIdentity {
  readonly producerId: number
  readonly producerEpoch: number
}

/** Receives one call for each record of a `sendAll`. See `ProduceReceipt` for the arguments of `onStored`. */
export interface SendListener {
  onStored(partition: number, offset: number, timestampMs: number): void
  onFailed(error: unknown): void
}

/** A record that is not yet acknowledged. */
export interface PendingRecord extends Required<RecordInput> {
  readonly bytes: number
  readonly listener: SendListener
}

/** The producer identity and base sequence number of a batch. They stay the same across retries. */
interface BatchSequence extends ProducerIdentity {
  readonly baseSequence: number
}

const RECORD_OVERHEAD_BYTES = 24
export const NO_HEADERS = [] as const

/** Returns an upper estimate of a record's size in a batch, before compression. */
export function estimateRecordBytes(record: OutgoingRecord): number {
  let bytes = RECORD_OVERHEAD_BYTES + (record.key?.length ?? 0) + (record.value?.length ?? 0)
  for (const header of record.headers ?? NO_HEADERS)
    bytes += 10 + Buffer.byteLength(header.key) + (header.value?.length ?? 0)
  return bytes
}

/** Records for one partition that are sent together and succeed or fail together. */
export class ProducerBatch {
  readonly records: PendingRecord[] = []
  readonly createdMs: number
  bytes = 0
  /** Whether the batch has stopped accepting records. */
  isClosed = false
  /** The number of send attempts so far. */
  attempts = 0
  sequence: BatchSequence | null = null

  constructor(createdMs: number) {
    this.createdMs = createdMs
  }

  add(pending: PendingRecord): void {
    this.records.push(pending)
    this.bytes += pending.bytes
  }

  /**
   * Reports every record's offset and timestamp. `baseOffset` is -1 if unknown. `appendTimeMs` is -1
   * unless the topic uses LogAppendTime.
   */
  succeed(partition: number, baseOffset: number, appendTimeMs: number): void {
    let offset = baseOffset
    for (const { listener, timestamp } of this.records)
      listener.onStored(
        partition,
        baseOffset < 0 ? -1 : offset++,
        appendTimeMs >= 0 ? appendTimeMs : timestamp,
      )
  }

  /** Rejects every record in the batch. The broker may or may not have stored them. */
  fail(error: Error): void {
    for (const pending of this.records) pending.listener.onFailed(error)
  }

  /** Splits an oversized batch into two closed halves. The original must not be used afterwards. */
  split(): ProducerBatch[] {
    const middle = this.records.length >> 1
    return [this.records.slice(0, middle), this.records.slice(middle)].map((records) => {
      const half = new ProducerBatch(this.createdMs)
      for (const pending of records) half.add(pending)
      half.isClosed = true
      return half
    })
  }
}
