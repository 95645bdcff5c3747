import { headerText, textHeader } from '../../protocol/record-fields.ts'
import { routeOrWait } from '../../state-machine/service/output-buffer/placeholder-routes.ts'
import type { Effect, EffectRecord, ServiceContext } from '../../state-machine/service/service-machine.ts'
import { webhookOrigin } from './credentials.ts'
import type { WebhookDefinition } from './definition.ts'
import { TENANT_HEADER } from './filter/filter-schemas.ts'
import type { StatusEvent, Webhook } from './state/commands.ts'

/** The header that holds `Webhook.instance` in the records of the attempts topic and in status events. */
export const INSTANCE_HEADER = 'webhook-instance'

/** Returns the topic for events about a webhook, or null if it has none. */
export function statusTopicOf({
  status_topic: topic,
  tenant,
  topics,
}: Pick<WebhookDefinition, 'status_topic' | 'tenant' | 'topics'>): string | null {
  return topic ?? (tenant === undefined ? null : `${topics[0]}.status`)
}

/**
 * Returns the effect (output record) that writes an event to a webhook's status topic. Returns null if there is no
 * such topic, and 'blocked' if too many records are waiting for it: deliveries must not stop for a notification.
 */
export function statusEffect(
  { id, instance = '', definition, owner }: Webhook,
  { type, data }: Pick<StatusEvent, 'type' | 'data'>,
  context: ServiceContext,
): Effect | 'blocked' | null {
  const topic = statusTopicOf(definition)
  if (topic === null) return null
  const { tenant } = definition
  const timestamp = new Date(context.wallMs).toISOString()
  const record = {
    key: Buffer.from(id),
    value: Buffer.from(
      JSON.stringify({
        type,
        timestamp,
        data: { webhook: id, tenant, origin: webhookOrigin(definition), ...data },
      }),
    ),
    headers: [
      textHeader('event-type', type),
      textHeader(INSTANCE_HEADER, instance),
      ...(tenant === undefined ? [] : [textHeader(TENANT_HEADER, tenant)]),
    ],
  }
  const target = routeOrWait(topic, record, owner, context)
  return context.isBlocked(target, owner?.name) ? 'blocked' : { target, records: [record], user: owner?.name }
}

/** Returns whether a record that the output buffer could not deliver is a status event of this webhook. */
export function isStatusEventOf({ instance = '' }: Webhook, { headers = [] }: EffectRecord): boolean {
  return headerText(headers, INSTANCE_HEADER) === instance && headerText(headers, 'event-type') !== null
}
