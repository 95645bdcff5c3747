import type { ApiDefinition } from '../src/extensions/webhooks/api-names.ts'
import { CliError, EXIT_USAGE } from './exit-code.ts'
import { parseStart } from './time.ts'

/** A webhook as a broker shows it. */
export interface ShownWebhook extends ApiDefinition {
  readonly id: string
  /** Only in the answer to whoever has had it made. */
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

/** Returns why a webhook cannot deliver even if it is resumed, and the fix. Returns null if nothing blocks it. */
export function blockedText({ id, state }: ShownWebhook): string | null {
  if (state.reason === 'unauthorized')
    return `webhook ${id} stays paused: ${state.blocked_reason}; grant the permission, or save the webhook as a user who has it`
  if (state.reason === 'secrets_unavailable')
    return `webhook ${id} stays paused: its secrets cannot be decrypted; restore the secrets key, or save the webhook with --secret and its credentials`
  return null
}

/** The path of a webhook, or of what can be done with it. */
export function webhookPath(id: string, deed = ''): string {
  return `/v1/webhooks/${encodeURIComponent(id)}${deed}`
}

/** The time that an option names, or that lies so long before now, as brokers read it. */
export function timeText(text: string, option: string, nowMs: number): string {
  const start = parseStart(text, nowMs, option)
  if (start.kind === 'timestamp') return new Date(start.timestampMs).toISOString()
  throw new CliError(
    `invalid ${option} value '${text}': use a duration ago (1h) or a timestamp (2026-01-31T12:00:00Z)`,
    EXIT_USAGE,
  )
}

/** The members that have a value. */
export function given(members: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(members).filter(([, value]) => value !== undefined))
}
