import type { ServiceManifest } from '../api/service-manifest.ts'

/** The counter service. Counters are sharded across its partitions by namespace and name. */
export const counterManifest = {
  name: 'counters',
  partitionCount: 4,
} satisfies ServiceManifest
