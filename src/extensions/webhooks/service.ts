import { defineService } from '../../state-machine/service/define-service.ts'
import { messagePackCodec } from '../../state-machine/service/message-pack-codec.ts'
import { deliveryRoutes } from './http/delivery-routes.ts'
import { redeliver } from './http/redeliver.ts'
import { tenantRoutes } from './http/tenant-routes.ts'
import { WebhookFacade } from './http/webhook-facade.ts'
import { webhookRoutes } from './http/webhook-routes.ts'
import { webhookManifest } from './manifest.ts'
import { portalApi } from './portal/portal-routes.ts'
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
  ...webhookManifest,
  codec: messagePackCodec(),
  createMachine: (_timerQueue, _tokenMin, memory, timeline) => new WebhookMachine(memory, timeline),
  startWorker: ({ store }, context) => new WebhookWorker(store, context),
  redeliver: (port, redelivery) => redeliver(new WebhookFacade(port), redelivery),
  endpoints(port) {
    const webhooks = new WebhookFacade(port)
    const routes = [...webhookRoutes(webhooks), ...deliveryRoutes(webhooks), ...tenantRoutes(webhooks)]
    return { routes, portals: [portalApi(webhooks)] }
  },
})
