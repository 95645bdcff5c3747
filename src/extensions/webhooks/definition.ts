import type { TlsIdentity } from '../../base/http-sender.ts'
import type { LimitDefinition } from '../../base/rate/definition.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../protocol/webhook-calls.ts'
import type { ChoiceSettings } from './choice/choice.ts'
import type { BreakerSettings } from './delivery/breaker.ts'
import type { RetrySettings } from './delivery/retry-plan.ts'
import type { MessageSettings } from './message/settings.ts'

/**
 * The orders in which records are delivered:
 *
 * - `none`: as they come, several at a time.
 * - `key`: of each key the next one when the one before is delivered or given up.
 * - `partition`: the same for each partition.
 */
export const ORDERINGS = ['none', 'key', 'partition'] as const
type Ordering = (typeof ORDERINGS)[number]

/**
 * The ways to handle a webhook that has `parked_max` parked records:
 *
 * - `shorten_retries`: retry the oldest failing record now, and dead-letter it if it fails although the receiver is healthy.
 * - `wait`: stop reading until a retry schedule ends.
 * - `dead_letter`: dead-letter the failing key or partition with the most parked records, including all of those.
 */
export const PARKED_POLICIES = ['shorten_retries', 'wait', 'dead_letter'] as const

/** A webhook as a client gives it, and is shown it again. */
export interface Definition extends MessageSettings, ChoiceSettings {
  readonly url: string
  readonly topics: readonly string[]
  readonly description?: string
  /** The place to begin at in topics that it has not read before: behind all that is there, if not said. */
  readonly starts_at?: 'latest' | 'earliest'
  readonly ordering?: Ordering
  /** The most requests under way at a time. */
  readonly concurrency?: number
  readonly rate_limit?: LimitDefinition
  readonly timeout_ms?: number
  readonly retry?: RetrySettings
  /** null: there is none. */
  readonly breaker?: BreakerSettings | null
  /** The most records that wait for their next attempt, or behind one that does. */
  readonly parked_max?: number
  readonly when_parked_full?: (typeof PARKED_POLICIES)[number]
  /** The topic for what is given up; that of the record with `.dlq` behind it if not said. */
  readonly dead_letter?: string
  /** The time after which a webhook that answers nothing but failures is disabled; null: it never is. */
  readonly disable_after_ms?: number | null
  readonly tls?: TlsIdentity
  /** Whether the receiver is asked if it wants events, as the webhooks of CloudEvents have it. */
  readonly handshake?: boolean
}

/** The topics that a webhook reads: those that it names, and that of records for one webhook. */
export function topicsOf({ topics }: Definition): readonly string[] {
  return [...topics, WEBHOOK_CALLS_TOPIC]
}

export const TIMEOUT_MS_MAX = 30_000
/** Of an answer so much is told. */
export const ANSWER_BYTES_MAX = 1_024

export const DEFAULTS = {
  concurrency: 10,
  timeoutMs: 15_000,
  parkedMax: 10_000,
  disableAfterMs: 5 * 86_400_000,
} as const
