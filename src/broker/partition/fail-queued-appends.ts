import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { Log } from '../../storage/log/log.ts'
import type { OffsetWaiters } from './purgatory.ts'

/**
 * Fails the produce requests for unwritten batches with KAFKA_STORAGE_ERROR, when the disk is full or file
 * descriptors have run out. Waiting instead would block later responses on the same connection.
 *
 * The batches stay queued and may still be written, so their outcome is unknown to the producer. A retry is
 * rejected while the disk is full, and afterwards deduplicated if the producer is idempotent (ADR 8).
 */
export function failQueuedAppends(log: Log, queues: readonly OffsetWaiters[]): void {
  // Batches that are already written can still be fsynced.
  const { writtenEndOffset } = log
  for (const waiters of queues) waiters.failBeyond(writtenEndOffset, ERROR_CODES.KAFKA_STORAGE_ERROR)
}
