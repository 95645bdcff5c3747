import { autoCreatedTopicPermissions } from '../../model/security/owner.ts'
import type { Permission } from '../../model/security/permissions.ts'
import type { DenialOf } from '../../state-machine/service/service-access.ts'
import { webhookDeadLetterTopic } from './dead-letter-topic.ts'
import type { WebhookDefinition } from './definition.ts'
import type { Webhook } from './state/commands.ts'
import { statusTopicOf } from './status-events.ts'

/**
 * Returns the permission to create or replace one webhook of a bulk request. The route checks
 * `webhookOwnerPermissions` separately.
 */
export function putWebhookPermission({ id = '' }: { readonly id?: string }): Permission {
  return { operation: 'alter', type: 'webhook', name: id }
}

/** Returns the permissions that a webhook's owner needs: on its tenant, and on the topics that it reads and writes. */
export function webhookOwnerPermissions(
  definition: Pick<WebhookDefinition, 'topics' | 'dead_letter' | 'status_topic' | 'tenant'>,
): readonly Permission[] {
  const { topics, tenant } = definition
  const deadLetterTopics = new Set(topics.map((topic) => webhookDeadLetterTopic(definition, topic)))
  const statusTopic = statusTopicOf(definition)
  return [
    ...(tenant === undefined ? [] : [{ operation: 'alter', type: 'tenant', name: tenant } as const]),
    ...topics.map((name): Permission => ({ operation: 'read', type: 'topic', name })),
    ...[...deadLetterTopics].flatMap(autoCreatedTopicPermissions),
    ...(statusTopic === null ? [] : autoCreatedTopicPermissions(statusTopic)),
  ]
}

/** Returns why a webhook may not deliver, or null if its owner has all permissions that it needs. */
export function webhookDenialReason({ owner, definition }: Webhook, denialOf: DenialOf): string | null {
  return denialOf(owner, definition, webhookOwnerPermissions)
}
