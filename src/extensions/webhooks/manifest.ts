import type { ServiceManifest } from '../api/service-manifest.ts'
import { WEBHOOK_CALLS_TOPIC } from '../formats/webhook-calls.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from './attempts-topic.ts'

/** The webhook service, which delivers records from topics to HTTP endpoints. */
export const webhookManifest = {
  name: 'webhooks',
  partitionCount: 6,
  memoryWeight: 12,
  historyTopic: WEBHOOK_ATTEMPTS_TOPIC,
  callsTopic: WEBHOOK_CALLS_TOPIC,
  resourceType: { name: 'webhook', description: 'webhook name', order: 4 },
  openApiTag: {
    name: 'Webhooks',
    description: 'Deliver records from topics to HTTP endpoints, with signatures and retries.',
    order: 6,
  },
  metricsSection: {
    title: 'Webhooks',
    prefix: 'webhook',
    intro: 'Each broker reports the webhooks that it delivers.',
  },
} satisfies ServiceManifest

declare module '../../security/model/access-control.ts' {
  interface ServiceResourceTypes {
    webhook: true
  }
}
