import type { ServiceManifest } from '../api/service-manifest.ts'

/** The rate limiter. All limits and usage of a domain (namespace) are stored in one partition. */
export const rateLimiterManifest = {
  name: 'rate-limiter',
  partitionCount: 4,
  memoryWeight: 25,
  resourceType: { name: 'limit', description: 'rate limit domain', order: 1 },
  openApiTag: {
    name: 'Limits',
    description: 'Define rate limits and check requests against them.',
    order: 1,
  },
  metricsSection: {
    title: 'Rate limits',
    prefix: 'limit',
    intro: 'The broker that leads a domain reports its limits.',
  },
} satisfies ServiceManifest

declare module '../../security/model/access-control.ts' {
  interface ServiceResourceTypes {
    limit: true
  }
}
