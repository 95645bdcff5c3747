import type { RecordCursor } from '../../../protocol/records.ts'
import type { PartitionId } from '../service-machine.ts'

/**
 * A pre-aggregated summary of a range of input records. It avoids allocating an object per record.
 * Each state machine consumes its part of the digest atomically.
 */
export interface SourceDigest {
  /**
   * Adds a committed input record to this pre-aggregated summary. The record's bytes are valid only during
   * the call. Returns false if the summary is full, in which case it ends before this record. The first
   * record must always fit.
   */
  add(record: RecordCursor): boolean
  /**
   * Returns the part of this summary of input records that belongs to one service partition, or undefined if
   * that part is empty. The result must be plain data, because it may be sent to another broker. See
   * `InputCapability.consumeDigest`.
   */
  partOf(partition: number): unknown
}

/**
 * Creates an empty digest (a pre-aggregated summary) for records of a topic.
 * @param partitionOf Returns the service partition that owns a key.
 * @param isFineGrained True if a state machine rejected the aggregated digest at this offset and needs one
 * entry per record.
 * @param mirroredEnd The offset below which a link has written the records. Default: 0.
 */
export type DigestFactory = (
  topic: string,
  partitionOf: (key: string) => number,
  isFineGrained: boolean,
  source: PartitionId,
  mirroredEnd?: number,
) => SourceDigest
