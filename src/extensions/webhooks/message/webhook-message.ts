import type { RecordHeader } from '../../../protocol/records.ts'

/** A Kafka record to be delivered to a webhook, with its message ID. */
export interface WebhookMessage {
  /** The `webhook-id`: printable ASCII without a dot, the same on each attempt. */
  readonly id: string
  readonly topic: string
  /** The record's timestamp in Unix milliseconds, or -1 if it has none. */
  readonly timestampMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

/** The body of a request, and the headers that describe it. */
export interface WebhookContent {
  readonly headers: Readonly<Record<string, string>>
  readonly body: Buffer
}

/** The start of the year 10000, the first time that RFC 3339 cannot represent. */
const YEAR_10000_MS = 253_402_300_800_000

/** Returns a record's timestamp in RFC 3339 format, or null if it is missing or out of range. */
export function formatMessageTime({ timestampMs }: WebhookMessage): string | null {
  return timestampMs >= 0 && timestampMs < YEAR_10000_MS ? new Date(timestampMs).toISOString() : null
}
