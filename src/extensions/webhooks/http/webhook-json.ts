import type { JsonOf } from '../../../endpoint/json-schemas.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { mapCredentials, REDACTED } from '../credentials.ts'
import { toSentSources } from '../filter/filter-source.ts'
import { hasRoundedFilter, ROUNDED_FILTER_CONDITION } from '../filter/rounded-filter.ts'
import { toSentScope } from '../filter/tenant-scope.ts'
import { publicKeyOf } from '../message/signatures.ts'
import type { WebhookState } from '../state/commands.ts'
import type { MissedRecords } from '../state/undelivered-records.ts'
import { webhookStatus } from '../state/webhook-store.ts'
import type { WebhookFacade } from './webhook-facade.ts'
import type { WEBHOOK_SCHEMA } from './webhook-schemas.ts'

/**
 * Responses show the last four characters of a signing secret only if it is at least this long, to avoid
 * revealing too much of it.
 */
const HINTED_SECRET_LENGTH_MIN = 16

const ROUNDED_FILTER_WARNING = `An earlier release rounded a number in the filter, so it can select the records of another ID. ${ROUNDED_FILTER_CONDITION.nextStep}`

/** The parts of a webhook's HTTP representation that do not come from the state machine. */
interface WebhookJsonExtras {
  /** The encrypted signing secret, if the current request has set it. */
  readonly secret?: string | undefined
  /**
   * The number of records that the webhook has not read yet, or null if it was not requested or is
   * unavailable.
   */
  readonly lag?: number | null
  /** List items omit public keys, because deriving each takes up to a millisecond. */
  readonly isListItem?: boolean
}

/**
 * Returns the JSON representation of a webhook for HTTP responses. Signing secrets are reduced to their last
 * characters, except one that was just set.
 */
export function webhookJson(
  { webhook, status, denial, isUndecryptable = false }: WebhookState,
  { cipher, port }: WebhookFacade,
  { secret: newSecret, lag = null, isListItem = false }: WebhookJsonExtras = {},
): JsonOf<typeof WEBHOOK_SCHEMA> {
  const { id, secrets, pause, failingSinceMs, missed } = webhook
  const secret = newSecret === undefined ? null : cipher.decryptSecret(id, newSecret)
  const definition = mapCredentials(toSentSources(toSentScope(webhook.definition)), () => REDACTED)
  const { key: _, ...tls } = definition.tls ?? {}
  const blockedReason = denial !== undefined ? 'unauthorized' : isUndecryptable ? 'secrets_unavailable' : null
  return {
    id,
    ...definition,
    ...(definition.tls === undefined ? {} : { tls }),
    ...(secret === null ? {} : { secret }),
    secrets: secrets.map((stored) => {
      const plaintext = cipher.decryptSecret(id, stored.secret) ?? ''
      const publicKey = isListItem ? null : publicKeyOf(plaintext)
      return {
        ends_with: plaintext.length < HINTED_SECRET_LENGTH_MIN ? '' : plaintext.slice(-4),
        until: formatTime(stored.untilMs),
        ...(publicKey === null ? {} : { public_key: publicKey }),
      }
    }),
    state: {
      status: webhookStatus(webhook, denial !== undefined || isUndecryptable),
      reason: pause?.reason ?? blockedReason,
      since: formatTime(pause?.atMs ?? null),
      failing_since: formatTime(failingSinceMs),
      throttled_until: formatTime(status?.throttledUntilMs ?? null),
      missing_topics: definition.topics.filter((topic) => port.sourceTopics?.find(topic) === null),
      lag,
      breaker: status?.breaker ?? null,
      in_flight: status?.inFlight ?? 0,
      waiting: status?.waiting ?? 0,
      delivered: status?.delivered ?? 0,
      failed: status?.failed ?? 0,
      dead: status?.dead ?? 0,
      ...(missed && { missed: { ...missedJson(missed), unread: missed.unreadCount } }),
      ...(hasRoundedFilter(webhook.definition) && { warning: ROUNDED_FILTER_WARNING }),
      ...ownershipFields(webhook.owner, denial),
    },
  }
}

/** Returns the count and the time range of a webhook's own missed records, which a tenant may see too. */
export function missedJson({ count, firstMs, lastMs }: MissedRecords) {
  return { count, first_at: formatTime(firstMs), last_at: formatTime(lastMs) }
}

/** Formats Unix milliseconds as an RFC 3339 timestamp. */
export function formatTime(ms: number | null): string | null {
  return ms === null ? null : new Date(ms).toISOString()
}
