import type { ServiceManifest } from '../api/service-manifest.ts'

/** The rate limiter. All limits and usage of a domain (namespace) are stored in one partition. */
export const rateLimiterManifest = {
  name: 'rate-limiter',
  partitionCount: 4,
} satisfies ServiceManifest
