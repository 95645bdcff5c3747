import type { SendFault, SentAnswer } from '../../base/http-sender.ts'
import type { EffectRecord } from '../../machine/system/system-machine.ts'
import type { Delivery, Track } from './delivery/track.ts'
import type { HaltReason, Webhook } from './webhook-command.ts'

/**
 * The states of a message behind an attempt:
 *
 * - `delivered`: it is over.
 * - `failed`: there is another attempt.
 * - `throttled`: the receiver wants fewer (429), or the broker has no connection left; the attempt does not count.
 * - `gone`: the receiver wants no more (410), and the webhook is disabled.
 * - `dead`: this was the last attempt, and it is a dead letter.
 */
export const ATTEMPT_STATES = ['delivered', 'failed', 'throttled', 'gone', 'dead'] as const
export type AttemptState = (typeof ATTEMPT_STATES)[number]

/** The outcome of an attempt; parked_full: there was none, since too many records wait behind others. */
export type AttemptOutcome = SentAnswer | { readonly fault: SendFault | 'parked_full' }

/** An attempt to deliver a message. */
export interface Attempt {
  readonly messageId: string
  /** From 1 on. */
  readonly number: number
  readonly state: AttemptState
  readonly outcome: AttemptOutcome
  /** When the request began; ms since 1970. */
  readonly atMs: number
  readonly durationMs: number
  /** The time of the next attempt; null: there is none. */
  readonly nextMs: number | null
}

/** An attempt as the topic of attempts tells it. */
export function attemptRecord({ track, offset }: Delivery, attempt: Attempt): EffectRecord {
  const { outcome, atMs, durationMs, nextMs } = attempt
  return recordOf(track.outlet.webhook, {
    type: 'attempt',
    webhook: track.outlet.id,
    message: attempt.messageId,
    topic: track.topic,
    partition: track.source.partition,
    offset,
    attempt: attempt.number,
    state: attempt.state,
    ...('fault' in outcome ? { error: outcome.fault } : { status: outcome.status, response: outcome.body }),
    at: new Date(atMs).toISOString(),
    duration_ms: Math.round(durationMs * 10) / 10,
    next: nextMs === null ? null : new Date(nextMs).toISOString(),
  })
}

/** Records that were deleted before they could be sent. */
export function missedRecord(track: Track, count: number, atMs: number): EffectRecord {
  return recordOf(track.outlet.webhook, {
    type: 'missed',
    webhook: track.outlet.id,
    topic: track.topic,
    partition: track.source.partition,
    count,
    at: new Date(atMs).toISOString(),
  })
}

/** Requests are held back, since too many have failed, or no more. */
export function breakerRecord(webhook: Webhook, state: 'opened' | 'closed', atMs: number): EffectRecord {
  return recordOf(webhook, { type: 'breaker', webhook: webhook.id, state, at: new Date(atMs).toISOString() })
}

/** Nothing is sent to a webhook any more until somebody resumes it. */
export function disabledRecord(webhook: Webhook, reason: HaltReason, atMs: number): EffectRecord {
  return recordOf(webhook, {
    type: 'disabled',
    webhook: webhook.id,
    reason,
    at: new Date(atMs).toISOString(),
  })
}

/** The header that holds `Webhook.instance` in the records of the attempts topic. */
export const INSTANCE_HEADER = 'webhook-instance'

function recordOf({ id, instance }: Webhook, value: object): EffectRecord {
  const headers = instance === undefined ? [] : [{ key: INSTANCE_HEADER, value: Buffer.from(instance) }]
  return { key: Buffer.from(id), value: Buffer.from(JSON.stringify(value)), headers }
}
