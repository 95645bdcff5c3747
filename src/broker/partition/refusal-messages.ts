import type { LogRefusal } from '../../storage/log/log.ts'

/** The message to a client with KAFKA_STORAGE_ERROR, by its reason. */
export const REFUSAL_MESSAGES: { readonly [Refusal in LogRefusal]: string } = {
  full: "the broker's disk is full",
  'no-descriptors': 'the broker is out of file descriptors',
  stalled: "the broker's disk is not responding",
  failed: 'the partition log is offline',
  damaged: 'the partition log is offline',
  closed: 'the partition log is offline',
}

/** The message to a client whose batch was taken before its log refused others; null where that is not the reason. */
export function queuedMessage(refusal: LogRefusal | null): string | null {
  if (refusal !== 'full' && refusal !== 'no-descriptors') return null
  return `${REFUSAL_MESSAGES[refusal]}: the batch may still be written later`
}
