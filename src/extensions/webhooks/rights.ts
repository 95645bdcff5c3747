import { autoCreatedTopicRights } from '../../base/owner.ts'
import type { Right } from '../../base/rights.ts'
import type { DenialOf } from '../../machine/system/service-access.ts'
import { letterTopic } from './dead-letter-topic.ts'
import type { Definition } from './definition.ts'
import type { Webhook } from './webhook-command.ts'

/** The permission to create or replace one webhook of a bulk request. The route checks `rightsOfDeliveries` itself. */
export function rightToPut({ id = '' }: { readonly id?: string }): Right {
  return { operation: 'alter', type: 'webhook', name: id }
}

/** The permissions that a webhook's owner needs: on its topics, and on their dead-letter topics. */
export function rightsOfDeliveries(definition: Pick<Definition, 'topics' | 'dead_letter'>): readonly Right[] {
  const { topics } = definition
  const deadLetterTopics = new Set(topics.map((topic) => letterTopic(definition, topic)))
  return [
    ...topics.map((name): Right => ({ operation: 'read', type: 'topic', name })),
    ...[...deadLetterTopics].flatMap(autoCreatedTopicRights),
  ]
}

/** Returns why a webhook may not deliver, or null if its owner has all permissions that it needs. */
export function denialOfWebhook({ owner, definition }: Webhook, denialOf: DenialOf): string | null {
  return denialOf(owner, definition, rightsOfDeliveries)
}
