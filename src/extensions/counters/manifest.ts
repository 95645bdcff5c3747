import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { COUNTER_ENABLE } from './counter-enable-option.ts'
import { COUNTER_METRICS } from './counter-metrics.ts'

/** The counter service. Counters are sharded across its partitions by namespace and name. */
export const counterManifest = {
  name: 'counters',
  partitionCount: 4,
  // The size is in plain increments, and amounts to a few milliseconds of work.
  batching: { countMax: 4_000, sizeMax: 4_000, isSerial: true },
  partitionsPerProcess: 3,
  memoryWeight: 25,
  sourceOption: COUNTER_ENABLE,
  resourceTypes: [{ name: 'counter', description: 'counter namespace', order: 2 }],
  openApiTags: [
    {
      name: 'Counters',
      description: 'Increment and query counters, unique counts, top items and quantiles.',
      order: 2,
    },
  ],
  metricsSection: {
    title: 'Counters',
    prefix: 'counter',
    intro: 'Each broker reports the counters that it leads.',
  },
  memorySplit: { responses: 30, output: 0, settings: 8 },
  metrics: COUNTER_METRICS,
  linked: { field: 'counters' },
  sources: {
    reads: (_topic, { sourceValues }) => COUNTER_ENABLE.name in sourceValues,
    readsMirroredUnlessSharedAs: 'counters',
    definitionOf: (topic, { sourceValues, sourceOwners }) => ({
      owner: sourceOwners?.[COUNTER_ENABLE.name],
      permissions: COUNTER_ENABLE.permissions(topic, sourceValues[COUNTER_ENABLE.name]),
    }),
  },
} satisfies HostingManifest

declare module '../../model/security/access-control.ts' {
  interface ServiceResourceTypes {
    counter: true
  }
}
