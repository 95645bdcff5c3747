import type { HostingManifest } from '../../state-machine/service/define-service.ts'
import { KEYSPACE_METRICS } from './keyspace-metrics.ts'

/** The Redis keyspace. It has one partition, so that a transaction or script can use any keys. */
export const keyspaceManifest = {
  name: 'keyspace',
  partitionCount: 1,
  // The size is in bytes.
  batching: { countMax: 1_024, sizeMax: 512 * 1024, isSerial: true },
  memoryWeight: 20,
  commandBeforeErasure: { kind: 'discard-replies' },
  resourceTypes: [
    { name: 'key', description: 'Redis key', order: 6 },
    { name: 'channel', description: 'Redis pub/sub channel', order: 6 },
  ],
  memorySplit: { responses: 1, fences: 1, output: 0 },
  openApiTags: [
    { name: 'Keyspace', description: 'List, inspect and delete the keys of Redis clients.', order: 7 },
  ],
  metricsSection: {
    title: 'Redis keyspace',
    prefix: 'keyspace',
    intro: 'The broker that leads the keyspace reports these metrics.',
  },
  metrics: KEYSPACE_METRICS,
} satisfies HostingManifest

declare module '../../model/security/access-control.ts' {
  interface ServiceResourceTypes {
    key: true
    channel: true
  }
}
