import { packedEvents } from '../../machine/system/packed-events.ts'
import { defineSystem } from '../../machine/system/system.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../../protocol/webhook-attempts-topic.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../protocol/webhook-calls.ts'
import { WebhookWorker } from './delivery/worker.ts'
import { deliveryRoutes } from './delivery-routes.ts'
import { WebhookMachine } from './machine.ts'
import { webhookRoutes } from './routes.ts'
import type { WebhookCommand, WebhookEvent, WebhookQuery, WebhookReply } from './webhook-command.ts'
import { WEBHOOK_METRICS } from './webhook-metrics.ts'
import { MACHINE_COUNT, Webhooks } from './webhooks.ts'

/** Webhooks: what is in topics is delivered to the outside. See docs/guides/webhooks.md. */
export const webhooks = defineSystem<
  WebhookCommand,
  WebhookEvent,
  WebhookReply,
  WebhookQuery,
  WebhookMachine
>({
  name: 'webhooks',
  partitionCount: MACHINE_COUNT,
  historyTopic: WEBHOOK_ATTEMPTS_TOPIC,
  callsTopic: WEBHOOK_CALLS_TOPIC,
  codec: packedEvents(),
  metrics: WEBHOOK_METRICS,
  memorySplit: { responses: 3, fences: 1, outbox: 10, cache: 30 },
  begin: (_agenda, _leastToken, memory) => new WebhookMachine(memory),
  beginWorker: ({ book }, around) => new WebhookWorker(book, around),
  routes(port) {
    const webhooks = new Webhooks(port)
    return [...webhookRoutes(webhooks), ...deliveryRoutes(webhooks)]
  },
})
