import type { Uuid } from '../../base/uuid.ts'
import type { RecordHeader } from '../../protocol/records.ts'
import type { Owner } from '../security/owner.ts'

/** The most rows in one batch of an outbox table. */
export const BATCH_ROWS_MAX = 1_000

/** The most rows in one lookup of applied rows. */
export const LOOKUP_ROWS_MAX = 2_000

/** The longest text in a relay's report, and the most reasons for rejected rows that it has. */
export const REPORT_TEXT_LENGTH_MAX = 400
export const REJECTIONS_MAX = 3

/** The largest body of a row. Even if every character is escaped, the row fits into a request of 1 MiB. */
export const ROW_BODY_BYTES_MAX = 400 * 1024

/**
 * The last header of a record from an outbox table. Its value is a hash of the row's ordering key, or empty. It also
 * keeps a row from forging the trailer of a dead letter (ADR 71).
 */
export const ORDERING_HEADER = 'outbox-order'

/** Returns whether a record that a service writes comes from an outbox table. A client then chose its other headers. */
export function isRelayedRecord({
  headers,
}: {
  readonly headers?: readonly RecordHeader[] | undefined
}): boolean {
  return headers?.at(-1)?.key === ORDERING_HEADER
}

/** The change that the relay service applies for a record or a webhook event. */
export interface RelayedRecord {
  readonly topic: string
  /** From current metadata. A leader with stale metadata would send the record to a deleted topic. */
  readonly topicId: Uuid
  readonly owner: Owner | undefined
  readonly key: Buffer | null
  readonly value: Buffer | null
  /** The last one is `ORDERING_HEADER`. */
  readonly headers: readonly RecordHeader[]
}
