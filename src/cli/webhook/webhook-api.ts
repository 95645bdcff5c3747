import type { Webhook } from '../../../sdk/javascript/src/generated/paths.ts'
import { usageError } from '../common/cli-error.ts'
import type { Io } from '../common/io/io.ts'
import { parsePosition } from '../common/time-arguments.ts'

/**
 * Returns why a webhook cannot deliver even if it is resumed, and the fix. Returns null if nothing blocks it.
 */
export function describeBlockedWebhook({ id, state }: Webhook): string | null {
  if (state.reason === 'unauthorized')
    return `webhook ${id} stays paused: ${state.blocked_reason}; grant the permission, or save the webhook as a user who has it`
  if (state.reason === 'secrets_unavailable')
    return `webhook ${id} stays paused: its secrets cannot be decrypted; restore the secrets key, or save the webhook with --secret and its credentials`
  return null
}

/**
 * Converts a timestamp option, or a duration before `nowMs`, to the ISO 8601 format of the HTTP API.
 * @throws CliError if the value is neither
 */
export function parseTimeOption(text: string, option: string, nowMs: number): string {
  const start = parsePosition(text, nowMs, option)
  if (start.kind === 'timestamp') return new Date(start.timestampMs).toISOString()
  throw usageError(
    `invalid ${option} value '${text}': use a duration ago (1h) or a timestamp (2026-01-31T12:00:00Z)`,
  )
}

/** Prints a webhook signing secret, with a reminder that it cannot be retrieved again. */
export async function printSigningSecret(io: Io, secret: string): Promise<void> {
  io.log(
    'save this signing secret now; webhook receivers need it to verify requests, and it is not shown again',
  )
  await io.out(`${secret}\n`)
}
