import type { ServiceManifest } from '../api/service-manifest.ts'

/** The webhook service, which delivers records from topics to HTTP endpoints. */
export const webhookManifest = {
  name: 'webhooks',
  partitionCount: 6,
} satisfies ServiceManifest
