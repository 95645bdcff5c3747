import type { AppendRejection } from '../../storage/log/log.ts'

/** The message that accompanies KAFKA_STORAGE_ERROR, for each reason why a log rejects appends. */
export const STORAGE_ERROR_MESSAGES: { readonly [Reason in AppendRejection]: string } = {
  full: "the broker's disk is full",
  'no-descriptors': 'the broker is out of file descriptors',
  stalled: "the broker's disk is not responding",
  failed: 'the partition log is offline',
  damaged: 'the partition log is offline',
  closed: 'the partition log is offline',
}

/**
 * Returns the error message for a batch that was queued before disk space or file descriptors ran out, or
 * null for any other cause.
 */
export function queuedBatchErrorMessage(rejection: AppendRejection | null): string | null {
  if (rejection !== 'full' && rejection !== 'no-descriptors') return null
  return `${STORAGE_ERROR_MESSAGES[rejection]}: the batch may still be written later`
}
