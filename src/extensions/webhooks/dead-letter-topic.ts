import { CONNECT_PREFIX } from '../../model/formats/dead-letter-headers.ts'
import { WEBHOOK_CALLS_TOPIC, WEBHOOK_ENDPOINT_HEADER } from '../../model/formats/service-records.ts'
import type { EffectRecord } from '../../state-machine/service/service-machine.ts'
import type { WebhookDefinition } from './definition.ts'

/** The suffix added to a source topic's name to form its default dead-letter topic. */
const DEFAULT_SUFFIX = '.dlq'

/**
 * Returns the dead-letter topic for records of the topic `source`. Records from the scheduler use the
 * dead-letter topic of the webhook's first topic, which the owner may write to.
 */
export function webhookDeadLetterTopic(
  { dead_letter: topic, topics }: Pick<WebhookDefinition, 'topics' | 'dead_letter'>,
  source: string,
): string {
  return topic ?? (source === WEBHOOK_CALLS_TOPIC ? topics[0] : source) + DEFAULT_SUFFIX
}

/**
 * Returns the webhook and the source topic that a dead letter names, or null if the record is not a dead
 * letter.
 */
export function deadLetterOrigin({
  headers = [],
}: EffectRecord): { readonly id: string; readonly topic: string } | null {
  const id = headers.find(({ key }) => key === WEBHOOK_ENDPOINT_HEADER)
  const topic = headers.find(({ key }) => key === `${CONNECT_PREFIX}topic`)
  return id === undefined || topic === undefined ? null : { id: String(id.value), topic: String(topic.value) }
}
