import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { LIMIT_METRICS } from './metrics.ts'

/** The rate limiter. A domain (namespace) is stored in one partition, unless it is partitioned by key. */
export const rateLimiterManifest = {
  name: 'rate-limiter',
  partitionCount: 4,
  // The size is in checks. They wait for no commit, so a batch need not wait for the previous one.
  batching: { countMax: 1_000, sizeMax: 1_000, isSerial: false },
  partitionsPerProcess: 3,
  memoryWeight: 25,
  resourceTypes: [{ name: 'limit', description: 'rate limit domain', order: 1 }],
  openApiTags: [
    {
      name: 'Limits',
      description: 'Define rate limits and check requests against them.',
      order: 1,
    },
  ],
  metricsSection: {
    title: 'Rate limits',
    prefix: 'limit',
    intro:
      'The broker that leads a domain reports its limits. If the domain is partitioned by key, each broker reports the keys that it leads, so sum over the brokers.',
  },
  memorySplit: { responses: 10, output: 3, cache: 10 },
  workersReadTopics: false,
  commandBeforeShutdown: { kind: 'flush-all', domain: '' },
  metrics: LIMIT_METRICS,
  linked: { field: 'limits', isDelegated: true },
} satisfies HostingManifest

declare module '../../model/security/access-control.ts' {
  interface ServiceResourceTypes {
    limit: true
  }
}
