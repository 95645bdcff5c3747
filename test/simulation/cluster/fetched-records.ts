import {
  batchBaseOffset,
  batchBytes,
  batchIsControl,
  batchIsTransactional,
  batchNextOffset,
  batchProducerId,
  isBatchCrcValid,
} from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import type { ReadRecord } from './partition-history.ts'

/** An aborted transaction in a Fetch response. */
interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
}

/** A record with its key. Keys and values are decoded as Latin-1, which preserves binary data. */
export interface FetchedRecord extends ReadRecord {
  readonly key: string | null
  readonly isTombstone: boolean
}

/** The records of the complete batches in a Fetch response. */
interface FetchedRecords {
  readonly records: readonly FetchedRecord[]
  /** The offset after the last complete batch. */
  readonly nextOffset: number
}

/** Decodes the records from offset `from`, skipping those of `abortedTransactions`. */
export function fetchedRecords(
  bytes: Buffer,
  from: number,
  abortedTransactions: readonly AbortedTransaction[] = [],
): FetchedRecords {
  const records: FetchedRecord[] = []
  const aborted = [...abortedTransactions].sort((a, b) => a.firstOffset - b.firstOffset)
  const aborting = new Set<number>()
  let nextOffset = from
  for (let at = 0; at + 12 <= bytes.length; at += batchBytes(bytes, at)) {
    if (at + batchBytes(bytes, at) > bytes.length) break
    // The broker may not have detected the corruption yet. A consumer sees the CRC error and retries.
    if (!isBatchCrcValid(bytes, at)) break
    const baseOffset = batchBaseOffset(bytes, at)
    const producerId = batchProducerId(bytes, at)
    while (aborted.length > 0 && aborted[0]!.firstOffset <= baseOffset)
      aborting.add(aborted.shift()!.producerId)
    nextOffset = Math.max(nextOffset, batchNextOffset(bytes, at))
    if (batchIsControl(bytes, at)) aborting.delete(producerId)
    else if (!batchIsTransactional(bytes, at) || !aborting.has(producerId))
      for (const { offset, key, value, headers } of decodeRecords(bytes, at)) {
        // Scheduler records have no value, so their run ID identifies them.
        const text =
          (value ?? headers.find((header) => header.key === 'run-id')?.value)?.toString('latin1') ?? ''
        if (offset >= from)
          records.push({
            offset,
            key: key?.toString('latin1') ?? null,
            value: text,
            isTombstone: value === null,
          })
      }
  }
  return { records, nextOffset }
}
