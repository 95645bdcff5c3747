import type { ServiceManifest } from '../api/service-manifest.ts'
import { DELAYED_TARGET } from './delayed-target-option.ts'

/** The delayed records service. See docs/guides/delayed-records.md. */
export const delayedManifest = {
  name: 'delayed',
  partitionCount: 4,
  memoryWeight: 18,
  sourceOption: DELAYED_TARGET,
  openApiTag: {
    name: 'Delayed',
    description: 'List and cancel delayed records, which wait in a delay topic until they are due.',
    order: 4,
  },
  metricsSection: {
    title: 'Delayed records',
    prefix: 'delayed',
    intro: 'Each broker reports the records that it delivers.',
  },
} satisfies ServiceManifest
