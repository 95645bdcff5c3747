import type { ServiceManifest } from '../api/service-manifest.ts'
import { COUNTER_ENABLE } from './counter-enable-option.ts'

/** The counter service. Counters are sharded across its partitions by namespace and name. */
export const counterManifest = {
  name: 'counters',
  partitionCount: 4,
  memoryWeight: 25,
  sourceOption: COUNTER_ENABLE,
  resourceType: { name: 'counter', description: 'counter namespace', order: 2 },
  openApiTag: {
    name: 'Counters',
    description: 'Increment and query counters, unique counts, top items and quantiles.',
    order: 2,
  },
  metricsSection: {
    title: 'Counters',
    prefix: 'counter',
    intro: 'Each broker reports the counters that it leads.',
  },
} satisfies ServiceManifest

declare module '../../security/model/access-control.ts' {
  interface ServiceResourceTypes {
    counter: true
  }
}
