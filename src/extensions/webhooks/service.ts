import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { WEBHOOK_CALLS_TOPIC } from '../formats/webhook-calls.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from './attempts-topic.ts'
import { deliveryRoutes } from './http/delivery-routes.ts'
import { WEBHOOK_PARTITION_COUNT, WebhookFacade } from './http/webhook-facade.ts'
import { webhookRoutes } from './http/webhook-routes.ts'
import { WEBHOOK_METRICS } from './metrics.ts'
import type { WebhookCommand, WebhookEvent, WebhookQuery, WebhookReply } from './state/commands.ts'
import { WebhookMachine } from './state/webhook-machine.ts'
import { WebhookWorker } from './worker/webhook-worker.ts'

/** The webhook service, which delivers records from topics to HTTP endpoints. See docs/guides/webhooks.md. */
export const webhooks = defineService<
  WebhookCommand,
  WebhookEvent,
  WebhookReply,
  WebhookQuery,
  WebhookMachine
>({
  name: 'webhooks',
  partitionCount: WEBHOOK_PARTITION_COUNT,
  historyTopic: WEBHOOK_ATTEMPTS_TOPIC,
  callsTopic: WEBHOOK_CALLS_TOPIC,
  codec: messagePackCodec(),
  metrics: WEBHOOK_METRICS,
  memorySplit: { responses: 3, fences: 1, outbox: 10, cache: 30 },
  createMachine: (_timerQueue, _tokenMin, memory) => new WebhookMachine(memory),
  startWorker: ({ store }, context) => new WebhookWorker(store, context),
  routes(port) {
    const webhooks = new WebhookFacade(port)
    return [...webhookRoutes(webhooks), ...deliveryRoutes(webhooks)]
  },
})
