import { ORDERINGS, PARKED_POLICIES, type WebhookDefinition } from '../definition.ts'
import { RecordFilter } from '../filter/record-filter.ts'
import { WEBHOOK_BODY_FORMATS, WEBHOOK_MODES } from '../message/settings.ts'
import { validateWebhookRateLimit } from '../validate-webhook.ts'
import { RETRY_PROFILES } from './retry-policy.ts'

/**
 * Returns an error message if a webhook uses a setting from a newer Millrace version, and otherwise null.
 * Guessing the setting's meaning could send the wrong records or the wrong format.
 */
export function unsupportedSetting(definition: WebhookDefinition): string | null {
  const { mode, body, ordering, when_parked_full: policy, retry } = definition
  const filter = RecordFilter.compile(definition)
  if (typeof filter === 'string') return filter
  const settings: readonly (readonly [value: string | undefined, supported: readonly string[]])[] = [
    [mode, WEBHOOK_MODES],
    [body, WEBHOOK_BODY_FORMATS],
    [ordering, ORDERINGS],
    [policy, PARKED_POLICIES],
    [retry?.profile, RETRY_PROFILES],
  ]
  const unsupported = settings.find(([value, supported]) => value !== undefined && !supported.includes(value))
  return unsupported === undefined
    ? validateWebhookRateLimit(definition)
    : `unsupported webhook setting '${unsupported[0]}': this version supports ${unsupported[1].join(', ')}`
}
