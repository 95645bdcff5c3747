import type { ServiceManifest } from '../api/service-manifest.ts'

/** The delayed records service. See docs/guides/delayed-records.md. */
export const delayedManifest = {
  name: 'delayed',
  partitionCount: 4,
} satisfies ServiceManifest
