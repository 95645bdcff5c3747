import { WEBHOOK_CALLS_TOPIC } from '../../model/formats/service-records.ts'
import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from './attempts-topic.ts'
import { WEBHOOK_METRICS } from './metrics.ts'

/** The webhook service, which delivers records from topics to HTTP endpoints. */
export const webhookManifest = {
  name: 'webhooks',
  partitionCount: 6,
  partitionsPerProcess: 1,
  memoryWeight: 12,
  historyTopic: WEBHOOK_ATTEMPTS_TOPIC,
  callsTopics: [WEBHOOK_CALLS_TOPIC],
  inputTopic: 'webhook-events',
  resourceTypes: [
    { name: 'webhook', description: 'webhook name', order: 4 },
    { name: 'tenant', description: 'webhook tenant name', order: 4 },
  ],
  openApiTags: [
    {
      name: 'Webhooks',
      description: 'Deliver records from topics to HTTP endpoints, with signatures and retries.',
      order: 6,
    },
  ],
  metricsSection: {
    title: 'Webhooks',
    prefix: 'webhook',
    intro: 'Each broker reports the webhooks that it delivers.',
  },
  metrics: WEBHOOK_METRICS,
  copiesRecords: true,
  memorySplit: { responses: 3, fences: 1, output: 10, cache: 30 },
  workersReadTopics: true,
} satisfies HostingManifest

declare module '../../model/security/access-control.ts' {
  interface ServiceResourceTypes {
    webhook: true
    tenant: true
  }
}
