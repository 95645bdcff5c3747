import type { OutboundResponse, SendErrorCode } from '../../../base/http-sender.ts'
import type { EffectRecord } from '../../../state-machine/service/service-machine.ts'
import type { Webhook, WebhookPauseReason } from '../state/commands.ts'
import { INSTANCE_HEADER } from '../status-events.ts'
import type { PartitionProgress, WebhookDelivery } from './partition-progress.ts'

/**
 * The states of a webhook message after a delivery attempt:
 *
 * - `delivered`: the receiver accepted the message.
 * - `failed`: the message will be retried.
 * - `throttled`: the receiver is rate limiting (429), or the broker has no free connection. The attempt does
 *   not count.
 * - `gone`: the receiver returned 410, and the webhook is disabled.
 * - `dead`: the last attempt failed, and the message is dead-lettered.
 */
export const ATTEMPT_STATES = ['delivered', 'failed', 'throttled', 'gone', 'dead'] as const
export type AttemptState = (typeof ATTEMPT_STATES)[number]

/**
 * Why a record is dead-lettered without a request: too many records were waiting behind failed ones, or retention
 * was about to delete it.
 */
export type UnsentReason = 'parked_full' | 'expired'

/** The HTTP response or error of a delivery attempt. */
export type AttemptOutcome = OutboundResponse | { readonly error: SendErrorCode | UnsentReason }

/** An attempt to deliver a message. */
export interface DeliveryAttempt {
  readonly messageId: string
  /** The event type in the record's headers, if any. */
  readonly eventType?: string | undefined
  /** The attempt number, starting at 1. */
  readonly number: number
  readonly state: AttemptState
  readonly outcome: AttemptOutcome
  /** When the request started, in Unix milliseconds. */
  readonly atMs: number
  readonly durationMs: number
  /** The time of the next attempt, or null if none is scheduled. */
  readonly nextMs: number | null
}

/** Matches the characters that JSON would escape to six times their size. */
const CONTROL_CHARACTERS = /[^\P{Cc}\t\n\r]/gu

/** Builds the record that logs a delivery attempt in the webhook attempts topic. */
export function attemptRecord(
  { progress, offset, origin }: WebhookDelivery,
  attempt: DeliveryAttempt,
): EffectRecord {
  const { outcome, atMs, durationMs, nextMs } = attempt
  return historyRecord(progress.dispatcher.webhook, 'attempt', {
    message: attempt.messageId,
    event_type: attempt.eventType,
    topic: progress.topic,
    partition: origin?.partition ?? progress.source.partition,
    offset: origin?.offset ?? offset,
    dead_letter: origin && {
      topic: progress.deadLetters?.deadLetterTopic,
      partition: progress.source.partition,
      offset,
    },
    attempt: attempt.number,
    state: attempt.state,
    ...('error' in outcome
      ? { error: outcome.error }
      : { status: outcome.status, response: outcome.body.replace(CONTROL_CHARACTERS, ' ') }),
    at: new Date(atMs).toISOString(),
    duration_ms: Math.round(durationMs * 10) / 10,
    next: nextMs === null ? null : new Date(nextMs).toISOString(),
  })
}

/** The number and the offset range of records of one partition that a webhook has missed. */
export interface MissedRange {
  readonly count: number
  readonly offset: number
  readonly lastOffset: number
}

/** Builds the webhook history entry for records that were deleted before they could be delivered. */
export function missedRecord(progress: PartitionProgress, range: MissedRange, atMs: number): EffectRecord {
  return historyRecord(progress.dispatcher.webhook, 'missed', {
    topic: progress.topic,
    partition: progress.source.partition,
    offset: range.offset,
    last_offset: range.lastOffset,
    count: range.count,
    at: new Date(atMs).toISOString(),
  })
}

/** Builds the history entry for the opening or closing of a webhook's circuit breaker. */
export function breakerRecord(webhook: Webhook, state: 'opened' | 'closed', atMs: number): EffectRecord {
  return historyRecord(webhook, 'breaker', { state, at: new Date(atMs).toISOString() })
}

/**
 * Builds the history entry for a webhook that was disabled automatically and stays disabled until a user
 * resumes it.
 */
export function disabledRecord(webhook: Webhook, reason: WebhookPauseReason, atMs: number): EffectRecord {
  return historyRecord(webhook, 'disabled', { reason, at: new Date(atMs).toISOString() })
}

function historyRecord({ id, instance, definition }: Webhook, type: string, fields: object): EffectRecord {
  const value = { type, webhook: id, tenant: definition.tenant, ...fields }
  const headers = instance === undefined ? [] : [{ key: INSTANCE_HEADER, value: Buffer.from(instance) }]
  return { key: Buffer.from(id), value: Buffer.from(JSON.stringify(value)), headers }
}

/** Returns the fields that describe a failure in a status event. */
export function failureFields(outcome: AttemptOutcome): object {
  return 'error' in outcome ? { error: outcome.error } : { status: outcome.status }
}
