import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { OUTBOX_METRICS } from './outbox-metrics.ts'

/** The service that tracks applications' outbox tables, and writes their records and webhook events to topics. */
export const relayManifest = {
  name: 'relay',
  partitionCount: 1,
  memoryWeight: 6,
  openApiTags: [
    {
      name: 'Outbox',
      description:
        'List and delete transactional outboxes. `millrace outbox` uses the other operations to apply their rows exactly once.',
    },
  ],
  metricsSection: {
    title: 'Outboxes',
    prefix: 'outbox',
    intro: 'The broker that leads the relay service reports every outbox.',
  },
  // The cache pool holds the history of applied rows.
  memorySplit: { responses: 0, fences: 4, output: 30, cache: 58 },
  metrics: OUTBOX_METRICS,
  copiesRecords: true,
} satisfies HostingManifest
