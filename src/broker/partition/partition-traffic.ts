import { batchRecordCount } from '../../protocol/record-batch.ts'

/** Counts the bytes and records produced to and fetched from one partition since this broker opened it. */
export class PartitionTraffic {
  producedBytes = 0
  producedRecords = 0
  fetchedBytes = 0
  fetchedRecords = 0

  /** Counts an appended batch. */
  recordProduce(batch: Buffer): void {
    this.producedBytes += batch.length
    this.producedRecords += batchRecordCount(batch, 0)
  }

  /** Counts the bytes and the offset range returned in a fetch response. */
  recordFetch(byteLength: number, fromOffset: number, endOffset: number): void {
    this.fetchedBytes += byteLength
    this.fetchedRecords += endOffset - fromOffset
  }
}
