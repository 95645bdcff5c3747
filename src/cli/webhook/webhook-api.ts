import type { WebhookDefinition } from '../../extensions/webhooks/definition.ts'
import { CliError, EXIT_USAGE } from '../common/cli-error.ts'
import { parsePosition } from '../common/time-arguments.ts'

/** A webhook and its delivery state, as returned by the HTTP API. */
export interface WebhookResponse extends WebhookDefinition {
  readonly id: string
  /** The signing secret. Present only in the response to the request that created the secret. */
  readonly secret?: string
  readonly secrets: readonly {
    readonly ends_with: string
    readonly until: string | null
    readonly public_key?: string
  }[]
  readonly state: {
    readonly status: string
    readonly reason: string | null
    readonly blocked_reason?: string
    readonly failing_since: string | null
    readonly missing_topics: readonly string[]
    readonly waiting: number
    readonly delivered: number
    readonly failed: number
  }
}

/**
 * Returns why a webhook cannot deliver even if it is resumed, and the fix. Returns null if nothing blocks it.
 */
export function describeBlockedWebhook({ id, state }: WebhookResponse): string | null {
  if (state.reason === 'unauthorized')
    return `webhook ${id} stays paused: ${state.blocked_reason}; grant the permission, or save the webhook as a user who has it`
  if (state.reason === 'secrets_unavailable')
    return `webhook ${id} stays paused: its secrets cannot be decrypted; restore the secrets key, or save the webhook with --secret and its credentials`
  return null
}

/** Returns the HTTP path of a webhook, with an optional action suffix such as `/pause`. */
export function webhookPath(id: string, action = ''): string {
  return `/v1/webhooks/${encodeURIComponent(id)}${action}`
}

/**
 * Converts a timestamp option, or a duration before `nowMs`, to the ISO 8601 format of the HTTP API.
 * @throws CliError if the value is neither
 */
export function parseTimeOption(text: string, option: string, nowMs: number): string {
  const start = parsePosition(text, nowMs, option)
  if (start.kind === 'timestamp') return new Date(start.timestampMs).toISOString()
  throw new CliError(
    `invalid ${option} value '${text}': use a duration ago (1h) or a timestamp (2026-01-31T12:00:00Z)`,
    EXIT_USAGE,
  )
}

/** Returns a copy of an object without its undefined properties. */
export function omitUndefined(fields: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))
}
