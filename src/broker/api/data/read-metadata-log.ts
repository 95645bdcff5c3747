import { readByteSource } from '../../../base/byte-source.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { redactMetadata } from '../../metadata/redacted-metadata.ts'
import { failedRead, type Partition } from '../../partition/partition.ts'
import type { PartitionRead } from '../../partition/partition-read.ts'

/**
 * The size limit for one read of the metadata log. It is small because the batches are copied and scanned on
 * the event loop.
 */
const READ_BYTES_MAX = 1024 * 1024

/**
 * Reads the metadata log for a Kafka client, such as a backup, with the cluster's secret key removed. Because
 * the broker redacts the key, neither a backup nor the permission to take one yields credentials. Replication
 * uses the peer listener instead.
 */
export async function readMetadataLog(
  partition: Partition,
  offset: number,
  bytesMax: number,
  atLeastOneBatch: boolean,
): Promise<PartitionRead> {
  const read = await partition.read(
    offset,
    Math.min(bytesMax, READ_BYTES_MAX),
    'uncommitted',
    atLeastOneBatch,
  )
  if (read.source.byteLength === 0) return read
  const batches = await Promise.resolve(readByteSource(read.source)).catch(() => null)
  if (batches === null) return failedRead(ERROR_CODES.KAFKA_STORAGE_ERROR)
  const redacted = redactMetadata(batches)
  if (redacted === null) return failedRead(ERROR_CODES.CORRUPT_MESSAGE)
  return { ...read, source: { byteLength: redacted.length, parts: [redacted] } }
}
