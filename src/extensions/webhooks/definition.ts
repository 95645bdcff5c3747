import type { TlsIdentity } from '../../base/http-sender.ts'
import type { LimitDefinition } from '../../base/rate/limit-definition.ts'
import { WEBHOOK_CALLS_TOPIC } from '../formats/webhook-calls.ts'
import type { RecordFilterSettings } from './filter/record-filter.ts'
import type { MessageSettings } from './message/settings.ts'
import type { CircuitBreakerSettings } from './worker/circuit-breaker.ts'
import type { WebhookRetrySettings } from './worker/retry-policy.ts'

/**
 * The delivery order guarantees of a webhook:
 *
 * - `none`: records are sent concurrently, in any order.
 * - `key`: a record is sent only after the previous record with its key was delivered or dead-lettered.
 * - `partition`: a record is sent only after the previous record of its partition was delivered or
 *   dead-lettered.
 */
export const ORDERINGS = ['none', 'key', 'partition'] as const
type Ordering = (typeof ORDERINGS)[number]

/**
 * The ways to handle a webhook that has `max_parked` records waiting for a retry or behind one:
 *
 * - `shorten_retries`: retry the oldest failing record now, and dead-letter it if it fails although the
 *   receiver is healthy.
 * - `wait`: stop reading until a retry schedule ends.
 * - `dead_letter`: dead-letter the failing key or partition with the most parked records, including all of
 *   those.
 */
export const PARKED_POLICIES = ['shorten_retries', 'wait', 'dead_letter'] as const

/** The user's configuration of a webhook: which records to deliver, where to, and how. */
export interface WebhookDefinition extends MessageSettings, RecordFilterSettings {
  readonly url: string
  readonly topics: readonly string[]
  readonly description?: string
  /** Where to start in a topic that is new to the webhook. Default: `latest`. */
  readonly starts_at?: 'latest' | 'earliest'
  readonly ordering?: Ordering
  /** The maximum number of requests in flight. */
  readonly concurrency?: number
  readonly rate_limit?: LimitDefinition
  readonly timeout_ms?: number
  readonly retry?: WebhookRetrySettings
  /** The circuit breaker settings, or null to turn the circuit breaker off. */
  readonly breaker?: CircuitBreakerSettings | null
  /**
   * The maximum number of parked records: those that wait for a retry, or for an earlier record of their key
   * or partition.
   */
  readonly max_parked?: number
  readonly when_parked_full?: (typeof PARKED_POLICIES)[number]
  /** The dead-letter topic. Default: the source topic's name followed by `.dlq`. */
  readonly dead_letter?: string
  /**
   * How long all requests must fail before the webhook is disabled, or null to never disable it for failures.
   */
  readonly disable_after_ms?: number | null
  readonly tls?: TlsIdentity
  /** Whether to validate the receiver with the CloudEvents OPTIONS handshake. */
  readonly handshake?: boolean
}

/**
 * Returns the topics that a webhook reads: its configured topics, and the internal topic through which
 * schedules call webhooks.
 */
export function subscribedTopics({ topics }: WebhookDefinition): readonly string[] {
  return [...topics, WEBHOOK_CALLS_TOPIC]
}

export const WEBHOOK_TIMEOUT_MS_MAX = 30_000
/** The maximum number of bytes of a receiver's response body that are stored in the attempt log. */
export const LOGGED_RESPONSE_BYTES_MAX = 1_024

export const WEBHOOK_DEFAULTS = {
  concurrency: 10,
  timeoutMs: 15_000,
  parkedMax: 10_000,
  disableAfterMs: 5 * 86_400_000,
} as const
