import {
  batchBaseOffset,
  batchBytes,
  batchIsControl,
  batchIsTransactional,
  batchNextOffset,
  batchProducerId,
  checkBatchCrc,
} from '../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../src/protocol/records.ts'
import type { ReadRecord } from './partition-history.ts'

/** An aborted transaction, as a fetch tells of it. */
interface Aborted {
  readonly producerId: number
  readonly firstOffset: number
}

/** A record with its key. Keys and values are decoded as Latin-1, which preserves binary data. */
export interface FetchedRecord extends ReadRecord {
  readonly key: string | null
  readonly isTombstone: boolean
}

/** The whole batches of a fetched piece of a log. */
interface FetchedRecords {
  readonly records: readonly FetchedRecord[]
  /** The offset behind the last whole batch. */
  readonly nextOffset: number
}

/** The records from `from` on, without those of aborted transactions that are named. */
export function fetchedRecords(
  bytes: Buffer,
  from: number,
  abortedTransactions: readonly Aborted[] = [],
): FetchedRecords {
  const records: FetchedRecord[] = []
  const aborted = [...abortedTransactions].sort((one, other) => one.firstOffset - other.firstOffset)
  const aborting = new Set<number>()
  let nextOffset = from
  for (let at = 0; at + 12 <= bytes.length; at += batchBytes(bytes, at)) {
    if (at + batchBytes(bytes, at) > bytes.length) break
    // A disk may have changed what nobody has looked at since: whoever reads sees that, and asks again.
    if (!checkBatchCrc(bytes, at)) break
    const baseOffset = batchBaseOffset(bytes, at)
    const producerId = batchProducerId(bytes, at)
    while (aborted.length > 0 && aborted[0]!.firstOffset <= baseOffset)
      aborting.add(aborted.shift()!.producerId)
    nextOffset = Math.max(nextOffset, batchNextOffset(bytes, at))
    if (batchIsControl(bytes, at)) aborting.delete(producerId)
    else if (!batchIsTransactional(bytes, at) || !aborting.has(producerId))
      for (const { offset, key, value, headers } of decodeRecords(bytes, at)) {
        // The records of a schedule have no value, and are known by their runs.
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
