import { ownershipFields } from '../../base/owner.ts'
import { toApiNames } from './api-names.ts'
import { mapCredentials, REDACTED } from './credentials.ts'
import type { Webhook, WebhookState } from './webhook-command.ts'

/** The end of a shorter signing secret is not shown, because it would give away too much of it. */
const HINTED_LENGTH_MIN = 16

/** The parts of a shown webhook that its machine does not know. */
export interface ShownParts {
  readonly missingTopics: readonly string[]
  /** A secret that was made just now. */
  readonly secret?: string | undefined
  /** The number of records that it has not come to; null: nobody has asked for that, or it can't be told now. */
  readonly behind?: number | null
  /** Its signing secrets, in their order; empty for one that cannot be decrypted. */
  readonly plaintexts: readonly string[]
  /** The public keys of its secrets, in their order. */
  readonly publicKeys: readonly (string | null)[]
}

/** A webhook as it is shown over HTTP. Its secrets are told by their ends alone, but for one that was made just now. */
export function webhookBody(
  { webhook, status, denial, isUndecryptable = false }: WebhookState,
  { missingTopics, secret, plaintexts, publicKeys, behind = null }: ShownParts,
): object {
  const { id, secrets, halt, failingSinceMs } = webhook
  const definition = toApiNames(mapCredentials(webhook.definition, () => REDACTED))
  const { key: _, ...tls } = definition.tls ?? {}
  const blocker = denial !== undefined ? 'unauthorized' : isUndecryptable ? 'secrets_unavailable' : null
  return {
    id,
    ...definition,
    ...(definition.tls === undefined ? {} : { tls }),
    ...(secret === undefined ? {} : { secret }),
    secrets: secrets.map(({ untilMs }, index) => ({
      ends_with: plaintexts[index]!.length < HINTED_LENGTH_MIN ? '' : plaintexts[index]!.slice(-4),
      until: timeText(untilMs),
      ...(publicKeys[index] ? { public_key: publicKeys[index] } : {}),
    })),
    state: {
      status: statusOf(webhook, denial !== undefined || isUndecryptable),
      reason: halt?.reason ?? blocker,
      since: timeText(halt?.atMs ?? null),
      failing_since: timeText(failingSinceMs),
      missing_topics: missingTopics,
      lag: behind,
      breaker: status?.breaker ?? null,
      in_flight: status?.sending ?? 0,
      waiting: status?.waiting ?? 0,
      delivered: status?.delivered ?? 0,
      failed: status?.failed ?? 0,
      dead: status?.dead ?? 0,
      ...ownershipFields(webhook.owner, denial),
    },
  }
}

/** The status of a webhook in a word. */
export function statusOf({ halt }: Webhook, isBlocked: boolean): 'active' | 'paused' | 'disabled' {
  if (halt === null) return isBlocked ? 'paused' : 'active'
  return halt.reason === 'paused' ? 'paused' : 'disabled'
}

function timeText(ms: number | null): string | null {
  return ms === null ? null : new Date(ms).toISOString()
}
