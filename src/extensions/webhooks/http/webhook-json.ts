import type { JsonOf } from '../../../endpoint/json-schemas.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { mapCredentials, REDACTED } from '../credentials.ts'
import type { Webhook, WebhookState } from '../state/commands.ts'
import type { WEBHOOK_SCHEMA } from './webhook-schemas.ts'

/**
 * Responses show the last four characters of a signing secret only if it is at least this long, to avoid
 * revealing too much of it.
 */
const HINTED_SECRET_LENGTH_MIN = 16

/** The parts of a webhook's HTTP representation that do not come from the state machine. */
export interface WebhookJsonExtras {
  readonly missingTopics: readonly string[]
  /** The plaintext signing secret, if the current request has set it. */
  readonly secret?: string | undefined
  /**
   * The number of records that the webhook has not read yet, or null if it was not requested or is
   * unavailable.
   */
  readonly lag?: number | null
  /** The decrypted signing secrets, newest first. A secret that cannot be decrypted is an empty string. */
  readonly plaintexts: readonly string[]
  /** The public key of each signing secret, or null for a secret that is not an Ed25519 key. */
  readonly publicKeys: readonly (string | null)[]
}

/**
 * Returns the JSON representation of a webhook for HTTP responses. Signing secrets are reduced to their last
 * characters, except one that was just set.
 */
export function webhookJson(
  { webhook, status, denial, isUndecryptable = false }: WebhookState,
  { missingTopics, secret, plaintexts, publicKeys, lag = null }: WebhookJsonExtras,
): JsonOf<typeof WEBHOOK_SCHEMA> {
  const { id, secrets, pause, failingSinceMs } = webhook
  const definition = mapCredentials(webhook.definition, () => REDACTED)
  const { key: _, ...tls } = definition.tls ?? {}
  const blockedReason = denial !== undefined ? 'unauthorized' : isUndecryptable ? 'secrets_unavailable' : null
  return {
    id,
    ...definition,
    ...(definition.tls === undefined ? {} : { tls }),
    ...(secret === undefined ? {} : { secret }),
    secrets: secrets.map(({ untilMs }, index) => ({
      ends_with: plaintexts[index]!.length < HINTED_SECRET_LENGTH_MIN ? '' : plaintexts[index]!.slice(-4),
      until: formatTime(untilMs),
      ...(publicKeys[index] ? { public_key: publicKeys[index] } : {}),
    })),
    state: {
      status: webhookStatus(webhook, denial !== undefined || isUndecryptable),
      reason: pause?.reason ?? blockedReason,
      since: formatTime(pause?.atMs ?? null),
      failing_since: formatTime(failingSinceMs),
      missing_topics: missingTopics,
      lag,
      breaker: status?.breaker ?? null,
      in_flight: status?.inFlight ?? 0,
      waiting: status?.waiting ?? 0,
      delivered: status?.delivered ?? 0,
      failed: status?.failed ?? 0,
      dead: status?.dead ?? 0,
      ...ownershipFields(webhook.owner, denial),
    },
  }
}

/**
 * Returns a webhook's public status. `isBlocked` means that a permission or the key to decrypt its secrets is
 * missing.
 */
export function webhookStatus({ pause }: Webhook, isBlocked: boolean): 'active' | 'paused' | 'disabled' {
  if (pause === null) return isBlocked ? 'paused' : 'active'
  return pause.reason === 'paused' ? 'paused' : 'disabled'
}

function formatTime(ms: number | null): string | null {
  return ms === null ? null : new Date(ms).toISOString()
}
